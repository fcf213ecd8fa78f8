//! The ARP and NDP probes of a speaker, and the frames that it hears.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::{Interface, MacAddr, Prefix, is_link_local, is_subnet};

/// No host has this address (RFC 7600 section 4.8). So only proxy ARP answers for it, and no switch knows it.
pub const NO_HOST_V4: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);

/// The same for IPv6 (RFC 6666).
pub const NO_HOST_V6: Ipv6Addr = Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1);

/// One ARP request or Neighbor Solicitation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Probe {
    /// The destination of the frame: one host, or [`MacAddr::BROADCAST`].
    pub to: MacAddr,
    /// Chooses the source address.
    pub kind: ProbeKind,
}

/// What a probe is for, which decides its source address (`docs/design/membership.md#probes`).
///
/// Some filters drop a probe without a source. But proxy ARP and some switches answer a probe with a source, even if
/// the address has no host. A probe without a source can harm the host: dhcpcd gives up its address after two such
/// broadcasts in 10 s, and NetworkManager after any such probe while it tests the address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeKind {
    /// For a vip. It has no source.
    Vip,
    /// For a vip that another host may use. In IPv4, it has a source if the interface is in the vip's subnet, or has
    /// only a /32.
    NewVip,
    /// For a vip whose answer check got no answer. It has any address of the interface as its source.
    UnansweredVip,
    /// For a node that may be dead, by unicast. It has a source only in IPv6: without one, a node that is just testing
    /// its address would find a conflict and give the address up (RFC 4862 section 5.4.3).
    Node,
    /// For a node that sends no hellos, by unicast or broadcast. It has any address of the interface as its source.
    NodeSearch,
    /// For a gateway, or a host of the link test. In IPv4, it has a source if the interface is in the host's subnet.
    Link,
    /// For a node to which this one sends packets. It has the source that the kernel would choose.
    Resolution,
}

impl ProbeKind {
    /// The source for a probe of `address`. `None` if the probe needs none, or if the interface has none.
    #[must_use]
    pub fn source(self, interface: &Interface, address: IpAddr) -> Option<IpAddr> {
        // Another load balancer may have left vips on the interface, and a probe from such an address would announce
        // it. They are secondary addresses or have no subnet, so these come last.
        let of_family = interface.prefixes.iter().filter(|own| own.addr().is_ipv4() == address.is_ipv4());
        let mut own: Vec<Prefix> = of_family.filter(|own| own.addr() != address).copied().collect();
        own.sort_by_key(|own| (interface.secondary.contains(&own.addr()), !is_subnet(own), is_link_local(own)));
        let in_subnet = own.iter().find(|own| own.contains(&address)).map(Prefix::addr);
        let any = own.first().map(Prefix::addr);
        // Hosts learn the source, and the link-local address is the least likely to be another host's too.
        let link_local = if address.is_ipv6() { interface.link_local().map(IpAddr::V6) } else { None };

        match self {
            Self::Vip => None,
            Self::UnansweredVip | Self::NodeSearch => link_local.or(in_subnet).or(any),
            Self::Node if address.is_ipv4() => None,
            // An interface with only a /32 reaches its LAN by an on-link route.
            Self::NewVip if !own.iter().any(is_subnet) => any,
            Self::Node | Self::Link | Self::NewVip => link_local.or(in_subnet),
            Self::Resolution => in_subnet.or(link_local).or(any),
        }
    }
}

/// An ARP or NDP frame in which a host says that it has an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostFrame {
    /// The address.
    pub address: IpAddr,
    /// The MAC address that the frame gives for it.
    pub mac: MacAddr,
    /// The Ethernet source. It differs from `mac` if one host answers for another, as with OpenELB 0.5.
    pub source: MacAddr,
    /// What the frame can prove.
    pub kind: FrameKind,
}

/// The kinds of a [`HostFrame`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameKind {
    /// A request. Its sender runs, but may not receive the frames of this node.
    Request,
    /// A reply to a request of this node that had a source. It may come from proxy ARP, so it is never a conflict.
    Reply,
    /// A reply to a probe without a source, or an announcement in the form of a reply.
    Advertisement,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interface(prefixes: &[&str]) -> Interface {
        Interface {
            name: "eth0".into(),
            alternative_names: Vec::new(),
            index: 2,
            mac: None,
            up: true,
            prefixes: prefixes.iter().map(|prefix| prefix.parse().unwrap()).collect(),
            secondary: Vec::new(),
            controller: None,
            loopback: false,
            no_arp: false,
            bridge: false,
            veth: false,
        }
    }

    #[test]
    fn source_depends_on_the_kind_and_on_the_addresses_of_the_interface() {
        use ProbeKind::*;
        struct Row {
            kind: ProbeKind,
            own: &'static [&'static str],
            target: &'static str,
            source: Option<&'static str>,
        }
        let all = &["10.0.0.1/24", "10.0.1.1/24", "fd00::1/64", "fe80::1/64"];
        let rows = [
            Row { kind: Vip, own: all, target: "10.0.1.9", source: None },
            Row { kind: Vip, own: all, target: "fd00::9", source: None },
            Row { kind: UnansweredVip, own: all, target: "10.0.1.9", source: Some("10.0.1.1") },
            Row { kind: UnansweredVip, own: all, target: "192.0.2.9", source: Some("10.0.0.1") },
            Row { kind: UnansweredVip, own: all, target: "fd00::9", source: Some("fe80::1") },
            Row { kind: UnansweredVip, own: &["fd00::1/64"], target: "fd01::9", source: Some("fd00::1") },
            Row { kind: UnansweredVip, own: &["fe80::1/64"], target: "10.0.1.9", source: None },
            Row { kind: UnansweredVip, own: &["192.0.2.9/32"], target: "192.0.2.9", source: None },
            Row {
                kind: UnansweredVip,
                own: &["9.0.0.1/32", "10.0.0.1/24"],
                target: "9.0.0.2",
                source: Some("10.0.0.1"),
            },
            Row {
                kind: UnansweredVip,
                own: &["169.254.0.1/16", "192.0.2.1/24"],
                target: "9.0.0.2",
                source: Some("192.0.2.1"),
            },
            Row { kind: Node, own: all, target: "10.0.1.9", source: None },
            Row { kind: Node, own: all, target: "fd00::9", source: Some("fe80::1") },
            Row { kind: Node, own: &["fd00::1/64"], target: "fd00::9", source: Some("fd00::1") },
            Row { kind: NodeSearch, own: all, target: "10.0.1.9", source: Some("10.0.1.1") },
            Row { kind: NodeSearch, own: all, target: "192.0.2.9", source: Some("10.0.0.1") },
            Row { kind: NodeSearch, own: all, target: "fd00::9", source: Some("fe80::1") },
            Row { kind: NodeSearch, own: &["fe80::1/64"], target: "10.0.1.9", source: None },
            Row { kind: NewVip, own: all, target: "10.0.1.9", source: Some("10.0.1.1") },
            Row { kind: NewVip, own: all, target: "192.0.2.9", source: None },
            Row { kind: NewVip, own: &["10.0.0.1/32"], target: "10.0.0.9", source: Some("10.0.0.1") },
            Row { kind: NewVip, own: &[], target: "10.0.0.9", source: None },
            Row { kind: Link, own: all, target: "10.0.1.9", source: Some("10.0.1.1") },
            Row { kind: Link, own: all, target: "192.0.2.9", source: None },
            Row { kind: Link, own: all, target: "fd00::9", source: Some("fe80::1") },
            Row { kind: Link, own: &[], target: "fd00::9", source: None },
            Row { kind: Resolution, own: all, target: "10.0.1.9", source: Some("10.0.1.1") },
            Row { kind: Resolution, own: &["10.0.0.1/32"], target: "10.0.0.9", source: Some("10.0.0.1") },
            Row { kind: Resolution, own: all, target: "fd00::9", source: Some("fd00::1") },
        ];

        for Row { kind, own, target, source } in rows {
            let chosen = kind.source(&interface(own), target.parse().unwrap());

            assert_eq!(chosen, source.map(|source| source.parse().unwrap()), "{kind:?}, {own:?}, {target}");
        }
    }

    #[test]
    fn a_secondary_address_is_not_the_source() {
        let secondary = vec![[10, 0, 0, 1].into()];
        let interface = Interface { secondary, ..interface(&["10.0.0.1/24", "10.0.0.200/24"]) };

        assert_eq!(ProbeKind::Link.source(&interface, [10, 0, 0, 254].into()), Some([10, 0, 0, 200].into()));
    }
}
