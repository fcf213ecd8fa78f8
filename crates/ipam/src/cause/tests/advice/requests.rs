//! The rows for a request that is wrong, that no Eip can grant, or that ironlb does not apply.
//!
//! Crate `translate` decides which annotation applies. The rows about that make the change that it would read.

use ironlb_model::{FamilyPolicy, IngressAddress, RequestSource, Service};

use super::cluster::*;
use super::row::{Row, row};
use crate::testing::*;

const ANOTHER: &str = "request another address";
const BOTH: &str = "10.0.0.1-10.0.0.4, fd00::1-fd00::4";

fn request_another(cluster: &mut Cluster) {
    cluster.request(&["10.0.0.4"]);
}

fn allow(service: &mut Service, ranges: &[&str]) {
    service.source_ranges = Some(ranges.iter().map(|range| range.parse().unwrap()).collect());
    service.has_ranges_only_in_annotation = false;
}

pub(super) fn family_closed() -> Vec<Row> {
    const CLIENTS: &str = "add the ranges of your clients";
    const ALL: &str =
        "::/0 to admit all (kube-proxy in IPVS mode before Kubernetes 1.34 needs ::/1 and 8000::/1 instead)";
    const GETS: &[&str] = &["10.0.0.1", "fd00::1"];
    let closed = || cluster(&[pool("a", BOTH)], &[dual().with(|s| allow(s, &["192.0.2.0/24"]))]);
    vec![
        row("a live IPv4 address", closed())
            .fix(CLIENTS, |c| c.set(|s| allow(s, &["192.0.2.0/24", "2001:db8::/32"])), GETS)
            .fix(ALL, |c| c.set(|s| allow(s, &["192.0.2.0/24", "::/0"])), GETS),
        row("the variants in parentheses", closed())
            .fix(CLIENTS, |c| c.set(|s| allow(s, &["192.0.2.0/24", "::1/128"])), GETS)
            .fix(ALL, |c| c.set(|s| allow(s, &["192.0.2.0/24", "::/1", "8000::/1"])), GETS),
    ]
}

pub(super) fn ranges_in_annotation() -> Vec<Row> {
    vec![
        row("dual-stack", cluster(&[pool("a", BOTH)], &[dual().with(|s| s.has_ranges_only_in_annotation = true)])).fix(
            "copy the ranges to spec.loadBalancerSourceRanges, with at least one for each IP family",
            |c| c.set(|s| allow(s, &["192.0.2.0/24", "2001:db8::/32"])),
            &["10.0.0.1", "fd00::1"],
        ),
    ]
}

pub(super) fn unreadable() -> Vec<Row> {
    fn request_one(cluster: &mut Cluster) {
        cluster.edit("n/s", |s| s.requested(&["10.0.0.1"]).with(|s| s.requested_unreadable = None));
    }
    let list = s().holds(&["10.0.0.1"]).with(|s| s.requested_unreadable = Some("10.0.0.1,10.0.0.2".to_owned()));
    let split = |c: &mut Cluster| {
        request_one(c);
        c.create_and_expect(other("n/second").requested(&["10.0.0.2"]), "10.0.0.2");
    };
    vec![
        row("two addresses of one family", cluster(&[pool("a", A)], &[list]))
            .fix("request one address", request_one, &["10.0.0.1"])
            .fix("for each further address, create another Service", split, &["10.0.0.1"]),
    ]
}

pub(super) fn wrong_family() -> Vec<Row> {
    let live = s().holds(&["10.0.0.2"]).requested(&["fd00::3"]);
    vec![
        row("a live IPv4 address", cluster(&[pool("a", BOTH)], &[live]))
            .fix(
                "set spec.ipFamilyPolicy: PreferDualStack",
                |c| c.edit("n/s", |s| s.dual(FamilyPolicy::PreferDualStack)),
                &["10.0.0.2", "fd00::3"],
            )
            .fix("request only an address of the Service's family", |c| c.request(&["10.0.0.2"]), &["10.0.0.2"]),
    ]
}

pub(super) fn outside_eip() -> Vec<Row> {
    const FROM_THIS: &str = "request an address from this Eip";
    let live = |service: Service| cluster(&[pool("a", BOTH), spare()], &[service.eip("a")]);
    vec![
        row("a move", live(s()).then(|c| c.request(&["10.0.1.3"]))).fix(FROM_THIS, request_another, &["10.0.0.4"]).fix(
            "name an Eip that has the address",
            |c| c.name("b"),
            &["10.0.1.3"],
        ),
        row("a live IPv6 address", live(dual()).then(|c| c.request(&["10.0.1.3"])))
            .fix(FROM_THIS, request_another, &["10.0.0.4", "fd00::1"])
            .fix(
                "name an Eip that has the address in annotation ironlb.io/eip (if the Service has an address of the \
                 other family, request that address too, and list its Eip",
                |c| c.edit("n/s", |s| s.eip("b,a").requested(&["10.0.1.3", "fd00::1"])),
                &["10.0.1.3", "fd00::1"],
            ),
    ]
}

pub(super) fn outside_every_eip() -> Vec<Row> {
    let live = cluster(&[pool("a", A)], &[other("m/x"), s()]).then(|c| c.request(&["10.0.5.5"]));
    vec![row("a move", live).fix(ANOTHER, request_another, &["10.0.0.4"]).fix(
        "add this one to an Eip's spec.address",
        |c| c.set_range("a", "10.0.0.1-10.0.0.4, 10.0.5.5"),
        &["10.0.5.5"],
    )]
}

pub(super) fn excluded() -> Vec<Row> {
    vec![
        row("spec.exclude", cluster(&[pool("a", A).exclude("10.0.0.1")], &[s().requested(&["10.0.0.1"])]))
            .fix(ANOTHER, request_another, &["10.0.0.4"])
            .fix_in_table("and do not exclude it", |c| c.set_range("a", A), &["10.0.0.1"]),
    ]
}

pub(super) fn infrastructure() -> Vec<Row> {
    const ALLOW: &str = "to use it anyway, list it as a single address in spec.address of the Eip and set \
        spec.allowNodeAddresses: true";
    const ADD: &str = "add other addresses to the Eip";
    let allow = |c: &mut Cluster| c.edit_eip("a", |e| e.node_addresses.extend([ip("10.0.0.1")]));
    let of_node = |range, service| {
        unplanned(&[pool("a", range)], &[service]).then(|c| add_node(&mut c.snapshot, "n1", "10.0.0.1", &[]))
    };
    let of_gateway =
        |range, service| cluster(&[pool("a", range).with(|e| e.gateways = ips(&["10.0.0.1"]))], &[service]);
    vec![
        row("a node, requested", of_node(A, s().requested(&["10.0.0.1"])))
            .fix(ANOTHER, request_another, &["10.0.0.4"])
            .fix(ALLOW, allow, &["10.0.0.1"]),
        row("a node, the Eip's only address", of_node("10.0.0.1", s()))
            .fix(ADD, |c| c.set_range("a", A), &["10.0.0.2"])
            .fix(ALLOW, allow, &["10.0.0.1"]),
        row("a gateway, requested", of_gateway(A, s().requested(&["10.0.0.1"]))).fix(
            ANOTHER,
            request_another,
            &["10.0.0.4"],
        ),
        row("a gateway, the Eip's only address", of_gateway("10.0.0.1", s())).fix(
            ADD,
            |c| c.set_range("a", A),
            &["10.0.0.2"],
        ),
    ]
}

pub(super) fn in_overlap() -> Vec<Row> {
    let eips = [pool("a", A), pool("newer", "10.0.0.4-10.0.0.9").with(|e| e.created.0 = 5)];
    vec![
        row("named", cluster(&eips, &[other("m/x"), s().eip("newer").requested(&["10.0.0.4"])]))
            .fix("name Eip a in annotation ironlb.io/eip", |c| c.name("a"), &["10.0.0.4"])
            .fix(
                "remove the address from spec.address of Eip a",
                |c| c.set_range("a", "10.0.0.1-10.0.0.3"),
                &["10.0.0.4"],
            ),
    ]
}

pub(super) fn reserved() -> Vec<Row> {
    let eip = pool("a", A).reserve("10.0.0.1", for_service("m/x"));
    vec![
        row("for another Service", cluster(&[eip], &[s().requested(&["10.0.0.1"])]))
            .fix(ANOTHER, request_another, &["10.0.0.4"])
            .fix_in_table("change `spec.reservations`", |c| c.edit_eip("a", |e| e.reservations.clear()), &["10.0.0.1"]),
    ]
}

pub(super) fn held_in_other_eip() -> Vec<Row> {
    const STAY: &str = "to stay, request the current addresses in annotation ironlb.io/addresses and remove";
    const MOVE: &str = "to move, request an address of Eip b";
    let unname = |c: &mut Cluster| c.set(|s| (s.requested, s.wanted_eip) = (s.addresses().collect(), None));
    let eips = [pool("a", BOTH), spare()];
    vec![
        row("adopted", cluster(&eips, &[s().eip("b").holds(&["10.0.0.2"])]))
            .fix(STAY, unname, &["10.0.0.2"])
            .fix(MOVE, |c| c.request(&["10.0.1.3"]), &["10.0.1.3"])
            .loses("10.0.0.2", "move"),
        row("a live IPv6 address", cluster(&eips, &[dual().eip("b").holds(&["10.0.0.2", "fd00:1::2"])]))
            .fix(STAY, unname, &["10.0.0.2", "fd00:1::2"])
            .fix(MOVE, |c| c.request(&["10.0.1.3"]), &["10.0.1.3", "fd00:1::2"])
            .loses("10.0.0.2", "move"),
    ]
}

pub(super) fn held_by_older_rule() -> Vec<Row> {
    let migrated = s().holds(&["10.0.0.1"]).requested(&["10.0.0.2"]).with(|s| {
        s.overruled_request = Some(ip("10.0.0.1"));
        s.has_openelb_finalizer = true;
    });
    let remove_annotation = |c: &mut Cluster| c.set(|s| s.requested = Vec::from_iter(s.overruled_request.take()));
    vec![
        row("from OpenELB 0.5", cluster(&[pool("a", A)], &[migrated]))
            .fix("to keep the address, remove the annotation", remove_annotation, &["10.0.0.1"])
            .fix("to move, remove spec.loadBalancerIP", |c| c.set(|s| s.overruled_request = None), &["10.0.0.2"])
            .loses("10.0.0.1", "move"),
    ]
}

/// The Service after an edit that leaves it with one request.
fn request_only(cluster: &mut Cluster, address: &str) {
    cluster.edit("n/s", |s| s.requested(&[address]).with(|s| s.details = None));
}

pub(super) fn ignored() -> Vec<Row> {
    let ignored = Some((RequestSource::Annotation(0), ips(&["10.0.0.2"]).into()));
    let migrated = s().holds(&["10.0.0.1"]).with(|s| s.details.get_or_insert_default().ignored = ignored);
    vec![
        row("an old annotation", cluster(&[pool("a", A)], &[migrated]))
            .fix("put the present address into the annotation", |c| request_only(c, "10.0.0.1"), &["10.0.0.1"])
            .fix("move the Service by removing every annotation", |c| request_only(c, "10.0.0.2"), &["10.0.0.2"])
            .loses("10.0.0.1", "move"),
    ]
}

pub(super) fn disagree() -> Vec<Row> {
    let both = Some((RequestSource::Annotation(0), RequestSource::LoadBalancerIp));
    let service = s().requested(&["10.0.0.1"]).with(|s| s.details.get_or_insert_default().disagreement = both);
    vec![
        row("an annotation and the field", cluster(&[pool("a", A)], &[service]))
            .fix("remove the ignored request to keep the address", |c| request_only(c, "10.0.0.1"), &["10.0.0.1"])
            .fix("remove the other one to apply it", |c| request_only(c, "10.0.0.2"), &["10.0.0.2"])
            .loses("10.0.0.1", "to apply it"),
    ]
}

pub(super) fn calico() -> Vec<Row> {
    let service = s().with(|s| s.details.get_or_insert_default().of_calico = ips(&["10.0.0.4"]).into());
    vec![
        row("another address is live", cluster(&[pool("a", A)], &[service]))
            .fix(
                "to get the address, set annotation ironlb.io/addresses: 10.0.0.4, which replaces",
                request_another,
                &["10.0.0.4"],
            )
            .loses("10.0.0.1", "replaces"),
    ]
}

pub(super) fn external_ip() -> Vec<Row> {
    let lister = || s().with(|s| s.external_ips = ips(&["10.0.0.3", "10.0.0.4"]));
    let second = |c: &mut Cluster| {
        c.set(|s| s.external_ips = ips(&["10.0.0.3"]));
        c.create_and_expect(other("n/second").requested(&["10.0.0.4"]), "10.0.0.4");
    };
    // The first entry is dead after the move, and the Service shows that until the user removes the entry.
    let move_to_second = |c: &mut Cluster| {
        request_another(c);
        c.settle();
        assert!(c.message().starts_with("spec.externalIPs lists 10.0.0.3"), "{}", c.message());
        c.set(|s| s.external_ips = ips(&["10.0.0.4"]));
    };
    [("two entries", lister()), ("two entries and a request", lister().requested(&["10.0.0.3"]))]
        .map(|(name, service)| {
            row(name, cluster(&[pool("a", A)], &[service]))
                .fix(
                    "to serve it as well, remove the entry and request the address for a second",
                    second,
                    &["10.0.0.3"],
                )
                .fix(
                    "to move to it, set annotation ironlb.io/addresses: 10.0.0.4, which replaces",
                    move_to_second,
                    &["10.0.0.4"],
                )
                .loses("10.0.0.3", "replaces")
        })
        .into()
}

pub(super) fn external_ip_with_ranges() -> Vec<Row> {
    let service = s().with(|s| s.external_ips = ips(&["10.0.0.4"])).with(|s| allow(s, &["192.0.2.0/24"]));
    vec![
        row("another address is live", cluster(&[pool("a", A)], &[service]))
            .fix(
                "remove the entry, and request the address with annotation ironlb.io/addresses: 10.0.0.4, which replaces",
                |c| c.edit("n/s", |s| s.requested(&["10.0.0.4"]).with(|s| s.external_ips.clear())),
                &["10.0.0.4"],
            )
            .loses("10.0.0.1", "replaces"),
    ]
}

/// The command of docs/services.md that releases a single address.
fn release(cluster: &mut Cluster, address: &str) {
    cluster.set(|s| {
        s.ingress.retain(|entry| *entry != IngressAddress::Ip(ip(address)));
        s.past.record = record(&[]);
    });
}

const NINE: [&str; 9] =
    ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9"];

pub(super) fn unserved_without_eip() -> Vec<Row> {
    vec![
        row("from another load balancer", cluster(&[pool("a", A)], &[s().holds(&["10.0.0.1", "10.0.1.1"])]))
            .fix("add it to an Eip", |c| c.create_eip(pool("b", B)), &["10.0.0.1", "10.0.1.1"])
            .fix("release it", |c| release(c, "10.0.1.1"), &["10.0.0.1"])
            .loses("10.0.1.1", "release"),
    ]
}

pub(super) fn unserved_over_limit() -> Vec<Row> {
    let hand_over = |c: &mut Cluster| {
        release(c, "10.0.0.9");
        c.create_and_expect(other("n/second").requested(&["10.0.0.9"]), "10.0.0.9");
    };
    vec![
        row("nine addresses", cluster(&[pool("a", "10.0.0.1-10.0.0.9")], &[s().holds(&NINE)]))
            .fix("release some addresses, and request them for other Services", hand_over, &NINE[..8])
            .loses("10.0.0.9", "release"),
    ]
}

pub(super) fn no_room() -> Vec<Row> {
    vec![
        row("eight IPv4 addresses", cluster(&[pool("a", "10.0.0.1-10.0.0.9, fd00::1")], &[dual().holds(&NINE[..8])]))
            .fix("release one of the others", |c| release(c, "10.0.0.8"), &[&NINE[..7], &["fd00::1"]].concat())
            .loses("10.0.0.8", "release"),
    ]
}
