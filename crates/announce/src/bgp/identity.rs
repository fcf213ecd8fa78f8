//! The AS number and the router ID of this node.

use std::net::{IpAddr, Ipv4Addr};

use ironlb_model::{Asn, IpFamily, LocalBgpConfig, Node, Peering};

use crate::{LocalView, Snapshot, WithholdCause};

/// The settings of the BgpConf, resolved for this node. A node without them has no sessions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BgpIdentity {
    pub asn: Asn,
    /// The BGP identifier (RFC 6286: any number but zero).
    pub router_id: Ipv4Addr,
    /// The port on which this node accepts sessions. `None` means that it does not listen.
    pub listen_port: Option<u16>,
    /// The addresses on which this node accepts sessions. Empty means all.
    pub listen_addresses: Vec<IpAddr>,
    /// The value of the node's rack label, if the BgpConf has `asPerRack`. Then this node advertises paths only to
    /// nodes of its rack.
    pub rack: Option<String>,
}

/// OpenELB's label for the rack of a node.
const RACK: &str = "openelb.kubesphere.io/rack";

pub(super) fn own_identity(snapshot: &Snapshot, view: &LocalView) -> Result<BgpIdentity, WithholdCause> {
    if let Some(workload) = snapshot.openelb.first() {
        return Err(WithholdCause::OpenElbRunning { workload: workload.clone() });
    }
    let conf = default_conf(snapshot).ok_or(WithholdCause::BgpNotConfigured)?;
    let node = snapshot.nodes.get(&view.node).ok_or(WithholdCause::NodeMissing)?;

    let rack = rack_of(node, conf);
    let of_rack = rack.and_then(|rack| conf.as_per_rack.as_ref()?.get(rack).copied());
    // As in OpenELB, each node in a rack uses its own router ID, even if `asPerRack` does not list that rack.
    let configured = if rack.is_some() { None } else { conf.router_id };

    Ok(BgpIdentity {
        asn: of_rack.or(conf.asn).ok_or(WithholdCause::BgpNotConfigured)?,
        router_id: configured.unwrap_or_else(|| router_id(node)),
        listen_port: conf.listen_port,
        listen_addresses: conf.listen_addresses.clone(),
        rack: rack.map(str::to_owned),
    })
}

pub(super) fn default_conf(snapshot: &Snapshot) -> Option<&LocalBgpConfig> {
    // Only the BgpConf named `default` has a `local_config`. `translate` ignores all others.
    snapshot.bgp_confs.values().find_map(|conf| conf.local_config.as_ref())
}

/// The rack in the label of a node. Without `asPerRack`, no node has a rack.
pub(super) fn rack_of<'a>(node: &'a Node, conf: &LocalBgpConfig) -> Option<&'a str> {
    conf.as_per_rack.as_ref()?;
    node.labels.get(RACK).filter(|rack| !rack.is_empty())
}

/// The router ID of a node: its first IPv4 InternalIP, or else a hash of its name. RFC 6286 only demands that no other
/// speaker of the AS has the same number.
#[must_use]
pub(crate) fn router_id(node: &Node) -> Ipv4Addr {
    let own = node.addresses.iter().find_map(|address| match address {
        IpAddr::V4(address) if !address.is_unspecified() => Some(*address),
        _ => None,
    });
    own.unwrap_or_else(|| hashed_router_id(node.name.as_str()))
}

/// Begins with 1 to 126, because routers that follow RFC 4271 section 6.2 accept only a unicast host address.
///
/// Do not change the formula: an upgrade would change the IDs that are in use.
fn hashed_router_id(name: &str) -> Ipv4Addr {
    let [first, second, third, fourth] = fnv32(name).to_be_bytes();
    Ipv4Addr::new((first % 126).saturating_add(1), second, third, fourth)
}

/// FNV-1a with 32 bits.
pub(super) fn fnv32(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// True if a node has a next hop for its routes of this family in this session. The address of the connection is one,
/// also for IPv4 routes over IPv6 (RFC 8950), unless the router is on the node.
pub(super) fn has_next_hop(family: IpFamily, peering: &Peering, node: Option<&Node>) -> bool {
    let of_connection = if peering.neighbor.is_ipv4() { IpFamily::V4 } else { IpFamily::V6 };
    let can_use_connection = family == IpFamily::V4 || family == of_connection;
    if can_use_connection && (!peering.is_on(node) || next_hop_of(node, of_connection).is_some()) {
        return true;
    }
    next_hop_of(node, family).is_some()
}

/// See [`Node::next_hop`].
pub(super) fn next_hop_of(node: Option<&Node>, family: IpFamily) -> Option<IpAddr> {
    node?.next_hop(family)
}
