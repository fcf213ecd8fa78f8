//! Which vips exist, for which Services, and by which Eip and protocol each vip is announced.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Announcement, ConflictDetection, Eip, Holders, IpFamily, NodeName, Pools, Served, Service, is_subnet,
};

use crate::{Memory, Snapshot};

/// An address of at least one Service that ironlb serves.
#[derive(Debug)]
pub struct Vip<'a> {
    pub address: IpAddr,
    /// The Service that got the address first.
    pub service: &'a Service,
    pub holders: Holders<'a>,
    /// The Eip of the address. After that Eip was deleted: its last settings, if they are known.
    pub eip: Option<Arc<Eip>>,
    /// True if the snapshot has no Eip for the address.
    pub outlives_eip: bool,
    /// True if no node has announced the vip yet, and no Eip has allowed conflicts with other hosts.
    pub is_new: bool,
    /// The node that has this address itself.
    pub node: Option<&'a NodeName>,
}

impl Vip<'_> {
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

/// Every vip, in the order of the addresses. A Service that is being deleted has none. An address is not a vip if it is
/// hidden, if it is on a node on purpose, or if other software announces it.
#[must_use]
pub fn vips<'a>(snapshot: &'a Snapshot, memory: &Memory) -> Vec<Vip<'a>> {
    group_by_address(&holders(snapshot), snapshot, memory)
}

/// The addresses that become vips when another load balancer hands them over, in order. They get only connection
/// draining. `vips` is the result of [`vips`].
#[must_use]
pub fn awaited<'a>(snapshot: &'a Snapshot, vips: &[Vip<'_>]) -> Vec<Vip<'a>> {
    let mut holders = Vec::new();
    for (address, service) in snapshot.foreign_addresses() {
        if vips.binary_search_by_key(&address, |vip| vip.address).is_err() {
            holders
                .push((address, Served { service, endpoints: snapshot.endpoints.get(&service.id).map(Arc::as_ref) }));
        }
    }
    if holders.is_empty() {
        return Vec::new();
    }

    holders.sort_by_key(|(address, _)| *address);
    let mut awaited = group_by_address(&holders, snapshot, &Memory::default());
    // The others never become vips: ironlb takes over neither a node's address nor one that no Eip can allocate.
    awaited.retain(|one| one.node.is_none() && one.eip.as_ref().is_some_and(|eip| eip.pool.contains(one.address)));
    awaited
}

/// `holders` is sorted by address.
fn group_by_address<'a>(holders: &[(IpAddr, Served<'a>)], snapshot: &'a Snapshot, memory: &Memory) -> Vec<Vip<'a>> {
    let pools = Pools::new(snapshot);
    let nodes = nodes_by_address(snapshot);
    let by_address = holders.chunk_by(|(one, _), (other, _)| one == other);
    let mut vips = Vec::with_capacity(holders.len());
    vips.extend(by_address.filter_map(|of_address| vip_of(of_address, snapshot, memory, &pools, &nodes)));
    vips
}

/// The holders of all addresses of ironlb, in the order of the addresses.
fn holders(snapshot: &Snapshot) -> Vec<(IpAddr, Served<'_>)> {
    let mut holders = Vec::with_capacity(snapshot.services.len());
    for (service, endpoints) in snapshot.endpoints.beside(&snapshot.services) {
        let endpoints = endpoints.map(Arc::as_ref);
        holders.extend(service.vips(&snapshot.settings).map(|address| (address, Served { service, endpoints })));
    }

    holders.sort_by_key(|(address, _)| *address);
    holders
}

fn nodes_by_address(snapshot: &Snapshot) -> BTreeMap<IpAddr, &NodeName> {
    let mut nodes = BTreeMap::new();
    for node in snapshot.nodes.values() {
        for address in node.all_addresses() {
            nodes.insert(address, &node.name);
        }
    }
    nodes
}

/// The vip for the holders of one address. `None` if no speaker should announce the address.
fn vip_of<'a>(
    holders: &[(IpAddr, Served<'a>)],
    snapshot: &Snapshot,
    memory: &Memory,
    pools: &Pools<'_>,
    nodes: &BTreeMap<IpAddr, &'a NodeName>,
) -> Option<Vip<'a>> {
    let (address, _) = *holders.first()?;
    // The controller writes the Services of a shared address one by one. While they differ, the address is announced.
    if holders.iter().all(|(_, served)| served.service.past.marks(address).is_hidden) {
        return None;
    }
    let holders = Holders::new(IpFamily::of(address), holders.iter().map(|(_, served)| *served).collect());
    let Served { service, .. } = *holders.served.first()?;

    // A vip outlives its Eip, with the last settings that this speaker has seen.
    let current_eip = pools.eip_of(address, &service.id).map(|eip| pools.eip(eip));
    let known_eip = current_eip.or_else(|| memory.last_eip.get(&address)).cloned();
    if is_announced_otherwise(address, &holders.served, known_eip.as_deref(), snapshot) {
        return None;
    }

    // The deletion of an Eip must not take an address from another host.
    let is_enforced = known_eip.as_deref().is_none_or(|eip| eip.conflict_detection == ConflictDetection::Enforce);
    let is_new =
        is_enforced && holders.served.iter().all(|Served { service, .. }| service.past.marks(address).is_unannounced);
    Some(Vip {
        address,
        service,
        eip: known_eip.or_else(|| reconstruct_deleted_eip(snapshot, service, address, is_new).map(Arc::new)),
        outlives_eip: current_eip.is_none(),
        is_new,
        node: nodes.get(&address).copied(),
        holders,
    })
}

/// True if the kernel of a node answers for the address on purpose, or if other software announces it.
fn is_announced_otherwise(address: IpAddr, served: &[Served<'_>], eip: Option<&Eip>, snapshot: &Snapshot) -> bool {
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
            assert_eq!(vips(&site, &Memory::default())[0].is_new, is_new, "{detection:?}");
        }
    }

    #[test]
    fn address_that_the_eip_allows_on_a_node_is_a_vip_only_while_no_node_has_it() {
        let mut site = site(2, 1);
        edit_eip(&mut site, |eip| eip.node_addresses = [vip(0)].into());
        assert_eq!(vips(&site, &Memory::default()).len(), 1);

        let report = ironlb_model::SpeakerSummary { other_addresses: vec![vip(0)], ..Default::default() };
        site.speakers.insert(crate::site::node_name(1), Arc::new(report));
        assert!(vips(&site, &Memory::default()).is_empty());

        // Without the setting, a report stops no address.
        edit_eip(&mut site, |eip| eip.node_addresses.clear());
        assert_eq!(vips(&site, &Memory::default())[0].node, None);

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
        assert!(vips(&site, &Memory::default()).is_empty());

        site.speakers.clear();
        assert_eq!(vips(&site, &Memory::default()).len(), 1);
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
        let services: Vec<Service> = (1..65_000).map(|n| with_port(n, n)).chain([with_port(65_000, 7)]).collect();

        let Holders { served, clashes, .. } =
            Holders::new(IpFamily::V4, services.iter().map(|service| Served { service, endpoints: None }).collect());

        let [(service, older, _)] = clashes.as_slice() else { panic!("{clashes:?}") };
        assert_eq!(served.len(), 64_999);
        assert_eq!(service.id, services[64_999].id);
        assert_eq!(older.id, services[6].id);
    }
}
