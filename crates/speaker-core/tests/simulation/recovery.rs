//! The promise of `docs/high-availability.md`: an outage ends by itself, with three exceptions.
//! `docs/design/combined-failures.md` defines its terms.
//!
//! Users rely on these checks, so they get no further exception. `promise.rs` has the shorter times.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::cluster::{CLUSTER, Cluster, FRONT, Lan, lan_of};
use crate::network::GATEWAY;
use crate::promise::{DOUBTFUL, is_healthy, next_hops, owners_for_clients, serves};
use crate::{Verdict, site};

/// The sum of all outages of a vip since the last fault, in milliseconds.
const LONGEST_OUTAGE: u64 = 90_000;
const MOST_TAKEOVERS: usize = 5;
const LONGEST_TWO_OWNERS: u64 = 6_000;

/// A fault of the network still counts for this many milliseconds after its end.
const FAULT_COUNTS_FOR: u64 = 180_000;

/// Where the network has a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Link(Lan, u32),
    /// From one host to another.
    Path(Lan, u32, u32),
}

/// What has happened to a vip since the last fault. Times are in milliseconds.
#[derive(Debug, Default)]
struct Clock {
    layer2_outage: u64,
    bgp_outage: u64,
    takeovers: usize,
    /// Only the present period with two owners.
    two_owners: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Recovery {
    clocks: BTreeMap<IpAddr, Clock>,
    /// The last time at which each place was faulty.
    faulty_at: BTreeMap<Place, u64>,
    /// The last time at which a link of each node lost frames and kept its carrier.
    lost_frames_at: BTreeMap<u32, u64>,
    /// True if the last check has added to a clock.
    pub(crate) is_counting: bool,
}

impl Recovery {
    /// Call it after each fault and each repair.
    pub(crate) fn restart(&mut self, cluster: &mut Cluster) {
        self.clocks.clear();
        cluster.takeovers.clear();
        self.note_faults(cluster);
    }

    /// Counts the present state for the last `millis`.
    pub(crate) fn check(&mut self, cluster: &mut Cluster, millis: u64) -> Verdict {
        let takeovers = std::mem::take(&mut cluster.takeovers);
        let cluster = &*cluster;
        self.note_faults(cluster);
        self.is_counting = false;
        if self.has_several_faulty_places(cluster) {
            return Ok(());
        }

        let may_move = !cluster.has_api_server || cluster.all().any(|node| is_lossy_or_starved(cluster, node));
        for &vip in &cluster.vips {
            let eip = cluster.site.eips.values().find(|eip| eip.spans(vip)).unwrap();
            let is_down_in_layer2 = eip.in_layer2() && self.is_down_in_layer2(cluster, vip);
            let is_down_in_bgp = eip.in_bgp() && vip.is_ipv4() && self.is_down_in_bgp(cluster, vip);
            let has_two_owners = has_two_owners(cluster, vip);
            self.is_counting |= is_down_in_layer2 || is_down_in_bgp || has_two_owners;

            let clock = self.clocks.entry(vip).or_default();
            clock.layer2_outage += if is_down_in_layer2 { millis } else { 0 };
            clock.bgp_outage += if is_down_in_bgp { millis } else { 0 };
            clock.two_owners = if has_two_owners { clock.two_owners + millis } else { 0 };
            // Several nodes can claim in the same milliseconds. That is one move, and so one check counts one at most.
            clock.takeovers += usize::from(takeovers.contains(&vip) && !may_move);
            if clock.layer2_outage.max(clock.bgp_outage) > LONGEST_OUTAGE
                || clock.takeovers > MOST_TAKEOVERS
                || clock.two_owners > LONGEST_TWO_OWNERS
            {
                return Err(format!("at {} ms, the promise is broken for {vip}: {clock:?}", cluster.millis()));
            }
        }
        Ok(())
    }

    fn note_faults(&mut self, cluster: &Cluster) {
        let now = cluster.millis();
        for lan in [CLUSTER, FRONT] {
            let network = cluster.lan(lan);
            self.faulty_at.extend(network.cuts().map(|(from, to)| (Place::Path(lan, from, to), now)));
            for node in cluster.all().filter(|node| lan == CLUSTER || cluster.node(*node).has_front) {
                if network.is_lossy(node) || network.is_off(node) || cluster.node(node).is_unplugged[lan] {
                    self.faulty_at.insert(Place::Link(lan, node), now);
                }
                if network.loses_frames_of(node) {
                    self.lost_frames_at.insert(node, now);
                }
            }
        }
        self.faulty_at.retain(|_, at| now - *at < FAULT_COUNTS_FOR);
        self.lost_frames_at.retain(|_, at| now - *at < DOUBTFUL);
    }

    /// The first exception. The gateways of the histories always answer, so its part about lossy links never applies.
    fn has_several_faulty_places(&self, cluster: &Cluster) -> bool {
        self.faulty_at.len() > 1 || [CLUSTER, FRONT].iter().any(|lan| cluster.lan(*lan).cuts().next().is_some())
    }

    /// True if the node is healthy, may announce the vip on this LAN, and reaches one of its pods.
    fn could_serve(&self, cluster: &Cluster, node: u32, lan: Lan, vip: IpAddr) -> bool {
        let object = &cluster.site.nodes[&site::node_name(node)];
        object.drain.is_none()
            && !object.excluded
            && !self.lost_frames_at.contains_key(&node)
            && is_healthy(cluster, node, lan)
            && forwards(cluster, node, vip)
    }

    fn is_down_in_layer2(&self, cluster: &Cluster, vip: IpAddr) -> bool {
        let lan = lan_of(vip);
        let owners = owners_for_clients(cluster, vip);
        let is_bad = |node: &u32| !forwards(cluster, *node, vip) || cluster.lan(lan).is_lossy(*node);
        // The second exception: without the API server, only an owner that does not answer is replaced.
        let is_down = owners.is_empty() || (cluster.has_api_server && owners.iter().any(is_bad));
        is_down && cluster.all().any(|node| self.could_serve(cluster, node, lan, vip))
    }

    fn is_down_in_bgp(&self, cluster: &Cluster, vip: IpAddr) -> bool {
        if !cluster.has_api_server || !cluster.has_router {
            return false;
        }
        let next_hops = next_hops(cluster, vip);
        let is_bad = |node: &u32| {
            let reaches_router = cluster.connects(cluster.lan_of_session(*node), *node, GATEWAY);
            !reaches_router || (!forwards(cluster, *node, vip) && !keeps_routes(cluster, *node))
        };
        let is_down = next_hops.is_empty() || next_hops.iter().any(is_bad);
        is_down && cluster.all().any(|node| self.could_serve(cluster, node, cluster.lan_of_session(node), vip))
    }
}

fn forwards(cluster: &Cluster, node: u32, vip: IpAddr) -> bool {
    !cluster.node(node).lacks_proxy_table && serves(cluster, node, vip)
}

/// The third exception.
fn keeps_routes(cluster: &Cluster, node: u32) -> bool {
    !cluster.reaches_api_server(node) || is_lossy(cluster, node) || is_stuck(cluster, node)
}

fn is_lossy(cluster: &Cluster, node: u32) -> bool {
    cluster.network.is_lossy(node) || (cluster.node(node).has_front && cluster.front.is_lossy(node))
}

fn is_stuck(cluster: &Cluster, node: u32) -> bool {
    cluster.running(node).into_iter().any(|pid| !cluster.processes[pid].works())
}

fn is_lossy_or_starved(cluster: &Cluster, node: u32) -> bool {
    is_lossy(cluster, node) || cluster.node(node).is_starved
}

/// Counts only owners that have CPU time and lose no frame between them.
fn has_two_owners(cluster: &Cluster, vip: IpAddr) -> bool {
    let lan = lan_of(vip);
    let counts = |node: &u32| !cluster.lan(lan).is_lossy(*node) && !cluster.node(*node).is_starved;
    let owners: Vec<u32> = cluster.answering(lan, vip).filter(counts).collect();
    owners.iter().any(|one| owners.iter().any(|other| cluster.connects(lan, *one, *other)))
}
