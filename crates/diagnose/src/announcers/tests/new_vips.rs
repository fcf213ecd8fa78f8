//! When a vip is no longer new.

use super::*;

/// Otherwise a later probe in Layer 2 could take the address from a Service that routers already reach.
#[test]
fn vip_that_only_bgp_announces_is_no_longer_new() {
    for advertises in [false, true] {
        let mut site = holding(&["10.0.0.1"]);
        ["n1", "n2"].iter().for_each(|node| add_speaker(&mut site, node, &[], &[]));
        in_both(&mut site, if advertises { &[Protocol::Bgp] } else { &[] });
        assert_eq!(may_be_announced(&site), advertises);
    }
}

#[test]
fn vip_stays_new_beside_a_full_list() {
    let mut site = holding(&["10.0.0.1"]);
    let others: Vec<String> = (0..SpeakerReport::MAX_OWNED).map(|n| format!("fd00::{n:x}")).collect();
    let owned: Vec<_> = others.iter().map(|vip| (vip.as_str(), "eth0")).collect();
    add_speaker(&mut site, "n1", &owned, &[]);
    std::sync::Arc::make_mut(site.speakers.values_mut().next().unwrap()).owned_count = 50_000;
    assert!(!may_be_announced(&site));
}

#[test]
fn vip_without_an_eip_stays_new_beside_a_full_list() {
    let mut site = holding(&["10.0.0.1"]);
    site.eips.clear();
    std::sync::Arc::make_mut(site.services.values_mut().next().unwrap()).past.record = record(&["10.0.0.1"]);
    let others: Vec<String> = (0..SpeakerReport::MAX_OWNED).map(|n| format!("fd00::{n:x}")).collect();
    let owned: Vec<_> = others.iter().map(|vip| (vip.as_str(), "eth0")).collect();
    add_speaker(&mut site, "n1", &owned, &[]);
    report(&mut site, "n1").owned_count = 50_000;

    assert!(!may_be_announced(&site));
}

#[test]
fn bgp_vip_that_a_truncated_report_may_omit_is_no_longer_new() {
    let mut site = holding(&["10.0.0.1"]);
    the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
    advertise(&mut site, "n1", &["10.0.0.2"], &["leaf"]);
    report(&mut site, "n1").bgp.advertised_count = 5000;

    assert!(may_be_announced(&site));
}
