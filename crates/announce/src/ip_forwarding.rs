//! Whether the kernel of this node forwards the packets of clients to pods. `data_path.rs` decides which vips move
//! because of the result.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::NodeFault::IpForwardingDisabled;
use ironlb_model::{Interfaces, IpFamily, SpeakerReport};

use crate::{Announcements, other_proxy};

// In IPv4, the interface on which a packet arrives decides, and `ip_forward` sets all interfaces. In IPv6, `all`
// decides, unless the interface has `force_forwarding` (Documentation/networking/ip-sysctl.rst).
const IP_FORWARD: &str = "net/ipv4/ip_forward";
const IPV6_FORWARDING: &str = "net/ipv6/conf/all/forwarding";

/// Where IP forwarding is off, although this node needs it.
///
/// The vips of other nodes count too. So the result comes before a failover moves them here, and stays after they have left.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IpForwarding {
    /// The sysctls that an administrator must set to 1, as paths below `/proc/sys`.
    pub sysctls: Vec<String>,
    /// The families in which no interface of the clients forwards. This node is the last resort for them.
    pub disabled: BTreeSet<IpFamily>,
}

impl IpForwarding {
    /// `read` returns the value of a sysctl, or `None` if the kernel lacks it.
    #[must_use]
    pub fn check(
        decided: &Announcements,
        report: &SpeakerReport,
        interfaces: &Interfaces,
        read: impl Fn(&str) -> Option<u8>,
    ) -> Self {
        let is_off = |path: &str| read(path) == Some(0);
        let mut found = Self::default();
        if !has_kube_proxy(report, interfaces) {
            return found;
        }

        if vips(decided).any(IpAddr::is_ipv4) {
            let path_of = |name| format!("net/ipv4/conf/{name}/forwarding");
            let (mut off, on): (Vec<_>, Vec<_>) =
                decided.ipv4_interfaces.iter().map(path_of).partition(|path| is_off(path));
            // A node has no interface while its BGP sessions are down. That must not end the state, so each one counts.
            if decided.ipv4_interfaces.is_empty() && report.faults.contains(IpForwardingDisabled(IpFamily::V4)) {
                off = interfaces.by_name.keys().map(path_of).filter(|path| is_off(path)).collect();
            }
            // `ip_forward` also covers the interfaces of the pods, which the replies need.
            let needs_all = !off.is_empty() && is_off(IP_FORWARD);
            found.sysctls = if needs_all { vec![IP_FORWARD.to_owned()] } else { off };
            if !found.sysctls.is_empty() && on.is_empty() {
                found.disabled.insert(IpFamily::V4);
            }
        }
        let is_forced = |name| read(&format!("net/ipv6/conf/{name}/force_forwarding")) == Some(1);
        if vips(decided).any(IpAddr::is_ipv6) && is_off(IPV6_FORWARDING) && !interfaces.by_name.keys().any(is_forced) {
            found.sysctls.push(IPV6_FORWARDING.to_owned());
            found.disabled.insert(IpFamily::V6);
        }
        found
    }
}

fn vips(decided: &Announcements) -> impl Iterator<Item = &IpAddr> {
    decided.candidacies.keys().chain(decided.bgp.vips.keys()).chain(decided.withheld.keys())
}

/// A replacement for kube-proxy may bypass the kernel's forwarding, and can answer the same health check. A node
/// forwards open connections only if it has read kube-proxy's mode.
fn has_kube_proxy(report: &SpeakerReport, interfaces: &Interfaces) -> bool {
    // A kube-proxy that stops must not end the state.
    let was_disabled = report.faults.iter().any(|fault| matches!(fault, IpForwardingDisabled(_)));
    let was_seen = report.faults.has_healthy_kube_proxy() || was_disabled;
    !report.forwards.is_empty() || (was_seen && other_proxy(interfaces).is_none())
}

#[cfg(test)]
mod tests {
    use ironlb_model::IpFamily::{V4, V6};
    use ironlb_model::{NodeFaults, Timestamp};

    use super::*;
    use crate::site::{interface, interfaces, ip, node_name, site, vip};
    use crate::{LocalView, Memory, full_step};

    const ETH0: &str = "net/ipv4/conf/eth0/forwarding";

    fn add_cilium(interfaces: &mut Interfaces) {
        interfaces.by_name.insert("cilium_host".into(), interface("cilium_host", &[]));
    }

    fn lose_sessions(decided: &mut Announcements, _: &mut Interfaces) {
        decided.ipv4_interfaces.clear();
        decided.report.faults.extend([IpForwardingDisabled(V4)]);
    }

    #[test]
    fn only_kube_proxy_needs_forwarding_and_only_in_families_with_vips() {
        struct Row {
            name: &'static str,
            change: fn(&mut Announcements, &mut Interfaces),
            off: &'static [&'static str],
            sysctls: &'static [&'static str],
            disabled: &'static [IpFamily],
        }
        let broken =
            Row { name: "IPv4", change: |_, _| (), off: &[ETH0, IPV6_FORWARDING], sysctls: &[ETH0], disabled: &[V4] };
        let working = Row { sysctls: &[], disabled: &[], ..broken };
        let rows = [
            Row { name: "only the interface forwards", off: &[IP_FORWARD], ..working },
            Row { name: "an Eip without vips", change: |decided, _| decided.candidacies.clear(), ..working },
            Row {
                name: "IPv6",
                change: |decided, _| {
                    decided.candidacies = [(ip("fd00::1"), decided.candidacies[&vip(0)].clone())].into()
                },
                sysctls: &[IPV6_FORWARDING],
                disabled: &[V6],
                ..broken
            },
            Row {
                name: "IPv6 forwards",
                change: |decided, _| {
                    decided.candidacies = [(ip("fd00::1"), decided.candidacies[&vip(0)].clone())].into()
                },
                off: &[ETH0],
                ..working
            },
            Row {
                name: "a second interface forwards",
                change: |decided, _| decided.ipv4_interfaces.extend(["eth1".into()]),
                disabled: &[],
                ..broken
            },
            Row {
                name: "no interface",
                change: |decided, _| decided.ipv4_interfaces.clear(),
                off: &[IP_FORWARD],
                ..working
            },
            Row {
                name: "the sessions end",
                change: lose_sessions,
                off: &[IP_FORWARD, ETH0],
                sysctls: &[IP_FORWARD],
                ..broken
            },
            Row { name: "the sessions end, and only their interface is off", change: lose_sessions, ..broken },
            Row {
                name: "kube-proxy stops",
                change: |decided, _| {
                    decided.report.faults = NodeFaults::with_kube_proxy(Some(false));
                    decided.report.faults.extend([IpForwardingDisabled(V4)]);
                },
                ..broken
            },
            Row { name: "forwarding returns without sessions", change: lose_sessions, off: &[], ..working },
            Row {
                name: "no kube-proxy",
                change: |decided, _| decided.report.faults = NodeFaults::with_kube_proxy(Some(false)),
                ..working
            },
            Row { name: "Cilium answers the health check", change: |_, interfaces| add_cilium(interfaces), ..working },
            Row {
                name: "Cilium beside kube-proxy",
                change: |decided, interfaces| {
                    add_cilium(interfaces);
                    decided.report.forwards.insert(V4);
                },
                ..broken
            },
            broken,
        ];

        for Row { name, change, off, sysctls, disabled } in rows {
            let mut view = LocalView {
                interfaces: interfaces(0),
                candidates: [node_name(0)].into(),
                faults: NodeFaults::with_kube_proxy(Some(true)),
                ..LocalView::new(node_name(0))
            };
            let mut decided = full_step(&site(1, 1), &view, &mut Memory::default(), Timestamp::ZERO).announcements;
            change(&mut decided, &mut view.interfaces);

            let read = |path: &str| off.contains(&path).then_some(0);
            let found = IpForwarding::check(&decided, &decided.report, &view.interfaces, read);

            assert_eq!(found.sysctls, sysctls, "{name}");
            assert_eq!(Vec::from_iter(found.disabled), disabled, "{name}");
        }
    }

    #[test]
    fn ipv6_forwards_on_an_interface_with_force_forwarding() {
        let view = LocalView {
            interfaces: interfaces(0),
            faults: NodeFaults::with_kube_proxy(Some(true)),
            ..LocalView::new(node_name(0))
        };
        let mut decided = full_step(&site(1, 1), &view, &mut Memory::default(), Timestamp::ZERO).announcements;
        decided.withheld = [(ip("fd00::1"), crate::WithholdCause::NoPool)].into();

        for forced in [None, Some(0), Some(1)] {
            let read = |path: &str| if path == "net/ipv6/conf/eth0/force_forwarding" { forced } else { Some(0) };

            let found = IpForwarding::check(&decided, &decided.report, &view.interfaces, read);

            assert_eq!(found.disabled.contains(&V6), forced != Some(1), "{forced:?}");
        }
    }

    #[test]
    fn owner_and_other_nodes_name_the_global_sysctl_if_it_is_off() {
        for node in 0..3 {
            let view = LocalView {
                interfaces: interfaces(node),
                candidates: (0..3).map(node_name).collect(),
                faults: NodeFaults::with_kube_proxy(Some(true)),
                ..LocalView::new(node_name(node))
            };
            let decided = full_step(&site(3, 1), &view, &mut Memory::default(), Timestamp::ZERO).announcements;

            let found = IpForwarding::check(&decided, &decided.report, &view.interfaces, |_| Some(0));

            assert_eq!(found, IpForwarding { sysctls: vec![IP_FORWARD.to_owned()], disabled: [V4].into() });
        }
    }
}
