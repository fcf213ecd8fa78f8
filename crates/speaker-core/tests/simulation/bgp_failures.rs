//! The BGP column of "Node failures" in `docs/high-availability.md`, and the steps of `docs/maintain-a-node.md`. No
//! cluster here has a Layer 2 Eip, so no speaker hears hellos. Times are in milliseconds.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Announcement, TrafficPolicy};

use crate::cluster::{Bug, CLUSTER, Cluster, Fault};
use crate::network::GATEWAY;
use crate::promise::{next_hops, serves};
use crate::random_faults::add_router;
use crate::site::{edit_eip, edit_node, edit_service, put_endpoints, site, vip};

/// The time between two rounds of the router.
const STEP: u64 = 250;

/// The default hold time, and the default detection time of BFD.
const DETECTION_TIMES: [u64; 2] = [30_000, 900];

/// Kubernetes marks the Node as NotReady after 50 s, the speakers wait for 60 s, and their watches lag.
const STOPPED_NODE_LEFT: u64 = 111_000;

/// Longer than each outage and each boot.
const SETTLED: u64 = 130_000;

#[derive(Debug, Clone, Copy)]
struct Shape {
    name: &'static str,
    nodes: u32,
    labeled: &'static [u32],
    cordoned: &'static [u32],
    /// The nodes that get traffic, and the nodes of which the router has a route, if each node has a pod.
    next_hops: &'static [u32],
    advertising: &'static [u32],
}

const EQUAL: Shape = Shape {
    name: "three equal nodes",
    nodes: 3,
    labeled: &[],
    cordoned: &[],
    next_hops: &[0, 1, 2],
    advertising: &[0, 1, 2],
};

const ONE_WORKER: Shape = Shape {
    name: "a labeled control plane and one worker",
    nodes: 4,
    labeled: &[0, 1, 2],
    cordoned: &[],
    next_hops: &[3],
    advertising: &[0, 1, 2, 3],
};

const SHAPES: [Shape; 6] = [
    EQUAL,
    Shape { name: "two nodes", nodes: 2, next_hops: &[0, 1], advertising: &[0, 1], ..EQUAL },
    Shape { name: "three labeled nodes", labeled: &[0, 1, 2], ..EQUAL },
    ONE_WORKER,
    Shape { name: "two workers", nodes: 5, next_hops: &[3, 4], advertising: &[3, 4], ..ONE_WORKER },
    Shape { name: "one of two workers is cordoned", nodes: 5, cordoned: &[4], ..ONE_WORKER },
];

/// One node of a cluster, which fails or is rebooted.
#[derive(Debug, Clone, Copy)]
struct Case {
    shape: Shape,
    detection_time: u64,
    node: u32,
}

/// Node 1 of the control plane stands for the other labeled nodes without a pod of vip 2.
fn cases() -> impl Iterator<Item = Case> {
    SHAPES.into_iter().flat_map(|shape| {
        let nodes = (0..shape.nodes).filter(move |node| shape.nodes <= 3 || *node != 2);
        nodes.flat_map(move |node| DETECTION_TIMES.map(|detection_time| Case { shape, detection_time, node }))
    })
}

impl Case {
    /// Vip 0 has the policy `Cluster`, and vip 1 has `Local`. Both have a pod on each node. Vip 2 has `Local`, and pods
    /// only on node 0 and on the last node that gets traffic.
    fn start(self) -> Cluster {
        let Shape { nodes, labeled, cordoned, next_hops, .. } = self.shape;
        let mut site = site(nodes, 3);
        edit_eip(&mut site, |eip| eip.announcement = Announcement::Bgp);
        add_router(&mut site);
        for n in 0..nodes {
            edit_node(&mut site, n, |node| node.excluded = labeled.contains(&n));
            edit_node(&mut site, n, |node| node.cordoned = cordoned.contains(&n));
        }
        for name in ["s1", "s2"] {
            edit_service(&mut site, name, |service| service.traffic_policy = TrafficPolicy::Local);
        }
        for name in ["s0", "s1"] {
            put_endpoints(&mut site, name, &Vec::from_iter(0..nodes));
        }
        put_endpoints(&mut site, "s2", &[0, *next_hops.last().unwrap()]);

        let mut cluster = Cluster::of(site, 1, Bug::None);
        cluster.watch_every = Duration::MAX;
        cluster.detection_time = Duration::from_millis(self.detection_time);
        cluster.run(40_000);
        cluster
    }

    fn assert_usual_routes(self, cluster: &Cluster, when: &str) {
        let name = self.shape.name;
        for vip in [vip(0), vip(1)] {
            assert_eq!(next_hops(cluster, vip), self.shape.next_hops, "{name}, {when}: {vip} in {self:?}");
            assert_eq!(advertising(cluster, vip), self.shape.advertising, "{name}, {when}: {vip} in {self:?}");
        }
    }
}

fn advertising(cluster: &Cluster, vip: IpAddr) -> Vec<u32> {
    cluster.all().filter(|node| cluster.node(*node).routes.paths.contains_key(&vip)).collect()
}

/// Lets time pass. Returns for how long some new connections have failed, for each vip that had an outage.
fn outages(cluster: &mut Cluster, millis: u64) -> BTreeMap<IpAddr, u64> {
    let mut outages = BTreeMap::new();
    for _ in 0..millis / STEP {
        cluster.run(STEP);
        for &vip in &cluster.vips {
            // In the worst case, the pods change in the moment in which kube-proxy stops.
            let works = |node: &u32| {
                cluster.connects(CLUSTER, *node, GATEWAY)
                    && serves(cluster, *node, vip)
                    && !cluster.node(*node).fails_health_check
            };
            let next_hops = next_hops(cluster, vip);
            if next_hops.is_empty() || !next_hops.iter().all(works) {
                *outages.entry(vip).or_default() += STEP;
            }
        }
    }
    outages
}

#[derive(Debug, Clone, Copy)]
enum Outage {
    None,
    /// When the Node becomes NotReady, kube-proxy stops using its pods. The speaker withdraws the `Local` vips at the
    /// same time, and the router follows a moment later.
    MomentWithLocal,
    /// The hold time, or the detection time of BFD.
    UntilDetected,
    UntilStoppedNodeIsLeft,
}

impl Outage {
    fn limit(self, address: IpAddr, detection_time: u64) -> u64 {
        match self {
            Self::MomentWithLocal if address != vip(0) => STEP,
            Self::None | Self::MomentWithLocal => 0,
            Self::UntilDetected => detection_time + STEP,
            Self::UntilStoppedNodeIsLeft => STOPPED_NODE_LEFT,
        }
    }
}

struct Failure {
    name: &'static str,
    /// The faults of a node, or their repairs if the second argument is true.
    faults: fn(u32, bool) -> Vec<Fault>,
    outage: Outage,
}

const FAILURES: [Failure; 6] = [
    Failure { name: "no power", faults: |node, works| vec![Fault::Power(node, works)], outage: Outage::UntilDetected },
    Failure { name: "paused", faults: |node, works| vec![Fault::Pause(node, !works)], outage: Outage::UntilDetected },
    Failure {
        name: "no client link",
        faults: |node, works| vec![Fault::Cable(node, CLUSTER, works)],
        outage: Outage::UntilDetected,
    },
    Failure { name: "no API server", faults: |node, works| vec![Fault::ApiServer(node, works)], outage: Outage::None },
    Failure {
        name: "no kubelet",
        faults: |node, works| vec![Fault::Kubelet(node, works)],
        outage: Outage::MomentWithLocal,
    },
    Failure {
        name: "no kubelet and no kube-proxy",
        faults: |node, works| vec![Fault::Kubelet(node, works), Fault::Health(node, works)],
        outage: Outage::UntilStoppedNodeIsLeft,
    },
];

#[test]
fn one_failed_node_causes_at_most_the_documented_outage_and_its_return_none() {
    let mut too_long = Vec::new();
    for case in cases() {
        let Case { shape, detection_time, node } = case;
        for Failure { name, faults, outage } in FAILURES {
            let mut cluster = case.start();

            faults(node, false).into_iter().for_each(|fault| cluster.fault(fault));
            let during = outages(&mut cluster, SETTLED);
            faults(node, true).into_iter().for_each(|fault| cluster.fault(fault));
            let afterward = outages(&mut cluster, SETTLED);

            let is_too_long = |(address, millis): (&IpAddr, &u64)| *millis > outage.limit(*address, detection_time);
            if during.iter().any(is_too_long) || !afterward.is_empty() {
                let shape = shape.name;
                too_long.push(format!("{shape}, {detection_time} ms, n{node}, {name}: {during:?}, then {afterward:?}"));
            }
            case.assert_usual_routes(&cluster, name);
        }
    }

    assert!(too_long.is_empty(), "{}", too_long.join("\n"));
}

#[test]
fn maintenance_of_a_node_causes_no_outage() {
    for case in cases().filter(|case| !case.shape.cordoned.contains(&case.node)) {
        let Case { shape, node, .. } = case;
        let mut cluster = case.start();
        case.assert_usual_routes(&cluster, "before");
        let mut apply = |fault: Fault, millis| {
            cluster.fault(fault.clone());
            assert_eq!(outages(&mut cluster, millis), BTreeMap::new(), "after {fault:?} in {case:?}");
            cluster.node(node).report.as_ref().unwrap().bgp.advertised.clone()
        };

        // `doctor` shows `RebootNotSafe` for each of these addresses, and advises the annotation.
        let kept = apply(Fault::Cordon(node, true), 15_000);
        assert_eq!(kept.contains(&vip(0)), shape.next_hops == [node], "{case:?}");
        if !kept.is_empty() {
            assert_eq!(apply(Fault::Drain(node, true), 15_000), [].into(), "{case:?}");
        }
        apply(Fault::Power(node, false), SETTLED);
        apply(Fault::Power(node, true), 60_000);
        apply(Fault::Cordon(node, false), 1000);
        apply(Fault::Drain(node, false), 15_000);

        case.assert_usual_routes(&cluster, "afterward");
    }
}

/// Without connection draining, each change of the next hops resets open connections.
#[test]
fn labeled_nodes_get_no_traffic_while_the_router_has_the_route_of_the_only_worker() {
    let rows = [
        ("no kubelet", vec![(Fault::Kubelet(3, false), SETTLED)]),
        ("no API server", vec![(Fault::ApiServer(3, false), SETTLED)]),
        ("its speaker is deleted", vec![(Fault::Terminate(3), 3000), (Fault::Start(3), 40_000)]),
        ("its speaker is killed", vec![(Fault::Kill(3), 3000), (Fault::Start(3), 40_000)]),
    ];

    for (name, faults) in rows {
        let mut cluster = Case { shape: ONE_WORKER, detection_time: 30_000, node: 3 }.start();
        for (fault, millis) in faults {
            cluster.fault(fault);
            for _ in 0..millis / STEP {
                cluster.run(STEP);
                assert_eq!(next_hops(&cluster, vip(0)), [3], "{name}, at {} ms", cluster.millis());
            }
        }
    }
}

#[test]
fn stopped_worker_keeps_the_preference_of_its_routes_unless_another_node_advertises_them() {
    struct Row {
        name: &'static str,
        of_labeled_nodes: fn(u32) -> Fault,
        prepended: usize,
    }
    let rows = [
        Row { name: "healthy", of_labeled_nodes: |node| Fault::Health(node, true), prepended: 6 },
        Row { name: "cordoned", of_labeled_nodes: |node| Fault::Cordon(node, true), prepended: 6 },
        Row { name: "drained", of_labeled_nodes: |node| Fault::Drain(node, true), prepended: 0 },
        Row { name: "without a speaker", of_labeled_nodes: Fault::Terminate, prepended: 0 },
        Row { name: "without kube-proxy", of_labeled_nodes: |node| Fault::Health(node, false), prepended: 0 },
    ];

    for Row { name, of_labeled_nodes, prepended } in rows {
        let mut cluster = Case { shape: ONE_WORKER, detection_time: 900, node: 3 }.start();
        ONE_WORKER.labeled.iter().for_each(|node| cluster.fault(of_labeled_nodes(*node)));

        cluster.fault(Fault::Kubelet(3, false));
        cluster.fault(Fault::Health(3, false));
        cluster.run(SETTLED);

        assert_eq!(cluster.node(3).routes.paths[&vip(0)], prepended, "{name}");
    }
}
