use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU8;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{BgpIdentity, BgpPlan, Established, SessionSpec};
use ironlb_bfd_proto as bfd;
use ironlb_bgp::{Listener, Session, SessionStatus, Setup, Status};
use ironlb_bgp_proto::{BfdUse, Config, FamilyConfig, HoldTime, OwnAddresses, RestartConfig, RouterId, Timing};
use ironlb_k8s::NoPassword;
use ironlb_model::{BfdSettings, IpFamily, Neighbor, Node, Password, Peering, RouterIdentity, SessionTimers};

/// Sent to the router when a BgpPeer has `adminDown` (RFC 9003).
pub(super) const ADMIN_DOWN: &str = "spec.conf.adminDown of the BgpPeer is set";

/// The configuration of the driver, and the sessions that cannot be configured, with the reason for each.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Wanted {
    pub(crate) setup: Setup,
    pub(crate) unmet: BTreeMap<String, Unmet>,
}

/// Why a session is not configured in the driver.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unmet {
    #[error("{0}")]
    Config(String),
    #[error("the speaker has exited")]
    Exited,
}

/// Arguments: the name of a Secret and a key in it.
pub(crate) type Passwords<'a> = &'a dyn Fn(&str, &str) -> Result<Arc<str>, NoPassword>;

/// `status` has the results of the negotiations, and `running` the setup that the driver has.
pub(crate) fn wanted(
    plan: &BgpPlan,
    node: Option<&Node>,
    passwords: Passwords<'_>,
    status: &Status,
    running: &Setup,
) -> Wanted {
    let Ok(own) = &plan.own else { return Wanted::default() };
    let mut wanted = Wanted::default();
    for (name, spec) in &plan.sessions {
        // On an unnumbered link, only an established session shows whether the peer accepts IPv6 next hops for IPv4
        // routes.
        let negotiated = status.sessions.get(name).and_then(|status| status.negotiated.as_ref());
        let lacks_extended_next_hop = negotiated.is_some_and(|negotiated| !negotiated.extended_next_hop);
        match session(spec, own, node, passwords, running.sessions.get(name), lacks_extended_next_hop) {
            Ok(session) => _ = wanted.setup.sessions.insert(name.clone(), session),
            Err(error) => _ = wanted.unmet.insert(name.clone(), Unmet::Config(error)),
        }
    }

    // Without a session the speaker does not listen, so another process can use the port.
    if !wanted.setup.sessions.is_empty() {
        wanted.setup.listener = own.listen_port.map(|port| Listener { port, addresses: own.listen_addresses.clone() });
    }
    wanted
}

fn session(
    spec: &SessionSpec,
    own: &BgpIdentity,
    node: Option<&Node>,
    passwords: Passwords<'_>,
    running: Option<&Session>,
    lacks_extended_next_hop: bool,
) -> Result<Session, String> {
    let peering = &spec.peering;
    let password = match &peering.password {
        None => None,
        Some(Password::Plain(text)) => Some(text.as_str().into()),
        Some(Password::Secret { name, key }) => match (passwords(name, key), running) {
            (Ok(password), _) => Some(password),
            // An edit of the BgpPeer arrives before the Secret that it names. To end the session would remove the routes.
            (Err(NoPassword::Unread(_)), Some(running)) if running.neighbor == peering.neighbor => {
                running.password.clone()
            }
            (Err(error), _) => return Err(error.to_string()),
        },
    };
    let router_id = RouterId::new(own.router_id).ok_or("0.0.0.0 is not a valid BGP identifier")?;

    let mut config = Config::new(spec.local_asn, peering.asn, router_id);
    config.passive = peering.passive;
    config.timing = timing(&peering.timers);
    config.families = families(spec);
    config.own = own_addresses(peering, node, lacks_extended_next_hop);
    config.extended_next_hop = !peering.neighbor.is_ipv4();
    config.graceful_restart = restart_config(spec);
    config.bfd = match peering.bfd {
        None => BfdUse::Off,
        Some(BfdSettings { strict: false, .. }) => BfdUse::Watch,
        Some(BfdSettings { strict: true, .. }) => BfdUse::Strict,
    };

    Ok(Session {
        port: peering.port,
        source: peering.source_address,
        distance: peering.distance,
        password,
        admin_down: peering.admin_down.then(|| ADMIN_DOWN.to_owned()),
        bfd: peering.bfd.as_ref().map(bfd_setup).transpose()?,
        ..Session::new(config, peering.neighbor.clone())
    })
}

fn restart_config(spec: &SessionSpec) -> Option<RestartConfig> {
    let restart = spec.graceful_restart.filter(|restart| !restart.helper_only)?;
    let seconds = u16::try_from(restart.restart_time.as_secs()).unwrap_or(RestartConfig::MAX_TIME);
    RestartConfig::new(seconds.min(RestartConfig::MAX_TIME), restart.notification)
}

fn timing(timers: &SessionTimers) -> Timing {
    Timing {
        hold: hold_time(timers.hold_time.unwrap_or(SessionTimers::RFC_HOLD_TIME)),
        shorter_offer: timers.hold_time.is_none().then(|| hold_time(SessionTimers::DEFAULT_OFFER)),
        keepalive: timers.keepalive,
        connect_retry: timers.connect_retry,
        ..Timing::default()
    }
}

fn hold_time(time: Duration) -> HoldTime {
    HoldTime::new(u16::try_from(time.as_secs()).unwrap_or(u16::MAX)).unwrap_or(HoldTime::DEFAULT)
}

fn families(spec: &SessionSpec) -> BTreeMap<IpFamily, FamilyConfig> {
    let mut families = BTreeMap::new();
    for (family, settings) in &spec.families {
        let add_path = NonZeroU8::new(settings.add_path_send).filter(|paths| paths.get() > 1);
        families.insert(*family, FamilyConfig { add_path, without_restart: settings.without_restart });
    }
    families
}

pub(super) fn established(status: &SessionStatus) -> Option<Established> {
    let negotiated = status.negotiated.as_ref()?;
    let router = RouterIdentity { asn: negotiated.peer_as, id: negotiated.peer_id.get().into() };
    let families = negotiated.families.keys().copied().collect();
    let keeps_routes = negotiated.graceful_restart.is_some_and(|restart| restart.is_mutual);
    Some(Established { local_address: status.local?.ip().to_canonical(), families, router, keeps_routes })
}

/// The next hop for the family that the connection does not have. The driver finds the next hop for the other family
/// itself. [`OwnAddresses`] lists all steps.
///
/// On an unnumbered link, IPv4 routes also have the link-local address as next hop, unless the peer does not accept
/// that.
fn own_addresses(peering: &Peering, node: Option<&Node>, lacks_extended_next_hop: bool) -> OwnAddresses {
    let mut ipv4 = None;
    let mut ipv6 = None;
    for address in IpFamily::ALL.into_iter().filter_map(|family| node?.next_hop(family)) {
        match address {
            IpAddr::V4(address) => ipv4 = ipv4.or(Some(address)),
            IpAddr::V6(address) => ipv6 = ipv6.or(Some(address)),
        }
    }

    // A router on this node passes the route on, and other hosts cannot use the address of the connection.
    if peering.is_on(node) {
        return OwnAddresses { ipv4, ipv6, link_local: None };
    }
    match peering.neighbor {
        Neighbor::Address(IpAddr::V4(_)) => OwnAddresses { ipv6, ..OwnAddresses::default() },
        Neighbor::Address(IpAddr::V6(_)) => OwnAddresses { ipv4, ..OwnAddresses::default() },
        Neighbor::LinkLocal { .. } | Neighbor::Interface(_) | Neighbor::DefaultGateway { .. } => {
            OwnAddresses { ipv4: if lacks_extended_next_hop { ipv4 } else { None }, ..OwnAddresses::default() }
        }
    }
}

fn bfd_setup(settings: &BfdSettings) -> Result<ironlb_bgp::bfd::Setup, String> {
    let interval = |length| bfd::Interval::try_from(length).map_err(|error| format!("BFD: {error}"));
    let hops = match settings.multihop_min_ttl {
        None => bfd::Hops::Single,
        Some(minimum_ttl) => bfd::Hops::Multi { minimum_ttl },
    };
    let multiplier = NonZeroU8::new(settings.detect_multiplier).ok_or("BFD: the detection multiplier must not be 0")?;

    let mut config = bfd::Config::single_hop(interval(settings.transmit_interval)?, multiplier);
    config.required_min_rx = interval(settings.receive_interval)?;
    config.hops = hops;
    Ok(ironlb_bgp::bfd::Setup { config })
}
