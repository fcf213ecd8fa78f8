//! Which vips exist, for which Services, and by which Eip and protocol each vip is announced.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Announcement, ConflictDetection, Difference, Eip, Holders, IpFamily, Memo, NodeName, Pools, ReducedEndpoints,
    Served, Service, SharedMap, ShortVec, TrafficPolicy, is_subnet,
};

use crate::Snapshot;
use crate::common_inputs::without_vips;
use crate::holder_index::{HolderIndex, HolderMap};

/// Vips by their addresses.
pub type VipMap = SharedMap<IpAddr, Vip>;

/// An address of at least one Service that ironlb serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vip {
    pub address: IpAddr,
    /// The Service that got the address first.
    pub service: Arc<Service>,
    pub holders: Holders,
    /// True if one of the served Services has the policy `Local`. With this field, most passes need not read the Services.
    pub has_local_service: bool,
    /// The Eip of the address. After that Eip was deleted: its last settings, if they are known.
    pub eip: Option<Arc<Eip>>,
    /// True if the snapshot has no Eip for the address.
    pub outlives_eip: bool,
    /// True if no node has announced the vip yet, and no Eip has allowed conflicts with other hosts.
    pub is_new: bool,
    /// The node that has this address itself.
    pub node: Option<NodeName>,
}

impl Vip {
    /// True if the vip is new, and none of its Services has asked for this address.
    pub(crate) fn is_new_without_request(&self) -> bool {
        self.is_new && !self.holders.served.iter().any(|Served { service, .. }| service.asks_for(self.address))
    }

    /// True if Layer 2 decides on the vip. It also gives the reason for a vip without an Eip.
    #[must_use]
    pub fn in_layer2(&self) -> bool {
        self.eip.as_deref().is_none_or(Eip::in_layer2)
    }

    #[must_use]
    pub fn in_bgp(&self) -> bool {
        self.eip.as_deref().is_some_and(Eip::in_bgp)
    }
}

/// The vips of one snapshot. The worker lists them once, for the decision and for the rules.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vips {
    /// A Service that is being deleted has no vip. An address is not a vip if it is hidden, if it is on a node on
    /// purpose, or if other software announces it.
    pub all: VipMap,
    /// The Services of each address, even if it is not a vip.
    pub holders: HolderMap,
    /// The addresses that become vips when another load balancer hands them over, in order. They get only connection
    /// draining.
    pub awaited: Arc<[Vip]>,
}

impl Vips {
    /// Reads all Services, unlike [`Objects::new`](crate::Objects::new).
    #[must_use]
    pub fn of(snapshot: &Snapshot) -> Self {
        VipsMemo::default().update(snapshot)
    }

    /// The vips for a decision. A vip outlives its Eip, with the settings that it had in the `last` decision.
    pub(crate) fn with_deleted_eips(&self, last: Option<&VipMap>, snapshot: &Snapshot) -> VipMap {
        let (mut vips, finder) = (self.all.clone(), LazyCell::new(|| Finder::new(snapshot)));
        // The list knows no deleted Eip. So a vip that has the settings of one differs from its entry there, or lacks an
        // entry, and the differences include it in each decision.
        for Difference { key, old, new } in last.into_iter().flat_map(|last| self.all.differences(last)) {
            if new.is_none_or(|vip| vip.outlives_eip)
                && let Some(last_eip) = old.and_then(|vip| vip.eip.as_ref())
                && let Some(holders) = self.holders.get(key)
            {
                vips.set(key, finder.vip_of(*key, holders, Some(last_eip)).map(Arc::new));
            }
        }
        vips
    }
}

/// Lists the vips of one snapshot after another.
#[derive(Debug, Clone, Default)]
pub(crate) struct VipsMemo {
    index: HolderIndex<ReducedEndpoints>,
    vips: Memo<Snapshot, IpAddr, ShortVec<Served>, (), Vip>,
}

impl VipsMemo {
    pub(crate) fn update(&mut self, snapshot: &Snapshot) -> Vips {
        let (holders, common) = (self.index.update(snapshot, &snapshot.endpoints), without_vips(snapshot));
        let finder = Finder::new(&common);
        let all = self.vips.update(&common, &holders, &SharedMap::default(), |address, holders, _| {
            finder.vip_of(*address, holders, None)
        });
        Vips { awaited: awaited(snapshot, &all, &finder), all, holders }
    }
}

fn awaited(snapshot: &Snapshot, vips: &VipMap, finder: &Finder<'_>) -> Arc<[Vip]> {
    let mut holders: BTreeMap<IpAddr, ShortVec<Served>> = BTreeMap::new();
    for (address, service) in snapshot.foreign_addresses().filter(|(address, _)| !vips.contains_key(address)) {
        let endpoints = snapshot.endpoints.get(&service.id).cloned();
        holders.entry(address).or_default().push(Served { service: Arc::clone(service), endpoints });
    }

    let awaited = holders.iter().filter_map(|(address, holders)| finder.vip_of(*address, holders, None));
    // The others never become vips: ironlb takes over neither a node's address nor one that no Eip can allocate.
    awaited
        .filter(|one| one.node.is_none() && one.eip.as_ref().is_some_and(|eip| eip.pool.contains(one.address)))
        .collect()
}

/// Finds the Eip and the node of an address. It reads no Service of the snapshot.
struct Finder<'a> {
    snapshot: &'a Snapshot,
    pools: Pools<'a>,
    nodes: BTreeMap<IpAddr, &'a NodeName>,
}

impl<'a> Finder<'a> {
    fn new(snapshot: &'a Snapshot) -> Self {
        let nodes = snapshot.nodes.values().flat_map(|node| node.all_addresses().map(|address| (address, &node.name)));
        Self { snapshot, pools: Pools::new(snapshot), nodes: nodes.collect() }
    }

    /// The vip for the holders of one address. `None` if no speaker should announce the address. `last_eip` counts if
    /// the snapshot has no Eip for it.
    fn vip_of(&self, address: IpAddr, holders: &[Served], last_eip: Option<&Arc<Eip>>) -> Option<Vip> {
        let Self { snapshot, pools, nodes } = self;
        // The controller writes the Services of a shared address one by one. While they differ, the address is announced.
        if holders.iter().all(|served| served.service.past.marks(address).is_hidden) {
            return None;
        }
        let holders = Holders::new(IpFamily::of(address), holders.iter().cloned().collect());
        let Served { service, .. } = holders.served.first()?;

        let current_eip = pools.eip_of(address, &service.id).map(|eip| pools.eip(eip));
        let known_eip = current_eip.or(last_eip).cloned();
        if is_announced_otherwise(address, &holders.served, known_eip.as_deref(), snapshot) {
            return None;
        }

        // The deletion of an Eip must not take an address from another host.
        let is_enforced = known_eip.as_deref().is_none_or(|eip| eip.conflict_detection == ConflictDetection::Enforce);
        let is_new = is_enforced
            && holders.served.iter().all(|Served { service, .. }| service.past.marks(address).is_unannounced);
        Some(Vip {
            address,
            service: Arc::clone(service),
            eip: known_eip.or_else(|| reconstruct_deleted_eip(snapshot, service, address, is_new).map(Arc::new)),
            has_local_service: holders.served.iter().any(|one| one.service.traffic_policy == TrafficPolicy::Local),
            outlives_eip: current_eip.is_none(),
            is_new,
            node: nodes.get(&address).copied().cloned(),
            holders,
        })
    }
}

/// True if the kernel of a node answers for the address on purpose, or if other software announces it.
fn is_announced_otherwise(address: IpAddr, served: &[Served], eip: Option<&Eip>, snapshot: &Snapshot) -> bool {
    let was_on_node = served.iter().any(|Served { service, .. }| service.past.trusted.was_on_node);
    if snapshot.node_with(address, eip, was_on_node).is_some() {
        return true;
    }

    match eip {
        Some(eip) => eip.is_external(),
        // The deletion of an Eip that only allocates must not start an announcement.
        None => {
            served.first().is_some_and(|Served { service, .. }| service.past.trusted.was_announced_externally(address))
        }
    }
}

/// Settings for a vip whose Eip was deleted before this speaker started: only Layer 2 or both protocols if the Service
/// shows that. Otherwise Layer 2 on the nodes' subnets, and BGP elsewhere. The route has the restrictions that the
/// Service shows.
///
/// Only the controller's last write proves that no Eip has the vip: a snapshot may have a Service and not yet its Eip.
fn reconstruct_deleted_eip(snapshot: &Snapshot, holder: &Service, vip: IpAddr, is_new: bool) -> Option<Eip> {
    let restrictions = holder.past.trusted.restrictions(vip)?;

    let prefixes = snapshot.speakers.values().flat_map(|report| &report.interfaces).flat_map(|nic| &nic.prefixes);
    let is_on_subnet = prefixes.filter(|prefix| is_subnet(prefix)).any(|prefix| prefix.contains(&vip));
    if is_new && !is_on_subnet {
        // Another host may use the address, and only the Eip named the LAN on which to probe it.
        return None;
    }

    let name = holder.eip_label.clone().unwrap_or_default();
    if let Some((interface, interfaces)) = restrictions.layer2 {
        return Some(Eip { name, announcement: Announcement::Layer2, interface, interfaces, ..Eip::default() });
    }
    if restrictions.allows_no_peer() && !is_on_subnet {
        return None;
    }

    let also_bgp = holder.past.trusted.had_both_protocols;
    let announcement = if is_on_subnet || also_bgp { Announcement::Layer2 } else { Announcement::Bgp };
    Some(Eip {
        name,
        announcement,
        bgp_enabled: also_bgp.then_some(true),
        routes: restrictions.routes(),
        ..Eip::default()
    })
}

#[cfg(test)]
mod tests {
    use ironlb_model::{ADDRESS_ASSIGNED, ANNOUNCED, Reason};

    use super::*;
    use crate::site::{ServiceWith, edit_eip, edit_service, site, vip};

    #[test]
    fn only_enforce_probes_a_new_vip() {
        for (detection, is_new) in
            [(ConflictDetection::Enforce, true), (ConflictDetection::Warn, false), (ConflictDetection::Disabled, false)]
        {
            let mut site = site(1, 1);
            edit_service(&mut site, "s0", ironlb_testkit::mark_unannounced);
            edit_eip(&mut site, |eip| eip.conflict_detection = detection);
            assert_eq!(Vips::of(&site).all[&vip(0)].is_new, is_new, "{detection:?}");
        }
    }

    #[test]
    fn address_that_the_eip_allows_on_a_node_is_a_vip_only_while_no_node_has_it() {
        let mut site = site(2, 1);
        edit_eip(&mut site, |eip| eip.node_addresses = [vip(0)].into());
        assert_eq!(Vips::of(&site).all.len(), 1);

        let report = ironlb_model::SpeakerSummary { other_addresses: vec![vip(0)], ..Default::default() };
        site.speakers.insert(crate::site::node_name(1), Arc::new(report));
        assert!(Vips::of(&site).all.is_empty());

        // Without the setting, a report stops no address.
        edit_eip(&mut site, |eip| eip.node_addresses.clear());
        assert_eq!(Vips::of(&site).all[&vip(0)].node, None);

        // But the node keeps an address that it had on purpose, also without any Eip.
        edit_service(&mut site, "s0", |service| {
            let shown = |(kind, reason): (&str, Reason)| ironlb_model::Condition {
                kind: kind.into(),
                status: ironlb_model::ConditionStatus::True,
                reason: reason.name().into(),
                message: String::new(),
            };
            service.set_conditions(
                [(ADDRESS_ASSIGNED, Reason::AddressNotInEip), (ANNOUNCED, Reason::OnNode)].map(shown).into(),
            );
            *service = service.clone().trimmed().unwrap();
        });
        site.eips.clear();
        assert!(Vips::of(&site).all.is_empty());

        site.speakers.clear();
        assert_eq!(Vips::of(&site).all.len(), 1);
    }

    /// A comparison of all pairs would need 2,000 million steps.
    #[test]
    fn only_the_service_with_a_used_port_is_left_out_of_many() {
        let template = Service::clone(site(1, 1).services.values().next().unwrap());
        let with_port = |created: u16, number: u16| Service {
            id: ironlb_model::ServiceId::new("default", &format!("s{created}")),
            created: ironlb_model::WallTime(created.into()),
            ports: [ironlb_model::Port { transport: ironlb_model::Transport::Tcp, number }].into(),
            ..template.clone()
        };
        let services = (1..65_000).map(|n| with_port(n, n)).chain([with_port(65_000, 7)]);
        let services: Vec<Arc<Service>> = services.map(Arc::new).collect();

        let Holders { served, clashes, .. } = Holders::new(
            IpFamily::V4,
            services.iter().cloned().map(|service| Served { service, endpoints: None }).collect(),
        );

        let [(service, older, _)] = clashes.as_slice() else { panic!("{clashes:?}") };
        assert_eq!(served.len(), 64_999);
        assert_eq!(service.id, services[64_999].id);
        assert_eq!(older.id, services[6].id);
    }
}
