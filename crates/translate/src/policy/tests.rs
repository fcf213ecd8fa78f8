use std::assert_matches;

use ironlb_model::{Comparison, IpFamily, MatchOption, RouteAction, RouteCondition, SetOption};

use super::*;

/// Every table that OpenELB used, as in GoBGP's documentation.
const WHOLE: &str = r#"
[[defined-sets.prefix-sets]]
prefix-set-name = "vips"
[[defined-sets.prefix-sets.prefix-list]]
ip-prefix = "10.0.0.0/8"
masklength-range = "24..32"
[[defined-sets.neighbor-sets]]
neighbor-set-name = "spines"
neighbor-info-list = ["192.0.2.1", "198.51.100.0/24"]
[[defined-sets.bgp-defined-sets.community-sets]]
community-set-name = "tagged"
community-list = ["65000:1", "no-export", "^65001:"]
[[defined-sets.bgp-defined-sets.ext-community-sets]]
ext-community-set-name = "targets"
ext-community-list = ["rt:65000:1"]
[[defined-sets.bgp-defined-sets.as-path-sets]]
as-path-set-name = "ours"
as-path-list = ["^65000_"]
[[defined-sets.bgp-defined-sets.large-community-sets]]
large-community-set-name = "large"
large-community-list = ["64496:1:2"]

[[policy-definitions]]
name = "tag"
[[policy-definitions.statements]]
name = "one"
[policy-definitions.statements.conditions.match-prefix-set]
prefix-set = "vips"
match-set-options = "any"
[policy-definitions.statements.conditions.match-neighbor-set]
neighbor-set = "spines"
match-set-options = "invert"
[policy-definitions.statements.conditions.bgp-conditions]
route-type = "local"
next-hop-in-list = ["10.0.0.1"]
afi-safi-in-list = ["ipv4-unicast"]
[policy-definitions.statements.conditions.bgp-conditions.as-path-length]
operator = "le"
value = 3
[policy-definitions.statements.conditions.bgp-conditions.match-as-path-set]
as-path-set = "ours"
[policy-definitions.statements.conditions.bgp-conditions.match-community-set]
community-set = "tagged"
match-set-options = "all"
[policy-definitions.statements.conditions.bgp-conditions.match-ext-community-set]
ext-community-set = "targets"
[policy-definitions.statements.conditions.bgp-conditions.match-large-community-set]
large-community-set = "large"
[policy-definitions.statements.actions]
route-disposition = "accept-route"
[policy-definitions.statements.actions.bgp-actions]
set-med = "-5"
set-local-pref = 200
set-next-hop = "self"
[policy-definitions.statements.actions.bgp-actions.set-as-path-prepend]
as = "last-as"
repeat-n = 2
[policy-definitions.statements.actions.bgp-actions.set-community]
options = "add"
[policy-definitions.statements.actions.bgp-actions.set-community.set-community-method]
communities-list = ["65000:7"]
[policy-definitions.statements.actions.bgp-actions.set-ext-community]
options = "replace"
[policy-definitions.statements.actions.bgp-actions.set-ext-community.set-ext-community-method]
communities-list = ["rt:4200000000:7", "lb:65000:1250000"]
[policy-definitions.statements.actions.bgp-actions.set-large-community]
options = "remove"
[policy-definitions.statements.actions.bgp-actions.set-large-community.set-large-community-method]
communities-list = ["64496:1:2"]

[global.apply-policy.config]
export-policy-list = ["tag"]
default-export-policy = "reject-route"
"#;

fn messages(text: &str) -> Vec<String> {
    policy("cm", text).1.into_iter().map(|issue| issue.message).collect()
}

#[test]
fn every_table_is_read() {
    let (read, issues) = policy("cm", WHOLE);

    assert_eq!(issues, []);
    let read = read.unwrap();
    assert_eq!(read.import, Chain::default());
    assert_eq!(read.export.default, Disposition::Reject);
    let [statement] = &read.export.statements[..] else { panic!("{:?}", read.export.statements) };
    assert_eq!(statement.name.as_str(), "one");
    assert_eq!(statement.disposition, Some(Disposition::Accept));

    assert_eq!(statement.conditions.len(), 10);
    let RouteCondition::Prefix(MatchOption::Any, ranges) = &statement.conditions[0] else { panic!("{statement:?}") };
    assert_eq!(ranges[0].least, 24);
    assert_eq!(ranges[0].most, 32);
    assert_matches!(&statement.conditions[1], RouteCondition::Neighbor(MatchOption::Invert, prefixes) if prefixes[0].prefix_len() == 32
    );
    assert_matches!(&statement.conditions[2], RouteCondition::Community(MatchOption::All, patterns) if patterns[1].is_match("65535:65281")
    );
    assert!(statement.conditions.contains(&RouteCondition::AsPathLength(Comparison::AtMost, 3)));
    assert!(statement.conditions.contains(&RouteCondition::Family([IpFamily::V4].into())));

    let want = [
        RouteAction::Communities(SetOption::Add, [65000 << 16 | 7].into()),
        RouteAction::ExtCommunities(
            SetOption::Replace,
            [[2, 2, 0xFA, 0x56, 0xEA, 0, 0, 7], [0x40, 4, 0xFD, 0xE8, 0x49, 0x98, 0x96, 0x80]].into(),
        ),
        RouteAction::LargeCommunities(SetOption::Remove, [[64496, 1, 2]].into()),
        RouteAction::MedBy(-5),
        RouteAction::LocalPref(200),
        RouteAction::Prepend(None, 2),
        RouteAction::NextHop(None),
    ];
    assert_eq!(statement.actions, want);
}

#[test]
fn an_empty_file_accepts_every_route() {
    assert_eq!(policy("cm", ""), (Some(Policy { import: Chain::default(), export: Chain::default() }), Vec::new()));
}

#[test]
fn a_key_without_effect_is_reported_and_the_rest_counts() {
    let text = format!("{WHOLE}in-policy-list = []\n[global.config]\nas = 65000\n[zebra.config]\nenabled = true\n");

    let (read, issues) = policy("cm", &text);

    assert_eq!(read.unwrap().export.statements.len(), 1);
    let reported: Vec<_> =
        issues.iter().map(|issue| (issue.field.as_str(), issue.reason, issue.message.as_str())).collect();
    assert_eq!(
        reported,
        [
            (
                "spec.policy",
                IssueReason::Ignored,
                "key gobgp.conf of ConfigMap cm, global.apply-policy.config.in-policy-list: ironlb does not support this key and ignores it"
            ),
            (
                "spec.policy",
                IssueReason::Ignored,
                "key gobgp.conf of ConfigMap cm, global.config: ironlb does not support this key and ignores it"
            ),
            (
                "spec.policy",
                IssueReason::Ignored,
                "key gobgp.conf of ConfigMap cm, zebra: ironlb does not support this key and ignores it"
            ),
        ]
    );
}

/// An issue names the place of the error, and the whole file is invalid.
#[test]
fn a_file_with_an_error_is_rejected() {
    for (from, to, place) in [
        ("24..32", "32..24", "defined-sets.prefix-sets \"vips\""),
        ("10.0.0.0/8", "10.0.0.0/33", "defined-sets.prefix-sets \"vips\""),
        ("198.51.100.0/24", "spine1", "defined-sets.neighbor-sets \"spines\""),
        ("^65001:", "(", "community-sets \"tagged\""),
        ("\"rt:65000:1\"", "\"65000:1\"", "ext-community-sets \"targets\""),
        ("prefix-set = \"vips\"", "prefix-set = \"other\"", "statement \"one\""),
        ("match-set-options = \"all\"", "match-set-options = \"most\"", "statement \"one\""),
        ("\"-5\"", "\"five\"", "statement \"one\""),
        ("\"last-as\"", "\"0\"", "statement \"one\""),
        ("set-next-hop = \"self\"", "set-next-hop = \"me\"", "statement \"one\""),
        ("\"65000:7\"", "\"65536:7\"", "statement \"one\""),
        ("operator = \"le\"", "operator = \"lt\"", "statement \"one\""),
        ("ipv4-unicast", "ipv6", "invalid family \"ipv6\""),
        ("ipv4-unicast", "IPV6_UNICAST", "invalid family"),
        ("match-neighbor-set]", "match-neighbour-set]", "match-neighbour-set: unknown key"),
        ("route-disposition", "route-dispositon", "route-dispositon: unknown key"),
        ("default-export-policy", "default-exprt-policy", "default-exprt-policy: unknown key"),
        ("[global.apply-policy.config]", "[globl.apply-policy.config]", "globl: unknown key"),
        ("[\"tag\"]", "[\"tag\", \"none\"]", "export-policy-list: policy \"none\" not found"),
        ("reject-route", "drop", "expected accept-route or reject-route"),
    ] {
        let text = WHOLE.replacen(from, to, 1);
        assert_ne!(text, WHOLE, "{from}");

        let (read, issues) = policy("cm", &text);

        assert!(issues.iter().any(|issue| issue.message.contains(place)), "{to}: {issues:?}");
        assert_eq!(read, None, "{to}");
    }
}

#[test]
fn text_that_is_not_toml_is_rejected() {
    let (read, issues) = policy("cm", "this is no TOML");

    assert_eq!(read, None);
    assert_eq!(issues.len(), 1);
    assert!(issues[0].message.starts_with("key gobgp.conf of ConfigMap cm: "), "{issues:?}");
}

#[test]
fn the_number_of_issues_is_limited() {
    let text: String = (0..1000).map(|n| format!("key{n} = 1\n")).collect();
    assert_eq!(messages(&text).len(), 20);
}

#[test]
fn a_syntax_error_does_not_quote_its_line() {
    let (_, issues) = policy("p", "[[neighbors]]\nauth-password = \"hunter2\n");
    let message = &issues[0].message;
    assert!(message.contains("line 2"), "{message}");
    assert!(!message.contains("hunter2"), "{message}");
}

#[test]
fn a_number_means_the_same_with_and_without_quotes() {
    for (from, number) in [("\"-5\"", "100"), ("\"-5\"", "-10"), ("\"last-as\"", "4200000000")] {
        let (quoted, _) = policy("cm", &WHOLE.replace(from, &format!("\"{number}\"")));

        let (bare, issues) = policy("cm", &WHOLE.replace(from, number));

        assert_eq!(issues, [], "{number}");
        assert_eq!(bare, quoted, "{number}");
    }
}

#[test]
fn a_value_of_the_wrong_type_is_reported_with_its_line() {
    for action in ["set-local-pref = 'high'", "set-med = true"] {
        let text = format!("[[policy-definitions]]\n[[policy-definitions.statements]]\nactions.bgp-actions.{action}");

        let messages = messages(&text);

        assert!(messages[0].contains("line 3"), "{messages:?}");
    }
}

/// The only statement of [`WHOLE`], after a replacement in its text.
fn statement_with(from: &str, to: &str) -> Statement {
    assert!(WHOLE.contains(from), "{from}");
    let (read, issues) = policy("cm", &WHOLE.replace(from, to));
    assert_eq!(issues, [], "{to}");
    read.unwrap().export.statements[0].clone()
}

#[test]
fn an_empty_med_is_no_action() {
    let absent = statement_with("set-med = \"-5\"", "");

    let empty = statement_with("set-med = \"-5\"", "set-med = \"\"");

    assert_eq!(empty.actions, absent.actions);
}

#[test]
fn a_prefix_without_a_range_matches_only_its_own_length() {
    let statement = statement_with("masklength-range = \"24..32\"", "");

    let RouteCondition::Prefix(_, ranges) = &statement.conditions[0] else { panic!("{statement:?}") };
    assert_eq!(ranges[0].least, 8);
    assert_eq!(ranges[0].most, 8);
}

#[test]
fn only_a_regular_expression_matches_a_part_of_a_community() {
    struct Row {
        listed: &'static str,
        community: &'static str,
        matches: bool,
    }
    let rows = [
        Row { listed: "65000:1", community: "65000:1", matches: true },
        Row { listed: "65000:1", community: "65000:10", matches: false },
        Row { listed: "5000:1", community: "65000:1", matches: false },
        Row { listed: "65000:1.", community: "65000:100", matches: true },
        Row { listed: "^65000:", community: "65000:1", matches: true },
    ];

    for Row { listed, community, matches } in rows {
        let statement = statement_with("\"65000:1\"", &format!("\"{listed}\""));

        let RouteCondition::Community(_, patterns) = &statement.conditions[2] else { panic!("{statement:?}") };
        assert_eq!(patterns[0].is_match(community), matches, "{listed} for {community}");
    }
}
