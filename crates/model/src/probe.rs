//! The ARP and NDP probes of a speaker.

use std::net::{Ipv4Addr, Ipv6Addr};

/// No host has this address (RFC 7600 section 4.8). So only proxy ARP answers for it, and no switch knows it.
pub const NO_HOST_V4: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);

/// The same for IPv6 (RFC 6666).
pub const NO_HOST_V6: Ipv6Addr = Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1);
