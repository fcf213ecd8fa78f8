//! A second LAN, for hosts with two network interfaces: 10.77.0.0/24, without a gateway.

use std::net::Ipv4Addr;

use anyhow::{Context, Result};

use super::Site;
use crate::lan;

impl Site {
    /// The address on the second LAN with this last number. A host has the same last number on both LANs.
    pub fn second_address(last: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, last)
    }

    /// The switch's port for the second interface of a host. [`Site::cable`] takes this name too.
    pub fn second_port(host: &str) -> String {
        format!("{host}b")
    }

    /// Gives a node, client or router an interface on the second LAN. Remove the interface of a node before a power
    /// cut.
    ///
    /// # Errors
    /// The site has no such host, or the host has the interface already.
    pub fn add_interface(&self, host: &str) -> Result<()> {
        let found = self.spec.hosts().into_iter().find(|other| other.name == host);
        let [.., last] = found.with_context(|| format!("the site has no host {host}"))?.v4.octets();
        lan::attach_second(host, &Self::second_port(host), Self::second_address(last))
    }

    /// Removes the second interface of a host.
    ///
    /// # Errors
    /// The host has no second interface.
    pub fn remove_interface(&self, host: &str) -> Result<()> {
        lan::remove_cable(&Self::second_port(host))
    }
}
