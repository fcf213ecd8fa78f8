//! The rows for an Eip that is missing, unavailable or full.

use ironlb_model::{Announcement, Eip, FamilyPolicy, IpFamily, Sharing, TrafficPolicy};

use super::cluster::*;
use super::row::{Row, row};
use crate::testing::*;

const NAME: &str = "name an Eip in annotation ironlb.io/eip";
const NAME_ANOTHER: &str = "name another Eip in annotation ironlb.io/eip";
const NAME_BOTH: &str = "name another Eip in annotation ironlb.io/eip (if the Service has an address of the other \
    family, list its Eip too, after a comma, and choose a new Eip with only the missing family)";
const UNREQUEST_AND_NAME: &str = "remove any request for an address of this Eip and name another Eip";
const EXPAND: &str = "expand spec.address";

fn unrequest_and_name(cluster: &mut Cluster) {
    cluster.request(&[]);
    cluster.name("b");
}

fn expand(cluster: &mut Cluster) {
    cluster.set_range("a", A);
}

fn admit(cluster: &mut Cluster) {
    cluster.edit_eip("a", |e| e.namespaces.extend(["n".into()]));
}

/// A Service with a live address of Eip `old`, whose user then names Eip `a`.
fn moving_to(a: Eip) -> Cluster {
    cluster(&[pool("old", "10.0.2.1"), a, spare()], &[s().eip("old")]).then(|c| c.name("a"))
}

pub(super) fn none() -> Vec<Row> {
    let on_request = pool("a", A).with(|e| e.auto_assign = false);
    vec![
        row("only Eips for others", cluster(&[spare()], &[s()]))
            .fix("create an Eip with IPv4 addresses", |c| c.create_eip(pool("new", A)), &["10.0.0.1"])
            .fix(NAME, |c| c.name("b"), &["10.0.1.1"]),
        row("a live IPv4 address", cluster(&[on_request, spare()], &[dual().requested(&["10.0.0.1"])]))
            .fix("create an Eip with IPv6", |c| c.create_eip(pool("new", "fd00::1")), &["10.0.0.1", "fd00::1"])
            .fix(
                "name an Eip in annotation ironlb.io/eip (if the Service has an address of the other family, list its",
                name_one_for_ipv6,
                &["10.0.0.1", "fd00:6::1"],
            ),
    ]
}

pub(super) fn none_for_protocol() -> Vec<Row> {
    let create = |c: &mut Cluster| c.create_eip(pool("new", B).with(|e| e.announcement = Announcement::Bgp));
    vec![
        row("BGP", cluster(&[pool("a", A)], &[s().with(|s| s.wanted_protocol = Some(Announcement::Bgp))]))
            .fix("create one", create, &["10.0.1.1"])
            .fix(NAME, |c| c.name("a"), &["10.0.0.1"]),
    ]
}

pub(super) fn not_found() -> Vec<Row> {
    let live = cluster(&[pool("a", A)], &[s().eip("a")]).then(|c| c.name("typo"));
    let of_team = cluster(&[pool("a", A).for_namespace("n"), pool("public", B).default_eip()], &[s().eip("typo")]);
    let of_team = row("a member of a team", of_team)
        .fix("create it", |c| c.create_eip(pool("typo", "10.0.2.1")), &["10.0.2.1"])
        .fix("correct annotation ironlb.io/eip", |c| c.name("a"), &["10.0.0.1"])
        .fix(
            "to get an address from Eip a instead, remove annotation ironlb.io/eip",
            |c| c.set(|s| s.wanted_eip = None),
            &["10.0.0.1"],
        );
    [("new", cluster(&[pool("a", A)], &[s().eip("typo")])), ("a live address", live)]
        .map(|(name, cluster)| {
            row(name, cluster).fix("create it", |c| c.create_eip(pool("typo", B)), &["10.0.1.1"]).fix(
                "correct annotation ironlb.io/eip",
                |c| c.name("a"),
                &["10.0.0.1"],
            )
        })
        .into_iter()
        .chain([of_team])
        .collect()
}

pub(super) fn awaited() -> Vec<Row> {
    const GIVE_UP: &str = "give the address up with `kubectl -n n annotate service s ironlb.io/allocation-`";
    let give_up = |c: &mut Cluster| c.set(|s| s.past.record = record(&[]));
    let half = dual().holds(&["fd00::2"]).with(|s| s.past.record = record(&["10.0.1.3", "fd00::2"]));
    vec![
        row("restored", cluster(&[pool("a", A)], &[s().with(|s| s.past.record = record(&["10.0.1.3"]))]))
            .fix("create the Eip", |c| c.create_eip(pool("b", B)), &["10.0.1.3"])
            .fix(GIVE_UP, give_up, &["10.0.0.1"]),
        row("a live IPv6 address", cluster(&[pool("a", "10.0.0.1, fd00::1-fd00::2")], &[half]))
            .fix("create the Eip", |c| c.create_eip(pool("b", B)), &["10.0.1.3", "fd00::2"])
            .fix(GIVE_UP, give_up, &["10.0.0.1", "fd00::2"]),
    ]
}

pub(super) fn deleting() -> Vec<Row> {
    let eips = [pool("a", A).with(|e| e.deleting = true), spare()];
    vec![
        row("named", cluster(&eips, &[s().eip("a")])).fix(NAME_ANOTHER, |c| c.name("b"), &["10.0.1.1"]),
        row("requested", cluster(&eips, &[s().requested(&["10.0.0.2"])])).fix(
            UNREQUEST_AND_NAME,
            unrequest_and_name,
            &["10.0.1.1"],
        ),
    ]
}

pub(super) fn disabled() -> Vec<Row> {
    let enable = |c: &mut Cluster| c.edit_eip("a", |e| e.disabled = false);
    let off = || pool("a", "10.0.0.1-10.0.0.4, fd00::1").with(|e| e.disabled = true);
    let eips = [off().default_eip(), spare()];
    vec![
        row("the default", cluster(&eips, &[s()])).fix("set it to false", enable, &["10.0.0.1"]).fix(
            NAME_ANOTHER,
            |c| c.name("b"),
            &["10.0.1.1"],
        ),
        row("requested", cluster(&eips, &[s().requested(&["10.0.0.2"])]))
            .fix("set it to false", enable, &["10.0.0.2"])
            .fix(UNREQUEST_AND_NAME, unrequest_and_name, &["10.0.1.1"]),
        row("restored", cluster(&eips, &[s().with(|s| s.past.record = record(&["10.0.0.3"]))]))
            .fix("set it to false", enable, &["10.0.0.3"])
            .fix(NAME_ANOTHER, |c| c.name("b"), &["10.0.1.1"]),
        row("a move", moving_to(off())).fix("set it to false", enable, &["10.0.0.1"]).fix(
            NAME_ANOTHER,
            |c| c.name("b"),
            &["10.0.1.1"],
        ),
        row("a live IPv4 address", cluster(&eips, &[dual().holds(&["10.0.0.2"])]))
            .fix("set it to false", enable, &["10.0.0.2", "fd00::1"])
            .fix(NAME_BOTH, name_one_for_ipv6, &["10.0.0.2", "fd00:6::1"]),
    ]
}

pub(super) fn unreadable() -> Vec<Row> {
    vec![row("an invalid exclusion", cluster(&[pool("a", A).with(|e| e.withholds = true)], &[s()])).fix(
        "correct the field that the Eip's conditions name",
        |c| c.edit_eip("a", |e| e.withholds = false),
        &["10.0.0.1"],
    )]
}

pub(super) fn not_for_service() -> Vec<Row> {
    const EXTEND: &str = "extend the Eip's spec.namespaces";
    let eips = [pool("a", A).for_namespace("m").with(|e| e.enforce_selectors = Some(true)), spare()];
    vec![
        row("named", cluster(&eips, &[other("m/x"), s().eip("a")]))
            .fix(NAME_ANOTHER, |c| c.name("b"), &["10.0.1.1"])
            .fix(EXTEND, admit, &["10.0.0.2"]),
        row("requested", cluster(&eips, &[other("m/x"), s().requested(&["10.0.0.3"])]))
            .fix(UNREQUEST_AND_NAME, unrequest_and_name, &["10.0.1.1"])
            .fix(EXTEND, admit, &["10.0.0.3"]),
    ]
}

pub(super) fn for_other_namespaces() -> Vec<Row> {
    const ADD: &str = "add this namespace to the Eip's spec.namespaces";
    let by_label = pool("a", A).with(|e| e.namespace_selector = [("team".to_owned(), "m".to_owned())].into());
    vec![
        row("a move", moving_to(pool("a", A).for_namespace("m")))
            .fix(NAME_ANOTHER, |c| c.name("b"), &["10.0.1.1"])
            .fix(ADD, admit, &["10.0.0.1"]),
        row("requested, with a selector", cluster(&[by_label, spare()], &[s().requested(&["10.0.0.3"])]))
            .fix(UNREQUEST_AND_NAME, unrequest_and_name, &["10.0.1.1"])
            .fix(ADD, admit, &["10.0.0.3"]),
    ]
}

pub(super) fn in_overlap() -> Vec<Row> {
    let eips = [pool("a", A), pool("newer", "10.0.0.1").with(|e| e.created.0 = 5)];
    vec![row("named", cluster(&eips, &[other("m/x"), s().eip("newer")])).fix(
        "give Eip newer addresses of its own in spec.address",
        |c| c.set_range("newer", B),
        &["10.0.1.1"],
    )]
}

pub(super) fn full() -> Vec<Row> {
    const FREE: &str = "free an address by deleting its Services";
    const LIKE_IT: &str = "Another Eip helps only if it has the same selectors and default annotation";
    let one = || pool("a", "10.0.0.1");
    let holder = |id| other(id).holds(&["10.0.0.1"]).key("k");
    let delete_both = |c: &mut Cluster| ["n/x", "n/y"].into_iter().for_each(|id| c.delete(id));
    let floating = unplanned(&[one()], &[s()]).then(|c| c.overlay.floating.extend([ip("10.0.0.1")]));
    let local = s().foreign_key("k").ports(&[443]).with(|s| s.traffic_policy = TrafficPolicy::Local);
    vec![
        row("a default Eip beside a free one", cluster(&[one().default_eip(), pool("b", B)], &[holder("m/x"), s()]))
            .fix(EXPAND, expand, &["10.0.0.2"])
            .fix(FREE, |c| c.delete("m/x"), &["10.0.0.1"])
            .loses("10.0.0.1", "deleting")
            .fix_in_table(LIKE_IT, |c| c.create_eip(pool("new", "10.0.3.1").default_eip()), &["10.0.3.1"]),
        row("a shared address", cluster(&[one().for_namespace("n")], &[holder("n/x"), holder("n/y").ports(&[1]), s()]))
            .fix(EXPAND, expand, &["10.0.0.2"])
            .fix(FREE, delete_both, &["10.0.0.1"])
            .loses("10.0.0.1", "deleting")
            .fix_in_table(LIKE_IT, |c| c.create_eip(pool("new", B).for_namespace("n")), &["10.0.1.1"]),
        row("all reserved", cluster(&[one().reserve("10.0.0.1", for_service("m/x"))], &[other("m/x"), s()])).fix(
            EXPAND,
            expand,
            &["10.0.0.2"],
        ),
        row("an address has left a node", floating)
            .fix("wait up to five minutes", |c| c.overlay.floating.clear(), &["10.0.0.1"])
            .fix(EXPAND, expand, &["10.0.0.2"]),
        row("a key and the same port", cluster(&[one()], &[holder("n/x"), s().key("k")]))
            .fix(EXPAND, expand, &["10.0.0.2"])
            .fix("to share it, change a port and give both", |c| c.edit("n/s", |s| s.ports(&[443])), &["10.0.0.1"]),
        row("a key of another project, and Local", cluster(&[one()], &[holder("n/x").foreign_key("k"), local]))
            .fix(EXPAND, expand, &["10.0.0.2"])
            .fix(
                "to share it, give both Services the same annotation ironlb.io/sharing-key, and run their pods",
                |c| c.share_key("n/x"),
                &["10.0.0.1"],
            ),
        row("a key of another namespace", cluster(&[one()], &[holder("m/x"), s().key("k").ports(&[443])]))
            .fix(EXPAND, expand, &["10.0.0.2"])
            .fix(
                "to share with another namespace, set spec.sharing of Eip a to Cluster",
                |c| c.edit_eip("a", |e| e.sharing = Sharing::Cluster),
                &["10.0.0.1"],
            ),
    ]
}

pub(super) fn quota() -> Vec<Row> {
    const DELETE: &str = "delete Services until the namespace is below the quota";
    let holder = |id, address| other(id).holds(&[address]);
    let delete_both = |c: &mut Cluster| ["n/x", "n/y"].into_iter().for_each(|id| c.delete(id));
    let lowered = [holder("n/x", "10.0.0.1"), holder("n/y", "10.0.0.2"), holder("m/x", "10.0.0.3"), s()];
    // The address of `n/s` is in no Eip, so its message could also have the command that replaces such an address.
    let displaced = with_reason(s().holds(&["10.0.5.1"]), "Assigned", 0);
    let eips = [pool("a", A).quota(1), pool("old", B).used(&[("10.0.5.1", "n/s")])];
    let renumbered = cluster(&eips, &[holder("n/x", "10.0.0.1"), displaced]).then(|c| c.request(&["10.0.0.4"]));
    vec![
        row("a lowered quota", cluster(&[pool("a", A).quota(1)], &lowered))
            .fix(DELETE, delete_both, &["10.0.0.1"])
            .loses("10.0.0.1", "delete")
            .loses("10.0.0.2", "delete")
            .fix(
                "raise the Eip's spec.quota.addressesPerNamespace above 2",
                |c| c.edit_eip("a", |e| e.addresses_per_namespace = Some(3)),
                &["10.0.0.4"],
            ),
        row("a quota of zero", cluster(&[pool("a", A).quota(0), spare()], &[s()]))
            .fix(NAME_ANOTHER, |c| c.name("b"), &["10.0.1.1"])
            .fix("raise the Eip's", |c| c.edit_eip("a", |e| e.addresses_per_namespace = Some(1)), &["10.0.0.1"]),
        row("a move out of an old range", renumbered)
            .fix(DELETE, |c| c.delete("n/x"), &["10.0.0.4"])
            .loses("10.0.0.1", "delete")
            .fix("raise the Eip's", |c| c.edit_eip("a", |e| e.addresses_per_namespace = Some(2)), &["10.0.0.4"]),
    ]
}

const TWO_EIPS: &str = "name two Eips in annotation ironlb.io/eip: the Service's Eip for IPv4 and, after a comma, one \
    that has only IPv6 addresses";
const ADD_RANGE: &str = "add a range to its spec.address";

fn add_both_families(cluster: &mut Cluster) {
    cluster.set_range("a", "10.0.0.1-10.0.0.4, fd00::1");
}

fn without_ipv6(policy: FamilyPolicy) -> Row {
    row("a live IPv4 address", cluster(&[pool("a", A).default_eip(), spare()], &[s().dual(policy)]))
        .fix(ADD_RANGE, add_both_families, &["10.0.0.1", "fd00::1"])
        .fix(TWO_EIPS, name_one_for_ipv6, &["10.0.0.1", "fd00:6::1"])
}

pub(super) fn wrong_family() -> Vec<Row> {
    let prefer_both = |c: &mut Cluster| {
        c.set(|s| {
            s.family_policy = FamilyPolicy::PreferDualStack;
            s.families.push(IpFamily::V4);
        });
    };
    vec![
        without_ipv6(FamilyPolicy::RequireDualStack),
        row("IPv4", cluster(&[pool("a", "fd00::1").default_eip(), spare()], &[s()]))
            .fix(ADD_RANGE, add_both_families, &["10.0.0.1"])
            .fix("name an Eip with this family", |c| c.name("b"), &["10.0.1.1"])
            .fix_in_table("add a range to its `spec.address`", add_both_families, &["10.0.0.1"]),
        row(
            "the cluster lists IPv6 first",
            cluster(&[pool("a", A)], &[s().with(|s| s.families = [IpFamily::V6].into())]),
        )
        .fix(ADD_RANGE, add_both_families, &["fd00::1"])
        .fix("accept IPv4 with spec.ipFamilyPolicy: PreferDualStack", prefer_both, &["10.0.0.1"]),
    ]
}

pub(super) fn second_family() -> Vec<Row> {
    let services = [other("m/x").dual(FamilyPolicy::RequireDualStack), s().dual(FamilyPolicy::PreferDualStack)];
    vec![
        without_ipv6(FamilyPolicy::PreferDualStack),
        row("IPv6 is full", cluster(&[pool("a", "10.0.0.1-10.0.0.4, fd00::1")], &services))
            .fix(EXPAND, |c| c.set_range("a", "10.0.0.1-10.0.0.4, fd00::1-fd00::2"), &["10.0.0.2", "fd00::2"])
            .fix("free an address by deleting its Services", |c| c.delete("m/x"), &["10.0.0.2", "fd00::1"])
            .loses("10.0.0.1", "deleting")
            .loses("fd00::1", "deleting"),
    ]
}

pub(super) fn second_family_ruled_out() -> Vec<Row> {
    const REQUEST: &str = "to get one anyway, request both addresses in annotation ironlb.io/addresses";
    let both = ["10.0.0.1", "fd00::1"];
    let request = |c: &mut Cluster| c.request(&["10.0.0.1", "fd00::1"]);
    let beside_default = |eip: Eip, change: fn(&mut Cluster)| {
        let running = cluster(&[eip], &[dual()]);
        running.then(change).then(|c| c.create_eip(pool("public", "203.0.113.1, fd00::1").default_eip()))
    };
    let private = || pool("a", A).for_namespace("n");

    vec![
        row("a new default Eip", beside_default(pool("a", A), |_| {})).fix(REQUEST, request, &both),
        row("on request", beside_default(private(), |c| c.edit_eip("a", |e| e.auto_assign = false)))
            .fix(REQUEST, request, &both),
        row("disabled", beside_default(private(), |c| c.edit_eip("a", |e| e.disabled = true)))
            .fix(REQUEST, request, &both),
    ]
}
