//! The rows of the matrix: the kinds of BGP sessions. Each has its own address, so each daemon needs to start only
//! once.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::num::NonZeroU8;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_bfd_proto::Interval;
use ironlb_bgp::Session;
use ironlb_bgp_proto::{BfdUse, Config, FamilyConfig, RestartConfig, RouterId};
use ironlb_lab::{Bfd, Neighbor, Netns, Network, Router, Software};
use ironlb_model::{Asn, Distance, IpFamily, NextHop, Prefix, RouteAttributes, RouteKey, Routes};

/// Our AS number, with four octets (RFC 6996 §5: private).
pub(crate) const ASN: u32 = 4_200_000_001;
/// Another host of the LAN. The second path leads to it.
pub(crate) const ANOTHER: (Ipv4Addr, Ipv6Addr) =
    (Ipv4Addr::new(192, 168, 0, 2), Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 2));
/// A route with this community stays in one AS (RFC 1997): 65535:65281.
const NO_EXPORT: u32 = 0xFFFF_FF01;
const PASSWORD: &str = "sesame";

/// A kind of session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Row {
    /// IPv4 routes over IPv4. Both ends connect.
    Ipv4,
    /// IPv6 routes over IPv6. Both ends connect.
    Ipv6,
    /// Routes of both families over IPv4.
    Both,
    /// TCP MD5. Both ends connect. In a separate host, because a listener has one password for each peer.
    Md5,
    /// The router waits until we connect.
    RouterPassive,
    /// We wait until the router connects.
    WePassive,
    /// TTL 255 in both directions.
    Gtsm,
    /// Over another router.
    Multihop,
    /// Two paths for one prefix, for both families.
    AddPath,
    /// IPv4 routes over IPv6, with an IPv6 next hop.
    Ipv6NextHop,
    /// IPv6 routes between link-local addresses.
    LinkLocal,
    /// In the router's own AS.
    Internal,
    /// The session waits until BFD is up.
    Bfd,
    /// The router keeps our routes of both families during our restart and after an edit. In a separate host,
    /// which restarts.
    Restart,
    /// The same with BFD, which must not end the routes during our restart.
    RestartBfd,
}

/// A network in which one of our drivers runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    Host1,
    Host2,
    Host3,
    BehindRouter5,
}

impl Place {
    pub(crate) fn netns(self, network: &Network) -> Result<Netns> {
        match self {
            Self::Host1 => Ok(network.host(1)),
            Self::Host2 => Ok(network.host(2)),
            Self::Host3 => Ok(network.host(3)),
            Self::BehindRouter5 => network.router(5).client(),
        }
    }
}

impl Row {
    pub(crate) const ALL: [Self; 15] = [
        Self::Ipv4,
        Self::Ipv6,
        Self::Both,
        Self::Md5,
        Self::RouterPassive,
        Self::WePassive,
        Self::Gtsm,
        Self::Multihop,
        Self::AddPath,
        Self::Ipv6NextHop,
        Self::LinkLocal,
        Self::Internal,
        Self::Bfd,
        Self::Restart,
        Self::RestartBfd,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ipv4 => "IPv4",
            Self::Ipv6 => "IPv6",
            Self::Both => "both families on one session",
            Self::Md5 => "MD5",
            Self::RouterPassive => "passive router",
            Self::WePassive => "passive ourselves",
            Self::Gtsm => "GTSM",
            Self::Multihop => "multihop",
            Self::AddPath => "ADD-PATH",
            Self::Ipv6NextHop => "IPv4 by an IPv6 next hop",
            Self::LinkLocal => "link-local addresses",
            Self::Internal => "internal",
            Self::Bfd => "BFD, strict",
            Self::Restart => "graceful restart",
            Self::RestartBfd => "graceful restart with BFD",
        }
    }

    /// True if the daemon supports this row. `docs/design/interop.md` lists the same differences.
    pub(crate) fn is_supported_by(self, software: Software) -> bool {
        match self {
            // OpenBGPD 7.7 does not know RFC 8950.
            Self::Ipv6NextHop => software != Software::OpenBgpd,
            // OpenBGPD and GoBGP 3.10 have no BFD. Link-local addresses are tested only with daemons that the lab can
            // configure for them.
            Self::Bfd | Self::RestartBfd | Self::LinkLocal => matches!(software, Software::Frr | Software::Bird),
            _ => true,
        }
    }

    /// From 11 on. It is the last part of the row's addresses and prefixes.
    fn number(self) -> u8 {
        let before = Self::ALL.iter().take_while(|row| **row != self).count();
        11 + u8::try_from(before).unwrap_or_default()
    }

    /// Where our driver runs.
    pub(crate) fn place(self) -> Place {
        match self {
            Self::Multihop => Place::BehindRouter5,
            Self::Md5 => Place::Host3,
            Self::Restart | Self::RestartBfd => Place::Host2,
            _ => Place::Host1,
        }
    }

    /// Our addresses in this row.
    pub(crate) fn own(self) -> (Ipv4Addr, Ipv6Addr) {
        match self {
            // The client behind router 5, host 3 and host 2.
            Self::Multihop => (Ipv4Addr::new(172, 20, 5, 2), Ipv6Addr::new(0xfd20, 5, 0, 0, 0, 0, 0, 2)),
            Self::Md5 => (Ipv4Addr::new(192, 168, 0, 3), Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 3)),
            Self::Restart => (Ipv4Addr::new(192, 168, 0, 2), Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 2)),
            _ => {
                let digits = u16::from_str_radix(&self.number().to_string(), 16).unwrap_or_default();
                (Ipv4Addr::new(192, 168, 0, self.number()), Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, digits))
            }
        }
    }

    fn is_over_ipv6(self) -> bool {
        matches!(self, Self::Ipv6 | Self::Ipv6NextHop | Self::LinkLocal)
    }

    /// Our address of the session.
    pub(crate) fn address(self) -> IpAddr {
        match self {
            // The address that the kernel makes from host 1's MAC address.
            Self::LinkLocal => link_local(1).into(),
            _ if self.is_over_ipv6() => self.own().1.into(),
            _ => self.own().0.into(),
        }
    }

    /// True if our address must be added. Other addresses exist from the start.
    pub(crate) fn needs_addresses(self) -> bool {
        self.place() == Place::Host1 && self != Self::LinkLocal || self == Self::RestartBfd
    }

    pub(crate) fn families(self) -> &'static [IpFamily] {
        match self {
            Self::Ipv6 | Self::LinkLocal => &[IpFamily::V6],
            Self::Both | Self::AddPath | Self::Restart => &IpFamily::ALL,
            _ => &[IpFamily::V4],
        }
    }

    /// The router's configuration for this session.
    pub(crate) fn neighbor(self, router: &Router) -> Neighbor {
        let families = self.families();
        let plain = Neighbor {
            ipv4: families.contains(&IpFamily::V4),
            ipv6: families.contains(&IpFamily::V6),
            ..Neighbor::new(self.address(), ASN)
        };
        match self {
            Self::Ipv4 | Self::Ipv6 | Self::Both | Self::WePassive | Self::LinkLocal => plain,
            Self::Internal => Neighbor { asn: asn_of(router), ..plain },
            Self::Md5 => Neighbor { password: Some(PASSWORD.to_owned()), ..plain },
            Self::RouterPassive => Neighbor { passive: true, ..plain },
            Self::Gtsm => Neighbor { ttl_security: true, ..plain },
            // If FRR 8.4 loses a connection collision (RFC 4271 6.8) here, it requires that the next hop is directly
            // connected. Then it uses none of our routes (docs/design/interop.md). So FRR is passive, which avoids the
            // collision.
            Self::Multihop => Neighbor { multihop: Some(3), passive: router.software() == Software::Frr, ..plain },
            Self::AddPath => Neighbor { add_path: true, ..plain },
            Self::Ipv6NextHop => Neighbor { extended_next_hop: true, ..plain },
            Self::Bfd => Neighbor { bfd: Some(Bfd::each(1000, 3)), ..plain },
            Self::Restart => Neighbor { graceful_restart: true, add_path: true, ..plain },
            Self::RestartBfd => {
                // `docs/routers.md` advises against this option. But without it, BIRD before 2.14, as in Debian 12, removes
                // the routes at each AdminDown of BFD, so this row could not show that ironlb restarts gracefully.
                let extra = if router.software() == Software::Bird { "bfd graceful;" } else { "" };
                Neighbor { graceful_restart: true, bfd: Some(Bfd::each(1000, 3)), extra: extra.to_owned(), ..plain }
            }
        }
    }

    /// Our configuration for this session.
    pub(crate) fn session(self, router: &Router) -> Result<Session> {
        let number = |number| Asn::new(number).context("AS 0");
        let id = RouterId::new(self.own().0).context("identifier 0")?;
        let mut config = Config::new(number(self.asn(router))?, number(asn_of(router))?, id);
        config.families = self.families().iter().map(|family| (*family, FamilyConfig::default())).collect();
        if self == Self::AddPath {
            let several = FamilyConfig { add_path: NonZeroU8::new(4), ..FamilyConfig::default() };
            config.families.values_mut().for_each(|family| *family = several);
        }
        config.timing.connect_retry = Duration::from_secs(1);
        config.passive = self == Self::WePassive;
        config.extended_next_hop = self == Self::Ipv6NextHop;
        config.graceful_restart = match self {
            Self::Restart => RestartConfig::new(30, true),
            Self::RestartBfd => RestartConfig::new(30, false),
            _ => None,
        };
        let remote: IpAddr = if self.is_over_ipv6() { router.ipv6().into() } else { router.ipv4().into() };
        let neighbor = match self {
            Self::LinkLocal => {
                let address = link_local(router.ipv4().octets()[3]);
                ironlb_model::Neighbor::LinkLocal { address, interface: "eth0".into() }
            }
            _ => ironlb_model::Neighbor::Address(remote),
        };
        let mut session = Session::new(config, neighbor);
        session.source = Some(self.address());
        match self {
            Self::Md5 => session.password = Some(PASSWORD.into()),
            Self::Gtsm => session.distance = Distance::Security(1),
            Self::Multihop => session.distance = Distance::Ttl(3),
            Self::Bfd | Self::RestartBfd => {
                let interval = Interval::from_millis(1000).context("an interval of 0")?;
                let config = ironlb_bfd_proto::Config::single_hop(interval, NonZeroU8::new(3).context("0")?);
                session.bfd = Some(ironlb_bgp::bfd::Setup { config });
                session.config.bfd = if self == Self::Bfd { BfdUse::Strict } else { BfdUse::Watch };
            }
            _ => {}
        }
        Ok(session)
    }

    /// Our AS number in this row.
    pub(crate) fn asn(self, router: &Router) -> u32 {
        if self == Self::Internal { asn_of(router) } else { ASN }
    }

    /// The prefixes that we advertise in this row.
    pub(crate) fn prefixes(self) -> Result<Vec<Prefix>> {
        let of = |family: &IpFamily| match family {
            IpFamily::V4 => format!("198.51.100.{}/32", self.number()),
            IpFamily::V6 => format!("2001:db8::{}/128", self.number()),
        };
        self.families().iter().map(|family| Ok(of(family).parse()?)).collect()
    }

    pub(crate) fn routes(self) -> Result<Routes> {
        let next_hop = if self == Self::Ipv6NextHop { NextHop::Address(self.address()) } else { NextHop::Own };
        let attributes = Arc::new(self.attributes(next_hop)?);
        let mut routes = Routes::new();
        for prefix in self.prefixes()? {
            routes.insert(RouteKey::own(prefix), attributes.clone());
            if self == Self::AddPath {
                let another = if prefix.addr().is_ipv6() { ANOTHER.1.into() } else { ANOTHER.0.into() };
                let by_another = Arc::new(self.attributes(NextHop::Address(another))?);
                routes.insert(RouteKey { prefix, path_id: 7 }, by_another);
            }
        }
        Ok(routes)
    }

    /// Routers print these values as in [`MED`], [`COMMUNITIES`] and [`LARGE_COMMUNITY`].
    fn attributes(self, next_hop: NextHop) -> Result<RouteAttributes> {
        // Prepended once. An internal router would reject a path with its own number as a loop.
        let prepended = if self == Self::Internal { None } else { Some(Asn::new(ASN).context("AS 0")?) };
        Ok(RouteAttributes {
            med: Some(MED),
            local_pref: Some(LOCAL_PREF),
            communities: [(65001 << 16) + 7, NO_EXPORT].into(),
            large_communities: [[ASN, 1, 2]].into(),
            as_path: prepended.into_iter().collect(),
            ..RouteAttributes::new(next_hop)
        })
    }
}

/// The link-local address that the kernel makes from the MAC address of the host with this number.
fn link_local(number: u8) -> Ipv6Addr {
    Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0xff, 0xfe00, number.into())
}

pub(crate) const MED: u32 = 7;
/// Only an internal router shows it.
pub(crate) const LOCAL_PREF: u32 = 150;
pub(crate) const COMMUNITIES: [&str; 2] = ["65001:7", "65535:65281"];
pub(crate) const LARGE_COMMUNITY: &str = "4200000001:1:2";

/// The AS number of a router: 65241 for `r1`.
pub(crate) fn asn_of(router: &Router) -> u32 {
    65000 + u32::from(router.ipv4().octets()[3])
}

/// The name of a daemon in the output.
pub(crate) fn name_of(router: &Router) -> &'static str {
    match router.software() {
        Software::Frr => "FRR",
        Software::Bird => "BIRD",
        Software::GoBgp => "GoBGP",
        Software::OpenBgpd => "OpenBGPD",
    }
}

/// The name of a session.
pub(crate) fn session_name(router: &Router, row: Row) -> String {
    format!("{} {}", name_of(router), row.name())
}
