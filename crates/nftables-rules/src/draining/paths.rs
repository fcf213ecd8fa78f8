//! Whether forwarded packets reach other nodes. They have the client's source address, so hypervisors and switches may
//! drop them.
//!
//! After a request for a planned move, the requested node and each of its neighbors send probes to each other. The
//! receiver judges the path and reports a failure. Only such a request starts probes, because networks punish foreign
//! source addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ironlb_announce::{Snapshot, Vip, blocked_paths};
use ironlb_model::{
    BlockedPath, Eip, EipName, IpFamily, NamespaceName, NodeName, PathProbe, ProbeTag, Served, SpeakerReport,
    Timestamp, Transport, fnv,
};

use super::{Carriers, RecentOwners, Rings};
use crate::vip_services::VipServices;
use crate::{ConnectionDraining, RuleInputs};

/// The time between two rounds of probes.
const INTERVAL: Duration = Duration::from_millis(500);

/// A check sends probes in this many rounds. Chosen: the other node may see the request two seconds later.
const SENDING_ROUNDS: u8 = 8;

/// A check ends after this many rounds. Chosen: a late result still ends connections that hang.
const LISTENING_ROUNDS: u8 = 30;

/// A path is blocked if the controls of this many rounds arrive alone. Chosen: a few lost frames reset no connection.
const LOST_PROBES: u8 = 3;

/// For each Eip and each address of a blocked sender: the first node that reports it.
///
/// One report is enough to stop the sender. So only this node checks it again, and the others forget it.
fn witnesses(snapshot: &Snapshot) -> BTreeMap<(&EipName, IpAddr), &NodeName> {
    let mut witnesses = BTreeMap::new();
    for report in snapshot.speakers.values().filter(|report| report.ready) {
        for path in &report.blocked_paths {
            witnesses.entry((&path.eip, path.address)).or_insert(&report.node);
        }
    }
    witnesses
}

/// The way between this node and a neighbor, for the vips of one Eip and family.
#[derive(Debug, Clone)]
struct Path {
    eip: EipName,
    interface: u32,
    own_address: IpAddr,
    neighbor: NodeName,
    neighbor_address: IpAddr,
    /// True if both nodes have rules. Otherwise the neighbor neither sends probes nor expects them.
    has_rules: bool,
    /// Not empty. The rounds take turns, so that one closed port blocks no path.
    targets: Vec<SocketAddr>,
}

impl Path {
    fn id(&self, from: IpAddr, to: IpAddr) -> u64 {
        fnv(format!("{} {from} {to}", self.eip).bytes())
    }

    fn probe(&self, round: u8) -> PathProbe {
        let from = self.own_address;
        let to = self.neighbor_address;
        let target = self.targets[usize::from(round) % self.targets.len()];
        PathProbe { interface: self.interface, from, to, target, path: self.id(from, to), round }
    }

    /// What this node reports if the probes of the neighbor do not arrive.
    fn failure(&self) -> BlockedPath {
        BlockedPath { eip: self.eip.clone(), node: self.neighbor.clone(), address: self.neighbor_address }
    }

    /// True if the neighbor reports that the probes of this node did not arrive.
    fn has_failed_at_neighbor(&self, inputs: &RuleInputs<'_>) -> bool {
        let failure =
            BlockedPath { eip: self.eip.clone(), node: inputs.report.node.clone(), address: self.own_address };
        inputs.snapshot.speakers.get(&self.neighbor).is_some_and(|report| report.blocked_paths.contains(&failure))
    }
}

#[derive(Debug, Clone)]
struct Check {
    path: Path,
    rounds: u8,
    /// The rounds whose control has arrived. No counter, because a bond or a bridge shows each packet twice.
    controls: BTreeSet<u8>,
    has_passed: bool,
    has_failed_at_neighbor: bool,
}

impl Check {
    fn new(path: Path, inputs: &RuleInputs<'_>) -> Self {
        let has_failed_at_neighbor = path.has_failed_at_neighbor(inputs);
        Self { path, rounds: 0, controls: BTreeSet::new(), has_passed: false, has_failed_at_neighbor }
    }

    fn has_failed(&self) -> bool {
        // The first rounds give no failure, so that forged controls cannot overtake the first real probe.
        if self.has_passed || self.rounds <= LOST_PROBES {
            return false;
        }
        // A node that sees the request late misses the controls. Then the other direction is the best evidence.
        self.controls.len() >= usize::from(LOST_PROBES) || self.has_failed_at_neighbor
    }
}

/// The running checks of one node, and their results.
///
/// Call [`PathChecks::update`] after each decision, and [`PathChecks::start_round`] at the time that
/// [`PathChecks::poll_timeout`] returns.
#[derive(Debug, Clone, Default)]
pub struct PathChecks {
    /// By the [`ProbeTag::path`] of the neighbor's probes.
    running: BTreeMap<u64, Check>,
    next_round_at: Timestamp,
    last_request: Option<Timestamp>,
    /// True if a path of any node was blocked at the last request. Other nodes then need time to read the new result.
    had_failures: bool,
    /// `None` before the first decision.
    blocked: Option<BTreeSet<BlockedPath>>,
}

impl PathChecks {
    /// The longest wait of a planned move. Chosen: a failure is found within 2 s, and is in the report at most 2 s
    /// later.
    pub const LONGEST_WAIT: Duration = Duration::from_secs(4);

    /// Starts the checks for new requests. `requests` has the time of the last request of each node.
    pub fn update(&mut self, inputs: &RuleInputs<'_>, requests: &BTreeMap<NodeName, Timestamp>) {
        for check in self.running.values_mut() {
            check.has_failed_at_neighbor = check.path.has_failed_at_neighbor(inputs);
        }

        // A new speaker continues with the results of the last one.
        let blocked = self.blocked.get_or_insert_with(|| inputs.report.blocked_paths.clone());
        let requested: BTreeSet<&NodeName> =
            requests.iter().filter(|(_, at)| Some(**at) > self.last_request).map(|(node, _)| node).collect();
        if requested.is_empty() && blocked.is_empty() {
            return;
        }

        let paths = if inputs.draining == ConnectionDraining::Auto { paths(inputs) } else { Vec::new() };
        // A failure ends with its Eip, its node or its subnet.
        *blocked = paths.iter().map(Path::failure).filter(|failure| blocked.contains(failure)).collect();
        if requested.is_empty() {
            return;
        }

        self.last_request = requests.values().max().copied();
        self.had_failures = blocked_paths(inputs.snapshot, blocked).next().is_some();
        self.start_checks(paths, &requested, inputs);
    }

    /// Checks the paths of the `requested` nodes, and each old failure between its sender and its witness.
    fn start_checks(&mut self, paths: Vec<Path>, requested: &BTreeSet<&NodeName>, inputs: &RuleInputs<'_>) {
        let blocked = self.blocked.get_or_insert_default();
        let witnesses = witnesses(inputs.snapshot);
        let own = &inputs.report.node;

        for path in paths {
            let id = path.id(path.neighbor_address, path.own_address);
            let witness_of_neighbor = witnesses.get(&(&path.eip, path.neighbor_address)).copied();
            let witness_of_own = witnesses.get(&(&path.eip, path.own_address)).copied();

            let is_requested = requested.contains(own) || requested.contains(&path.neighbor);
            // Without a new check, an old failure would prevent each later move of other nodes.
            let needs_recheck = witness_of_neighbor == Some(own) || witness_of_own == Some(&path.neighbor);

            if is_requested || needs_recheck {
                if path.has_rules && self.running.len() < SpeakerReport::MAX_PATHS {
                    self.running.insert(id, Check::new(path, inputs));
                }
            } else if witness_of_neighbor.is_some() && blocked.contains(&path.failure()) {
                // Another node is the witness, so this node forgets the failure.
                blocked.remove(&path.failure());
                self.running.remove(&id);
            }
        }
    }

    /// When the next round is due, possibly in the past. `None` if no check runs, so the caller need not listen for
    /// probes.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        (!self.running.is_empty()).then_some(self.next_round_at)
    }

    /// Judges the running checks, and returns the probes to send. A check without a result changes nothing.
    pub fn start_round(&mut self, now: Timestamp) -> Vec<PathProbe> {
        self.next_round_at = now + INTERVAL;
        let mut probes = Vec::new();
        for check in self.running.values_mut() {
            if check.rounds < SENDING_ROUNDS {
                probes.push(check.path.probe(check.rounds));
            }
            check.rounds += 1;
            if check.has_failed() {
                self.blocked.get_or_insert_default().insert(check.path.failure());
            }
        }

        self.running.retain(|_, check| check.rounds < LISTENING_ROUNDS);
        probes
    }

    /// Records a packet of a probe. A packet that no check expects has no effect.
    pub fn hear(&mut self, tag: ProbeTag) {
        let Some(check) = self.running.get_mut(&tag.path) else { return };
        if tag.is_control {
            check.controls.insert(tag.round);
        } else {
            check.has_passed = true;
            self.blocked.get_or_insert_default().remove(&check.path.failure());
        }
    }

    /// The paths on which forwarded packets do not reach this node.
    #[must_use]
    pub fn blocked(&self) -> BTreeSet<BlockedPath> {
        self.blocked.clone().unwrap_or_default()
    }

    /// The time of the last request, if its move need not wait any longer.
    #[must_use]
    pub fn passed_request(&self) -> Option<Timestamp> {
        if self.had_failures || self.running.values().any(|check| !check.has_passed) {
            return None;
        }
        self.last_request
    }
}

/// The vips of one Eip that arrive on one interface.
struct VipGroup<'a> {
    eip: &'a Eip,
    first: &'a Vip,
    /// The vips with their TCP ports. Nodes forward only TCP.
    targets: BTreeMap<&'a NamespaceName, Vec<SocketAddr>>,
}

impl<'a> VipGroup<'a> {
    fn add_targets(&mut self, vip: &'a Vip) {
        for Served { service, .. } in &vip.holders.served {
            for port in service.ports.iter().filter(|port| port.transport == Transport::Tcp) {
                let targets = self.targets.entry(&service.id.namespace).or_default();
                targets.push(SocketAddr::new(vip.address, port.number));
            }
        }
    }

    /// At most one target for each round. The namespaces take turns, so that a tenant cannot fail the check with ports
    /// that a firewall closes.
    fn targets_in_turn(&self) -> Vec<SocketAddr> {
        let rounds = usize::from(SENDING_ROUNDS);
        let turns = (0..rounds).flat_map(|turn| self.targets.values().filter_map(move |targets| targets.get(turn)));
        turns.take(rounds).copied().collect()
    }
}

/// All paths on which this node may forward or receive packets. They are sorted by neighbor, so that a limit leaves out
/// no Eip.
fn paths(inputs: &RuleInputs<'_>) -> Vec<Path> {
    let vips = inputs.vips_with_rules();
    let external = inputs.external_interfaces();
    let owners = RecentOwners::new(inputs);
    let mut carriers_of = owners.carriers_in_order();

    let mut paths = Vec::new();
    for family in IpFamily::ALL {
        let rings = Rings::new(inputs, &external, family);
        let of_family = vips.iter().copied().filter(|vip| IpFamily::of(vip.address) == family);
        let of_family =
            of_family.map(|vip| (vip, carriers_of(vip.address, &VipServices::of(vip, |id| inputs.placements.get(id)))));
        for ((_, interface), group) in group_vips(of_family, &rings) {
            paths.extend(paths_of_group(&group, interface, &rings, inputs));
        }
    }

    paths.sort_by(|one, other| one.neighbor.cmp(&other.neighbor));
    paths
}

/// The path to each neighbor on this interface that can be in a ring with this node.
fn paths_of_group(group: &VipGroup<'_>, interface: u32, rings: &Rings, inputs: &RuleInputs<'_>) -> Vec<Path> {
    let own = inputs.report;
    let Some(lan) = rings.lans_of(group.first).find(|lan| lan.nic.index == interface) else { return Vec::new() };
    if !rings.may_include(&own.node, group.eip, lan) {
        return Vec::new();
    }

    let has_own_rules = own.forwards.contains(&IpFamily::of(group.first.address));
    let targets = group.targets_in_turn();
    let mut paths = Vec::new();
    for (neighbor, member) in lan.members.iter().filter(|(neighbor, _)| rings.may_include(neighbor, group.eip, lan)) {
        let Some(own_address) = member.own_address(inputs) else { continue };
        paths.push(Path {
            eip: group.eip.name.clone(),
            interface,
            own_address,
            neighbor: neighbor.clone(),
            neighbor_address: member.address,
            has_rules: has_own_rules && member.forwards,
            targets: targets.clone(),
        });
    }
    paths
}

/// Groups the vips by Eip and interface index. Vips without a TCP port, and BGP vips without a ring, are left out.
fn group_vips<'a>(
    vips: impl Iterator<Item = (&'a Vip, Carriers)>,
    rings: &Rings,
) -> BTreeMap<(&'a EipName, u32), VipGroup<'a>> {
    let mut groups = BTreeMap::new();
    for (vip, carriers) in vips {
        let Some(eip) = vip.eip.as_deref() else { continue };
        for lan in rings.lans_of(vip) {
            if !vip.in_layer2() && rings.is_too_large(vip, &carriers, lan) {
                continue;
            }

            let group = groups.entry((&eip.name, lan.nic.index)).or_insert(VipGroup {
                eip,
                first: vip,
                targets: BTreeMap::new(),
            });
            group.add_targets(vip);
        }
    }

    groups.retain(|_, group| !group.targets.is_empty());
    groups
}
