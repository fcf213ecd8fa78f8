//! The nftables rules of this node (`docs/design/connections.md`).
//!
//! The rules cover all vips, also those of other nodes. So they are in place before a vip moves or a route changes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_announce::{Vip, other_proxy};
use ironlb_model::{
    AddressRange, Closed, Hop, Interface, InterfaceName, IpFamily, Memo, Pool, Prefix, Rejected, Replies, Rules,
    Served, is_link_local, join,
};

use crate::draining::{Carriers, RecentOwners, Rings, VipHops};
use crate::vip_services::{VipServices, VipServicesMemo};
use crate::{ConnectionDraining, MAX_ELEMENTS, ProxyMode, RuleInputs};

/// All nftables rules that this node should have.
///
/// [`RuleInputs::plan`] computes them. The [`RulesMachine`](crate::RulesMachine) adds those of pod failover, and asks
/// the speaker to load the plan. The kernel can refuse single tables, so only [`Accepted`](crate::Accepted) says which
/// rules are in effect.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RulePlan {
    /// A family without vips and awaited addresses has no rules.
    pub rules: BTreeMap<IpFamily, Rules>,
    /// The addresses of other nodes for [`NodeProbes::start_round`](crate::NodeProbes::start_round).
    pub probed: BTreeSet<(InterfaceName, IpAddr)>,
    /// The first vip for which nothing is forwarded, because too many nodes serve it.
    pub too_many_nodes: Option<IpAddr>,
    /// The network plugin because of which this cordoned node keeps its vips.
    pub other_proxy: Option<&'static str>,
}

/// What the last plan has computed for each vip. An empty one changes no plan.
#[derive(Debug, Default)]
pub struct PlanMemo {
    services: VipServicesMemo,
    hops: BTreeMap<IpFamily, HopMemo>,
}

type HopMemo = Memo<Rings, IpAddr, Vip, Carriers, VipHops>;

/// A vip that gets rules. Most passes read only `address` and `services`.
struct Row<'a> {
    address: IpAddr,
    vip: &'a Vip,
    services: &'a VipServices,
}

impl RulePlan {
    /// The IPv6 vips for which the table `reject` drops a Router Advertisement, if the kernel has this table in the
    /// `accepted` families.
    #[must_use]
    pub fn vips_dropping_advertisements(&self, accepted: &BTreeSet<IpFamily>) -> BTreeSet<IpAddr> {
        let Some(rules) = self.rules.get(&IpFamily::V6) else { return BTreeSet::new() };
        let drops = rules.rejected.as_ref().is_some_and(|rejected| rejected.drops_returned);
        if drops && accepted.contains(&IpFamily::V6) { rules.vips.iter().copied().collect() } else { BTreeSet::new() }
    }

    /// Records what the rings of a vip need, and adds its hops to `hops`.
    fn add_rings(&mut self, vip: IpAddr, found: &VipHops, hops: &mut Vec<(IpAddr, Hop)>) {
        hops.extend(found.hops.iter().map(|hop| (vip, *hop)));
        self.probed.extend(found.probed.iter().cloned());
        if found.has_too_many_nodes {
            self.too_many_nodes.get_or_insert(vip);
        }
    }

    pub(crate) fn families_with(&self, test: fn(&Rules) -> bool) -> BTreeSet<IpFamily> {
        self.rules.iter().filter(|(_, rules)| test(rules)).map(|(family, _)| *family).collect()
    }
}

impl RuleInputs<'_> {
    /// Computes the rules, except those of pod failover. This reads all Services, so do not call it
    /// in the thread that sends hellos.
    #[must_use]
    pub fn plan(&self, memo: &mut PlanMemo) -> RulePlan {
        let (services, owners) = (memo.services.update(self), RecentOwners::new(self));
        let mut plan = RulePlan { other_proxy: self.proxy_blocking_handover(), ..RulePlan::default() };

        for family in IpFamily::ALL {
            let all = join(self.vips.all.iter(), services.iter()).filter(|(vip, ..)| IpFamily::of(**vip) == family);
            let all = all
                .filter_map(|(address, vip, services)| Some(Row { address: *address, vip: vip?, services: services? }));
            let vips =
                Vec::from_iter(all.filter(|row| !self.may_be_of_other_host(row.address, row.services.is_on_node)));
            let awaited = Vec::from_iter(self.vips.awaited.iter().filter(|one| IpFamily::of(one.address) == family));
            if vips.is_empty() && awaited.is_empty() {
                memo.hops.remove(&family);
                continue;
            }

            let mut rules =
                self.rules_for_vips(&vips, family, &owners, memo.hops.entry(family).or_default(), &mut plan);
            if !awaited.is_empty() {
                self.add_awaited(&mut rules, &awaited, family, &owners, &mut plan);
            }
            plan.rules.insert(family, if self.waits_for_openelb() { only_forwarding(rules) } else { rules });
        }
        plan
    }

    fn rules_for_vips(
        &self,
        vips: &[Row<'_>],
        family: IpFamily,
        owners: &RecentOwners<'_>,
        memo: &mut HopMemo,
        plan: &mut RulePlan,
    ) -> Rules {
        let mut external = self.external_interfaces();
        for nic in self.interfaces.by_name.values() {
            if self.lost_addresses.keeps_rules(&self.report.node, nic) && !external.contains(&nic) {
                external.push(nic);
            }
        }
        let forwards = self.draining != ConnectionDraining::Never && self.proxy != ProxyMode::Unknown;
        // An old snapshot may lack ports that are open now.
        let rejects = self.is_current && !external.is_empty();

        let addresses: Vec<IpAddr> = vips.iter().map(|vip| vip.address).collect();
        let rings = forwards.then(|| Rings::new(self, &external, family));
        let hops = rings.as_ref().map(|rings| {
            let mut carriers_of = owners.carriers_in_order();
            let details = vips.iter().map(|row| (row.address, carriers_of(row.address, row.services)));
            let all = memo.update_with_listed(rings, &self.vips.all, details, |_, vip, carriers| {
                Some(rings.hops_of(vip, carriers?))
            });
            let mut hops = Vec::with_capacity(vips.len());
            all.iter().for_each(|(vip, found)| plan.add_rings(*vip, found, &mut hops));
            hops
        });
        let retried = vips.iter().filter(|row| row.services.is_retried).map(|row| row.address);
        let refusing = Vec::from_iter(vips.iter().filter(|row| row.services.refuses_clients).map(|row| row.vip));
        Rules {
            interfaces: external.iter().map(|nic| nic.index).collect(),
            sources: allowed_sources(&refusing),
            hops,
            neighbors: rings.iter().flat_map(Rings::addresses).collect(),
            retried: (self.proxy == ProxyMode::Netfilter).then(|| retried.collect()),
            echo_address: first_address(&external, family),
            rejected: rejects.then(|| self.rejected_traffic(&addresses, family)),
            // Also with an old snapshot, because an outage of the API server must not open a Service.
            closed: closed_ports(&refusing)
                .map(|closed| Closed { interfaces: self.client_interfaces(&external), ..closed }),
            replies: self.replies(family),
            vips: addresses,
            ..Rules::default()
        }
    }

    /// The rings must be complete before the hand-over, because the first answer or route of ironlb moves connections.
    fn add_awaited(
        &self,
        rules: &mut Rules,
        awaited: &[&Vip],
        family: IpFamily,
        owners: &RecentOwners<'_>,
        plan: &mut RulePlan,
    ) {
        let external = self.interfaces_before_hand_over();
        rules.awaited = awaited.iter().map(|one| one.address).collect();
        rules.awaited_interfaces = external.iter().map(|nic| nic.index).collect();
        rules.sources.extend(allowed_sources(awaited));
        if let Some(hops) = &mut rules.hops {
            let rings = Rings::new(self, &external, family);
            let mut carriers_of = owners.carriers_in_order();
            for one in awaited {
                let carriers = carriers_of(one.address, &VipServices::of(one, |id| self.placements.get(id)));
                plan.add_rings(one.address, &rings.hops_of(one, &carriers), hops);
            }
            rules.neighbors.extend(rings.addresses());
        }

        // The aggregate of a vip can contain awaited addresses.
        if let Some(rejected) = &mut rules.rejected {
            let addresses: Vec<AddressRange> = rules.awaited.iter().copied().map(AddressRange::single).collect();
            rejected.aggregates = Pool::new(rejected.aggregates.ranges(), &addresses);
        }
    }

    /// The `external` interfaces, and all others except bridges and veths, which may lead to pods.
    fn client_interfaces(&self, external: &[&Interface]) -> BTreeSet<u32> {
        let others = self.interfaces.by_name.values().filter(|nic| !nic.loopback && !nic.bridge && !nic.veth);
        others.chain(external.iter().copied()).map(|nic| nic.index).collect()
    }

    /// See [`RulePlan::other_proxy`].
    fn proxy_blocking_handover(&self) -> Option<&'static str> {
        let drains = self.draining != ConnectionDraining::Never;
        let is_cordoned = self.snapshot.nodes.get(&self.report.node).is_some_and(|node| node.cordoned);
        let owns_vips = !self.step.vips.elected.is_empty();
        if drains && is_cordoned && owns_vips { other_proxy(self.interfaces) } else { None }
    }

    fn replies(&self, family: IpFamily) -> Option<Replies> {
        let paths = self.step.return_paths.iter();
        let paths: Vec<_> = paths.filter(|path| IpFamily::of(path.gateway) == family).cloned().collect();
        if paths.is_empty() {
            return None;
        }

        let of_nodes = self.snapshot.nodes.values().flat_map(|node| node.addresses.iter().copied());
        let interfaces = self.snapshot.speakers.values().flat_map(|report| &report.interfaces);
        let of_interfaces = interfaces.flat_map(|nic| &nic.prefixes).map(Prefix::addr);
        let nodes = of_nodes.chain(of_interfaces).filter(|address| IpFamily::of(*address) == family).collect();
        Some(Replies { paths, nodes, numbers: self.numbers })
    }

    fn own_prefixes(&self) -> impl Iterator<Item = &Prefix> {
        self.interfaces.by_name.values().flat_map(|nic| &nic.prefixes)
    }

    /// The addresses in the advertised aggregates that cannot belong to another host.
    fn exclusive_aggregates(&self, family: IpFamily) -> Pool {
        let advertised = self.step.aggregates.iter().copied().map(AddressRange::prefix);
        let advertised: Vec<AddressRange> = advertised.filter(|range| range.family() == family).collect();

        // Other hosts may have the excluded addresses, and those in the subnets of this node.
        let mut of_others: Vec<AddressRange> = self.own_prefixes().copied().map(AddressRange::prefix).collect();
        for eip in self.snapshot.eips.values() {
            let excluded = Pool::new(eip.span.ranges(), eip.pool.ranges());
            of_others.extend(excluded.ranges());
        }
        Pool::new(&advertised, &of_others)
    }

    /// This node rejects packets to the vips and the aggregates, except to the open ports and addresses.
    fn rejected_traffic(&self, vips: &[IpAddr], family: IpFamily) -> Rejected {
        let aggregates = self.exclusive_aggregates(family);
        let is_covered = |address: &IpAddr| vips.binary_search(address).is_ok() || aggregates.contains(*address);

        // The kernel decides about its own addresses. With IPVS, these are all vips.
        let mut open_addresses: BTreeSet<IpAddr> = self.own_prefixes().map(Prefix::addr).filter(is_covered).collect();
        let mut open_ports = Vec::new();
        for service in self.snapshot.services.values() {
            for address in service.addresses().chain(service.external_ips.iter().copied()).filter(is_covered) {
                if service.may_have_unread_ports() || open_ports.len() >= MAX_ELEMENTS {
                    open_addresses.insert(address);
                } else {
                    open_ports.extend(service.ports.iter().map(|port| (address, *port)));
                }
            }
        }
        // A node without kube-proxy may be the router to the node that serves the vip.
        Rejected { aggregates, open_ports, open_addresses, drops_returned: self.proxy != ProxyMode::Unknown }
    }
}

/// The rules while OpenELB runs. Speakers notice its removal at different times, and the first one already needs the
/// rings of all others.
fn only_forwarding(rules: Rules) -> Rules {
    Rules { retried: None, echo_address: None, rejected: None, closed: None, replies: None, ..rules }
}

/// Link-local addresses are skipped.
fn first_address(nics: &[&Interface], family: IpFamily) -> Option<IpAddr> {
    let prefixes = nics.iter().flat_map(|nic| &nic.prefixes).filter(|prefix| !is_link_local(prefix));
    prefixes.map(Prefix::addr).find(|address| IpFamily::of(*address) == family)
}

/// `None` if no Service refuses clients on these vips.
fn closed_ports(vips: &[&Vip]) -> Option<Closed> {
    let mut closed = Closed::default();
    for vip in vips {
        let services = vip.holders.served.iter().map(|Served { service, .. }| service);
        let closing: Vec<_> = services.filter(|service| service.is_closed(IpFamily::of(vip.address))).collect();
        let has_room = closed.ports.len() < MAX_ELEMENTS;
        let fits = has_room && !closing.iter().any(|service| service.may_have_unread_ports());

        if !fits && closing.len() == vip.holders.served.len() {
            closed.addresses.push(vip.address);
        } else if has_room {
            closed.ports.extend(closing.iter().flat_map(|service| &service.ports).map(|port| (vip.address, *port)));
        }
    }
    (closed != Closed::default()).then_some(closed)
}

/// A shared vip is visible to each source that one of its Services allows.
fn allowed_sources(vips: &[&Vip]) -> BTreeMap<IpAddr, Vec<Prefix>> {
    let mut sources = BTreeMap::new();
    let mut room = MAX_ELEMENTS;
    for vip in vips {
        if vip.holders.served.iter().any(|Served { service, .. }| service.admits_all_clients(IpFamily::of(vip.address)))
        {
            continue;
        }
        let ranges =
            vip.holders.served.iter().flat_map(|Served { service, .. }| service.source_ranges.iter().flatten());
        let ranges = ranges.filter(|range| range.addr().is_ipv4() == vip.address.is_ipv4());
        let ranges: Vec<Prefix> = ranges.copied().take(room).collect();
        room -= ranges.len();
        sources.insert(vip.address, ranges);
    }
    sources
}
