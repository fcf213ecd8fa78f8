use ironlb_model::{Asn, PrefixRange, SetOption, Statement};

use super::*;

fn prefix(text: &str) -> Prefix {
    text.parse().unwrap()
}

fn asn(number: u32) -> Asn {
    Asn::new(number).unwrap()
}

fn next_hop(text: &str) -> NextHop {
    NextHop::Address(text.parse().unwrap())
}

fn route() -> RouteAttributes {
    RouteAttributes {
        local_pref: Some(100),
        communities: [65000 << 16 | 1].into(),
        ext_communities: [[0, 2, 0xFD, 0xE8, 0, 0, 0, 9]].into(),
        large_communities: [[1, 2, 3]].into(),
        as_path: vec![asn(65000)],
        ..RouteAttributes::new(next_hop("10.0.0.1"))
    }
}

fn statement(conditions: &[RouteCondition], actions: &[RouteAction], disposition: Option<Disposition>) -> Statement {
    Statement { name: "s".to_owned(), conditions: conditions.to_vec(), actions: actions.to_vec(), disposition }
}

fn export(statements: Vec<Statement>, default: Disposition) -> Policy {
    Policy { import: Chain::default(), export: Chain { statements, default } }
}

fn outcome(policy: &Policy) -> Option<RouteAttributes> {
    let addresses = SessionAddresses { local: "10.0.0.9".parse().unwrap(), peer: Some("192.0.2.1".parse().unwrap()) };
    apply(policy, prefix("10.1.0.5/32"), route(), addresses)
}

fn pattern(text: &str) -> Pattern {
    Pattern::new(text).unwrap()
}

/// True if the condition holds for the route. The policy then rejects the route.
fn holds(condition: RouteCondition) -> bool {
    outcome(&export(vec![statement(&[condition], &[], Some(Disposition::Reject))], Disposition::Accept)).is_none()
}

#[test]
fn each_condition_holds_for_what_it_names() {
    let range = |text: &str, least, most| PrefixRange { prefix: prefix(text), least, most };

    for (condition, want) in [
        (RouteCondition::Prefix(MatchOption::Any, vec![range("10.0.0.0/8", 24, 32)]), true),
        (RouteCondition::Prefix(MatchOption::Any, vec![range("10.0.0.0/8", 8, 24)]), false),
        (RouteCondition::Prefix(MatchOption::Invert, vec![range("10.0.0.0/8", 8, 24)]), true),
        (RouteCondition::Prefix(MatchOption::Any, vec![range("2001:db8::/32", 0, 128)]), false),
        (RouteCondition::Prefix(MatchOption::Invert, vec![range("2001:db8::/32", 0, 128)]), false),
        (RouteCondition::Prefix(MatchOption::Invert, vec![range("::/0", 0, 128), range("10.0.0.0/8", 8, 24)]), true),
        (RouteCondition::Prefix(MatchOption::Invert, vec![]), true),
        (RouteCondition::Neighbor(MatchOption::Any, vec![prefix("192.0.2.0/24")]), true),
        (RouteCondition::Neighbor(MatchOption::Any, vec![prefix("192.0.2.0/24"), prefix("fe80::1/128")]), true),
        (RouteCondition::Neighbor(MatchOption::Invert, vec![prefix("192.0.2.0/24")]), false),
        (RouteCondition::Neighbor(MatchOption::Invert, vec![]), true),
        (RouteCondition::AsPathLength(Comparison::Equal, 1), true),
        (RouteCondition::AsPathLength(Comparison::AtLeast, 2), false),
        (RouteCondition::AsPathLength(Comparison::AtMost, 1), true),
        (RouteCondition::AsPath(MatchOption::Any, vec![pattern("^65000$")]), true),
        (RouteCondition::Community(MatchOption::Any, vec![pattern("^65000:1$"), pattern("^1:1$")]), true),
        (RouteCondition::Community(MatchOption::All, vec![pattern("^65000:1$"), pattern("^1:1$")]), false),
        (RouteCondition::Community(MatchOption::Invert, vec![pattern("^1:1$")]), true),
        (RouteCondition::ExtCommunity(MatchOption::Any, vec![(2, pattern("^65000:9$"))]), true),
        (RouteCondition::ExtCommunity(MatchOption::Any, vec![(3, pattern("^65000:9$"))]), false),
        (RouteCondition::ExtCommunity(MatchOption::Any, vec![(2, pattern("^65000:8$"))]), false),
        (RouteCondition::LargeCommunity(MatchOption::Any, vec![pattern("^1:2:3$")]), true),
        (RouteCondition::IsLocal(true), true),
        (RouteCondition::IsLocal(false), false),
        (RouteCondition::NextHop(vec![prefix("10.0.0.0/24")]), true),
        (RouteCondition::NextHop(vec![prefix("10.0.1.0/24")]), false),
        (RouteCondition::Family([IpFamily::V4].into()), true),
        (RouteCondition::Family([IpFamily::V6].into()), false),
    ] {
        assert_eq!(holds(condition.clone()), want, "{condition:?}");
    }
}

/// With Unicode classes, each of these patterns would be too large.
#[test]
fn patterns_have_the_ascii_classes_of_gobgp() {
    for text in [r"^\d{1,10}:\d{1,10}$", r"^\w+:\w+$", r"(?i)^\w+\b.\w+$"] {
        assert!(holds(RouteCondition::Community(MatchOption::Any, vec![pattern(text)])), "{text}");
    }
}

#[test]
fn each_action_changes_what_it_names() {
    let change =
        |action: RouteAction| outcome(&export(vec![statement(&[], &[action], None)], Disposition::Accept)).unwrap();

    let added = change(RouteAction::Communities(SetOption::Add, [7].into()));
    assert_eq!(added.communities, [7, 65000 << 16 | 1].into());

    let removed = change(RouteAction::LargeCommunities(SetOption::Remove, [[1, 2, 3]].into()));
    assert_eq!(removed, RouteAttributes { large_communities: [].into(), ..route() });

    let replaced = change(RouteAction::ExtCommunities(SetOption::Replace, [[9; 8]].into()));
    assert_eq!(replaced.ext_communities, [[9; 8]].into());

    assert_eq!(change(RouteAction::Med(5)).med, Some(5));
    assert_eq!(change(RouteAction::MedBy(5)).med, Some(5));
    assert_eq!(change(RouteAction::MedBy(-5)).med, None);

    assert_eq!(change(RouteAction::Prepend(None, 2)).as_path, [asn(65000); 3]);
    assert_eq!(change(RouteAction::Prepend(Some(asn(1)), 1)).as_path, [asn(1), asn(65000)]);

    assert_eq!(change(RouteAction::LocalPref(7)).local_pref, Some(7));
    assert_eq!(change(RouteAction::NextHop(None)).next_hop, next_hop("10.0.0.9"));
    assert_eq!(change(RouteAction::NextHop(Some("10.9.9.9".parse().unwrap()))).next_hop, next_hop("10.9.9.9"));
}

/// The first decision ends a chain. Earlier changes stay. The import chain comes first.
#[test]
fn statements_follow_each_other() {
    let tag = |n: u32| RouteAction::Communities(SetOption::Replace, [n].into());
    let tagged = |n: u32| RouteCondition::Community(MatchOption::Any, vec![pattern(&format!("^0:{n}$"))]);
    let communities =
        |policy: &Policy| outcome(policy).map(|route| route.communities.iter().copied().collect::<Vec<_>>());
    let accept = Some(Disposition::Accept);

    let chained = vec![
        statement(&[], &[tag(1)], None),
        statement(&[tagged(1)], &[tag(2)], accept),
        statement(&[], &[tag(3)], None),
    ];
    assert_eq!(communities(&export(chained.clone(), Disposition::Reject)), Some(vec![2]));
    assert_eq!(communities(&export(Vec::new(), Disposition::Reject)), None);

    let both = Policy {
        import: Chain { statements: vec![statement(&[], &[tag(1)], accept)], default: Disposition::Reject },
        export: Chain { statements: vec![statement(&[tagged(1)], &[tag(5)], accept)], default: Disposition::Reject },
    };
    assert_eq!(communities(&both), Some(vec![5]));

    let shut =
        Policy { import: Chain { statements: Vec::new(), default: Disposition::Reject }, export: Chain::default() };
    assert_eq!(communities(&shut), None);
}
