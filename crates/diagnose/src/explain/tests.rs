//! The result for each Eip, in the order in which the Eips are tried.

mod properties;

use std::assert_matches;

use ironlb_ipam::{EipFinding, EipReport, LostAddress, Sought};
use ironlb_model::{Announcement, FamilyPolicy, IpFamily, OptIn, Selector};

use super::*;
use crate::testing::*;
use ironlb_ipam::RefusalCause;

fn explained(snapshot: &Snapshot, id: &str) -> Explanation {
    let id = ServiceId::parse(id).unwrap();
    explain(snapshot, &id).unwrap_or_else(|| panic!("{id} is not explained"))
}

/// The Eips of the first family, each with its result.
fn results(snapshot: &Snapshot, id: &str) -> Vec<String> {
    let explained = explained(snapshot, id);
    let report = |report: &EipReport| {
        let offer = report.offer.map_or("-".to_owned(), |offer| format!("{offer:?}"));
        let what = match &report.finding {
            EipFinding::Holds(addresses) => format!("Holds {addresses:?}"),
            EipFinding::Gives(address) => format!("Gives {address}"),
            EipFinding::NotOffered(why) => format!("{why:?}"),
            EipFinding::Refused(cause) => cause.reason().name().to_owned(),
            EipFinding::RequestIsIn(_) => "RequestIsIn".to_owned(),
            other => format!("{other:?}"),
        };
        format!("{} {offer} {}/{} {what}", report.eip.name, report.used, report.total)
    };
    explained.families[0].eips.iter().map(report).collect()
}

#[test]
fn each_eip_is_listed_in_the_order_of_the_search() {
    let pools = [
        eip("bound-b", "10.0.1.0/30").for_namespace("n").with(|e| e.priority = 2),
        eip("bound-a", "10.0.0.1").for_namespace("n"),
        eip("c-disabled", "10.0.2.0/30").for_namespace("n").with(|e| e.disabled = true),
        eip("default", "10.0.3.0/30").default_eip(),
        eip("elsewhere", "10.0.4.0/30").for_namespace("m"),
        eip("labeled", "10.0.5.0/30").with(|e| {
            e.service_selector = Some(Selector::labels([("tier".to_owned(), "edge".to_owned())].into()));
        }),
        eip("plain", "10.0.6.0/30"),
        eip("quiet", "10.0.7.0/30").with(|e| e.auto_assign = false),
    ];
    let others = [service("n/older").holds(&["10.0.0.1"]), service("n/s").created(9)];

    assert_eq!(
        results(&snapshot(&pools, &others), "n/s"),
        [
            "bound-a Bound 1/1 NoFreeAddress",
            "c-disabled Bound 0/4 EipUnavailable",
            "bound-b Bound 0/4 Gives 10.0.1.0",
            "default - 0/4 OthersBound",
            "elsewhere - 0/4 OtherNamespaces",
            "labeled - 0/4 OtherServices",
            "plain - 0/4 OthersBound",
            "quiet - 0/4 OnRequestOnly",
        ]
    );

    // A Service that names an Eip gets an address from no other Eip. A Service that keeps its address needs no Eip.
    let named = service("n/s").eip("plain");
    assert_eq!(
        results(&snapshot(&pools, &[named]), "n/s")[..2],
        ["plain Named 0/4 Gives 10.0.6.0", "bound-a - 0/1 OthersNamed"]
    );

    let keeps = service("n/s").holds(&["10.0.6.2"]);
    let keeps = results(&snapshot(&pools, &[keeps]), "n/s");
    assert!(keeps.contains(&"plain - 1/4 Holds [10.0.6.2]".to_owned()), "{keeps:?}");
    assert_eq!(keeps.iter().filter(|line| line.ends_with("NotAsked")).count(), 7);

    // The rule of OpenELB 0.5.
    let by_protocol = service("n/s").with(|s| s.wanted_protocol = Some(Announcement::Layer2));
    let pools = [
        eip("a", "10.0.0.0/31").with(|e| e.announcement = Announcement::Bgp),
        eip("b", "10.0.1.0/31"),
        eip("c", "10.0.2.0/31"),
    ];
    assert_eq!(
        results(&snapshot(&pools, &[by_protocol]), "n/s"),
        ["b Protocol 0/2 Gives 10.0.1.0", "c Protocol 0/2 AfterGiver", "a - 0/2 OtherProtocol"]
    );

    let pools = [eip("plain", "10.0.0.0/31"), eip("six", "fd00::/64").default_eip()];
    assert_eq!(
        results(&snapshot(&pools, &[service("n/s")]), "n/s"),
        ["six Default 0/0 NoMatchingEip", "plain - 0/2 OthersDefault"]
    );
}

#[test]
fn request_is_checked_in_one_eip() {
    let pools = [
        eip("first", "10.0.0.1-10.0.0.4"),
        eip("later", "10.0.0.4-10.0.0.8").with(|e| e.created = ironlb_model::WallTime(5)),
        eip("z", "10.0.9.0/30").default_eip(),
    ];

    for (requester, want) in [
        (service("n/s").requested(&["10.0.0.4"]), ["z WithoutRequest", "first Gives", "later RequestIsIn"]),
        (service("n/s").requested(&["10.0.0.5"]), ["z WithoutRequest", "first WithoutRequest", "later Gives"]),
        (
            service("n/s").requested(&["10.0.0.4"]).eip("later"),
            ["later EipOverlap", "first RequestIsIn", "z WithoutRequest"],
        ),
        (
            service("n/s").requested(&["192.0.2.1"]),
            ["z WithoutRequest", "first WithoutRequest", "later WithoutRequest"],
        ),
        (service("n/s").requested(&["10.0.0.1"]), ["z WithoutRequest", "first AddressTaken", "later WithoutRequest"]),
        // The address from before the status was lost is requested from the Eip that has it.
        (
            service("n/s").with(|s| s.past.record = record(&["10.0.0.6"])),
            ["z NotAsked", "first NotAsked", "later Gives"],
        ),
    ] {
        let holder = service("n/holder").holds(&["10.0.0.1"]);
        let lines = results(&snapshot(&pools, &[holder, requester.clone()]), "n/s");

        let short: Vec<String> = lines
            .iter()
            .map(|line| {
                let words: Vec<&str> = line.split(' ').collect();
                format!("{} {}", words[0], words[3])
            })
            .collect();
        assert_eq!(short, want, "{requester:?}");
    }
}

#[test]
fn lost_address_of_another_holder_is_reported() {
    let holder = service("n/holder").holds(&["10.0.0.1"]);
    let lost = service("n/s").with(|s| s.past.record = record(&["10.0.0.1"]));
    let explained = explained(&snapshot(&[eip("a", "10.0.0.1-10.0.0.4").default_eip()], &[holder, lost]), "n/s");
    let search = &explained.families[0];
    let gone = LostAddress { address: ip("10.0.0.1"), because: None, held_by: vec![ServiceId::new("n", "holder")] };
    assert_eq!(search.lost, Some(gone));
    assert_eq!(search.sought, Sought::Any);
    assert_eq!(search.outcome, Some(Ok(ip("10.0.0.2"))));
}

#[test]
fn both_families_are_listed_and_the_missing_one_has_a_reason() {
    let dual = service("n/s").dual(FamilyPolicy::PreferDualStack).holds(&["10.0.0.1"]);
    let explained = explained(&snapshot(&[eip("a", "10.0.0.1-10.0.0.4").default_eip()], &[dual]), "n/s");
    let [four, six] = &explained.families[..] else { panic!("{:?}", explained.families) };
    assert_eq!(four.family, IpFamily::V4);
    assert_eq!(four.sought, Sought::Nothing);
    assert_eq!(four.outcome, None);
    assert_eq!(six.family, IpFamily::V6);
    assert_eq!(six.sought, Sought::Any);
    assert_matches!(&six.eips[0].finding, EipFinding::Refused(RefusalCause::WrongFamily { .. }), "{six:?}");
}

#[test]
fn rule_that_selects_the_service_is_reported() {
    struct Row {
        with: Service,
        rule: SelectionRule,
        ours: bool,
    }

    for Row { with, rule, ours } in [
        Row { with: service("n/s"), rule: SelectionRule::Annotation, ours: true },
        Row { with: service("n/s").with(|s| s.opt_in = OptIn::Other), rule: SelectionRule::Annotation, ours: false },
        Row { with: service("n/s").with(|s| s.opt_in = OptIn::Absent), rule: SelectionRule::Selection, ours: false },
        Row {
            with: service("n/s").with(|s| s.load_balancer_class = Some("x".to_owned())),
            rule: SelectionRule::Class,
            ours: false,
        },
        Row { with: service("n/s").with(|s| s.is_load_balancer = false), rule: SelectionRule::Type, ours: false },
    ] {
        let explained = explained(&snapshot(&[eip("a", "10.0.0.1").default_eip()], &[with]), "n/s");
        assert_eq!(explained.rule, rule);
        assert_eq!(explained.verdict.ours.is_ok(), ours);
        assert_eq!(explained.families.is_empty(), !ours);
    }
    assert_eq!(explain(&snapshot(&[], &[]), &ServiceId::new("n", "missing")), None);
}

#[test]
fn contended_status_is_recognized_by_its_condition() {
    let pool = eip("a", "10.0.0.1-10.0.0.4").default_eip();
    let contended = with_reason(service("n/s"), "WritesReverted", 1);
    let explained = explained(&snapshot(&[pool], &[contended]), "n/s");
    assert_eq!(explained.verdict.unmet, [RefusalCause::StatusContended { by: None }]);
    assert_eq!(explained.families[0].sought, Sought::Nothing);
}

#[test]
fn sharing_services_and_announcing_nodes_are_listed() {
    let pool = eip("a", "10.0.0.1-10.0.0.4");
    let first = service("n/first").holds(&["10.0.0.1"]).requested(&["10.0.0.1"]);
    let second = service("n/second").holds(&["10.0.0.1"]).ports(&[81]).created(2).requested(&["10.0.0.1"]);
    let mut snapshot = snapshot(&[pool], &[first, second]);
    add_speaker(&mut snapshot, "n1", &[("10.0.0.1", "eth0")], &[]);
    add_speaker(&mut snapshot, "n2", &[], &[("10.0.0.1", "OtherNodePreferred", "node n1 owns it")]);
    let explained = explained(&snapshot, "n/second");
    let [vip] = &explained.vips[..] else { panic!("{:?}", explained.vips) };
    assert_eq!(vip.others, [ServiceId::new("n", "first")]);
    assert_eq!(vip.vip.shared_with, Some(ServiceId::new("n", "first")));
    assert_eq!(vip.answering, [("n1".into(), "eth0".into())]);
    assert_eq!(vip.withheld.len(), 1);
    assert!(explained.conditions.iter().any(|c| c.kind == ironlb_model::ANNOUNCED && c.reason == "Layer2"));
}
