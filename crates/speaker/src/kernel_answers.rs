//! Whether the kernel of this node answers ARP for vips itself.
//!
//! kube-proxy in IPVS mode binds each vip to the interface `kube-ipvs0`. The kernel answers ARP for any address of the
//! node on each interface, unless `arp_ignore` is set. kube-proxy sets it with `strictARP`. Otherwise every node
//! answers for every vip.

use std::net::IpAddr;

use ironlb_announce::Announcements;
use ironlb_host::Sysctls;
use ironlb_model::{Interface, InterfaceName, Interfaces};

/// The kernel of this node answers ARP for vips.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KernelAnswers {
    /// The interface that has the vips.
    pub(crate) bound_to: InterfaceName,
    /// The interface on which requests arrive.
    pub(crate) on: InterfaceName,
}

/// Whether the kernel answers for a vip of this decision.
pub(crate) fn of(interfaces: &Interfaces, decided: &Announcements, sysctls: &Sysctls) -> Option<KernelAnswers> {
    let is_vip = |address: &IpAddr| decided.layer2.contains_key(address) || decided.withheld.contains_key(address);
    find(interfaces, &decided.interfaces, is_vip, |interface| arp_ignore(interface, sysctls))
}

/// `on`: the interfaces on which this node could answer. `arp_ignore`: the setting of an interface, or of `all`.
fn find<'i>(
    interfaces: &Interfaces,
    on: impl IntoIterator<Item = &'i InterfaceName>,
    is_vip: impl Fn(&IpAddr) -> bool,
    arp_ignore: impl Fn(&str) -> u8,
) -> Option<KernelAnswers> {
    let has_vip = |interface: &&Interface| {
        let mut addresses = interface.prefixes.iter().map(|prefix| prefix.addr());
        interface.no_arp && addresses.any(|address| address.is_ipv4() && is_vip(&address))
    };
    let bound_to = interfaces.by_name.values().find(has_vip)?.name.clone();

    // The kernel uses the higher of both values (Documentation/networking/ip-sysctl.rst).
    let on = on.into_iter().find(|on| arp_ignore("all").max(arp_ignore(on.as_str())) == 0)?.clone();
    Some(KernelAnswers { bound_to, on })
}

/// `net.ipv4.conf.INTERFACE.arp_ignore` of this node. 1 if it cannot be read, so that nothing wrong is reported.
fn arp_ignore(interface: &str, sysctls: &Sysctls) -> u8 {
    sysctls.read(&format!("net/ipv4/conf/{interface}/arp_ignore")).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipvs_without_strict_arp_is_found() {
        let interface = |name: &str, no_arp, prefix: &str| Interface {
            secondary: Vec::new(),
            name: name.into(),
            alternative_names: Vec::new(),
            index: 1,
            mac: None,
            up: true,
            prefixes: vec![prefix.parse().unwrap()],
            controller: None,
            loopback: false,
            no_arp,
            bridge: false,
            veth: false,
        };

        let vip = IpAddr::from([192, 0, 2, 7]);
        let eth0 = interface("eth0", false, "192.0.2.1/24");
        let ipvs = interface("kube-ipvs0", true, "192.0.2.7/32");
        let find = |all: &[&Interface], ignore: [u8; 2]| {
            let interfaces = Interfaces { by_name: all.iter().map(|i| (i.name.clone(), (*i).clone())).collect() };
            let setting = |name: &str| if name == "all" { ignore[0] } else { ignore[1] };
            find(&interfaces, [&eth0.name], |address| *address == vip, setting)
        };

        let found = KernelAnswers { bound_to: "kube-ipvs0".into(), on: "eth0".into() };
        assert_eq!(find(&[&eth0, &ipvs], [0, 0]), Some(found));
        assert_eq!(find(&[&eth0, &ipvs], [1, 0]), None, "strictARP sets it for all interfaces");
        assert_eq!(find(&[&eth0, &ipvs], [0, 1]), None);
        assert_eq!(find(&[&eth0], [0, 0]), None, "another mode of kube-proxy");
    }
}
