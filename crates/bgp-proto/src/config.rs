//! The configuration of one peer. The types do not allow invalid values.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::num::{NonZeroU8, NonZeroU32};
use std::time::Duration;

use ironlb_model::{Asn, IpFamily, PeerAs};

use crate::codec::attribute::two_octets;
use crate::codec::iana::{IPV4_VIA_IPV6, afi_safi};
use crate::codec::{Capability, GracefulRestart, Open};

/// The mode "send" of the ADD-PATH capability (RFC 7911 §4).
const ADD_PATH_SEND: u8 = 2;

/// A hold time: zero, or at least three seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HoldTime(u16);

impl HoldTime {
    /// 90 s, as RFC 4271 §10 suggests.
    pub const DEFAULT: Self = Self(90);

    /// `None` for one and two seconds.
    #[must_use]
    pub const fn new(seconds: u16) -> Option<Self> {
        //= https://www.rfc-editor.org/rfc/rfc4271#section-4.2
        //# The Hold Time MUST be either zero or at least three seconds.
        match seconds {
            1 | 2 => None,
            _ => Some(Self(seconds)),
        }
    }

    /// The hold time in seconds. With 0 there is no HoldTimer and no KEEPALIVE.
    #[must_use]
    pub const fn seconds(self) -> u16 {
        self.0
    }
}

/// A BGP Identifier: a number of four octets, not zero, and unique in the autonomous system (RFC 6286 §2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RouterId(NonZeroU32);

impl RouterId {
    /// Returns the identifier with the same notation as this address. `None` for `0.0.0.0`.
    #[must_use]
    pub fn new(address: Ipv4Addr) -> Option<Self> {
        NonZeroU32::new(u32::from(address)).map(Self)
    }

    /// The identifier as a number, as in the OPEN.
    #[must_use]
    pub const fn get(self) -> u32 {
        self.0.get()
    }
}

impl fmt::Display for RouterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&Ipv4Addr::from(self.0.get()), f)
    }
}

/// The timers of one peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timing {
    //= https://www.rfc-editor.org/rfc/rfc4271#section-10
    //# An implementation of BGP MUST allow the HoldTimer to be configurable on a
    //# per-peer basis
    /// The longest time of our HoldTimer. It is also the hold time in our OPEN, unless there is a `shorter_offer`.
    pub hold: HoldTime,
    /// A hold time below `hold` for our OPEN, so that the peer notices our failure sooner. If the peer rejects it, later
    /// OPENs have `hold`. See `specs/exceptions/own-hold-timer.md`.
    pub shorter_offer: Option<HoldTime>,
    /// The time between two KEEPALIVEs. The default and the maximum are a third of the negotiated hold time.
    pub keepalive: Option<Duration>,
    /// The time between two attempts to connect.
    pub connect_retry: Duration,
    /// The longest wait for an answer to our OPEN.
    pub open_hold: Duration,
    /// The time in Idle after the first failure.
    pub idle_hold: Duration,
    /// The longest time in Idle. The time doubles with each failure (DampPeerOscillations in RFC 4271). After a session
    /// of this length, the next failure counts as the first one.
    pub idle_hold_max: Duration,
}

impl Timing {
    /// The hold time in our OPEN.
    pub(crate) fn offer(&self) -> HoldTime {
        self.shorter_offer.unwrap_or(self.hold)
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            hold: HoldTime::DEFAULT,
            shorter_offer: None,
            keepalive: None,
            // RFC 4271 §10 suggests 120 s, for routers with thousands of peers. A node usually has two peers, and a
            // router that came back needs its routes soon. Chosen, because one SYN in five seconds costs almost
            // nothing.
            connect_retry: Duration::from_secs(5),
            // RFC 4271 §8.2.2: "A HoldTimer value of 4 minutes is suggested".
            open_hold: Duration::from_secs(240),
            // Chosen, because a router that closes a session needs less than a second for it.
            idle_hold: Duration::from_secs(1),
            // Chosen, because an operator who corrected a router's configuration waits about a minute for a log line.
            idle_hold_max: Duration::from_secs(60),
        }
    }
}

/// The configuration of one address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FamilyConfig {
    /// The most paths of one prefix, if the peer accepts several (RFC 7911). `None`: one path.
    pub add_path: Option<NonZeroU8>,
    /// True if our graceful restart capability leaves out this family. The peer then does not keep its routes while
    /// ironlb restarts.
    pub without_restart: bool,
}

/// Graceful restart (RFC 4724): the peer keeps our routes while ironlb restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartConfig {
    time: u16,
    /// True if the peer also keeps the routes after a NOTIFICATION (RFC 8538). The routes of a failed node then stay
    /// longer.
    pub notification: bool,
}

impl RestartConfig {
    /// The longest restart time in seconds. The field has 12 bits.
    pub const MAX_TIME: u16 = 0x0fff;

    /// `time` is the longest duration of a restart, in seconds. `None` if it is above [`RestartConfig::MAX_TIME`].
    #[must_use]
    pub const fn new(time: u16, notification: bool) -> Option<Self> {
        if time > Self::MAX_TIME { None } else { Some(Self { time, notification }) }
    }

    /// The longest duration of a restart, in seconds.
    #[must_use]
    pub const fn time(self) -> u16 {
        self.time
    }
}

/// How BFD affects the BGP session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BfdUse {
    /// BFD has no effect.
    #[default]
    Off,
    /// If the BFD session goes down, the BGP session ends (RFC 5882 §4).
    Watch,
    /// As `Watch`. In addition, no OPEN is sent before BFD is up.
    Strict,
}

/// This node's addresses. They replace [`ironlb_model::NextHop::Own`].
///
/// These steps choose the next hop, in this order:
///
/// | file | step |
/// |---|---|
/// | `speaker/src/bgp/config.rs` | Sets an InternalIP where the connection has no suitable address. |
/// | `bgp/src/connection_path.rs` | Fills the other fields from the connection, or else from its interface. |
/// | `bgp/src/session.rs` | Omits the interface's IPv4 address if an unnumbered peer accepts IPv6 next hops. |
/// | `bgp-proto/src/export.rs` | Chooses one of the fields for each route. |
///
/// An export policy runs before these steps, so `announce/src/bgp/routes.rs` predicts their result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OwnAddresses {
    /// The next hop of IPv4 routes.
    pub ipv4: Option<Ipv4Addr>,
    /// The next hop of IPv6 routes. Also the next hop of IPv4 routes, if there is no IPv4 address and the peer accepts
    /// it (RFC 8950).
    pub ipv6: Option<Ipv6Addr>,
    /// The link-local address, if both speakers are on one link. It is sent together with `ipv6` (RFC 2545 §3), or
    /// alone if `ipv6` is `None`.
    pub link_local: Option<Ipv6Addr>,
}

/// The configuration of one peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Our AS number in the session with this peer.
    pub local_as: Asn,
    /// The peer's AS number.
    pub peer_as: PeerAs,
    /// Our BGP Identifier. A node uses the same one for all peers.
    pub router_id: RouterId,
    /// True if ironlb never connects, but waits for a connection from the peer.
    pub passive: bool,
    /// The timers.
    pub timing: Timing,
    /// The address families. If empty, only IPv4 unicast.
    pub families: BTreeMap<IpFamily, FamilyConfig>,
    /// The addresses for `NextHop::Own`.
    pub own: OwnAddresses,
    /// True if our OPEN has the capability for IPv4 routes with an IPv6 next hop (RFC 8950).
    pub extended_next_hop: bool,
    /// The graceful restart capability in our OPEN. `None` if the OPEN has none.
    pub graceful_restart: Option<RestartConfig>,
    /// How BFD affects the session.
    pub bfd: BfdUse,
}

impl Config {
    /// Returns the default configuration: ironlb connects, IPv4 and IPv6 unicast, no graceful restart.
    #[must_use]
    pub fn new(local_as: Asn, peer_as: impl Into<PeerAs>, router_id: RouterId) -> Self {
        Self {
            local_as,
            peer_as: peer_as.into(),
            router_id,
            passive: false,
            timing: Timing::default(),
            families: IpFamily::ALL.map(|family| (family, FamilyConfig::default())).into(),
            own: OwnAddresses::default(),
            extended_next_hop: false,
            graceful_restart: None,
            bfd: BfdUse::default(),
        }
    }

    /// True if the peer is in our autonomous system.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.peer_as.is_internal(self.local_as)
    }

    /// True if a change to `new` ends the session. Only changes that need a new negotiation do.
    pub(crate) fn needs_reset(&self, new: &Self) -> bool {
        self.peer_as != new.peer_as || self.open(false) != new.open(false) || self.path_limits() != new.path_limits()
    }

    /// True if a peer with graceful restart may keep our routes during a change to `new`, because the next session
    /// replaces all of them (RFC 4724 §4.2).
    #[must_use]
    pub fn keeps_routes(&self, new: &Self) -> bool {
        let (before, after) = (self.restart_families(), new.restart_families());
        self.local_as == new.local_as && self.peer_as == new.peer_as && !before.is_empty() && before.is_subset(&after)
    }

    /// The families whose routes the peer keeps during a restart.
    fn restart_families(&self) -> BTreeSet<IpFamily> {
        if self.graceful_restart.is_none() {
            return BTreeSet::new();
        }
        self.families.iter().filter(|(_, settings)| !settings.without_restart).map(|(family, _)| *family).collect()
    }

    /// The negotiation uses these limits, but the OPEN does not show them.
    fn path_limits(&self) -> Vec<(IpFamily, Option<NonZeroU8>)> {
        self.families.iter().map(|(family, settings)| (*family, settings.add_path)).collect()
    }

    /// Returns our OPEN. `restarted` is the R bit of graceful restart.
    #[must_use]
    pub fn open(&self, restarted: bool) -> Open {
        let mut capabilities = Vec::new();
        let mut add_path_families = Vec::new();
        let mut restart_families = Vec::new();
        for (family, settings) in &self.families {
            let (afi, safi) = afi_safi(*family);
            capabilities.push(Capability::Multiprotocol { afi, safi });
            if settings.add_path.is_some() {
                add_path_families.push((afi, safi, ADD_PATH_SEND));
            }
            if !settings.without_restart {
                // The F bit is set, because kube-proxy continues to forward packets while a speaker restarts.
                restart_families.push((afi, safi, true));
            }
        }

        capabilities.push(Capability::RouteRefresh);
        capabilities.push(Capability::EnhancedRouteRefresh);
        capabilities.push(Capability::FourOctetAs(self.local_as.get()));

        if self.extended_next_hop && self.families.contains_key(&IpFamily::V4) {
            capabilities.push(Capability::ExtendedNextHop(vec![IPV4_VIA_IPV6]));
        }
        if !add_path_families.is_empty() {
            capabilities.push(Capability::AddPath(add_path_families));
        }
        if let Some(restart) = self.graceful_restart {
            capabilities.push(Capability::GracefulRestart(GracefulRestart {
                restarted,
                notification: restart.notification,
                restart_time: restart.time,
                families: restart_families,
            }));
        }

        Open {
            my_as: two_octets(self.local_as),
            hold_time: self.timing.offer().seconds(),
            identifier: self.router_id.get(),
            capabilities,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn graceful_restart_can_leave_out_a_family() {
        let asn = Asn::new(65_001).expect("a number");
        let mut config = Config::new(asn, asn, RouterId::new(Ipv4Addr::LOCALHOST).expect("an identifier"));
        config.graceful_restart = RestartConfig::new(30, false);
        let kept = |config: &Config| -> Vec<(u16, u8, bool)> {
            let capabilities = config.open(false).capabilities;
            let restart = capabilities.into_iter().find_map(|capability| match capability {
                Capability::GracefulRestart(restart) => Some(restart.families),
                _ => None,
            });
            restart.expect("the capability is configured")
        };

        assert_eq!(kept(&config), [(1, 1, true), (2, 1, true)]);

        let before = config.clone();
        config.families.insert(IpFamily::V6, FamilyConfig { without_restart: true, ..FamilyConfig::default() });
        assert_eq!(kept(&config), [(1, 1, true)]);
        assert!(before.needs_reset(&config));
    }
}
