//! Values and random clusters for the tests of the crates that decide. Also the effect of a write on an object, as on
//! the API server, and other helpers that the tests of several crates need.
//!
//! Everything that does not matter for a test has a default. The product never uses this crate.

#![forbid(unsafe_code)]
#![expect(clippy::missing_panics_doc, reason = "a panic here means that the test itself is wrong")]

mod any;
pub mod pools;
pub mod quotes;
pub mod rerun;
pub mod site;
#[cfg(target_os = "linux")]
pub mod without_ipv6;
#[cfg(target_os = "linux")]
pub mod without_threads;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

pub use any::{any_snapshot, check, finds};
use ironlb_model::well_known::condition::ROUTE_RESTRICTIONS;
use ironlb_model::{
    ADDRESS_ASSIGNED, AddressRange, Announcement, Change, Condition, ConditionStatus, ConditionWrite, Eip, EipPatch,
    EipStatus, FamilyPolicy, IngressAddress, InterfaceName, IpFamily, Labels, MacAddr, Namespace, Node, NodeName,
    OptIn, Pool, Port, Prefix, Record, ReportedConflict, ReportedInterface, Reservation, Reservee, ResourceVersion,
    Selector, Service, ServiceId, ServicePatch, Sharing, Snapshot, SpeakerReport, Timestamp, Transport, Trusted,
    WallTime, WithheldVip, successor,
};

pub fn ip(text: &str) -> IpAddr {
    text.parse().unwrap_or_else(|_| panic!("{text} is no address"))
}

pub fn ips(texts: &[&str]) -> Vec<IpAddr> {
    texts.iter().map(|text| ip(text)).collect()
}

/// The record of a Service that got these addresses and named no Eip.
pub fn record(addresses: &[&str]) -> Record {
    Record::of(ips(addresses))
}

/// The name of the variant of an enum. Several causes have one reason, and tests tell them apart.
pub fn variant(value: &impl std::fmt::Debug) -> &'static str {
    format!("{value:?}").leak().split([' ', '(']).next().unwrap_or_default()
}

pub fn tcp(number: u16) -> Port {
    Port { transport: Transport::Tcp, number }
}

pub fn seconds(seconds: u64) -> Timestamp {
    Timestamp::from_millis(seconds * 1000)
}

/// A Service that opted in by annotation: IPv4, TCP port 80, created at 0.
pub fn service(id: &str) -> Service {
    let id = ServiceId::parse(id).unwrap_or_else(|| panic!("{id} is no namespace/name"));
    Service { created: WallTime(0), opt_in: OptIn::OpenElb, ..Service::example(id) }
}

/// Marks the addresses in the status as the controller does before a node has announced them.
pub fn mark_unannounced(service: &mut Service) {
    let marks = ironlb_model::Marks { is_unannounced: true, ..Default::default() };
    let entries: Vec<String> = service.addresses().filter_map(|address| marks.entry(address, "")).collect();
    service.edit_conditions(|all| all.retain(|condition| condition.kind != ROUTE_RESTRICTIONS));
    service.edit_conditions(|all| {
        all.push(Condition {
            kind: ROUTE_RESTRICTIONS.into(),
            status: ConditionStatus::True,
            reason: ironlb_model::Reason::CopiedFromEip.name().into(),
            message: entries.join("; "),
        })
    });
}

/// Makes the addresses of the Service count as announced, and as not hidden.
pub fn remove_address_marks(service: &mut Service) {
    service.edit_conditions(|all| all.retain(|condition| condition.kind != ROUTE_RESTRICTIONS));
    service.past.record.unannounced.clear();
}

/// Builder methods for a [`Service`], so that a test names only the fields that matter.
pub trait ServiceWith: Sized {
    fn with(self, change: impl FnOnce(&mut Service)) -> Self;
    /// Changes ironlb's conditions, and reads their facts again.
    fn edit_conditions(&mut self, change: impl FnOnce(&mut Vec<Condition>));
    fn set_conditions(&mut self, conditions: Vec<Condition>) {
        self.edit_conditions(|all| *all = conditions);
    }
    fn eip(self, name: &str) -> Self;
    fn requested(self, addresses: &[&str]) -> Self;
    fn key(self, key: &str) -> Self;
    /// A sharing key in MetalLB's annotation.
    fn foreign_key(self, key: &str) -> Self;
    fn holds(self, addresses: &[&str]) -> Self;
    fn created(self, at: i64) -> Self;
    fn ports(self, ports: &[u16]) -> Self;
    fn dual(self, policy: FamilyPolicy) -> Self;
}

impl ServiceWith for Service {
    fn edit_conditions(&mut self, change: impl FnOnce(&mut Vec<Condition>)) {
        let mut conditions = self.shown_conditions().to_vec();
        change(&mut conditions);
        self.past.trusted = Trusted::read(conditions, self.past.trusted.assigned_at);
    }
    fn with(mut self, change: impl FnOnce(&mut Service)) -> Self {
        change(&mut self);
        self
    }
    fn eip(self, name: &str) -> Self {
        self.with(|s| s.wanted_eip = Some(name.into()))
    }
    fn requested(self, addresses: &[&str]) -> Self {
        self.with(|s| s.requested = ips(addresses))
    }
    fn key(self, key: &str) -> Self {
        let key = ironlb_model::Request::SharingKey.annotations().next().map(|(source, _)| (source, key.into()));
        self.with(|s| s.details.get_or_insert_default().sharing_key = key)
    }
    fn foreign_key(self, key: &str) -> Self {
        let key = ironlb_model::Request::SharingKey.annotations().nth(1).map(|(source, _)| (source, key.into()));
        self.with(|s| s.details.get_or_insert_default().sharing_key = key)
    }
    fn holds(self, addresses: &[&str]) -> Self {
        self.with(|s| s.ingress = ips(addresses).into_iter().map(IngressAddress::Ip).collect())
    }
    fn created(self, at: i64) -> Self {
        self.with(|s| s.created = WallTime(at))
    }
    fn ports(self, ports: &[u16]) -> Self {
        self.with(|s| s.ports = ports.iter().map(|port| tcp(*port)).collect())
    }
    fn dual(self, policy: FamilyPolicy) -> Self {
        self.with(|s| {
            s.families = vec![IpFamily::V4, IpFamily::V6].into();
            s.family_policy = policy;
        })
    }
}

pub fn ranges(text: &str) -> Vec<AddressRange> {
    let range = |part: &str| {
        if let Ok(prefix) = part.parse::<Prefix>() {
            return AddressRange::prefix(prefix);
        }
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        AddressRange::new(ip(first), ip(last)).unwrap_or_else(|| panic!("{part} is no range"))
    };
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(range).collect()
}

/// A Layer 2 Eip with these addresses, created at 0.
pub fn eip(name: &str, addresses: &str) -> Eip {
    Eip {
        name: name.into(),
        uid: format!("uid-{name}"),
        version: ResourceVersion(1),
        generation: 1,
        address_text: addresses.to_owned(),
        pool: Pool::new(&ranges(addresses), &[]),
        span: Pool::new(&ranges(addresses), &[]),
        announcement: Announcement::Layer2,
        auto_assign: true,
        sharing: Sharing::Cluster,
        ..Eip::default()
    }
}

/// Builder methods for an [`Eip`], so that a test names only the fields that matter.
pub trait EipWith: Sized {
    fn with(self, change: impl FnOnce(&mut Eip)) -> Self;
    fn default_eip(self) -> Self;
    fn exclude(self, addresses: &str) -> Self;
    fn for_namespace(self, name: &str) -> Self;
    fn used(self, entries: &[(&str, &str)]) -> Self;
    fn reserve(self, addresses: &str, reservee: Reservee) -> Self;
    fn quota(self, limit: u64) -> Self;
}

impl EipWith for Eip {
    fn with(mut self, change: impl FnOnce(&mut Eip)) -> Self {
        change(&mut self);
        self
    }
    fn default_eip(self) -> Self {
        self.with(|e| e.is_default = true)
    }
    fn exclude(self, addresses: &str) -> Self {
        self.with(|e| e.pool = Pool::new(e.span.ranges(), &ranges(addresses)))
    }
    fn for_namespace(self, name: &str) -> Self {
        self.with(|e| {
            e.namespaces.insert(name.into());
        })
    }
    fn used(self, entries: &[(&str, &str)]) -> Self {
        self.with(|e| {
            for (address, holders) in entries {
                let holders = holders.split(';').map(|id| ServiceId::parse(id).expect("namespace/name"));
                let mut holders: Box<[ServiceId]> = holders.collect();
                holders.sort_unstable();
                e.status.used.insert(ip(address), holders);
            }
        })
    }
    fn reserve(self, addresses: &str, reservee: Reservee) -> Self {
        self.with(|e| {
            let claimed: Vec<AddressRange> =
                e.reservations.iter().flat_map(|one| one.addresses.ranges().to_vec()).collect();
            let (index, addresses) = (e.reservations.len(), Pool::new(&ranges(addresses), &claimed));
            e.reservations.push(Reservation { index, addresses, reservee });
        })
    }
    fn quota(self, limit: u64) -> Self {
        self.with(|e| e.addresses_per_namespace = Some(limit))
    }
}

/// Reserved for this Service.
pub fn for_service(id: &str) -> Reservee {
    Reservee::Service(ServiceId::parse(id).expect("namespace/name"))
}

/// Reserved for the Services with this label.
pub fn for_label(namespace: Option<&str>, key: &str, value: &str) -> Reservee {
    let selector = Selector::labels([(key.to_owned(), value.to_owned())].into());
    Reservee::Selected { namespace: namespace.map(Into::into), selector }
}

/// A snapshot with these objects. Only annotated Services are selected, so that a test can take a Service from ironlb
/// by its annotation.
pub fn snapshot(eips: &[Eip], services: &[Service]) -> Snapshot {
    let mut snapshot = Snapshot::default();
    snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
    for eip in eips {
        snapshot.eips.insert(eip.name.clone(), Arc::new(eip.clone()));
    }
    for service in services {
        let namespace = &service.id.namespace;
        let labels = Labels::default();
        snapshot
            .namespaces
            .entry(namespace.clone())
            .or_insert_with(|| Arc::new(Namespace { name: namespace.clone(), labels }));
        snapshot.services.insert(service.id.clone(), Arc::new(service.clone()));
    }
    snapshot
}

/// Adds a ready node with a speaker that answers for these vips and withholds those.
pub fn add_speaker(snapshot: &mut Snapshot, node: &str, answers: &[(&str, &str)], withheld: &[(&str, &str, &str)]) {
    let name: NodeName = node.into();
    let owned: BTreeMap<IpAddr, InterfaceName> = answers.iter().map(|(vip, nic)| (ip(vip), (*nic).into())).collect();
    let withheld = withheld.iter().map(|(vip, reason, message)| WithheldVip {
        vip: ip(vip),
        service: None,
        reason: (*reason).to_owned(),
        message: (*message).to_owned(),
        answering_node: None,
    });
    let report = SpeakerReport {
        node: name.clone(),
        ready: true,
        owned_count: u64::try_from(owned.len()).expect("small"),
        owned,
        withheld: withheld.collect(),
        ..SpeakerReport::default()
    };
    snapshot.speakers.insert(name.clone(), Arc::new(report));
    let ready = Node {
        name: name.clone(),
        labels: Labels::default(),
        addresses: Vec::new(),
        external_addresses: Vec::new(),
        ready: true,
        cordoned: false,
        excluded: false,
        network_unavailable: false,
        drain: None,
        runs_service_lb: false,
        layer2_interface: None,
        takes: [].into(),
    };
    snapshot.nodes.insert(name, Arc::new(ready));
}

/// Adds a ready node with this InternalIP and these addresses on its network interfaces.
pub fn add_node(snapshot: &mut Snapshot, node: &str, address: &str, interfaces: &[(&str, &[&str])]) {
    add_speaker(snapshot, node, &[], &[]);
    let name = NodeName::from(node);
    Arc::make_mut(snapshot.nodes.get_mut(&name).expect("added")).addresses = ips(&[address]);
    let interfaces = interfaces.iter().map(|(name, prefixes)| ReportedInterface {
        name: (*name).into(),
        alternative_names: Vec::new(),
        up: true,
        prefixes: prefixes.iter().map(|prefix| prefix.parse().expect("a prefix")).collect(),
        on_link_prefixes: Vec::new(),
    });
    Arc::make_mut(snapshot.speakers.get_mut(&name).expect("added")).interfaces = interfaces.collect();
}

/// The Service after a patch, as the API server stores it, with its old version.
pub fn patched(service: &Service, patch: &ServicePatch, now: WallTime) -> Service {
    let mut after = service.clone();
    if let Some(ingress) = &patch.ingress {
        after.ingress = ingress.clone().into();
        after.proxied = after.has_address().then(|| patch.proxied.clone().into());
    }
    match &patch.label {
        Some(Change::Set(label)) => after.eip_label = Some(label.clone()),
        Some(Change::Remove) => after.eip_label = None,
        None => {}
    }
    if let Some(record) = &patch.record {
        after.past.record = record.clone();
    }
    for write in &patch.conditions {
        match write {
            ConditionWrite::Set { condition, transition } => {
                after.edit_conditions(|all| all.retain(|c| c.kind != condition.kind));
                after.edit_conditions(|all| all.push(condition.clone()));
                if *transition && condition.kind == ADDRESS_ASSIGNED {
                    after.past.trusted.assigned_at = Some(now);
                }
            }
            ConditionWrite::Remove { kind } => after.edit_conditions(|all| all.retain(|c| c.kind != *kind)),
        }
    }
    if !after.shown_conditions().iter().any(|c| c.kind == ADDRESS_ASSIGNED) {
        after.past.trusted.assigned_at = None;
    }
    after.has_openelb_finalizer &= !patch.remove_finalizer;
    after
}

/// The Eip after a patch, as the API server stores it, with its old version.
pub fn patched_eip(eip: &Eip, patch: &EipPatch) -> Eip {
    let text = &patch.status;
    let holders = |text: &String| text.split(';').map(|id| ServiceId::parse(id).expect("namespace/name")).collect();
    let status = EipStatus {
        occupied: text.occupied,
        usage: text.usage,
        pool_size: text.pool_size,
        first_ip: text.first_ip.clone(),
        last_ip: text.last_ip.clone(),
        v4: text.v4,
        ready: text.ready,
        used: text.used.iter().map(|(address, text)| (ip(address), holders(text))).collect(),
        has_unreadable_used: false,
        conditions: text.conditions.iter().map(|c| c.condition.clone()).collect(),
        has_outdated_conditions: false,
        condition_times: text
            .conditions
            .iter()
            .map(|c| (c.condition.kind.to_string(), c.since.unwrap_or(WallTime(1))))
            .collect(),
    };
    Eip { status, ..eip.clone() }
}

/// The condition of an Eip to which ironlb has written.
pub fn ready() -> Condition {
    Condition { kind: "Accepted".into(), status: ConditionStatus::True, reason: "Ready".into(), message: String::new() }
}

/// The Service with condition `ironlb.io/AddressAssigned` True for this reason since this time.
pub fn with_reason(s: Service, reason: &str, at: i64) -> Service {
    let reason = reason.into();
    s.with(|s| {
        s.past.trusted.assigned_at = Some(WallTime(at));
        s.set_conditions(vec![Condition {
            kind: ADDRESS_ASSIGNED.into(),
            status: ConditionStatus::True,
            reason,
            message: String::new(),
        }]);
    })
}

/// The MAC address 02:00:00:00:00:`last`.
pub fn mac(last: u8) -> MacAddr {
    MacAddr([2, 0, 0, 0, 0, last])
}

/// Replaces the conflicts in the node's report. Each has an address, the last byte of the other host's MAC address, and
/// the time at which the node last heard the host.
pub fn report_conflicts(snapshot: &mut Snapshot, node: &str, conflicts: &[(&str, u8, i64)]) {
    if !snapshot.speakers.contains_key(&NodeName::from(node)) {
        add_speaker(snapshot, node, &[], &[]);
    }
    let report = Arc::make_mut(snapshot.speakers.get_mut(&NodeName::from(node)).expect("added"));
    let conflict = |(vip, last, heard): &(&str, u8, i64)| ReportedConflict {
        vip: ip(vip),
        mac: mac(*last),
        last_heard: WallTime(*heard),
    };
    report.conflicts = conflicts.iter().map(conflict).collect();
}

/// Every address of a small pool.
pub fn addresses_of(pool: &Pool) -> Vec<IpAddr> {
    let mut all = Vec::new();
    for range in pool.ranges() {
        let mut next = Some(range.first());
        while let Some(address) = next.filter(|a| range.contains(*a)) {
            all.push(address);
            next = successor(address);
        }
    }
    all
}
