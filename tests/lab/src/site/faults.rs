//! Faults between hosts, and drains. Faults of one node are methods of [`Node`](crate::Node).

use std::net::{IpAddr, Ipv4Addr};

use anyhow::Result;

use super::Site;
use crate::lan;
use crate::netns::{Netns, SWITCH};

impl Site {
    /// Drops every frame between a host of `left` and a host of `right` until [`Site::heal`]. Other hosts reach all
    /// hosts. All carriers stay up.
    pub fn partition(&self, left: &[&str], right: &[&str]) -> Result<()> {
        lan::partition(left, right)
    }

    /// The switch drops UDP packets to this port until [`Site::heal`].
    pub fn drop_udp(&self, port: u16) -> Result<()> {
        lan::drop_frames(&format!("udp dport {port}"))
    }

    /// The switch drops ARP replies for this address until [`Site::heal`].
    pub fn drop_arp_replies(&self, address: Ipv4Addr) -> Result<()> {
        lan::drop_frames(&format!("arp operation reply arp saddr ip {address}"))
    }

    /// The switch drops the packets that nodes send to this address until [`Site::heal`], unless their source is that
    /// node. A hypervisor with a source filter does the same.
    pub fn filter_sources(&self, destination: IpAddr) -> Result<()> {
        for node in self.nodes() {
            let (ip, own) =
                if destination.is_ipv4() { ("ip", IpAddr::from(node.ipv4())) } else { ("ip6", node.ipv6().into()) };
            let port = node.name();
            lan::drop_frames(&format!("iifname \"{port}\" {ip} daddr {destination} {ip} saddr != {own}"))?;
        }
        Ok(())
    }

    /// The switch drops all frames of this host until [`Site::heal`]. The host still receives frames.
    pub fn mute(&self, host: &str) -> Result<()> {
        lan::drop_frames(&format!("iifname \"{host}\""))
    }

    /// The switch drops all frames from and to this host until [`Site::heal`]. The port keeps its carrier, as that of a
    /// machine that hangs.
    pub fn isolate(&self, host: &str) -> Result<()> {
        lan::isolate(&self.switch_of(host), host)
    }

    /// Ends all faults above.
    pub fn heal(&self) -> Result<()> {
        self.leaves().iter().try_for_each(|leaf| lan::heal(&leaf.netns()))?;
        lan::heal(&Netns::named(SWITCH))
    }

    /// Plugs in or pulls out the cable of a host. The host sees its carrier change.
    pub fn cable(&self, host: &str, plugged: bool) -> Result<()> {
        lan::set_cable_at(self.switch_of(host).name(), host, plugged)
    }

    /// Drains a node: cordons it and evicts its pods, except those of DaemonSets.
    pub async fn drain(&self, node: &str) -> Result<()> {
        // Without `--delete-emptydir-data`: ironlb's pods must not make users add it.
        self.kubectl(&["drain", node, "--ignore-daemonsets", "--force"]).await.map(drop)
    }

    /// Allows pods on a drained node again.
    pub async fn uncordon(&self, node: &str) -> Result<()> {
        self.kubectl(&["uncordon", node]).await.map(drop)
    }
}
