//! `--check`: what happens to the address of each Service. The allocator decides, and this file only compares.

mod applied;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_diagnose::{AddressState, check_interface, counted, incomplete_source_ranges, open_node_ports, overview};
use ironlb_ipam::{Overlay, RefusalCause, ServiceVerdict, Verdict, plan};
use ironlb_model::well_known::annotation;
use ironlb_model::{
    AddressRange, ConditionStatus, Eip, InterfaceChoice, Node, Pool, Pools, Product, Reason, ReportedInterface,
    Service, ServiceId, ServiceSelection, Severity, Snapshot, is_subnet,
};
use serde_json::Value;

pub use self::applied::applied_objects;
use crate::convert::Converted;
use crate::render::HEADER;

/// Name prefixes of interfaces that lead to no client: from MetalLB's ConfigMap `metallb-excludel2`, and those of
/// Cilium and Calico's overlay.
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
        let mut entries = BTreeMap::new();
        for (number, line) in (1_usize..).zip(text.lines()) {
            if line.starts_with('#') || line.trim().is_empty() {
                continue;
            }
            let mut words = line.split_whitespace();
            let service = words.next().and_then(ServiceId::parse).ok_or(number)?;
            let addresses = words.map(str::parse).collect::<Result<_, _>>().map_err(|_| number)?;
            entries.insert(service, addresses);
        }
        Ok(Self(entries))
    }

    pub fn text(&self) -> String {
        let lines: Vec<String> = self.0.iter().map(|(id, all)| format!("{id} {}\n", joined(all, " "))).collect();
        format!("{HEADER}# The addresses of the Services before the migration, for --check.\n{}", lines.concat())
    }

    /// The record of the Services in `snapshot` that have MetalLB's `class`. A Service keeps its entry from `self` if
    /// MetalLB has cleared its status, or if ironlb has written the status.
    pub fn renewed(&self, snapshot: &Snapshot, class: Option<&str>) -> Self {
        let mut entries = BTreeMap::new();
        for service in snapshot.services.values() {
            let is_of_metallb = service.is_load_balancer && service.load_balancer_class.as_deref() == class;
            if !is_of_metallb || service.deleting {
                continue;
            }
            let addresses = match self.0.get(&service.id) {
                Some(old) if service.past.trusted.was_assigned || !service.has_address() => old.clone(),
                _ => service.addresses().collect(),
            };
            entries.insert(service.id.clone(), addresses);
        }
        Self(entries)
    }

    fn had_address(&self, service: &ServiceId, address: IpAddr) -> bool {
        self.0.get(service).is_some_and(|before| before.contains(&address))
    }
}

/// Compares the addresses that one Service had with MetalLB to those that it has, or will get, with ironlb.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    pub service: ServiceId,
    pub before: BTreeSet<IpAddr>,
    pub after: BTreeSet<IpAddr>,
    /// `Error` if the user must act.
    pub severity: Severity,
    pub result: String,
    /// Describes the address that the Service will get in addition to those that it has.
    pub gain: Option<String>,
    /// True if the selectors of an Eip hide an address that the Service had.
    pub is_hidden: bool,
}

/// What ironlb will do with these Services when MetalLB is gone.
pub fn before(record: &Record, mut snapshot: Snapshot) -> Vec<Row> {
    snapshot.other_load_balancers.retain(|other| other.product != Product::MetalLb);
    let plan = plan(&snapshot, &Overlay::default());

    let mut rows = Vec::new();
    for ServiceVerdict { service, verdict } in &plan.services {
        let Some(before) = record.0.get(&service.id) else { continue };
        let after = verdict.addresses().collect();
        let (severity, result) = with_source_ranges(predict_result(service, verdict, before, &after), service);
        let gain = describe_gain(&service.id, verdict, before);
        let is_hidden = verdict.vips.iter().any(|vip| vip.is_hidden && before.contains(&vip.address));
        rows.push(Row {
            service: service.id.clone(),
            before: before.clone(),
            after,
            severity,
            result,
            gain,
            is_hidden,
        });
    }

    let held = plan.services.iter().flat_map(|one| one.verdict.addresses().map(|address| (address, &one.service.id)));
    with_sharing(with_hidden(rows), record, held, "CHANGES")
}

fn predict_result(
    service: &Service,
    verdict: &Verdict,
    before: &BTreeSet<IpAddr>,
    after: &BTreeSet<IpAddr>,
) -> (Severity, String) {
    if verdict.ours.is_err() {
        return (Severity::Error, "NOT SERVED: check serviceSelection and loadBalancerClass".to_owned());
    }

    let causes = verdict.unmet.iter().chain(&verdict.notes);
    let causes = causes.filter(|cause| !matches!(cause, RefusalCause::SecondFamilyMissing { .. }));
    // The first cause counts, but the warning must not hide an error.
    let cause = causes.min_by_key(|cause| matches!(cause, RefusalCause::HeldAgainstSelectors { .. }));
    let because = cause.map_or_else(String::new, |cause| format!(": {}: {}", cause.reason(), cause.message(service)));

    if !before.is_subset(after) {
        return (Severity::Error, format!("ADDRESS CHANGES{because}"));
    }
    if after.is_empty() {
        return (Severity::Warning, format!("still has no address{because}"));
    }
    match cause {
        Some(RefusalCause::SharedByOlderRule { .. } | RefusalCause::SharedClash { .. }) => {
            (Severity::Error, format!("SHARING CHANGES{because}"))
        }
        Some(RefusalCause::HeldAgainstSelectors { .. }) => (Severity::Warning, format!("keeps its address{because}")),
        Some(_) => (Severity::Error, format!("AT RISK{because}")),
        None if before != after => (Severity::Warning, "gets a new address".to_owned()),
        None => (Severity::Info, "same".to_owned()),
    }
}

/// Makes a harmless result an error if the Service has an address of a family without source ranges.
fn with_source_ranges((severity, result): (Severity, String), service: &Service) -> (Severity, String) {
    match incomplete_source_ranges(service, service.past.trusted.was_served) {
        Some(message) if severity != Severity::Error => {
            (Severity::Error, format!("AT RISK: {}: {message}", Reason::SourceRangesIncomplete))
        }
        _ => (severity, result),
    }
}

/// MetalLB takes all addresses of a Service from one pool, but ironlb chooses an Eip for each IP family.
fn describe_gain(service: &ServiceId, verdict: &Verdict, before: &BTreeSet<IpAddr>) -> Option<String> {
    let kept = verdict.vips.iter().find(|vip| before.contains(&vip.address))?;
    let gained = verdict.vips.iter().find(|vip| !before.contains(&vip.address))?;
    let eip = gained.eip.as_ref()?;

    let advice = match &kept.eip {
        // `SingleStack` would also remove a cluster IP that clients may use.
        Some(old) if old != eip => format!(
            "to use only its current pool, run `kubectl -n {} annotate --overwrite service {} {}={old}`",
            service.namespace,
            service.name,
            annotation::EIP
        ),
        _ => "check that your firewall covers this IP family".to_owned(),
    };
    Some(format!("Service {service} gains {} from Eip {eip}: {advice}", gained.address))
}

/// Whether these Services still have their addresses, and whether ironlb announces them.
pub fn after(record: &Record, snapshot: &Snapshot) -> Vec<Row> {
    let overlay = Overlay::default();
    let overview = overview(snapshot, &plan(snapshot, &overlay), &overlay, &[]);
    let states: BTreeMap<_, _> =
        overview.addresses.iter().map(|state| ((&state.service, state.address), state)).collect();

    let mut rows = Vec::new();
    for (id, before) in &record.0 {
        let service = snapshot.services.get(id);
        let after: BTreeSet<IpAddr> = service.map_or_default(|service| service.addresses().collect());
        // `None` if ironlb does not serve one of the addresses.
        let served: Option<Vec<_>> = before.iter().map(|address| states.get(&(id, *address)).copied()).collect();
        let is_hidden = served.iter().flatten().any(|state| state.announced.1 == Reason::AddressHidden);
        let explain = format!("see `ironlb explain service {id}`");

        let (severity, result) = if service.is_none() {
            (Severity::Error, "GONE: the Service does not exist".to_owned())
        } else if before.is_empty() {
            (Severity::Warning, "had no address".to_owned())
        } else if !before.is_subset(&after) {
            (Severity::Error, format!("ADDRESS CHANGED: {explain}"))
        } else if let Some((served, service)) = served.zip(service) {
            with_source_ranges(check_announcement(&served, snapshot, &explain), service)
        } else {
            (Severity::Error, format!("NOT SERVED: {explain}"))
        };
        rows.push(Row { service: id.clone(), before: before.clone(), after, severity, result, gain: None, is_hidden });
    }

    let held = overview.addresses.iter().map(|state| (state.address, &state.service));
    with_sharing(with_hidden(rows), record, held, "CHANGED")
}

/// The result for a Service that has kept these addresses.
fn check_announcement(states: &[&AddressState], snapshot: &Snapshot, explain: &str) -> (Severity, String) {
    // The check of step 3 has shown that MetalLB's selectors hide these addresses too.
    let (hidden, states): (Vec<&AddressState>, Vec<_>) =
        states.iter().copied().partition(|state| state.announced.1 == Reason::AddressHidden);
    if let Some(peer) = states.iter().find_map(|state| peer_without_session(state, snapshot)) {
        return (
            Severity::Error,
            format!("NOT ANNOUNCED: no node has a session with BgpPeer {peer}: see `ironlb bgp`"),
        );
    }

    let mut first_harmless = None;
    for AddressState { announced: (status, reason), .. } in states {
        if *status == ConditionStatus::True {
            continue;
        }
        // Without endpoints, MetalLB has not announced the address either. `StatusTruncated` only says that a report is
        // too short for all addresses.
        if !matches!(Reason::named(reason), Reason::NoEndpoints | Reason::StatusTruncated) {
            return (Severity::Error, format!("NOT ANNOUNCED: {reason}: {explain}"));
        }
        first_harmless.get_or_insert(reason);
    }

    match first_harmless {
        Some(reason) => (Severity::Warning, format!("same, no announcement seen: {reason}")),
        None if !hidden.is_empty() => (Severity::Info, "same".to_owned()),
        None => (Severity::Info, "same, announced".to_owned()),
    }
}

/// A line for each Eip that may get the wrong interface. MetalLB answers on every interface, so its pools never had to
/// name one.
pub fn interfaces(snapshot: &Snapshot, is_installed: bool) -> Vec<(Severity, String)> {
    let has_reports = snapshot.speakers.values().any(|report| !report.interfaces.is_empty());
    let mut lines = Vec::new();
    for eip in snapshot.eips.values() {
        if has_reports && let Err((_, message)) = check_interface(snapshot, eip) {
            lines.push((Severity::Error, format!("Eip {}: {message}: correct the name in the Eip", eip.name)));
        }

        // The Eip needs no interface, or the user has chosen one.
        if !eip.in_layer2() || !eip.interfaces.is_empty() || eip.interface != InterfaceChoice::BySubnet {
            continue;
        }

        if has_reports {
            lines.extend(uncertain_interface(snapshot, eip));
        } else {
            // Only the speakers know the interfaces, and they cannot report before the installation.
            let severity = if is_installed { Severity::Error } else { Severity::Warning };
            let text =
                format!("Eip {}: not checked yet: repeat the check once ironlb's speakers are running", eip.name);
            lines.push((severity, text));
        }
    }
    lines
}

/// The line for an Eip with an address whose interface follows neither from a subnet nor from an annotation.
fn uncertain_interface(snapshot: &Snapshot, eip: &Eip) -> Option<(Severity, String)> {
    let mut subnets = Vec::new();
    let mut undecided = Vec::new();
    for node in snapshot.nodes.values().filter(|node| eip.selects(node)) {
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
        "Eip {}: {outside} is not in any node's subnet, so only the interface with the InternalIP answers",
        eip.name
    );
    for node in undecided {
        let names = client_facing_interfaces(snapshot, node);
        // The clients may be on the other interface.
        if names.len() > 1 {
            let text = format!("{start}, but node {} has {}: set spec.interface", node.name, names.join(", "));
            return Some((Severity::Error, text));
        }
    }

    // Speakers do not report an interface without an address.
    Some((Severity::Warning, format!("{start}: set spec.interface if clients use an interface without an address")))
}

fn client_facing_interfaces<'a>(snapshot: &'a Snapshot, node: &'a Node) -> Vec<&'a str> {
    let names = interfaces_with_carrier(snapshot, node).map(|nic| nic.name.as_str());
    names.filter(|name| !INTERNAL.iter().any(|prefix| name.starts_with(prefix))).collect()
}

fn interfaces_with_carrier<'a>(snapshot: &'a Snapshot, node: &Node) -> impl Iterator<Item = &'a ReportedInterface> {
    let report = snapshot.speakers.get(&node.name);
    report.into_iter().flat_map(|report| &report.interfaces).filter(|nic| nic.up)
}

/// A BgpPeer that should get the route to this address, and with which no node has a session.
fn peer_without_session<'a>(state: &AddressState, snapshot: &'a Snapshot) -> Option<&'a String> {
    let eip = snapshot.eips.get(state.eip.as_ref()?).filter(|eip| eip.in_bgp())?;
    for peer in snapshot.bgp_peers.values().filter(|peer| eip.routes.allows(&peer.name)) {
        let is_enabled = peer.peering.as_ref().is_none_or(|peering| !peering.admin_down);
        let mut reports = snapshot.speakers.values().filter(|report| report.ready);
        if is_enabled && !reports.any(|report| report.bgp.established.contains_key(&peer.name)) {
            return Some(&peer.name);
        }
    }
    None
}

fn with_hidden(mut rows: Vec<Row>) -> Vec<Row> {
    for row in rows.iter_mut().filter(|row| row.is_hidden) {
        row.result.push_str(", hidden by announcedServiceSelectors");
    }
    rows
}

/// Marks a row as bad if a new Service joins its address. Adds the number of sharing Services to each good row.
fn with_sharing<'a>(
    mut rows: Vec<Row>,
    record: &Record,
    held: impl Iterator<Item = (IpAddr, &'a ServiceId)>,
    verb: &str,
) -> Vec<Row> {
    let mut holder_counts: BTreeMap<IpAddr, usize> = BTreeMap::new();
    let mut newcomers: BTreeMap<IpAddr, &ServiceId> = BTreeMap::new();
    for (address, id) in held {
        *holder_counts.entry(address).or_default() += 1;
        if !record.had_address(id, address) {
            newcomers.entry(address).or_insert(id);
        }
    }

    for row in rows.iter_mut().filter(|row| row.severity != Severity::Error) {
        let count = row.after.iter().filter_map(|address| holder_counts.get(address).copied()).max().unwrap_or(0);
        if let Some((address, newcomer)) = row.before.iter().find_map(|address| newcomers.get_key_value(address)) {
            row.severity = Severity::Error;
            row.result = format!("SHARING {verb}: {newcomer} joins {address}");
        } else if count > 1 && row.severity == Severity::Info {
            row.result = format!("{}, shared by {}", row.result, counted(count, "Service"));
        }
    }
    rows
}

/// A line for each loss that widens exposure, and for each Service that gains an address. Only the user can accept a
/// loss, because MetalLB's objects still show it after the user has corrected the Eip.
pub fn wider_exposure(converted: &Converted, rows: &[Row], is_accepted: bool) -> Vec<(Severity, String)> {
    let severity = if is_accepted { Severity::Warning } else { Severity::Error };
    let losses = converted.notes.iter().filter(|note| note.widens_exposure).map(ToString::to_string);
    let gains = rows.iter().filter_map(|row| row.gain.clone());
    losses.chain(gains).map(|text| (severity, text)).collect()
}

/// A warning for each of these Services whose node ports bypass its allowlist, as they do with MetalLB.
pub fn node_ports(record: &Record, snapshot: &Snapshot) -> Vec<(Severity, String)> {
    let services = record.0.keys().filter_map(|id| snapshot.services.get(id));
    let lines = services.filter_map(|service| Some(format!("Service {}: {}", service.id, open_node_ports(service)?)));
    lines.map(|text| (Severity::Warning, text)).collect()
}

/// True if the cluster has Eips, and none of them has an address of MetalLB's pools.
pub fn is_pilot(snapshot: &Snapshot, converted: &Converted) -> bool {
    let converted = converted_objects(converted);
    let overlaps = |eip: &Arc<Eip>| converted.eips.values().any(|pool| !pool.span.intersection(&eip.span).is_empty());
    !snapshot.eips.is_empty() && !snapshot.eips.values().any(overlaps)
}

/// Takes from the conversion what the cluster does not have yet. Beside applied Eips, it adds only the Eips that a
/// Service needs, because the user may have dropped an unused pool.
pub fn suppose(snapshot: &mut Snapshot, converted: &Converted, has_settings: bool) {
    let mut eips = converted_objects(converted).eips;
    if !snapshot.eips.is_empty() {
        let applied = Pools::new(snapshot);
        let in_use = snapshot.services.values().flat_map(|service| service.addresses());
        let without_eip: Vec<IpAddr> = in_use.filter(|address| applied.spanning(*address).is_none()).collect();
        eips.retain(|_, eip| without_eip.iter().any(|address| eip.spans(*address)));
    }
    snapshot.eips.extend(eips);

    if !has_settings && let Some(class) = &converted.class {
        snapshot.settings.load_balancer_class.clone_from(class);
        snapshot.settings.service_selection = ServiceSelection::Annotated;
    }
}

/// The converted Eips, BgpConf and BgpPeers, as ironlb would read them.
fn converted_objects(converted: &Converted) -> Snapshot {
    fn read<O: serde::de::DeserializeOwned>(object: &Value, kind: &str) -> Option<O> {
        if object["kind"] == kind { serde_json::from_value(object.clone()).ok() } else { None }
    }

    let mut snapshot = Snapshot::default();
    for object in &converted.objects {
        if let Some(object) = read(object, "Eip") {
            let (eip, _) = ironlb_translate::eip(&object);
            snapshot.eips.insert(eip.name.clone(), Arc::new(eip));
        } else if let Some(object) = read(object, "BgpConf") {
            let (conf, _) = ironlb_translate::bgp_conf(&object);
            snapshot.bgp_confs.insert(conf.name.clone(), Arc::new(conf));
        } else if let Some(object) = read(object, "BgpPeer") {
            let (peer, _) = ironlb_translate::bgp_peer(&object);
            snapshot.bgp_peers.insert(peer.name.clone(), Arc::new(peer));
        }
    }
    snapshot
}

/// The addresses as one text.
pub fn joined(addresses: &BTreeSet<IpAddr>, separator: &str) -> String {
    addresses.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(separator)
}
