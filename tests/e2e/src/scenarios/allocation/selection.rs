//! The rules for Services and Eips, with a row for each: which Services ironlb serves, and which Eip and address a
//! Service gets.

use anyhow::Result;
use ironlb_api::names::annotation::{DEFAULT_EIP, PROTOCOL};
use ironlb_lab::wait_for;
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::row::{self, Row, row};
use crate::runner::Scenario;

/// No other scenario runs: this one creates default Eips, and Services that accept an address from any Eip.
pub const SCENARIO: Scenario = Scenario {
    name: "selection",
    shows: "class, annotations, requested addresses, exclusions, selectors, priorities and defaults lead to the documented address or reason",
    first_address: 21,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    for (namespace, labels) in [("team", &[][..]), ("blue", &[("color", "blue")]), ("ranked", &[]), ("manual", &[])] {
        ns.add_namespace(namespace, labels).await?;
    }
    eips(ns).await?;
    let rows = [opting_in(), requests(), pools(), bound(), ranked(), by_protocol()].concat();
    ns.print(&format!("{} Services", rows.len()));
    row::apply_and_check(ns, &rows).await?;
    for meant_for_ironlb in ["of-porter", "without-annotation"] {
        ns.event(meant_for_ironlb, "NotServed").await?;
    }
    row::apply_and_check(ns, &open()).await?;
    large_pools_are_counted(ns).await?;
    defaults(ns).await?;
    // Later Services did not change earlier addresses.
    let settled: Vec<Row> = [opting_in(), requests(), pools(), bound(), ranked(), open()].concat();
    row::check(ns, &settled).await
}

/// The name of an Eip of this scenario.
fn named(eip: &str) -> String {
    format!("{}-{eip}", SCENARIO.name)
}

async fn eips(ns: &TestNamespace<'_>) -> Result<()> {
    let within = |namespace: &str| json!([ns.prefixed(namespace)]);
    for (name, spec) in [
        ("ours", json!({"address": "10.201.0.0/28"})),
        ("requested", json!({"address": "10.201.1.0/28", "exclude": ["10.201.1.0-10.201.1.2", "10.201.1.3"]})),
        ("buggy", json!({"address": "10.201.2.255-10.201.3.1", "avoidBuggyIPs": true})),
        ("list", json!({"address": "10.201.4.16/31, 10.201.4.1"})),
        ("disabled", json!({"address": "10.201.5.0/30", "disable": true})),
        ("reversed", json!({"address": "10.201.5.9-10.201.5.8"})),
        ("one", json!({"address": "10.201.5.32"})),
        ("eight", json!({"address": "11.0.0.0/8"})),
        ("sixty-four", json!({"address": "fd00:201:64::/64"})),
        ("twenty", json!({"address": "3fff::/20"})),
        ("of-team", json!({"address": "10.201.6.0/30", "namespaces": within("team")})),
        ("of-blue", json!({"address": "10.201.7.0/30", "namespaceSelector": {"color": "blue"}})),
        ("of-gold", json!({"address": "10.201.8.0/30", "serviceSelector": {"matchLabels": {"tier": "gold"}}})),
        ("strict", json!({"address": "10.201.9.0/30", "namespaces": within("team"), "enforceSelectors": true})),
        ("rank-b", json!({"address": "10.201.10.1", "namespaces": within("ranked"), "priority": 1})),
        ("rank-a", json!({"address": "10.201.10.2", "namespaces": within("ranked"), "priority": 1})),
        ("rank-0", json!({"address": "10.201.10.3", "namespaces": within("ranked"), "priority": 7})),
        (
            "manual",
            json!({"address": "10.201.11.0/30", "namespaces": within("manual"), "autoAssign": false, "priority": -9}),
        ),
        ("automatic", json!({"address": "10.201.12.0/30", "namespaces": within("manual")})),
        ("old-b", json!({"address": "10.201.13.1", "priority": -5})),
        ("old-a", json!({"address": "10.201.13.2", "priority": -4})),
        ("open", json!({"address": "10.201.16.0/30", "priority": -3})),
    ] {
        row::eip(ns, name, spec).await?;
    }
    Ok(())
}

/// Which Services ironlb serves.
fn opting_in() -> Vec<Row> {
    let asks = |name: &str, address: &str| row(name).eip(&named("ours")).requests(address);
    vec![
        asks("ours-by-annotation", "10.201.0.1").gets("10.201.0.1"),
        asks("ours-by-class", "10.201.0.2")
            .opt_in("")
            .with("loadBalancerClass", json!("ironlb.io/ironlb"))
            .gets("10.201.0.2"),
        asks("class-first", "10.201.0.3")
            .opt_in("metallb")
            .with("loadBalancerClass", json!("ironlb.io/ironlb"))
            .gets("10.201.0.3"),
        asks("of-another-class", "10.201.0.4").with("loadBalancerClass", json!("example.org/lb")).is_unchanged(),
        asks("of-another", "10.201.0.5").opt_in("metallb").is_unchanged(),
        asks("without-annotation", "10.201.0.6").opt_in("").is_unchanged(),
        asks("of-porter", "10.201.0.8").opt_in("porter").is_unchanged(),
        asks("no-load-balancer", "10.201.0.7").with("type", json!("ClusterIP")).is_unchanged(),
    ]
}

/// Requested addresses.
fn requests() -> Vec<Row> {
    let from = |name: &str| row(name).eip(&named("requested"));
    let ip = |address: &str| json!(address);
    vec![
        from("requested-by-spec").with("loadBalancerIP", ip("10.201.1.9")).gets("10.201.1.9"),
        from("annotation-first").requests("10.201.1.10").with("loadBalancerIP", ip("10.201.1.11")).gets("10.201.1.10"),
        // An empty annotation counts too: the Service requests no address. Excluded addresses are skipped.
        from("annotation-empty").requests("").with("loadBalancerIP", ip("10.201.1.12")).gets("10.201.1.4"),
        row("requested-finds-its-eip").requests("10.201.1.13").gets("10.201.1.13"),
        row("requested-by-spec-finds-its-eip").with("loadBalancerIP", ip("10.201.1.14")).gets("10.201.1.14"),
        row("requested-for-both")
            .families("RequireDualStack", &["IPv4", "IPv6"])
            .requests("fd00:201:64::7,10.201.1.15")
            .gets("10.201.1.15,fd00:201:64::7"),
        from("requested-excluded")
            .requests("10.201.1.2")
            .waits("RequestedAddressNotInEip", &["10.201.1.2", "spec.exclude"]),
        from("requested-outside")
            .requests("10.201.0.9")
            .waits("RequestedAddressNotInEip", &["10.201.0.9", &named("requested")]),
        row("requested-nowhere").requests("192.0.2.77").waits("RequestedAddressNotInEip", &["192.0.2.77"]),
        from("requested-unreadable").requests("10.201.1.300").waits("InvalidField", &["10.201.1.300"]),
        from("requested-of-a-family").requests("fd00:201:64::8").waits("InvalidField", &["fd00:201:64::8", "IPv6"]),
    ]
}

/// The addresses of an Eip.
fn pools() -> Vec<Row> {
    let from = |name: &str, eip: &str| row(name).eip(&named(eip));
    let v6 = |name: &str, eip: &str| from(name, eip).families("SingleStack", &["IPv6"]);
    let last_of_20 = "3fff:fff:ffff:ffff:ffff:ffff:ffff:ffff";
    vec![
        from("not-buggy", "buggy").gets("10.201.3.1"),
        from("requested-buggy", "buggy").requests("10.201.3.0").waits("RequestedAddressNotInEip", &["avoidBuggyIPs"]),
        from("list-1", "list").gets("10.201.4.1"),
        from("list-2", "list").gets("10.201.4.16"),
        from("list-3", "list").gets("10.201.4.17"),
        from("list-4", "list").waits("NoFreeAddress", &["3 of 3", &named("list")]),
        from("disabled", "disabled").waits("EipUnavailable", &[&named("disabled")]),
        from("reversed", "reversed").waits("EipUnavailable", &[&named("reversed")]),
        from("not-there", "not-there").waits("EipNotFound", &[&named("not-there")]),
        from("one", "one").gets("10.201.5.32"),
        v6("one-of-a-family", "one").waits("NoMatchingEip", &[&named("one"), "IPv6"]),
        from("first-of-8", "eight").gets("11.0.0.0"),
        from("last-of-8", "eight").requests("11.255.255.255").gets("11.255.255.255"),
        v6("first-of-64", "sixty-four").gets("fd00:201:64::"),
        v6("last-of-64", "sixty-four")
            .requests("fd00:201:64:0:ffff:ffff:ffff:ffff")
            .gets("fd00:201:64:0:ffff:ffff:ffff:ffff"),
        v6("first-of-20", "twenty").gets("3fff::"),
        v6("last-of-20", "twenty").requests(last_of_20).gets(last_of_20),
    ]
}

/// Eips for certain namespaces or Services.
fn bound() -> Vec<Row> {
    vec![
        row("of-namespace").in_namespace("team").gets("10.201.6.0"),
        row("of-labeled-namespace").in_namespace("blue").gets("10.201.7.0"),
        row("of-labels").labeled("tier", "gold").gets("10.201.8.0"),
        // A manifest for OpenELB can still request such an Eip, unless it has `enforceSelectors: true`.
        row("outsider-by-name").eip(&named("of-team")).requests("10.201.6.3").gets("10.201.6.3"),
        row("outsider-enforced").eip(&named("strict")).waits("NoMatchingEip", &[&named("strict")]),
        row("outsider-requested-enforced").requests("10.201.9.2").waits("NoMatchingEip", &[&named("strict")]),
        row("insider-enforced").in_namespace("team").eip(&named("strict")).gets("10.201.9.0"),
        row("not-automatic").in_namespace("manual").gets("10.201.12.0"),
        row("manual-by-name").in_namespace("manual").eip(&named("manual")).gets("10.201.11.0"),
        row("manual-by-requested").in_namespace("manual").requests("10.201.11.2").gets("10.201.11.2"),
    ]
}

/// Several Eips match. The order is priority, then name. Full ones are skipped.
fn ranked() -> Vec<Row> {
    let full = "selection-rank-a, selection-rank-b, selection-rank-0";
    vec![
        row("rank-1").in_namespace("ranked").gets("10.201.10.2"),
        row("rank-2").in_namespace("ranked").gets("10.201.10.1"),
        row("rank-3").in_namespace("ranked").gets("10.201.10.3"),
        row("rank-4").in_namespace("ranked").waits("NoFreeAddress", &["3 of 3", full]),
    ]
}

/// The rule of OpenELB 0.5 without a default Eip.
fn by_protocol() -> Vec<Row> {
    vec![
        row("old-1").annotated(PROTOCOL, "layer2").gets("10.201.13.1"),
        row("old-2").annotated(PROTOCOL, "layer2").gets("10.201.13.2"),
        row("any-1").annotated(PROTOCOL, "bgp").waits("NoMatchingEip", &["bgp"]),
    ]
}

/// Without a default Eip, an Eip without selectors serves every Service. Eips with a better priority are full.
fn open() -> Vec<Row> {
    vec![
        row("open-1").gets("10.201.16.0"),
        // OpenELB's protocol annotation counts only with OpenELB's opt-in annotation.
        row("open-2")
            .opt_in("")
            .with("loadBalancerClass", json!("ironlb.io/ironlb"))
            .annotated(PROTOCOL, "bgp")
            .gets("10.201.16.1"),
    ]
}

/// The default Eips serve Services without another match, and rule out the Eips without selectors.
async fn defaults(ns: &TestNamespace<'_>) -> Result<()> {
    let default = json!({DEFAULT_EIP: "true"});
    row::annotated_eip(ns, "default", default.clone(), json!({"address": "10.201.14.0/30"})).await?;
    row::check(ns, &[row("any-1").gets("10.201.14.0")]).await?;
    let only_ipv6 = || row("any-4").families("SingleStack", &["IPv6"]);
    let after = [
        row("any-2").annotated(PROTOCOL, "layer2").gets("10.201.14.1"),
        row("any-3").gets("10.201.14.2"),
        only_ipv6().waits("NoMatchingEip", &["selection-default is a default Eip"]),
    ];
    row::apply_and_check(ns, &after).await?;

    row::annotated_eip(ns, "default-2", default, json!({"address": "fd00:201:15::1"})).await?;
    row::check(ns, &[only_ipv6().gets("fd00:201:15::1")]).await
}

/// Checks the sizes of small and very large Eips.
async fn large_pools_are_counted(ns: &TestNamespace<'_>) -> Result<()> {
    for (eip, size, last) in [
        ("eight", 1 << 24, "11.255.255.255"),
        ("sixty-four", i64::MAX, "fd00:201:64:0:ffff:ffff:ffff:ffff"),
        ("one", 1, "10.201.5.32"),
    ] {
        wait_for(PATIENCE, &format!("Eip {eip} to be counted"), || async {
            let status = ns.eip_status(&named(eip)).await?;
            let is_full = status.occupied == Some(size == 1);
            Ok((status.pool_size == Some(size) && status.last_ip.as_deref() == Some(last) && is_full).then_some(()))
        })
        .await?;
    }
    Ok(())
}
