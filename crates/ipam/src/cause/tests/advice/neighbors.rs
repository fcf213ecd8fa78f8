//! The rows for an address that another host, another Service or another load balancer has.

use ironlb_model::{OtherLoadBalancer, Product, Service, Sharing, TrafficPolicy};

use super::cluster::*;
use super::row::{ONCE_FREE, Row, row};
use crate::AddressConflict;
use crate::testing::*;

const WANTED: &[&str] = &["10.0.0.1"];

fn holder(id: &str) -> Service {
    other(id).holds(WANTED)
}

fn local(service: Service) -> Service {
    service.with(|s| s.traffic_policy = TrafficPolicy::Local)
}

fn add_conflict(cluster: &mut Cluster) {
    cluster.overlay.conflicts.insert(ip("10.0.0.1"), AddressConflict { mac: mac(1), node: "n1".into() });
}

pub(super) fn in_conflict() -> Vec<Row> {
    let live = cluster(&[pool("a", A)], &[s().holds(&["10.0.0.2"])]).then(add_conflict).then(|c| c.request(WANTED));
    vec![row("a move", live).fix("request another address", |c| c.request(&["10.0.0.4"]), &["10.0.0.4"]).fix(
        "change that host's address and wait five minutes",
        |c| c.overlay.conflicts.clear(),
        WANTED,
    )]
}

pub(super) fn paused() -> Vec<Row> {
    let failing = with_reason(s().holds(WANTED), "Assigned", 0).with(mark_unannounced);
    let exclude = |c: &mut Cluster| {
        c.set_range("a", A);
        c.edit_eip("a", |e| *e = e.clone().exclude("10.0.0.1"));
    };
    let eips = [pool("a", "10.0.0.1").default_eip(), spare()];
    vec![
        row("a default Eip", unplanned(&eips, &[failing]).then(add_conflict))
            .fix(
                "to end the pause, exclude the addresses of other hosts from the Eip and make sure that it has free ones",
                exclude,
                &["10.0.0.2"],
            )
            .fix("name an Eip with free addresses", |c| c.name("b"), &["10.0.1.1"]),
    ]
}

/// `n/s` has a live address, and requests that of the holder. The first fixes are always to wait, and to request
/// another address, because a member of another team can do nothing else.
fn waiting(name: &'static str, sharing: Sharing, holder: Service, service: Service) -> Row {
    let eip = pool("a", A).with(|e| e.sharing = sharing);
    let delete_holder = |c: &mut Cluster| c.snapshot.services.retain(|id, _| id.name.as_str() != "x");
    row(name, cluster(&[eip], &[holder, service.holds(&["10.0.0.2"])]).then(|c| c.request(WANTED)))
        .fix(ONCE_FREE, delete_holder, WANTED)
        .loses("10.0.0.1", "once it is free")
        .fix("wait, or request another address", |c| c.request(&["10.0.0.4"]), &["10.0.0.4"])
}

pub(super) fn taken() -> Vec<Row> {
    const CHANGE: &str = "to share it, change a port and give both Services the same annotation ironlb.io/sharing-key";
    fn change_port(cluster: &mut Cluster, holder: &str) {
        cluster.edit("n/s", |s| s.ports(&[443]));
        cluster.share_key(holder);
    }
    let foreign = holder("m/x").with(|s| s.load_balancer_class = Some("other".to_owned()));
    vec![
        waiting("one namespace", Sharing::Namespace, holder("n/x"), s()).fix(CHANGE, |c| change_port(c, "n/x"), WANTED),
        waiting("Local", Sharing::Namespace, local(holder("n/x")), s()).fix(CHANGE, |c| change_port(c, "n/x"), WANTED),
        waiting("both Local", Sharing::Namespace, local(holder("n/x")), local(s())).fix(
            "to share it, change a port and give both Services the same annotation ironlb.io/sharing-key, and run their pods",
            |c| change_port(c, "n/x"),
            WANTED,
        ),
        waiting("two namespaces", Sharing::Cluster, holder("m/x").key("k"), s().key("k")).fix(
            CHANGE,
            |c| change_port(c, "m/x"),
            WANTED,
        ),
        waiting("another load balancer", Sharing::Cluster, foreign, s()),
    ]
}

pub(super) fn swapped() -> Vec<Row> {
    let services = [holder("n/x").requested(&["10.0.0.2"]), s().holds(&["10.0.0.2"]).requested(WANTED)];
    let swap = |c: &mut Cluster| {
        c.request(&["10.0.0.4"]);
        c.settle();
        c.expect("n/x", "10.0.0.2");
        c.request(WANTED);
    };
    vec![
        row("two live addresses", cluster(&[pool("a", A)], &services))
            .fix(
                "to swap them, request a third, free address for this Service, wait until the other one has 10.0.0.2, \
                 and then request 10.0.0.1 again",
                swap,
                WANTED,
            )
            .loses("10.0.0.1", "swap")
            .loses("10.0.0.4", "a third, free address"),
    ]
}

fn share_across_namespaces(cluster: &mut Cluster) {
    cluster.edit_eip("a", |e| e.sharing = Sharing::Cluster);
    cluster.share_key("m/x");
}

pub(super) fn sharing_forbidden() -> Vec<Row> {
    vec![
        waiting("Namespace", Sharing::Namespace, holder("m/x"), s().ports(&[443])).fix(
            "to share it on other ports across namespaces, set the Eip's spec.sharing to Cluster (see docs/eip.md for \
             the risks) and give both Services the same annotation ironlb.io/sharing-key",
            share_across_namespaces,
            WANTED,
        ),
        waiting("Never", Sharing::Never, holder("n/x"), s().ports(&[443])),
    ]
}

pub(super) fn sharing_not_requested() -> Vec<Row> {
    const KEY: &str = "to share it on other ports, give both Services the same annotation ironlb.io/sharing-key";
    let https = || s().ports(&[443]);
    vec![
        waiting("one namespace", Sharing::Namespace, holder("n/x"), https()).fix(KEY, |c| c.share_key("n/x"), WANTED),
        waiting("two namespaces", Sharing::Cluster, holder("m/x"), https()).fix(KEY, |c| c.share_key("m/x"), WANTED),
    ]
}

pub(super) fn sharing_would_move_owner() -> Vec<Row> {
    let https = || local(s().ports(&[443]));
    vec![
        waiting("one namespace", Sharing::Namespace, holder("n/x"), https()).fix(
            "to share it, give both Services the same annotation ironlb.io/sharing-key, and run their pods",
            |c| c.share_key("n/x"),
            WANTED,
        ),
        waiting("two namespaces", Sharing::Cluster, holder("m/x").key("k"), https().key("k")).fix(
            "to share it, use externalTrafficPolicy Cluster for both",
            |c| c.set(|s| s.traffic_policy = TrafficPolicy::Cluster),
            WANTED,
        ),
    ]
}

fn lister(service: Service) -> Service {
    service.ports(&[443]).with(|s| s.external_ips = ips(WANTED))
}

pub(super) fn external_ip_taken() -> Vec<Row> {
    let take_over = |c: &mut Cluster| {
        c.edit("n/s", |s| s.requested(WANTED).with(|s| s.external_ips.clear()));
        c.settle();
        c.expect("m/x", "10.0.0.1");
        c.delete("m/x");
    };
    vec![
        row("a Gateway replaces an ingress", cluster(&[pool("a", A)], &[holder("m/x"), lister(s())]))
            .fix(
                "remove the entry, and request the address with annotation ironlb.io/addresses if this Service should \
                 get it once it is free",
                take_over,
                WANTED,
            )
            .loses("10.0.0.1", "once it is free")
            .loses("10.0.0.2", "request the address")
            .fix(
                "to share it on other ports, give both Services the same annotation ironlb.io/sharing-key, and allow \
                 sharing in the Eip's spec.sharing",
                share_across_namespaces,
                &["10.0.0.2"],
            ),
    ]
}

pub(super) fn vip_in_external_ips() -> Vec<Row> {
    let game = lister(other("m/x")).with(|s| s.is_load_balancer = false);
    vec![
        row("a game on the address of an ingress", cluster(&[pool("a", A)], &[game, s().holds(WANTED)]))
            .fix("remove the entry", |c| c.edit("m/x", |s| s.with(|s| s.external_ips.clear())), WANTED)
            .fix(
                "to share the address on other ports, give both Services the same annotation ironlb.io/sharing-key, \
                 and allow sharing in the Eip's spec.sharing",
                share_across_namespaces,
                WANTED,
            ),
    ]
}

fn beside(product: Product, service: Service) -> Cluster {
    let other = OtherLoadBalancer { product, object: "DaemonSet other/speaker".to_owned(), serves_classless: true };
    cluster(&[pool("a", A)], &[]).then(|c| {
        c.snapshot.other_load_balancers.push(other);
        c.create(service);
    })
}

/// The steps of a migration that keeps the addresses.
fn migrate(cluster: &mut Cluster) {
    cluster.create_eip(pool("theirs-before", B).with(|e| e.auto_assign = false));
    cluster.settle();
    cluster.snapshot.other_load_balancers.clear();
}

fn clear_status(cluster: &mut Cluster) {
    cluster.edit("n/s", |s| s.holds(&[]).with(|s| s.past.record = record(&[])));
}

pub(super) fn held_by_other() -> Vec<Row> {
    let foreign = || s().holds(&["10.0.1.3"]);

    vec![
        row("MetalLB", beside(Product::MetalLb, foreign())).fix(
            "to take it over from MetalLB, follow the migration guide",
            migrate,
            &["10.0.1.3"],
        ),
        row("k3s", beside(Product::ServiceLb, foreign()))
            .fix(
                "to get a new address instead, follow docs/migration-from-others.md",
                |c| {
                    c.snapshot.other_load_balancers.clear();
                    clear_status(c);
                },
                WANTED,
            )
            .loses("10.0.1.3", "a new address instead"),
        row("an unknown load balancer", cluster(&[pool("a", A)], &[foreign()]))
            .fix("to keep it, add it to an Eip", |c| c.create_eip(pool("b", B)), &["10.0.1.3"])
            .fix(
                "to release all addresses in the status and get a new one, after the other load balancer is gone, run",
                clear_status,
                WANTED,
            )
            .loses("10.0.1.3", "release"),
    ]
}

pub(super) fn other_load_balancer() -> Vec<Row> {
    const RECREATE: &str = "to run both, recreate this Service with spec.loadBalancerClass: ironlb.io/ironlb, which \
        releases any address that it has";
    let recreate =
        |c: &mut Cluster| c.create(s().with(|s| s.load_balancer_class = Some("ironlb.io/ironlb".to_owned())));
    let moving = with_reason(s().holds(&["10.0.0.2"]), "Assigned", 0).requested(WANTED);
    vec![
        row("MetalLB", beside(Product::MetalLb, s())).fix(RECREATE, recreate, WANTED).fix(
            "to replace MetalLB, follow docs/other-load-balancers.md",
            migrate,
            WANTED,
        ),
        row("kube-vip, and a move", beside(Product::KubeVip, moving)).fix(RECREATE, recreate, WANTED).fix(
            "to replace kube-vip, follow docs/other-load-balancers.md",
            migrate,
            WANTED,
        ),
        row("k3s", beside(Product::ServiceLb, s())).fix(
            "start each k3s server with --disable=servicelb, because ServiceLB overwrites the address of every Service \
             (this ends all its addresses, so first read docs/migration-from-others.md)",
            |c| c.snapshot.other_load_balancers.clear(),
            WANTED,
        ),
    ]
}

pub(super) fn openelb_running() -> Vec<Row> {
    let observing = unplanned(&[pool("a", A)], &[holder("m/x"), s()]);
    vec![row("a new Service", observing.then(|c| c.snapshot.openelb.push("Deployment openelb".to_owned()))).fix(
        "remove Deployment openelb",
        |c| c.snapshot.openelb.clear(),
        &["10.0.0.2"],
    )]
}

pub(super) fn openelb_after_take_over() -> Vec<Row> {
    let migrated = unplanned(&[pool("a", A)], &[holder("m/x"), service("n/s")]);
    vec![
        row("a new Service", migrated.then(|c| c.snapshot.late_openelb.push("Deployment openelb".to_owned())))
            .fix("remove Deployment openelb", |c| c.snapshot.late_openelb.clear(), &["10.0.0.2"])
            .fix_without_ironlb("uninstall ironlb to roll back"),
    ]
}

pub(super) fn status_contended() -> Vec<Row> {
    let cleared = |by: Option<&str>| {
        let service = with_reason(s(), "Assigned", 0).with(|s| s.past.record = record(&["10.0.0.3"]));
        let contended = (s().id, by.map(str::to_owned));
        unplanned(&[pool("a", A)], &[service]).then(|c| c.overlay.contended.extend([contended]))
    };
    let stop = |c: &mut Cluster| c.overlay.contended.clear();
    vec![
        row("with a name", cleared(Some("other"))).fix("make sure that only one controller", stop, &["10.0.0.3"]),
        row("without a name", cleared(None)).fix(
            "stop that controller (often left over from a previous load balancer; the API server's audit log shows its \
             name), and restart ironlb's controller to reset the backoff",
            stop,
            &["10.0.0.3"],
        ),
    ]
}
