//! `--check`: what happens to the address of each Service. The allocator decides, and this file only compares.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_ipam::{Overlay, Reason, ServiceVerdict, plan};
use ironlb_model::{
    AddressRange, BgpPeer, ConditionStatus, Eip, InterfaceChoice, Node, Pool, Product, Service, ServiceId, Snapshot,
    is_subnet,
};
use ironlb_publish::{AddressState, counted, overview};

use super::render::HEADER;
use crate::output::{Screen, Tone};
use crate::table::Table;

/// Name prefixes of interfaces that lead to no client: from MetalLB's ConfigMap `metallb-excludel2`, and those of Cilium and Calico's overlay.
const INTERNAL: [&str; 13] = [
    "docker",
    "cbr",
    "dummy",
    "virbr",
    "veth",
    "cali",
    "flannel",
    "kube-",
    "cni",
    "nodelocaldns",
    "lxc",
    "cilium_",
    "vxlan.calico",
];

/// The addresses that MetalLB's Services had before the migration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Record(pub(super) BTreeMap<ServiceId, BTreeSet<IpAddr>>);

impl Record {
    /// Reads lines with a Service and its addresses.
    ///
    /// # Errors
    /// The number of a line that has another form.
    pub(super) fn parse(text: &str) -> Result<Self, usize> {
        let entry = |line: &str| {
            let mut words = line.split_whitespace();
            Some((ServiceId::parse(words.next()?)?, words.map(|word| word.parse().ok()).collect::<Option<_>>()?))
        };
        let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.starts_with('#') && !line.trim().is_empty());
        lines.map(|(number, line)| entry(line).ok_or(number)).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn text(&self) -> String {
        let lines: Vec<String> = self.0.iter().map(|(id, all)| format!("{id} {}\n", joined(all, " "))).collect();
        format!("{HEADER}# The addresses of the Services before the migration, for --check.\n{}", lines.concat())
    }

    /// The record of today's Services of MetalLB. An older entry stays if MetalLB has cleared the status, or if ironlb has written it.
    pub(super) fn renewed(&self, snapshot: &Snapshot, class: Option<&str>) -> Self {
        let is_metallbs =
            |service: &Service| service.is_load_balancer && service.load_balancer_class.as_deref() == class;
        let entry = |service: &Service| match self.0.get(&service.id) {
            Some(old) if service.is_assigned() || service.addresses().next().is_none() => old.clone(),
            _ => service.addresses().collect(),
        };
        let services = snapshot.services.values().filter(|service| is_metallbs(service) && !service.deleting);
        Self(services.map(|service| (service.id.clone(), entry(service))).collect())
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) service: ServiceId,
    before: BTreeSet<IpAddr>,
    after: BTreeSet<IpAddr>,
    /// `Bad` if the user must act.
    pub(super) tone: Tone,
    pub(super) result: String,
}

/// What ironlb will do with these Services when MetalLB is gone.
pub(super) fn before(record: &Record, mut snapshot: Snapshot) -> Vec<Row> {
    snapshot.other_load_balancers.retain(|other| other.product != Product::MetalLb);
    let plan = plan(&snapshot, &Overlay::default());
    let row = |ServiceVerdict { service, verdict }: &ServiceVerdict| {
        let (before, after): (_, BTreeSet<IpAddr>) =
            (record.0.get(&service.id)?.clone(), verdict.addresses().collect());
        let mut reasons = verdict.unmet.iter().chain(&verdict.notes);
        let reason = reasons.find(|reason| !matches!(reason, Reason::SecondFamilyMissing { .. }));
        let because = reason.map_or_else(String::new, |reason| format!(": {}: {reason}", reason.category()));
        let (tone, result) = match (verdict.ours, reason) {
            (Err(why), _) => {
                (Tone::Bad, format!("NOT SERVED: {}: check serviceSelection and loadBalancerClass", why.category()))
            }
            _ if !before.is_subset(&after) => (Tone::Bad, format!("ADDRESS CHANGES{because}")),
            _ if after.is_empty() => (Tone::Warning, format!("still has no address{because}")),
            (_, Some(Reason::SharedByOlderRule { .. } | Reason::SharedClash { .. })) => {
                (Tone::Bad, format!("SHARING CHANGES{because}"))
            }
            (_, Some(_)) => (Tone::Bad, format!("AT RISK{because}")),
            _ if before != after => (Tone::Warning, "gets a new address".to_owned()),
            _ => (Tone::Good, "same".to_owned()),
        };
        Some(Row { service: service.id.clone(), before, after, tone, result })
    };
    let held = plan.services.iter().flat_map(|one| one.verdict.addresses().map(|address| (address, &one.service.id)));
    with_sharing(plan.services.iter().filter_map(row).collect(), record, held, "CHANGES")
}

/// Whether these Services still have their addresses, and whether ironlb announces them.
pub(super) fn after(record: &Record, snapshot: &Snapshot) -> Vec<Row> {
    let overlay = Overlay::default();
    let overview = overview(snapshot, &plan(snapshot, &overlay), &overlay, &[]);
    let states: BTreeMap<_, _> =
        overview.addresses.iter().map(|state| ((&state.service, state.address), state)).collect();
    // MetalLB has not announced these addresses either. `NotListed` only says that a report is too short for all addresses.
    let is_meant = |state: &AddressState| {
        let eip = state.eip.as_ref().and_then(|name| snapshot.eips.get(name));
        ["NoEndpoints", "NotListed"].contains(&state.announced.1.as_str())
            || eip.is_some_and(|eip| eip.routes.peers.as_ref().is_some_and(BTreeSet::is_empty))
    };
    let row = |(id, before): (&ServiceId, &BTreeSet<IpAddr>)| {
        let service = snapshot.services.get(id);
        let after: BTreeSet<IpAddr> = service.iter().flat_map(|service| service.addresses()).collect();
        let held: Option<Vec<_>> = before.iter().map(|address| states.get(&(id, *address))).collect();
        let silent = held.iter().flatten().filter(|state| state.announced.0 != ConditionStatus::True);
        let explain = format!("see `ironlb explain service {id}`");
        let peer = held.iter().flatten().find_map(|state| cut_off(state, snapshot));
        let (tone, result) = match (silent.min_by_key(|state| is_meant(state)), peer) {
            _ if service.is_none() => (Tone::Bad, "GONE: the Service does not exist".to_owned()),
            _ if before.is_empty() => (Tone::Warning, "had no address".to_owned()),
            _ if !before.is_subset(&after) => (Tone::Bad, format!("ADDRESS CHANGED: {explain}")),
            _ if held.is_none() => (Tone::Bad, format!("NOT SERVED: {explain}")),
            (_, Some(peer)) => {
                (Tone::Bad, format!("NOT ANNOUNCED: no node has a session with BgpPeer {peer}: see `ironlb bgp`"))
            }
            (Some(state), _) if is_meant(state) => {
                (Tone::Warning, format!("same, no announcement seen: {}", state.announced.1))
            }
            (Some(state), _) => (Tone::Bad, format!("NOT ANNOUNCED: {}: {explain}", state.announced.1)),
            (None, _) => (Tone::Good, "same, announced".to_owned()),
        };
        Row { service: id.clone(), before: before.clone(), after, tone, result }
    };
    let held = overview.addresses.iter().map(|state| (state.address, &state.service));
    with_sharing(record.0.iter().map(row).collect(), record, held, "CHANGED")
}

/// A line for each Eip that may get the wrong interface. MetalLB answers on every interface, so its pools never had to name one.
pub(super) fn interfaces(snapshot: &Snapshot, is_installed: bool) -> Vec<(Tone, String)> {
    let reported = |node: &Node| {
        snapshot.speakers.get(&node.name).into_iter().flat_map(|report| &report.interfaces).filter(|nic| nic.up)
    };
    let with_several = |node: &Node| {
        let names = reported(node).map(|nic| nic.name.as_str());
        let names: Vec<_> = names.filter(|name| !INTERNAL.iter().any(|start| name.starts_with(start))).collect();
        (names.len() > 1).then(|| format!("node {} has {}", node.name, names.join(", ")))
    };
    let line = |eip: &Eip| {
        if snapshot.speakers.values().all(|report| report.interfaces.is_empty()) {
            let tone = if is_installed { Tone::Bad } else { Tone::Warning };
            return Some((
                tone,
                format!("Eip {}: not checked yet: repeat the check when ironlb's speakers run", eip.name),
            ));
        }
        let nodes = snapshot.nodes.values().map(AsRef::<Node>::as_ref);
        let nodes = nodes.filter(|node| eip.node_selector.as_ref().is_none_or(|one| one.matches(&node.labels)));
        let subnets = nodes.clone().flat_map(reported).flat_map(|nic| nic.prefixes.iter().copied()).filter(is_subnet);
        let subnets: Vec<_> = subnets.map(AddressRange::prefix).collect();
        let outside = Pool::new(eip.pool.ranges(), &subnets).first()?;
        let mut undecided = nodes.filter(|node| node.layer2_interface.is_none()).peekable();
        undecided.peek()?;
        let start = format!(
            "Eip {}: {outside} is in no node's subnet, so only the interface with the InternalIP answers",
            eip.name
        );
        Some(match undecided.find_map(with_several) {
            Some(node) => (Tone::Bad, format!("{start}, but {node}: set spec.interface")),
            // Speakers do not report an interface without an address.
            None => {
                (Tone::Warning, format!("{start}: set spec.interface if clients use an interface without an address"))
            }
        })
    };
    let eips = snapshot.eips.values().filter(|eip| eip.in_layer2());
    eips.filter(|eip| eip.interfaces.is_empty() && eip.interface == InterfaceChoice::BySubnet)
        .filter_map(|eip| line(eip))
        .collect()
}

/// A BgpPeer that should get the route to this address, and with which no node has a session.
fn cut_off<'a>(state: &AddressState, snapshot: &'a Snapshot) -> Option<&'a String> {
    let eip = snapshot.eips.get(state.eip.as_ref()?).filter(|eip| eip.in_bgp())?;
    let is_up = |name| snapshot.speakers.values().any(|one| one.ready && one.bgp.established.contains_key(name));
    let is_on = |peer: &BgpPeer| peer.peering.as_ref().is_none_or(|peering| !peering.admin_down);
    let mut wanted = snapshot.bgp_peers.values().filter(|peer| is_on(peer) && eip.routes.allows(&peer.name));
    wanted.find(|peer| !is_up(&peer.name)).map(|peer| &peer.name)
}

/// Marks a row as bad if a new Service joins its address. Adds the number of sharing Services to each good row.
fn with_sharing<'a>(
    mut rows: Vec<Row>,
    record: &Record,
    held: impl Iterator<Item = (IpAddr, &'a ServiceId)>,
    verb: &str,
) -> Vec<Row> {
    let mut holders: BTreeMap<IpAddr, Vec<&ServiceId>> = BTreeMap::new();
    held.for_each(|(address, id)| holders.entry(address).or_default().push(id));
    let joiner = |address: &IpAddr| {
        let is_new = |id: &&&ServiceId| record.0.get(**id).is_none_or(|before| !before.contains(address));
        Some(format!("{} joins {address}", holders.get(address)?.iter().find(is_new)?))
    };
    for row in rows.iter_mut().filter(|row| row.tone != Tone::Bad) {
        let count = row.after.iter().filter_map(|address| Some(holders.get(address)?.len())).max();
        if let Some(joins) = row.before.iter().find_map(joiner) {
            (row.tone, row.result) = (Tone::Bad, format!("SHARING {verb}: {joins}"));
        } else if let Some(count) = count.filter(|count| *count > 1 && row.tone == Tone::Good) {
            row.result = format!("{}, shared by {}", row.result, counted(count, "Service"));
        }
    }
    rows
}

/// Adds the table and its sum to the screen. Returns true if the user has nothing to fix.
pub(super) fn show(rows: &[Row], interfaces: &[(Tone, String)], is_before: bool, screen: &mut Screen) -> bool {
    let mut table = Table::new(&["SERVICE", "BEFORE", if is_before { "WITH IRONLB" } else { "NOW" }, "RESULT"]);
    for Row { service, before, after, tone, result } in rows {
        table.row(*tone, [service.to_string(), joined(before, ","), joined(after, ","), result.clone()]);
    }
    screen.line(Tone::Plain, "");
    screen.table(&table);
    screen.section("Interfaces", interfaces.iter().cloned());
    let count = |tone| rows.iter().filter(|row| row.tone == tone).count();
    let bad = count(Tone::Bad) + interfaces.iter().filter(|(tone, _)| *tone == Tone::Bad).count();
    let (all, problems) = (counted(rows.len(), "Service"), counted(bad, "problem"));
    let sum = match (bad, is_before) {
        (0, true) => format!("Checked {all}: no address and no sharing will change."),
        (0, false) => format!("Checked {all}: no address has changed. Announced: {}.", count(Tone::Good)),
        (_, true) => format!("Checked {all}: fix {problems} before you stop MetalLB."),
        (_, false) => format!("Checked {all}: fix {problems} before you remove MetalLB."),
    };
    screen.paragraph(Tone::good_if(bad == 0), &sum);
    bad == 0
}

fn joined(addresses: &BTreeSet<IpAddr>, separator: &str) -> String {
    addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(separator)
}
