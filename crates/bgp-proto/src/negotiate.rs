//! Negotiation: compares our configuration with the peer's OPEN.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::num::NonZeroU8;
use std::time::Duration;

use ironlb_model::{Asn, IpFamily, PeerAs};

use crate::codec::iana::{IPV4_VIA_IPV6, afi_safi, capability, error, open};
use crate::codec::{Abilities, Notification, Open, UpdateContext};
use crate::{Config, RouterId};

/// The shortest time between two KEEPALIVEs (RFC 4271 §4.4).
pub(crate) const SHORTEST_KEEPALIVE: Duration = Duration::from_secs(1);

/// The negotiated values of one address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NegotiatedFamily {
    /// The most paths of one prefix. `None`: one path, without a path identifier.
    pub add_path: Option<NonZeroU8>,
}

/// The negotiated values of graceful restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NegotiatedRestart {
    /// True if both sides keep routes after a NOTIFICATION (RFC 8538).
    pub notification: bool,
    /// True if our OPEN also has the capability, with at least one family.
    pub is_mutual: bool,
}

/// All negotiated values of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Negotiated {
    /// Our AS number.
    pub local_as: Asn,
    /// The peer's AS number.
    pub peer_as: Asn,
    /// Our BGP Identifier.
    pub local_id: RouterId,
    /// The peer's BGP Identifier.
    pub peer_id: RouterId,
    /// True if the peer supports AS numbers of four octets.
    pub four_octet_as: bool,
    /// `None`: no HoldTimer and no KEEPALIVE.
    pub hold_time: Option<Duration>,
    /// The hold time in the peer's OPEN, in seconds.
    pub peer_hold_time: u16,
    /// The time between two KEEPALIVEs, before jitter.
    pub keepalive: Option<Duration>,
    /// The address families that both sides support.
    pub families: BTreeMap<IpFamily, NegotiatedFamily>,
    /// True if the peer accepts IPv4 routes with an IPv6 next hop (RFC 8950).
    pub extended_next_hop: bool,
    /// True if the peer understands BoRR and EoRR, the marks around a route refresh (RFC 7313).
    pub enhanced_route_refresh: bool,
    /// `None` if the peer has no graceful restart capability.
    pub graceful_restart: Option<NegotiatedRestart>,
}

impl Negotiated {
    /// True if the peer is in our autonomous system.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.local_as == self.peer_as
    }

    pub(crate) fn update_context(&self) -> UpdateContext {
        UpdateContext { internal: self.is_internal(), four_octet_as: self.four_octet_as }
    }
}

/// Why ironlb refuses the peer's OPEN.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the peer's OPEN has AS number {received}, but {configured} is configured")]
    PeerAs { received: u32, configured: Asn },
    #[error("the peer's OPEN has this node's AS number {0}, but an external peer is configured")]
    NotExternal(Asn),
    #[error("the peer's OPEN has AS number 0")]
    ZeroAs,
    /// The peer's BGP Identifier is zero. Or the peer is internal and has our identifier.
    #[error("the peer's BGP Identifier {} is zero or the same as this node's", Ipv4Addr::from(*.0))]
    Identifier(u32),
    #[error("the peer's OPEN has a hold time of {0} s; it must be 0 or at least 3 s")]
    HoldTime(u16),
    #[error("the peer supports none of the configured address families")]
    NoFamily,
}

impl Refusal {
    pub(crate) fn notification(self, config: &Config) -> Notification {
        match self {
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
            //# If the Autonomous System field of the OPEN message is unacceptable,
            //# then the Error Subcode MUST be set to Bad Peer AS.
            Self::PeerAs { .. } | Self::NotExternal(_) | Self::ZeroAs => {
                Notification::new(error::OPEN, open::BAD_PEER_AS, Vec::new())
            }
            Self::Identifier(_) => Notification::new(error::OPEN, open::BAD_IDENTIFIER, Vec::new()),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
            //# If the Hold Time field of the OPEN message is unacceptable, then the
            //# Error Subcode MUST be set to Unacceptable Hold Time.
            Self::HoldTime(_) => Notification::new(error::OPEN, open::UNACCEPTABLE_HOLD_TIME, Vec::new()),
            //= https://www.rfc-editor.org/rfc/rfc5492#section-5
            //# The Data field in the NOTIFICATION message MUST list the set of
            //# capabilities that causes the speaker to send the message.
            Self::NoFamily => {
                let mut data = Vec::new();
                for (afi, safi) in config.families.keys().copied().map(afi_safi) {
                    let [high, low] = afi.to_be_bytes();
                    // Code, length and value, as in an OPEN.
                    data.extend([capability::MULTIPROTOCOL, 4, high, low, 0, safi]);
                }
                Notification::new(error::OPEN, open::UNSUPPORTED_CAPABILITY, data)
            }
        }
    }

    pub(crate) const fn category(self) -> &'static str {
        match self {
            Self::PeerAs { .. } | Self::NotExternal(_) => "bad_peer_as",
            Self::ZeroAs => "zero_as",
            Self::Identifier(_) => "bad_identifier",
            Self::HoldTime(_) => "bad_hold_time",
            Self::NoFamily => "no_family",
        }
    }
}

/// Negotiates the values of a session from our configuration and the peer's OPEN.
///
/// # Errors
/// The OPEN has another AS number than configured, an invalid identifier or hold time, or no common address family.
pub fn negotiate(config: &Config, theirs: &Open) -> Result<Negotiated, Refusal> {
    let abilities = Abilities::gather(&theirs.capabilities);
    let peer_as = check_peer_as(config, theirs, &abilities)?;
    let peer_id = check_peer_id(config, theirs)?;
    let (hold_time, keepalive) = hold_and_keepalive_times(config, theirs)?;
    let families = common_families(config, &abilities);
    if families.is_empty() {
        return Err(Refusal::NoFamily);
    }

    let graceful_restart = abilities.graceful_restart.as_ref().map(|restart| NegotiatedRestart {
        notification: restart.notification && config.graceful_restart.is_some_and(|ours| ours.notification),
        is_mutual: config.graceful_restart.is_some() && has_restart_family(config),
    });

    Ok(Negotiated {
        local_as: config.local_as,
        peer_as,
        local_id: config.router_id,
        peer_id,
        four_octet_as: abilities.four_octet_as.is_some(),
        hold_time,
        peer_hold_time: theirs.hold_time,
        keepalive,
        families,
        //= https://www.rfc-editor.org/rfc/rfc8950#section-4
        //# A BGP speaker that wishes to advertise an IPv6 next hop for IPv4 NLRI
        //# or for VPN-IPv4 NLRI to a BGP peer as per this specification MUST use
        //# the Capability Advertisement procedures
        extended_next_hop: config.extended_next_hop && abilities.extended_next_hop.contains(&IPV4_VIA_IPV6),
        enhanced_route_refresh: abilities.enhanced_route_refresh,
        graceful_restart,
    })
}

/// True if our graceful restart capability has at least one family.
fn has_restart_family(config: &Config) -> bool {
    config.families.is_empty() || config.families.values().any(|family| !family.without_restart)
}

fn check_peer_as(config: &Config, theirs: &Open, abilities: &Abilities) -> Result<Asn, Refusal> {
    //= https://www.rfc-editor.org/rfc/rfc7607#section-2
    //# If a BGP speaker receives zero as the peer AS in an OPEN message, it
    //# MUST abort the connection and send a NOTIFICATION with Error Code
    //# "OPEN Message Error" and subcode "Bad Peer AS"
    //= https://www.rfc-editor.org/rfc/rfc6793#section-4.1
    //# it MUST use the AS number encoded in the Capability Value field of the
    //# "support for four-octet AS number capability" in lieu of the "My Autonomous
    //# System" field of the OPEN message.
    let received = abilities.four_octet_as.unwrap_or_else(|| u32::from(theirs.my_as));
    let number = Asn::new(received).ok_or(Refusal::ZeroAs)?;
    if theirs.my_as == 0 {
        return Err(Refusal::ZeroAs);
    }

    match config.peer_as {
        PeerAs::Number(configured) if number != configured => Err(Refusal::PeerAs { received, configured }),
        PeerAs::External if number == config.local_as => Err(Refusal::NotExternal(number)),
        PeerAs::Number(_) | PeerAs::External => Ok(number),
    }
}

fn check_peer_id(config: &Config, theirs: &Open) -> Result<RouterId, Refusal> {
    //= https://www.rfc-editor.org/rfc/rfc6286#section-2.2
    //# If the BGP Identifier field of the OPEN message is zero, or if it is
    //# the same as the BGP Identifier of the local BGP speaker and the
    //# message is from an internal peer, then the Error Subcode is set to
    //# "Bad BGP Identifier".
    let id = RouterId::new(theirs.identifier.into()).ok_or(Refusal::Identifier(theirs.identifier))?;
    if id == config.router_id && config.is_internal() {
        return Err(Refusal::Identifier(theirs.identifier));
    }
    Ok(id)
}

fn hold_and_keepalive_times(config: &Config, theirs: &Open) -> Result<(Option<Duration>, Option<Duration>), Refusal> {
    //= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
    //# An implementation MUST reject Hold Time values of one or two seconds.
    if matches!(theirs.hold_time, 1 | 2) {
        return Err(Refusal::HoldTime(theirs.hold_time));
    }

    //= https://www.rfc-editor.org/rfc/rfc4271#section-4.2
    //# Upon receipt of an OPEN message, a BGP speaker MUST calculate the
    //# value of the Hold Timer by using the smaller of its configured Hold
    //# Time and the Hold Time received in the OPEN message.
    let hold = Duration::from_secs(config.timing.offer().seconds().min(theirs.hold_time).into());
    if hold.is_zero() {
        //= https://www.rfc-editor.org/rfc/rfc4271#section-4.4
        //# If the negotiated Hold Time interval is zero, then periodic KEEPALIVE
        //# messages MUST NOT be sent.
        return Ok((None, None));
    }

    //= https://www.rfc-editor.org/rfc/rfc4271#section-4.4
    //# KEEPALIVE messages MUST NOT be sent more frequently than one per
    //# second.
    let third = hold / 3;
    let keepalive = config.timing.keepalive.map_or(third, |interval| interval.min(third)).max(SHORTEST_KEEPALIVE);

    Ok((Some(hold), Some(keepalive)))
}

fn common_families(config: &Config, abilities: &Abilities) -> BTreeMap<IpFamily, NegotiatedFamily> {
    let only_ipv4 = BTreeMap::from([(IpFamily::V4, crate::FamilyConfig::default())]);
    let configured = if config.families.is_empty() { &only_ipv4 } else { &config.families };

    let mut families = BTreeMap::new();
    for (family, ours) in configured.iter().filter(|(family, _)| abilities.supports(**family)) {
        // RFC 7911 §4: path identifiers are sent if our capability says "send" and the peer's says "receive".
        //= https://www.rfc-editor.org/rfc/rfc7911#section-5
        //# For a BGP speaker to be able to send multiple paths to its peer, that BGP
        //# speaker MUST advertise the ADD-PATH Capability with the Send/Receive field
        //# set to either 2 or 3
        let add_path = if abilities.add_path_receive.contains(&afi_safi(*family)) { ours.add_path } else { None };
        families.insert(*family, NegotiatedFamily { add_path });
    }
    families
}
