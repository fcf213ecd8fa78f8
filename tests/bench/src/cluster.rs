//! A snapshot of a cluster with many Services.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use ironlb_controller_core::{Action, Limits, Memory, step};
use ironlb_ipam::{Overlay, plan};
use ironlb_model::{
    AddressRange, Announcement, Change, ConditionWrite, Eip, EipStatus, IngressAddress, IpFamily, Labels, Node,
    NodeName, OptIn, Pool, Port, Prefix, ResourceVersion, Service, ServiceId, ServicePatch, Sharing, Snapshot,
    SpeakerReport, Timestamp, Transport, WallTime,
};

/// The size of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Cluster {
    /// Number of Services.
    pub services: u32,
    /// Number of nodes. Each has a speaker.
    pub nodes: u32,
    /// Number of Eips.
    pub eips: u32,
    /// Size of each Eip, as a prefix length.
    pub prefix_length: u8,
}

impl Cluster {
    /// The cluster before any Service has an address.
    ///
    /// # Panics
    /// If IPv4 has not enough prefixes of this length.
    #[must_use]
    pub fn fresh(&self) -> Snapshot {
        let mut snapshot = Snapshot::default();
        for n in 0..self.eips {
            let name = format!("pool-{n}");
            let first = Ipv4Addr::from((10 << 24) + (n << (32 - u32::from(self.prefix_length))));
            let prefix = Prefix::new(IpAddr::V4(first), self.prefix_length).expect("a prefix length of IPv4");
            snapshot.eips.insert(name.as_str().into(), Arc::new(eip(&name, AddressRange::prefix(prefix))));
        }
        for n in 0..self.services {
            let id = ServiceId::new(&format!("team-{}", n % 50), &format!("{n:012}"));
            let service = service(id, &format!("pool-{}", n % self.eips), i64::from(n));
            snapshot.services.insert(service.id.clone(), Arc::new(service));
        }
        for n in 0..self.nodes {
            let name = NodeName::from(format!("node-{n}"));
            snapshot.nodes.insert(name.clone(), Arc::new(node(&name)));
        }
        snapshot
    }

    /// The cluster when every Service has its address, every status is written and every vip is announced.
    ///
    /// # Panics
    /// If the controller needs more than 100 rounds. It writes 256 Services in each.
    #[must_use]
    pub fn settled(&self) -> Snapshot {
        let mut snapshot = self.fresh();
        let nodes: Vec<NodeName> = snapshot.nodes.keys().cloned().collect();
        let mut owned: BTreeMap<&NodeName, BTreeMap<IpAddr, _>> = BTreeMap::new();
        let given = plan(&snapshot, &Overlay::default());
        let vips = given.services.iter().flat_map(|entry| entry.verdict.addresses());
        for (vip, node) in vips.zip(nodes.iter().cycle()) {
            owned.entry(node).or_default().insert(vip, "eth0".into());
        }
        for (node, owned) in owned {
            let report = SpeakerReport {
                node: node.clone(),
                ready: true,
                owned_count: u64::try_from(owned.len()).unwrap_or(u64::MAX),
                owned,
                ..SpeakerReport::default()
            };
            snapshot.speakers.insert(node.clone(), Arc::new(report));
        }
        settled(snapshot)
    }
}

/// 10,000 Services with an address of the Eip `room`, and one new Service. Only the last address of the Eip is free.
///
/// # Panics
/// If fewer than 10,000 addresses of the family follow the start of `room`.
#[must_use]
pub fn newcomer(room: Prefix) -> Snapshot {
    const SERVICES: u32 = 10_000;
    let (range, mut snapshot) = (AddressRange::prefix(room), Snapshot::default());
    let at = |n: u32| match range.first() {
        IpAddr::V4(first) => IpAddr::V4((u32::from(first) + n).into()),
        IpAddr::V6(first) => IpAddr::V6((u128::from(first) + u128::from(n)).into()),
    };
    let held = AddressRange::new(range.first(), at(SERVICES - 1)).expect("two addresses of one family, in order");
    let room = Eip { pool: Pool::new(&[held, AddressRange::single(range.last())], &[]), ..eip("room", range) };
    snapshot.eips.insert(room.name.clone(), Arc::new(room));

    let family = IpFamily::of(range.first());
    for n in 0..SERVICES {
        let mut held = service(ServiceId::new("team", &format!("{n:05}")), "room", i64::from(n));
        held.families = [family].into();
        held.ingress = [IngressAddress::Ip(at(n))].into();
        held.wanted_eip = None;
        snapshot.services.insert(held.id.clone(), Arc::new(held));
    }
    let mut new = service(ServiceId::new("team", "newcomer"), "room", i64::from(SERVICES));
    new.families = [family].into();
    snapshot.services.insert(new.id.clone(), Arc::new(new));
    snapshot
}

/// The snapshot after the controller has written everything.
fn settled(mut snapshot: Snapshot) -> Snapshot {
    for second in 0..100 {
        let mut memory =
            Memory::new(Limits { request_timeout: Duration::from_secs(4), conflict_counts: Duration::from_mins(5) });
        let done = step(&snapshot, &mut memory, Timestamp::from_millis(second * 1000));
        if done.actions.is_empty() {
            return snapshot;
        }
        for planned in done.actions {
            match planned.action {
                Action::PatchService(patch) => write_service(&mut snapshot, &patch),
                Action::PatchEip(patch) => {
                    if let Some(eip) = snapshot.eips.get_mut(&patch.eip) {
                        let eip = Arc::make_mut(eip);
                        eip.version = ResourceVersion(eip.version.0 + 1);
                        eip.status = EipStatus {
                            occupied: patch.status.occupied,
                            usage: patch.status.usage,
                            pool_size: patch.status.pool_size,
                            first_ip: patch.status.first_ip,
                            last_ip: patch.status.last_ip,
                            v4: patch.status.v4,
                            ready: patch.status.ready,
                            used: patch.status.used.iter().filter_map(|(k, v)| used_entry(k, v)).collect(),
                            has_unreadable_used: false,
                            conditions: patch.status.conditions.into_iter().map(|timed| timed.condition).collect(),
                            has_outdated_conditions: false,
                            condition_times: BTreeMap::new(),
                        };
                    }
                }
                Action::PatchObject(_)
                | Action::RemoveFinalizer { .. }
                | Action::DeleteSpeaker(_)
                | Action::Emit(_) => {}
            }
        }
    }
    panic!("the controller still writes after 100 rounds");
}

fn used_entry(address: &str, holders: &str) -> Option<(IpAddr, Box<[ServiceId]>)> {
    Some((address.parse().ok()?, holders.split(';').filter_map(ServiceId::parse).collect()))
}

fn write_service(snapshot: &mut Snapshot, patch: &ServicePatch) {
    let Some(service) = snapshot.services.get_mut(&patch.id) else { return };
    let service = Arc::make_mut(service);
    service.version = ResourceVersion(service.version.0 + 1);
    if let Some(ingress) = &patch.ingress {
        service.ingress = ingress.clone().into();
        service.past.trusted.assigned_at = Some(WallTime(0));
    }
    if let Some(record) = &patch.record {
        service.past.record = record.clone();
    }
    if let Some(Change::Set(label)) = &patch.label {
        service.eip_label = Some(label.clone());
    }
    let mut conditions = service.shown_conditions().to_vec();
    for write in &patch.conditions {
        if let ConditionWrite::Set { condition, .. } = write {
            conditions.retain(|c| c.kind != condition.kind);
            conditions.push(condition.clone());
        }
    }
    service.past.trusted = ironlb_model::Trusted::read(conditions, service.past.trusted.assigned_at);
}

fn eip(name: &str, range: AddressRange) -> Eip {
    Eip {
        name: name.into(),
        uid: name.to_owned(),
        version: ResourceVersion(1),
        generation: 1,
        address_text: range.to_string(),
        pool: Pool::new(&[range], &[]),
        span: Pool::new(&[range], &[]),
        announcement: Announcement::Layer2,
        auto_assign: true,
        sharing: Sharing::Cluster,
        ..Eip::default()
    }
}

fn service(id: ServiceId, eip: &str, created: i64) -> Service {
    Service {
        uid: id.to_string(),
        created: WallTime(created),
        opt_in: OptIn::OpenElb,
        wanted_eip: Some(eip.into()),
        wanted_protocol: Some(Announcement::Layer2),
        ports: [80, 443].map(|number| Port { transport: Transport::Tcp, number }).into(),
        selector: [("app", id.name.as_str())].into(),
        labels: [("app", id.name.as_str())].into(),
        ..Service::example(id)
    }
}

fn node(name: &NodeName) -> Node {
    Node {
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
    }
}
