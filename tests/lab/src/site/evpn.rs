//! An EVPN fabric in place of the LAN's bridge.
//!
//! Each router is a leaf: a Linux bridge with VXLAN, ARP and ND suppression, and an anycast gateway. FRR distributes
//! the addresses of the hosts. The former bridge of the LAN connects only the leaves.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use futures::future::try_join_all;

use super::Site;
use crate::lan::{self, ip};
use crate::netns::{CONTROL_PLANE, NIC, Netns, SWITCH};
use crate::router::{Router, RouterConfig};
use crate::spec::Address;
use crate::wait::{PATIENCE, wait_for};

/// The addresses of the anycast gateway.
const GATEWAY: [&str; 2] = ["192.168.0.253", "fd00::253"];

/// VXLAN adds 50 bytes to a packet of 1500 (RFC 7348 section 5).
const UNDERLAY_MTU: u16 = 1550;

impl Site {
    /// The namespace of the bridge that has this host's port. In an EVPN fabric, node N is on router N, and all other
    /// hosts are on the last router.
    pub fn switch_of(&self, host: &str) -> Netns {
        let own = self.nodes.iter().position(|node| node.name() == host).and_then(|index| self.routers.get(index));
        let leaf = own.or(self.routers.last()).filter(|_| self.spec.is_evpn);
        leaf.map_or_else(|| Netns::named(SWITCH), Router::netns)
    }

    /// The leaves of the EVPN fabric. Empty if the LAN is a plain bridge.
    pub fn leaves(&self) -> &[Router] {
        if self.spec.is_evpn { &self.routers } else { &[] }
    }

    /// Makes leaves of the routers, and moves the hosts to them.
    pub(super) async fn build_fabric(&self) -> Result<()> {
        try_join_all((1..).zip(self.leaves()).map(|(number, leaf)| self.start_leaf(number, leaf))).await?;
        let hosts = self.attached_hosts();
        for host in &hosts {
            let leaf = self.switch_of(&host.name);
            ip(SWITCH, &format!("link set {} netns {}", host.name, leaf.name()))?;
            ip(leaf.name(), &format!("link set {} master br0 up", host.name))?;
        }
        let (v4, v6) = self.routed_networks();
        for host in &hosts {
            let mut lines = String::new();
            for (network, gateway) in [&v4, &v6].into_iter().zip(GATEWAY) {
                writeln!(lines, "route replace {network} via {gateway}")?;
                if host.name != CONTROL_PLANE {
                    writeln!(lines, "route replace default via {gateway}")?;
                }
            }
            ip(&host.name, &lines)?;
        }
        // A real leaf knows each host, because the host resolves its gateway sooner or later.
        for (host, gateway) in hosts.iter().flat_map(|host| GATEWAY.map(|gateway| (host, gateway))) {
            wait_for(PATIENCE, &format!("{} to reach {gateway}", host.name), || async {
                Netns::named(&host.name).exec(&["ping", "-c1", "-W1", gateway]).await.map(Some)
            })
            .await?;
        }
        Ok(())
    }

    /// Moves the ports of the hosts back to the LAN's switch, where the lab removes them.
    pub(super) fn leave_fabric(&self) -> Result<()> {
        let leave =
            |host: &Address| ip(self.switch_of(&host.name).name(), &format!("link set {} netns {SWITCH}", host.name));
        self.attached_hosts().iter().try_for_each(leave)
    }

    /// The bridge is that of an EVPN zone of Proxmox SDN. The sysctls for ARP and NDP keep their defaults.
    async fn start_leaf(&self, number: usize, leaf: &Router) -> Result<()> {
        let (name, count) = (leaf.name(), self.routers.len());
        lan::bypass_packet_filter(name)?;
        ip(SWITCH, &format!("link set {name} mtu {UNDERLAY_MTU}"))?;
        let [gateway_v4, gateway_v6] = GATEWAY;
        let mut lines = format!(
            "address flush dev {NIC} scope global
link set {NIC} mtu {UNDERLAY_MTU}
address add 10.90.0.{number}/24 dev {NIC}
address add fd90::{number}/64 dev {NIC} nodad
link add br0 address 02:00:00:00:00:fd up type bridge forward_delay 0 mcast_snooping 0
link add vx up master br0 type vxlan id 100 local 10.90.0.{number} dstport 4789 nolearning
link set vx type bridge_slave learning off neigh_suppress on
address add {gateway_v4}/24 dev br0
address add {gateway_v6}/64 dev br0 nodad
"
        );
        if number != count {
            let (v4, v6) = self.routed_networks();
            writeln!(lines, "route add {v4} via 10.90.0.{count}\nroute add {v6} via fd90::{count}")?;
        }
        ip(name, &lines)?;

        let mut bgpd = format!("router bgp 65000\n bgp router-id 10.90.0.{number}\n no bgp default ipv4-unicast\n");
        bgpd += " neighbor leaves peer-group\n neighbor leaves remote-as 65000\n neighbor leaves timers connect 1\n";
        for other in (1..=count).filter(|other| *other != number) {
            writeln!(bgpd, " neighbor 10.90.0.{other} peer-group leaves")?;
        }
        bgpd += " address-family l2vpn evpn\n  neighbor leaves activate\n  advertise-all-vni\n";
        leaf.start(RouterConfig { file: Some(("bgpd.conf".into(), bgpd)), ..RouterConfig::new(65000) }).await?;

        wait_for(PATIENCE, &format!("{name} to flood to all other leaves"), || async {
            let table = leaf.netns().exec(&["bridge", "fdb", "show", "dev", "vx"]).await?;
            ensure!(table.matches("00:00:00:00:00:00").count() == count - 1, "it has {table}");
            Ok(Some(()))
        })
        .await
    }

    /// The hosts that have a port on a leaf.
    fn attached_hosts(&self) -> Vec<Address> {
        self.spec.hosts().into_iter().filter(|host| !host.router).chain([Address::control_plane()]).collect()
    }

    /// The networks of the client behind the last leaf.
    fn routed_networks(&self) -> (String, String) {
        self.spec.hosts().last().and_then(Address::networks).unwrap_or_default()
    }
}
