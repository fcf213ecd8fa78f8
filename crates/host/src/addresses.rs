//! The addresses of a workstation. getifaddrs(3) also exists on macOS, and netlink does not.

use std::net::IpAddr;

use ironlb_model::Prefix;
use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrStorage;

/// The addresses of the interfaces that are up, each with its prefix length.
///
/// # Errors
/// The kernel refuses to list them.
pub fn own_addresses() -> std::io::Result<Vec<Prefix>> {
    let mut prefixes = Vec::new();
    for entry in getifaddrs()? {
        if entry.flags.contains(InterfaceFlags::IFF_UP | InterfaceFlags::IFF_RUNNING) {
            prefixes.extend(prefix_of(&entry));
        }
    }
    Ok(prefixes)
}

/// `None` for a MAC address.
fn prefix_of(entry: &InterfaceAddress) -> Option<Prefix> {
    Prefix::with_netmask(ip_of(&entry.address?)?, ip_of(&entry.netmask?)?).ok()
}

fn ip_of(address: &SockaddrStorage) -> Option<IpAddr> {
    if let Some(v4) = address.as_sockaddr_in() {
        return Some(v4.ip().into());
    }
    Some(address.as_sockaddr_in6()?.ip().into())
}

#[cfg(test)]
mod tests {
    #[test]
    fn loopback_address_is_listed_with_its_prefix_length() {
        assert!(super::own_addresses().unwrap().contains(&"127.0.0.1/8".parse().unwrap()));
    }
}
