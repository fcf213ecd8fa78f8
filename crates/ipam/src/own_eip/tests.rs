use std::sync::Arc;

use ironlb_model::{OptIn, RequestSource, Service, Snapshot};
use ironlb_testkit::pools::{any_cluster, first_step};
use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::testing::*;
use crate::{Plan, Verdict};

const ADVICE: &str = "to get an address from Eip ";

fn advice(verdict: &Verdict) -> Option<&str> {
    verdict.advice.as_deref()?.split_once(ADVICE).map(|(_, rest)| rest)
}

fn member(id: &str) -> Service {
    service(id).with(|s| (s.opt_in, s.request_source) = (OptIn::Ours, Some(RequestSource::LoadBalancerIp)))
}

#[test]
fn removal_is_advised_only_if_it_leads_to_an_eip_that_selects_the_service() {
    const NAME: Option<&str> = Some("team instead, remove annotation ironlb.io/eip");
    const ADDRESS: Option<&str> = Some("team instead, remove spec.loadBalancerIP");
    const BOTH: Option<&str> =
        Some("team instead, remove spec.loadBalancerIP and annotation ironlb.io/eip in one edit");
    let team = || eip("team", "10.0.0.1").for_namespace("n");
    let (s, typo) = (|| member("n/s"), || member("n/s").eip("typo"));
    let holder = || vec![member("n/x").holds(&["10.0.0.1"])];
    let two_requests = Some((RequestSource::Annotation(1), RequestSource::Annotation(6)));

    let table = [
        ("a misspelled Eip", team(), vec![], typo(), NAME),
        ("the Eip of another team", team(), vec![], s().eip("theirs"), NAME),
        ("the address of another team", team(), vec![], s().requested(&["10.9.0.1"]), ADDRESS),
        ("both", team(), vec![], s().eip("theirs").requested(&["10.9.0.1"]), BOTH),
        ("the own Eip is full", team(), holder(), typo(), NAME),
        ("the full Eip is the named one", team(), holder(), s().eip("team"), None),
        ("no request", team(), holder(), s(), None),
        ("no Eip selects it", eip("team", "10.0.0.1"), vec![], typo(), None),
        ("the default Eip stands in", team().with(|e| e.disabled = true), vec![], typo(), None),
        ("another family", eip("team", "fd00::1").for_namespace("n"), vec![], typo(), None),
        ("a live address", team(), vec![], s().holds(&["203.0.113.1"]).requested(&["10.9.0.1"]), None),
        ("a record", team(), vec![], typo().with(|s| s.past.record = record(&["10.7.0.1"])), None),
        ("a sharing key", team(), vec![], typo().key("k"), None),
        ("externalIPs", team(), vec![], typo().with(|s| s.external_ips = ips(&["203.0.113.1"])), None),
        ("a reservation", team().reserve("10.0.0.1", for_service("n/s")), vec![], typo(), None),
        (
            "an overridden request",
            team(),
            vec![],
            typo().with(|s| s.details.get_or_insert_default().disagreement = two_requests),
            None,
        ),
    ];
    for (what, own, mut services, service, want) in table {
        services.extend([service, member("m/x").holds(&["10.9.0.1"])]);
        let theirs = eip("theirs", "10.9.0.1-10.9.0.2").for_namespace("m");
        let plan = planned(&snapshot(&[own, theirs, eip("public", "203.0.113.0/29").default_eip()], &services));

        let verdict = plan.verdict(&s().id).unwrap();
        assert!(!verdict.unmet.is_empty(), "{what}");
        assert_eq!(advice(verdict), want, "{what}");
    }
}

#[test]
fn advice_names_the_next_eip_of_the_team_if_the_named_one_is_full() {
    let eips = [eip("a", "10.0.0.1").for_namespace("n"), eip("b", "10.0.1.1").for_namespace("n")];

    let plan = planned(&snapshot(&eips, &[member("n/s").eip("a"), member("n/x").holds(&["10.0.0.1"])]));

    assert_eq!(advice(&plan.services[0].verdict), Some("b instead, remove annotation ironlb.io/eip"));
}

/// Follows each advice of the plan alone. Returns how many there are.
fn follow_all(cluster: &Snapshot, plan: &Plan) -> Result<usize, String> {
    let advised = Vec::from_iter(plan.services.iter().filter(|entry| advice(&entry.verdict).is_some()));
    for entry in &advised {
        let mut edited = cluster.clone();
        let service = Arc::make_mut(edited.services.get_mut(&entry.service.id).unwrap());
        (service.requested, service.wanted_eip, service.requested_unreadable) = Default::default();

        let (step, eips) = first_step(&edited, &edited.services[&entry.service.id]);
        for address in planned(&edited).verdict(&entry.service.id).unwrap().addresses() {
            let is_private = step == 2 && eips.iter().any(|eip| eip.spans(address));
            check(is_private, || format!("{} gets {address} in step {step}", entry.service.id))?;
        }
    }
    Ok(advised.len())
}

proptest! {
    #![proptest_config(Config { cases: 1024, failure_persistence: None, ..Config::default() })]

    #[test]
    fn removal_gives_no_address_of_an_eip_that_does_not_select_the_service(cluster in any_cluster()) {
        prop_assert_eq!(follow_all(&cluster, &planned(&cluster)).err(), None);
    }
}

#[test]
fn random_clusters_have_the_advice() {
    assert!(finds(50, any_cluster(), |cluster| follow_all(&cluster, &planned(&cluster)).is_ok_and(|count| count > 0)));
}
