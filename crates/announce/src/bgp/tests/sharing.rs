//! Services with different pods that share a vip.

use super::*;
use crate::serving::tests::sharing;

#[test]
fn only_nodes_that_serve_all_services_advertise_while_one_has_a_session() {
    let mut site = sharing(bgp_site(4, 0), &[("n/a", true, &[0, 1, 2]), ("n/b", false, &[0]), ("n/c", true, &[2, 3])]);
    let unserved = |site: &Snapshot| -> Vec<String> {
        let reports = (0..4).map(|n| decide_for(site, &view(n, 4), &mut Memory::default(), at(100)).report);
        reports.flat_map(|report| report.withheld).filter_map(|why| Some(why.service?.to_string())).collect()
    };
    assert_eq!((advertisers(&site, 4), unserved(&site)), ([2].into(), Vec::new()));
    let route = &decide_for(&site, &view(2, 4), &mut Memory::default(), at(100)).bgp.vips[&vip(0)];
    assert!(route.is_local, "it enters no aggregate");

    let mut expired = site.clone();
    Arc::make_mut(expired.speakers.get_mut(&node_name(2)).unwrap()).ready = false;
    assert_eq!(advertisers(&expired, 4), [0, 1, 2].into(), "node 2 sends hellos, but may have lost its router");

    establish(&mut site, 2, &[]);
    assert_eq!((advertisers(&site, 4), unserved(&site)), ([0, 1, 2].into(), vec!["n/c".to_owned()]));
}
