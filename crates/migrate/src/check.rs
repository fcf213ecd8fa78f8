//! `--check`: what happens to the address of each Service. The allocator decides, and this file only compares.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_diagnose::{AddressState, counted, overview};
use ironlb_ipam::{Overlay, RefusalCause, ServiceVerdict, plan};
use ironlb_model::{
    AddressRange, BgpPeer, ConditionStatus, Eip, InterfaceChoice, Node, Pool, Product, Reason, ReportedInterface,
    Service, ServiceId, ServiceSelection, Severity, Snapshot, is_subnet,
};

use crate::convert::Converted;
use crate::render::HEADER;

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
pub struct Record(pub(super) BTreeMap<ServiceId, BTreeSet<IpAddr>>);

impl Record {
    /// Reads lines with a Service and its addresses.
    ///
    /// # Errors
    /// The number of a line that has another form.
    pub fn parse(text: &str) -> Result<Self, usize> {
        let entry = |line: &str| {
            let mut words = line.split_whitespace();
            Some((ServiceId::parse(words.next()?)?, words.map(|word| word.parse().ok()).collect::<Option<_>>()?))
        };
        let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.starts_with('#') && !line.trim().is_empty());
        lines.map(|(number, line)| entry(line).ok_or(number)).collect::<Result<_, _>>().map(Self)
    }

    pub fn text(&self) -> String {
        let lines: Vec<String> = self.0.iter().map(|(id, all)| format!("{id} {}\n", joined(all, " "))).collect();
        format!("{HEADER}# The addresses of the Services before the migration, for --check.\n{}", lines.concat())
    }

    /// The record of today's Services of MetalLB. An older entry stays if MetalLB has cleared the status, or if ironlb has written it.
    pub fn renewed(&self, snapshot: &Snapshot, class: Option<&str>) -> Self {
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
pub struct Row {
    pub service: ServiceId,
    pub before: BTreeSet<IpAddr>,
    pub after: BTreeSet<IpAddr>,
    /// `Error` if the user must act.
    pub severity: Severity,
    pub result: String,
}

/// What ironlb will do with these Services when MetalLB is gone.
pub fn before(record: &Record, mut snapshot: Snapshot) -> Vec<Row> {
    snapshot.other_load_balancers.retain(|other| other.product != Product::MetalLb);
    let plan = plan(&snapshot, &Overlay::default());
    let row = |ServiceVerdict { service, verdict }: &ServiceVerdict| {
        let (before, after): (_, BTreeSet<IpAddr>) =
            (record.0.get(&service.id)?.clone(), verdict.addresses().collect());
        let mut reasons = verdict.unmet.iter().chain(&verdict.notes);
        let reason = reasons.find(|reason| !matches!(reason, RefusalCause::SecondFamilyMissing { .. }));
        let because = reason.map_or_else(String::new, |reason| format!(": {}: {reason}", reason.reason()));
        let (severity, result) = match (verdict.ours, reason) {
            (Err(_), _) => (Severity::Error, "NOT SERVED: check serviceSelection and loadBalancerClass".to_owned()),
            _ if !before.is_subset(&after) => (Severity::Error, format!("ADDRESS CHANGES{because}")),
            _ if after.is_empty() => (Severity::Warning, format!("still has no address{because}")),
            (_, Some(RefusalCause::SharedByOlderRule { .. } | RefusalCause::SharedClash { .. })) => {
                (Severity::Error, format!("SHARING CHANGES{because}"))
            }
            (_, Some(_)) => (Severity::Error, format!("AT RISK{because}")),
            _ if before != after => (Severity::Warning, "gets a new address".to_owned()),
            _ => (Severity::Info, "same".to_owned()),
        };
        Some(Row { service: service.id.clone(), before, after, severity, result })
    };
    let held = plan.services.iter().flat_map(|one| one.verdict.addresses().map(|address| (address, &one.service.id)));
    with_sharing(plan.services.iter().filter_map(row).collect(), record, held, "CHANGES")
}

/// Whether these Services still have their addresses, and whether ironlb announces them.
pub fn after(record: &Record, snapshot: &Snapshot) -> Vec<Row> {
    let overlay = Overlay::default();
    let overview = overview(snapshot, &plan(snapshot, &overlay), &overlay, &[]);
    let states: BTreeMap<_, _> =
        overview.addresses.iter().map(|state| ((&state.service, state.address), state)).collect();
    // MetalLB has not announced these addresses either. `StatusTruncated` only says that a report is too short for all addresses.
    let is_meant = |state: &AddressState| {
        [Reason::NoEndpoints, Reason::StatusTruncated].contains(&Reason::named(&state.announced.1))
    };
    let row = |(id, before): (&ServiceId, &BTreeSet<IpAddr>)| {
        let service = snapshot.services.get(id);
        let after: BTreeSet<IpAddr> = service.iter().flat_map(|service| service.addresses()).collect();
        let held: Option<Vec<_>> = before.iter().map(|address| states.get(&(id, *address))).collect();
        let silent = held.iter().flatten().filter(|state| state.announced.0 != ConditionStatus::True);
        let explain = format!("see `ironlb explain service {id}`");
        let peer = held.iter().flatten().find_map(|state| cut_off(state, snapshot));
        let (severity, result) = match (silent.min_by_key(|state| is_meant(state)), peer) {
            _ if service.is_none() => (Severity::Error, "GONE: the Service does not exist".to_owned()),
            _ if before.is_empty() => (Severity::Warning, "had no address".to_owned()),
            _ if !before.is_subset(&after) => (Severity::Error, format!("ADDRESS CHANGED: {explain}")),
            _ if held.is_none() => (Severity::Error, format!("NOT SERVED: {explain}")),
            (_, Some(peer)) => {
                (Severity::Error, format!("NOT ANNOUNCED: no node has a session with BgpPeer {peer}: see `ironlb bgp`"))
            }
            (Some(state), _) if is_meant(state) => {
                (Severity::Warning, format!("same, no announcement seen: {}", state.announced.1))
            }
            (Some(state), _) => (Severity::Error, format!("NOT ANNOUNCED: {}: {explain}", state.announced.1)),
            (None, _) => (Severity::Info, "same, announced".to_owned()),
        };
        Row { service: id.clone(), before: before.clone(), after, severity, result }
    };
    let held = overview.addresses.iter().map(|state| (state.address, &state.service));
    with_sharing(record.0.iter().map(row).collect(), record, held, "CHANGED")
}

/// A line for each Eip that may get the wrong interface. MetalLB answers on every interface, so its pools never had to name one.
pub fn interfaces(snapshot: &Snapshot, is_installed: bool) -> Vec<(Severity, String)> {
    let has_reports = snapshot.speakers.values().any(|report| !report.interfaces.is_empty());
    let mut lines = Vec::new();
    for eip in snapshot.eips.values() {
        // The Eip needs no interface, or the user has chosen one.
        if !eip.in_layer2() || !eip.interfaces.is_empty() || eip.interface != InterfaceChoice::BySubnet {
            continue;
        }
        if has_reports {
            lines.extend(uncertain_interface(snapshot, eip));
        } else {
            // Only the speakers know the interfaces, and they cannot report before the installation.
            let severity = if is_installed { Severity::Error } else { Severity::Warning };
            let text = format!("Eip {}: not checked yet: repeat the check when ironlb's speakers run", eip.name);
            lines.push((severity, text));
        }
    }
    lines
}

/// The line for an Eip with an address whose interface follows neither from a subnet nor from an annotation.
fn uncertain_interface(snapshot: &Snapshot, eip: &Eip) -> Option<(Severity, String)> {
    let mut subnets = Vec::new();
    let mut undecided = Vec::new();
    for node in snapshot.nodes.values() {
        if eip.node_selector.as_ref().is_some_and(|selector| !selector.matches(&node.labels)) {
            continue;
        }
        for nic in interfaces_with_carrier(snapshot, node) {
            subnets.extend(nic.prefixes.iter().copied().filter(is_subnet).map(AddressRange::prefix));
        }
        if node.layer2_interface.is_none() {
            undecided.push(node);
        }
    }
    // Each node names its interface.
    if undecided.is_empty() {
        return None;
    }
    let outside = Pool::new(eip.pool.ranges(), &subnets).first()?;
    let start = format!(
        "Eip {}: {outside} is in no node's subnet, so only the interface with the InternalIP answers",
        eip.name
    );
    for node in undecided {
        let mut names: Vec<&str> = interfaces_with_carrier(snapshot, node).map(|nic| nic.name.as_str()).collect();
        names.retain(|name| !INTERNAL.iter().any(|prefix| name.starts_with(prefix)));
        // The clients may be on the other interface.
        if names.len() > 1 {
            let text = format!("{start}, but node {} has {}: set spec.interface", node.name, names.join(", "));
            return Some((Severity::Error, text));
        }
    }
    // Speakers do not report an interface without an address.
    Some((Severity::Warning, format!("{start}: set spec.interface if clients use an interface without an address")))
}

fn interfaces_with_carrier<'a>(snapshot: &'a Snapshot, node: &Node) -> impl Iterator<Item = &'a ReportedInterface> {
    let report = snapshot.speakers.get(&node.name);
    report.into_iter().flat_map(|report| &report.interfaces).filter(|nic| nic.up)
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
    for row in rows.iter_mut().filter(|row| row.severity != Severity::Error) {
        let count = row.after.iter().filter_map(|address| Some(holders.get(address)?.len())).max();
        if let Some(joins) = row.before.iter().find_map(joiner) {
            (row.severity, row.result) = (Severity::Error, format!("SHARING {verb}: {joins}"));
        } else if let Some(count) = count.filter(|count| *count > 1 && row.severity == Severity::Info) {
            row.result = format!("{}, shared by {}", row.result, counted(count, "Service"));
        }
    }
    rows
}

/// Takes from the conversion what the cluster does not have yet.
pub fn suppose(snapshot: &mut Snapshot, converted: &Converted, has_settings: bool) {
    if snapshot.eips.is_empty() {
        let eips = converted.objects.iter().filter(|object| object["kind"] == "Eip");
        let eips = eips.filter_map(|object| serde_json::from_value(object.clone()).ok());
        snapshot.eips =
            eips.map(|eip| ironlb_translate::eip(&eip).0).map(|eip| (eip.name.clone(), Arc::new(eip))).collect();
    }
    if !has_settings && let Some(class) = &converted.class {
        snapshot.settings.load_balancer_class.clone_from(class);
        snapshot.settings.service_selection = ServiceSelection::Annotated;
    }
}

/// The addresses as one text.
pub fn joined(addresses: &BTreeSet<IpAddr>, separator: &str) -> String {
    addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(separator)
}
