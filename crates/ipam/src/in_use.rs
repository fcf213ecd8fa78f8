//! Addresses that the cluster or its network uses, and addresses that no client can reach.
//!
//! No Service gets such an address: `AllocatablePools` removes them from each Eip. A Service that holds one already
//! keeps it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ironlb_model::{
    AddressRange, Eip, EipIndex, EipName, InterfaceChoice, InterfaceName, NamespaceName, Neighbor, NodeName, Pool,
    Pools, Prefix, Service, ServiceId, Snapshot, SpeakerReport, is_subnet,
};

use crate::binding::matches_namespace;

/// Who uses an address that no Service can get.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum User {
    /// The Node object has the address.
    Node(NodeName),
    /// A network interface of a node has the address.
    Interface { node: NodeName, interface: InterfaceName },
    /// An interface without ARP, such as `lo`, of this node has the address.
    OtherInterface(NodeName),
    /// The node of this name has the address as its default gateway.
    Gateway(NodeName),
    /// `spec.gateways` of this Eip has the address.
    EipGateway(EipName),
    /// The BgpPeer of this name has the address as its neighbor.
    Router(String),
    /// `spec.interface` of this Eip is `can_reach:` and the address, which mostly is the gateway.
    CanReach(EipName),
    /// `spec.clusterIPs` or `spec.externalIPs` of this Service has the address.
    Service(ServiceId),
    /// It is the network or broadcast address (IPv4) or the anycast address of the routers (IPv6, RFC 4291 section
    /// 2.6.1) of a subnet.
    SubnetEnd { subnet: Prefix, node: NodeName },
    /// It is not a unicast address, or it is valid on a single host or link only.
    NoHost,
}

impl User {
    /// True if `allowNodeAddresses` lets a Service have the address.
    pub(crate) fn is_node(&self) -> bool {
        matches!(self, Self::Node(_) | Self::Interface { .. } | Self::OtherInterface(_))
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => write!(f, "the address of node {node}"),
            Self::Interface { node, interface } => write!(f, "an address of interface {interface} on node {node}"),
            Self::OtherInterface(node) => write!(f, "an address of an interface on node {node}"),
            Self::Gateway(node) => write!(f, "the default gateway of node {node}"),
            Self::EipGateway(eip) => write!(f, "in spec.gateways of Eip {eip}"),
            Self::Router(peer) => write!(f, "the address of the router in BgpPeer {peer}"),
            Self::CanReach(eip) => write!(f, "the can_reach address in spec.interface of Eip {eip}"),
            // The Service may belong to another tenant.
            Self::Service(_) => f.write_str("in spec.clusterIPs or spec.externalIPs of a Service"),
            Self::SubnetEnd { subnet, node } => {
                write!(f, "the first or last address of subnet {subnet} on node {node}")
            }
            Self::NoHost => f.write_str("not a routable unicast address"),
        }
    }
}

/// Both ends of each range that holds no address of a Service: "this network", loopback, link-local, multicast and the
/// limited broadcast address (RFC 6890); for IPv6 the unspecified address, loopback, link-local and multicast (RFC 4291
/// section 2.4).
const NO_HOST: [(IpAddr, IpAddr); 8] = [
    v4([0, 0, 0, 0], [0, 255, 255, 255]),
    v4([127, 0, 0, 0], [127, 255, 255, 255]),
    v4([169, 254, 0, 0], [169, 254, 255, 255]),
    v4([224, 0, 0, 0], [239, 255, 255, 255]),
    v4([255, 255, 255, 255], [255, 255, 255, 255]),
    v6(0, 1),
    v6(0xfe80 << 112, (0xfec0 << 112) - 1),
    v6(0xff00 << 112, u128::MAX),
];

const fn v4(first: [u8; 4], last: [u8; 4]) -> (IpAddr, IpAddr) {
    let [a, b, c, d] = first;
    let [e, f, g, h] = last;
    (IpAddr::V4(Ipv4Addr::new(a, b, c, d)), IpAddr::V4(Ipv4Addr::new(e, f, g, h)))
}

const fn v6(first: u128, last: u128) -> (IpAddr, IpAddr) {
    (IpAddr::V6(Ipv6Addr::from_bits(first)), IpAddr::V6(Ipv6Addr::from_bits(last)))
}

/// The addresses in use that an Eip lists.
#[derive(Debug, Default)]
pub(crate) struct InUse {
    users: BTreeMap<IpAddr, User>,
    pool: Pool,
}

impl InUse {
    /// Reads the snapshot, except the statuses of Services.
    pub(crate) fn new(snapshot: &Snapshot, pools: &Pools<'_>) -> Self {
        let mut users = Users { certain: BTreeMap::new(), uncertain: BTreeMap::new(), pools };
        users.add_nodes(snapshot);
        users.add_routers(snapshot);
        users.add_reported(snapshot);
        users.add_subnet_ends(snapshot);
        users.add_services(snapshot);
        let users = users.merge(snapshot);

        let no_host = NO_HOST.iter().filter_map(|(first, last)| AddressRange::new(*first, *last));
        let ranges: Vec<AddressRange> = users.keys().copied().map(AddressRange::single).chain(no_host).collect();
        Self { users, pool: Pool::new(&ranges, &[]) }
    }

    pub(crate) fn user_of(&self, address: IpAddr) -> Option<&User> {
        self.pool.contains(address).then(|| self.users.get(&address).unwrap_or(&User::NoHost))
    }

    pub(crate) fn has_service_in(&self, pool: &Pool) -> bool {
        self.users.iter().any(|(address, user)| matches!(user, User::Service(_)) && pool.contains(*address))
    }

    /// The addresses that are in use only by the report of a speaker, with its node.
    pub(crate) fn reported(&self) -> impl Iterator<Item = (IpAddr, &NodeName)> {
        self.users.iter().filter_map(|(address, user)| match user {
            User::Interface { node, .. }
            | User::OtherInterface(node)
            | User::Gateway(node)
            | User::SubnetEnd { node, .. } => Some((*address, node)),
            _ => None,
        })
    }

    pub(crate) fn within(&self, pool: &Pool) -> Pool {
        pool.intersection(&self.pool)
    }
}

/// Addresses with their users. The first user of an address takes precedence.
struct Users<'f> {
    certain: BTreeMap<IpAddr, User>,
    /// These uses do not apply to an address that a Service holds. A load balancer may have bound a vip on an
    /// interface, and the address in `can_reach` may be any on the LAN.
    uncertain: BTreeMap<IpAddr, User>,
    pools: &'f Pools<'f>,
}

impl Users<'_> {
    fn add_nodes(&mut self, snapshot: &Snapshot) {
        for node in snapshot.nodes.values() {
            for address in node.all_addresses() {
                self.add_certain(address, || User::Node(node.name.clone()));
            }
        }
    }

    /// Adds the routers that BgpPeers and Eips name.
    fn add_routers(&mut self, snapshot: &Snapshot) {
        for peer in snapshot.bgp_peers.values() {
            if let Some(Neighbor::Address(address)) = peer.peering.as_ref().map(|peering| &peering.neighbor) {
                self.add_certain(*address, || User::Router(peer.name.clone()));
            }
        }

        for eip in snapshot.eips.values() {
            for gateway in &eip.gateways {
                self.add_certain(*gateway, || User::EipGateway(eip.name.clone()));
            }
            // If the Eip has only this address, the address is a vip.
            if let InterfaceChoice::CanReach(address) = &eip.interface
                && eip.span.size() > 1
            {
                self.add_uncertain(*address, || User::CanReach(eip.name.clone()));
            }
        }
    }

    /// Adds the gateways and the interface addresses that the speakers report.
    fn add_reported(&mut self, snapshot: &Snapshot) {
        for (name, report) in &snapshot.speakers {
            let Some(node) = snapshot.nodes.get(name) else { continue };
            for gateway in &report.gateways {
                self.add_certain(*gateway, || User::Gateway(node.name.clone()));
            }
            for (address, interface) in interface_addresses(report) {
                self.add_uncertain(address, || match interface {
                    Some(interface) => User::Interface { node: node.name.clone(), interface: interface.clone() },
                    None => User::OtherInterface(node.name.clone()),
                });
            }
        }
    }

    fn add_subnet_ends(&mut self, snapshot: &Snapshot) {
        for (subnet, node) in find_lans(snapshot) {
            for end in reserved_ends(subnet) {
                self.add_certain(end, || User::SubnetEnd { subnet, node: node.clone() });
            }
        }
    }

    fn add_services(&mut self, snapshot: &Snapshot) {
        for service in snapshot.services.values() {
            for address in &service.cluster_addresses {
                self.add_uncertain(*address, || User::Service(service.id.clone()));
            }
        }
        for (address, service) in blocking_external_ips(snapshot, self.pools) {
            self.add_uncertain(address, || User::Service(service.id.clone()));
        }
    }

    fn add_certain(&mut self, address: IpAddr, user: impl FnOnce() -> User) {
        if let Some(user) = self.blocking_user(address, user) {
            self.certain.entry(address).or_insert(user);
        }
    }

    fn add_uncertain(&mut self, address: IpAddr, user: impl FnOnce() -> User) {
        if let Some(user) = self.blocking_user(address, user) {
            self.uncertain.entry(address).or_insert(user);
        }
    }

    /// `None` if no Eip has the address, or if its Eip allows this use. `user` is lazy, because most addresses are in
    /// no Eip.
    fn blocking_user(&self, address: IpAddr, user: impl FnOnce() -> User) -> Option<User> {
        let eip = self.pools.spanning(address)?;
        let user = user();
        let is_allowed = user.is_node() && self.pools.eip(eip).node_addresses.contains(&address);
        if is_allowed { None } else { Some(user) }
    }

    /// The certain users, and the uncertain users of the addresses that no Service holds.
    fn merge(mut self, snapshot: &Snapshot) -> BTreeMap<IpAddr, User> {
        // In the usual case, this saves a pass over all Services.
        if self.uncertain.is_empty() {
            return self.certain;
        }

        for address in snapshot.services.values().flat_map(|service| service.addresses()) {
            self.uncertain.remove(&address);
        }
        for (address, user) in self.uncertain {
            self.certain.entry(address).or_insert(user);
        }
        self.certain
    }
}

/// The addresses on the interfaces of a node, each with its interface if the report names it.
pub(crate) fn interface_addresses(report: &SpeakerReport) -> impl Iterator<Item = (IpAddr, Option<&InterfaceName>)> {
    // kube-proxy in IPVS mode binds the vips on an interface that has no subnet.
    let with_subnet = report.interfaces.iter().filter(|interface| interface.prefixes.iter().any(is_subnet));
    let named = with_subnet.flat_map(|nic| nic.prefixes.iter().map(|prefix| (prefix.addr(), Some(&nic.name))));
    report.other_addresses.iter().map(|address| (*address, None)).chain(named)
}

/// The reported subnets that are LANs, each with one of its nodes.
///
/// A subnet with the address of a Node object, or with two nodes, is a LAN. Others are bridges for the pods of one
/// node.
fn find_lans(snapshot: &Snapshot) -> BTreeMap<Prefix, &NodeName> {
    let mut first_address_in: BTreeMap<Prefix, IpAddr> = BTreeMap::new();
    let mut lans = BTreeMap::new();
    for (name, report) in &snapshot.speakers {
        let Some(node) = snapshot.nodes.get(name) else { continue };
        let prefixes = report.interfaces.iter().flat_map(|interface| &interface.prefixes);
        for prefix in prefixes.filter(|prefix| is_subnet(prefix)) {
            let subnet = prefix.trunc();
            let address = prefix.addr();
            let first_address = *first_address_in.entry(subnet).or_insert(address);
            if address != first_address || node.all_addresses().any(|own| own == address) {
                lans.entry(subnet).or_insert(&node.name);
            }
        }
    }
    lans
}

/// See [`User::SubnetEnd`].
fn reserved_ends(subnet: Prefix) -> Vec<IpAddr> {
    // RFC 3021 and RFC 6164: hosts use both addresses of a subnet that has only two.
    if subnet.prefix_len() + 1 >= subnet.max_prefix_len() {
        return Vec::new();
    }
    match subnet {
        Prefix::V4(_) => vec![subnet.network(), subnet.broadcast()],
        Prefix::V6(_) => vec![subnet.network()],
    }
}

/// The entries of `spec.externalIPs` that block an address, each with its Service.
///
/// kube-proxy sends traffic for such an address to the Service that lists it. But each tenant can list any address, so
/// an entry blocks only an address that its namespace could also get.
fn blocking_external_ips<'a>(snapshot: &'a Snapshot, pools: &Pools<'_>) -> Vec<(IpAddr, &'a Service)> {
    let entries = external_ips_in_eips(snapshot, pools);
    if entries.is_empty() {
        return Vec::new();
    }

    let held: BTreeSet<IpAddr> = snapshot.services.values().flat_map(|service| service.addresses()).collect();
    let mut by_namespace: BTreeMap<(EipIndex, &NamespaceName), BTreeSet<IpAddr>> = BTreeMap::new();
    let mut blocking = Vec::new();
    for (address, service, index) in entries {
        let eip = pools.eip(index);
        let namespace = &service.id.namespace;
        if held.contains(&address) || !is_open_to(namespace, address, eip, snapshot) {
            continue;
        }

        // A namespace blocks no more addresses than it could hold.
        if let Some(quota) = eip.addresses_per_namespace {
            let blocked = by_namespace.entry((index, namespace)).or_default();
            let has_room = u64::try_from(blocked.len()).is_ok_and(|count| count < quota);
            if !has_room {
                continue;
            }
            blocked.insert(address);
        }
        blocking.push((address, service));
    }
    blocking
}

fn external_ips_in_eips<'a>(snapshot: &'a Snapshot, pools: &Pools<'_>) -> Vec<(IpAddr, &'a Service, EipIndex)> {
    let mut entries = Vec::new();
    for service in snapshot.services.values() {
        for &address in &service.external_ips {
            if let Some(index) = pools.spanning(address) {
                entries.push((address, service.as_ref(), index));
            }
        }
    }
    entries
}

/// True if a Service of the namespace could get this free address of the Eip, apart from the quota.
fn is_open_to(namespace: &NamespaceName, address: IpAddr, eip: &Eip, snapshot: &Snapshot) -> bool {
    // `serviceSelector` does not matter, because a tenant chooses the labels of its Services.
    if eip.enforce_selectors == Some(true) && !matches_namespace(eip, namespace, snapshot) {
        return false;
    }
    // A Service whose status was lost gets its address back. Its annotation proves nothing, because a tenant can write
    // it.
    let was_held = eip.status.used.get(&address).into_iter().flatten().any(|id| snapshot.services.contains_key(id));
    !was_held && !eip.reservations.iter().any(|reservation| reservation.addresses.contains(address))
}

#[cfg(test)]
mod tests;
