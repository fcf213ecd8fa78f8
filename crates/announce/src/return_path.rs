//! Whether the kernel of this node drops the packets of clients, or cannot send the replies back.
//!
//! The result is only a warning, because ironlb does not know where the clients are. It asks for two kinds: a client in
//! the network of the vips, and a client behind the default route.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ironlb_model::{Interface, InterfaceName, Interfaces, IpFamily, Prefix, subnets};

use crate::{BgpPlan, LocalView};

/// Stands for the clients of other networks. The address is for documentation (RFC 5737), so only the default route
/// leads there.
const FAR: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 51, 100, 1));

/// The same for IPv6 (RFC 3849).
const FAR_V6: IpAddr = IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0xfa, 0, 0, 0, 0, 1));

/// At most this many clients of each interface are checked. Chosen: the ranges of a few Eips, and less than a
/// millisecond of work.
const MAX_CLIENTS: usize = 32;

/// For each interface on which packets for vips arrive: addresses that stand for the clients.
pub type Arrivals = BTreeMap<InterfaceName, BTreeSet<IpAddr>>;

/// `layer2` has addresses of Eips, each with the interface on which this node would answer.
pub(crate) fn arrivals(layer2: &[(IpAddr, InterfaceName)], bgp: &BgpPlan, view: &LocalView) -> Arrivals {
    let mut all = Arrivals::new();
    for (address, interface) in layer2 {
        let clients = all.entry(interface.clone()).or_default();
        if clients.len() < MAX_CLIENTS {
            clients.insert(*address);
            if address.is_ipv4() {
                clients.insert(FAR);
            }
        }
    }

    // IPv4 addresses sort first. IPv6 has no `rp_filter`.
    let advertises_ipv4 = bgp.vips.keys().next().is_some_and(IpAddr::is_ipv4);
    if advertises_ipv4 {
        for interface in ipv4_session_interfaces(view) {
            all.entry(interface).or_default().insert(FAR);
        }
    }
    all
}

/// The interfaces of the established BGP sessions that carry IPv4 routes.
pub(crate) fn ipv4_session_interfaces(view: &LocalView) -> impl Iterator<Item = InterfaceName> {
    let sessions = view.established.values().filter(|session| session.families.contains(&IpFamily::V4));
    sessions.filter_map(|session| Some(receiving_interface(session.local_address, &view.interfaces)?.name.clone()))
}

/// The interface with this address. `None` for the loopback or a dummy interface, because no packets arrive there.
fn receiving_interface(address: IpAddr, interfaces: &Interfaces) -> Option<&Interface> {
    let nic = interfaces.by_name.values().find(|nic| nic.prefixes.iter().any(|own| own.addr() == address))?;
    (!nic.loopback && !nic.no_arp).then_some(nic)
}

/// What the kernel says about [`Arrivals`]. What it did not say is missing, and causes no warning.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KernelPaths {
    /// `net.ipv4.conf.NAME.rp_filter`, for the interfaces and for `all`.
    pub rp_filter: BTreeMap<InterfaceName, u8>,
    /// The interfaces with IPv4 routes on which `net.ipv4.conf.all.src_valid_mark` makes the filter use packet marks.
    pub src_valid_mark: BTreeSet<InterfaceName>,
    /// The interfaces of the route to each client. Empty if there is no route.
    pub routes: BTreeMap<IpAddr, BTreeSet<InterfaceName>>,
}

impl KernelPaths {
    /// The clients whose routes matter on every node.
    pub const FAR_CLIENTS: [IpAddr; 2] = [FAR, FAR_V6];

    /// True if the filter expects marked replies on the interface of their gateway, and drops them on another one.
    pub(crate) fn drops_marked_replies(&self, of_gateway: &Interface, interfaces: &Interfaces) -> bool {
        let mut others = self.src_valid_mark.iter().filter(|name| **name != of_gateway.name);
        others.any(|name| self.is_strict(name, interfaces.by_name.get(name).and_then(Interface::ipv4).is_some()))
    }

    /// The kernel uses the higher of both values (Documentation/networking/ip-sysctl.rst).
    fn filter_mode(&self, interface: &InterfaceName) -> u8 {
        let of_all = self.rp_filter.get(&InterfaceName::from("all"));
        self.rp_filter.get(interface).max(of_all).copied().unwrap_or(0)
    }

    /// The loose mode is strict on an interface without an IPv4 address (`__fib_validate_source` in Linux).
    fn is_strict(&self, interface: &InterfaceName, has_address: bool) -> bool {
        let mode = self.filter_mode(interface);
        mode == 1 || (mode > 1 && !has_address)
    }

    pub(crate) fn lacks_default_route(&self, family: IpFamily) -> bool {
        self.routes.get(if family == IpFamily::V4 { &FAR } else { &FAR_V6 }).is_some_and(BTreeSet::is_empty)
    }
}

/// Why clients may get no connection through this node. The first variant is the most certain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum BadReturnPath {
    /// The interface is in this network, but the route to it uses `other`, which is not. A VPN adds such routes.
    Diverted { interface: InterfaceName, network: Prefix, other: InterfaceName },
    /// The reverse-path filter drops packets from the network of `client`, or from other networks.
    Filter { interface: InterfaceName, mode: u8, client: Option<IpAddr>, has_address: bool },
    /// No route to the network of `client` uses the interface. `other` is the interface of the route, if there is a
    /// route.
    NoRouteBack { interface: InterfaceName, client: IpAddr, other: Option<InterfaceName> },
}

impl BadReturnPath {
    /// The most certain fault of these interfaces.
    #[must_use]
    pub fn find(arrivals: &Arrivals, interfaces: &Interfaces, kernel: &KernelPaths) -> Option<Self> {
        let mut problems = Vec::new();
        for (name, clients) in arrivals {
            let Some(nic) = interfaces.by_name.get(name).filter(|nic| nic.up) else { continue };
            for &client in clients {
                let problem = Self::of(nic, client, kernel);
                if has_route_into_own_network(nic, client, interfaces, kernel) {
                    // The replies reach the client, so only a filter does harm.
                    problems.extend(problem.filter(|problem| matches!(problem, Self::Filter { .. })));
                } else {
                    problems.extend(Self::diverted(nic, client, kernel).or(problem));
                }
            }
        }
        problems.into_iter().min()
    }

    /// The filter that drops the IPv4 clients behind a router on this interface.
    pub(crate) fn of_far_clients(nic: &Interface, kernel: &KernelPaths) -> Option<Self> {
        Self::of(nic, FAR, kernel)
    }

    fn diverted(nic: &Interface, client: IpAddr, kernel: &KernelPaths) -> Option<Self> {
        let other = kernel.routes.get(&client)?.first()?.clone();
        Some(Self::Diverted { interface: nic.name.clone(), network: network_of(nic, client)?, other })
    }

    fn of(nic: &Interface, client: IpAddr, kernel: &KernelPaths) -> Option<Self> {
        let route = kernel.routes.get(&client).filter(|route| !route.contains(&nic.name))?;
        let interface = nic.name.clone();
        let near = (client != FAR).then_some(client);
        let has_address = nic.ipv4().is_some();

        if kernel.is_strict(&interface, has_address) && client.is_ipv4() && !route.is_empty() {
            return Some(Self::Filter { mode: kernel.filter_mode(&interface), interface, client: near, has_address });
        }
        // Replies to other networks may take any way, and a cluster without a default route has no clients there.
        near.map(|client| Self::NoRouteBack { interface, client, other: route.first().cloned() })
    }
}

fn network_of(nic: &Interface, client: IpAddr) -> Option<Prefix> {
    subnets(&nic.prefixes).find(|subnet| subnet.contains(&client))
}

/// True if `nic` is in the client's network, and the route uses an interface in that network. The kernel uses only one of
/// two such interfaces, which may be keepalived's macvlan.
fn has_route_into_own_network(nic: &Interface, client: IpAddr, interfaces: &Interfaces, kernel: &KernelPaths) -> bool {
    let mut route = kernel.routes.get(&client).into_iter().flatten().filter_map(|name| interfaces.by_name.get(name));
    network_of(nic, client).is_some() && route.any(|other| network_of(other, client).is_some())
}

impl fmt::Display for BadReturnPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Diverted { interface, network, other } => {
                let ip = if network.addr().is_ipv4() { "ip" } else { "ip -6" };
                write!(
                    f,
                    "{interface} is in {network}, but replies to clients there leave on {other}; if `{ip} rule` shows a \
                     routing rule that takes them, as with tailscale up --accept-routes, run `{ip} rule add pref 2500 \
                     to {network} lookup main` on the node, also at each boot; otherwise remove the route on {other}"
                )
            }
            Self::Filter { interface, mode, client, has_address } => {
                let from = client.map_or("other networks".to_owned(), |client| format!("the network of {client}"));
                // `sysctl` writes the dot in the name of a VLAN as a slash.
                let key = interface.as_str().replace('.', "/");
                let fix = if *has_address {
                    format!("net.ipv4.conf.{key}.rp_filter to 2")
                } else {
                    format!("net.ipv4.conf.all.rp_filter and net.ipv4.conf.{key}.rp_filter to 0")
                };
                write!(
                    f,
                    "rp_filter is {mode} on {interface}, and the route to {from} uses another interface, so the kernel \
                     drops packets from clients there; if you have such clients, set {fix}"
                )
            }
            Self::NoRouteBack { interface, client, other } => {
                let way = other.as_ref().map_or("have no route".to_owned(), |other| format!("leave on {other}"));
                write!(
                    f,
                    "packets for {client} arrive on {interface}, but replies to clients in the network of this address \
                     {way}; if these clients cannot connect, give {interface} an address in this network, or add a \
                     route to the network on {interface}"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::{interface, interfaces, ip, node_address, node_name, site};

    #[test]
    fn warning_follows_the_rules_of_the_kernel() {
        let (filter, no_route) = (Some("Filter"), Some("NoRouteBack"));
        let (own, other, both, none): (&[&str], &[&str], &[&str], &[&str]) =
            (&["eth1"], &["eth0"], &["eth0", "eth1"], &[]);

        // `rp_filter` has the values of all and of eth1. `near` is the route to the vip's network, and `far` the
        // default route.
        struct Row {
            vip: &'static str,
            has_address: bool,
            rp_filter: [u8; 2],
            near: &'static [&'static str],
            far: &'static [&'static str],
            want: Option<&'static str>,
        }
        let rows = [
            Row { vip: "10.7.0.9", has_address: true, rp_filter: [0, 0], near: own, far: other, want: None },
            Row { vip: "10.7.0.9", has_address: true, rp_filter: [0, 1], near: own, far: other, want: filter },
            Row { vip: "10.7.0.9", has_address: true, rp_filter: [1, 0], near: own, far: other, want: filter },
            Row { vip: "10.7.0.9", has_address: true, rp_filter: [1, 2], near: own, far: other, want: None },
            Row { vip: "10.7.0.9", has_address: false, rp_filter: [0, 2], near: own, far: other, want: filter },
            Row { vip: "10.7.0.9", has_address: false, rp_filter: [0, 0], near: own, far: other, want: None },
            Row { vip: "10.7.0.9", has_address: true, rp_filter: [1, 1], near: own, far: own, want: None },
            Row { vip: "10.7.0.9", has_address: true, rp_filter: [1, 1], near: own, far: both, want: None },
            Row { vip: "10.7.0.9", has_address: true, rp_filter: [1, 1], near: own, far: none, want: None },
            Row { vip: "10.7.0.9", has_address: false, rp_filter: [0, 0], near: other, far: other, want: no_route },
            Row { vip: "10.7.0.9", has_address: false, rp_filter: [1, 1], near: none, far: none, want: no_route },
            Row {
                vip: "10.7.0.9",
                has_address: true,
                rp_filter: [0, 0],
                near: other,
                far: other,
                want: Some("Diverted"),
            },
            Row {
                vip: "10.7.0.9",
                has_address: true,
                rp_filter: [1, 1],
                near: other,
                far: other,
                want: Some("Diverted"),
            },
            Row { vip: "fd00::9", has_address: true, rp_filter: [1, 1], near: own, far: other, want: None },
            Row { vip: "fd00::9", has_address: true, rp_filter: [1, 1], near: other, far: other, want: no_route },
        ];

        for Row { vip, has_address, rp_filter, near, far, want } in rows {
            let [all, eth1] = rp_filter;
            let nic = interface("eth1", if has_address { &["10.7.0.1/24"] } else { &[] });
            let view = LocalView::new(node_name(0));
            let no_routes =
                crate::decide::decide(&Default::default(), &view, &Default::default(), Default::default()).bgp;
            let arrivals = arrivals(&[(ip(vip), nic.name.clone())], &no_routes, &view);
            let routes =
                [(ip(vip), near), (FAR, far)].map(|(to, on)| (to, on.iter().map(|name| (*name).into()).collect()));
            let kernel = KernelPaths {
                rp_filter: [("all".into(), all), ("eth1".into(), eth1)].into(),
                routes: routes.into(),
                ..KernelPaths::default()
            };
            let interfaces = Interfaces { by_name: [(nic.name.clone(), nic)].into() };

            let found = BadReturnPath::find(&arrivals, &interfaces, &kernel);

            if want == filter {
                assert_eq!(found.as_ref().unwrap().to_string().ends_with("eth1.rp_filter to 2"), has_address);
            }
            assert_eq!(
                found.as_ref().map(crate::site::variant),
                want,
                "{vip} {has_address} {all} {eth1} {near:?} {far:?}"
            );
            assert_eq!(
                BadReturnPath::find(&arrivals, &interfaces, &KernelPaths::default()),
                None,
                "the kernel did not answer"
            );
        }
    }

    #[test]
    fn second_interface_in_the_network_is_a_problem_only_with_a_strict_filter() {
        let vip = ip("10.7.0.9");
        for (own, rp_filter, want) in [
            (&["10.7.0.1/24"][..], 0, None),
            (&["10.7.0.1/24"], 2, None),
            (&["10.7.0.1/24"], 1, Some("Filter")),
            (&[], 0, Some("NoRouteBack")),
        ] {
            let nics = [interface("eth0", own), interface("vrrp.51", &["10.7.0.2/24"])];
            let interfaces = Interfaces { by_name: nics.map(|nic| (nic.name.clone(), nic)).into() };
            let kernel = KernelPaths {
                rp_filter: [("all".into(), rp_filter), ("eth0".into(), rp_filter)].into(),
                routes: [(vip, ["vrrp.51".into()].into())].into(),
                ..KernelPaths::default()
            };

            let found = BadReturnPath::find(&[("eth0".into(), [vip].into())].into(), &interfaces, &kernel);

            assert_eq!(found.as_ref().map(crate::site::variant), want, "{own:?} {rp_filter}");
        }
    }

    #[test]
    fn interfaces_of_eips_and_of_sessions_are_checked() {
        let site = site(1, 1);
        let mut view =
            LocalView { interfaces: interfaces(0), candidates: [node_name(0)].into(), ..LocalView::new(node_name(0)) };
        let decided = crate::decide::decide(&site, &view, &crate::Memory::default(), ironlb_model::Timestamp::ZERO);
        assert_eq!(decided.arrivals, [("eth0".into(), [ip("10.0.0.0"), ip("10.15.255.255"), FAR].into())].into());

        let session = crate::Established {
            keeps_routes: false,
            local_address: node_address(0),
            families: [IpFamily::V4].into(),
            router: crate::site::router(0),
        };
        view.established.insert("leaf".to_owned(), session);
        let route = crate::bgp::VipRoute {
            is_drained: false,
            is_backup: false,
            last_resort: None,
            eip: site.eips.values().next().unwrap().clone(),
            service: site.services.keys().next().unwrap().clone(),
            is_local: false,
            weight: None,
            others: BTreeSet::new(),
            has_better_node: false,
            is_pod_replaced: false,
            withdraw_at: None,
        };
        let (own, vips) =
            (Err(crate::WithholdCause::BgpNotConfigured), [(ip("10.0.0.0"), route.into())].into_iter().collect());
        let plan =
            BgpPlan { own, sessions: BTreeMap::new(), refused: BTreeMap::new(), vips, policy: None, is_booting: false };
        assert_eq!(arrivals(&[], &plan, &view), [("eth0".into(), [FAR].into())].into());
    }

    #[test]
    fn no_packets_arrive_on_a_loopback_or_dummy_interface_with_the_address_of_a_session() {
        let nic = |name| interface(name, &["192.0.2.1/32"]);
        for nic in [Interface { loopback: true, ..nic("lo") }, Interface { no_arp: true, ..nic("dummy0") }] {
            let interfaces = Interfaces { by_name: [(nic.name.clone(), nic)].into() };

            assert_eq!(receiving_interface(ip("192.0.2.1"), &interfaces), None);
        }
    }
}
