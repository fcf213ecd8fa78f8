//! The spec of a BgpPeer.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_api as api;
use ironlb_model::{
    AsPathSettings, Asn, BGP_PORT, BfdSettings, Distance, FamilySettings, InterfaceName, IpFamily, IssueReason,
    Neighbor, Password, PeerAs, Peering, PrivateAs, SessionTimers,
};

use super::fields::{asn, graceful_restart, ignored_in_peer};
use crate::interface;
use crate::problems::Problems;
use crate::quote::quoted;

const DISCOVERY: &str = "spec.conf.neighborDiscovery";

/// The key in a Secret if the BgpPeer names none.
const PASSWORD_KEY: &str = "password";

/// Longest password in bytes: the kernel's limit for TCP MD5 (`TCP_MD5SIG_MAXKEYLEN`).
const MAX_PASSWORD: usize = 80;

/// Reads the spec. `None` if a session is impossible, or if it would lack a setting that the user relies on, such as a password.
pub(super) fn peering(spec: &api::BgpPeerSpec, problems: &mut Problems) -> Option<Peering> {
    let (new, old) = (spec.conf.as_ref(), spec.config.as_ref());
    let (address, old_address) =
        (new.and_then(|c| c.neighbor_address.as_ref()), old.and_then(|c| c.neighbor_address.as_ref()));
    let (number, old_number) = (new.and_then(|c| c.peer_as), old.and_then(|c| c.peer_as));
    problems.compare("spec.conf.neighborAddress", address, "spec.config.neighborAddress", old_address);
    problems.compare(
        "spec.conf.peerAs",
        number.map(|asn| asn.0).as_ref(),
        "spec.config.peerAs",
        old_number.map(|asn| asn.0).as_ref(),
    );
    let neighbor = neighbor(
        address.or(old_address).map(String::as_str),
        new.and_then(|c| c.neighbor_interface.as_deref()),
        new.and_then(|c| c.neighbor_discovery.as_deref()),
        problems,
    );
    let peer_as = peer_as(asn(number.or(old_number)), new.and_then(|c| c.dynamic_as.as_deref()), problems);
    let password = password(spec, problems);
    let families = neighbor.as_ref().map(|neighbor| families(spec, neighbor, problems));
    let source_address = source_address(spec.source_address.as_deref(), neighbor.as_ref(), problems);
    let source_interface = source_interface(spec, neighbor.as_ref(), problems);
    let node_selector = problems.selector("spec.nodeSelector", spec.node_selector.as_ref());
    let (distance, timers) = (distance(spec, problems), timers(spec.timers.as_ref(), problems));
    let transport = spec.transport.as_ref();
    let port = transport.and_then(|t| t.remote_port).filter(|port| *port != 0);
    let port = problems.number("spec.transport.remotePort", port, 1..=u16::MAX, "ironlb uses 179").unwrap_or(BGP_PORT);
    let graceful_restart = graceful_restart("spec.gracefulRestart", spec.graceful_restart.as_ref(), problems);
    let bfd = bfd(spec.bfd.as_ref(), problems);
    let as_path = as_path(new, problems);
    ignored_in_peer(spec, problems);
    Some(Peering {
        neighbor: neighbor?,
        asn: peer_as?,
        local_asn: new.and_then(|conf| asn(conf.local_as)),
        password: password.ok()?,
        admin_down: new.and_then(|conf| conf.admin_down).unwrap_or(false),
        distance,
        timers,
        passive: transport.and_then(|t| t.passive_mode).unwrap_or(false),
        port,
        graceful_restart,
        families: families.filter(|families| !families.is_empty())?,
        node_selector,
        bfd,
        source_address: source_address.ok()?,
        source_interface: source_interface.ok()?,
        as_path,
    })
}

/// An issue already reports the error.
struct Reported;

fn peer_as(number: Option<Asn>, dynamic: Option<&str>, problems: &mut Problems) -> Option<PeerAs> {
    const DYNAMIC: &str = "spec.conf.dynamicAs";
    if let Some(number) = number {
        problems.without_effect(DYNAMIC, dynamic.is_some(), "spec.conf.peerAs overrides it; remove one of them");
        return Some(PeerAs::Number(number));
    }
    let Some(word) = dynamic else {
        problems
            .invalid("spec.conf.peerAs", "the peer's AS number is missing; without it there is no session".to_owned());
        return None;
    };
    if word != "External" {
        problems
            .invalid(DYNAMIC, format!("{} is not External; until this is corrected there is no session", quoted(word)));
        return None;
    }
    Some(PeerAs::External)
}

fn default_gateway(word: &str, interface: Option<InterfaceName>, problems: &mut Problems) -> Option<Neighbor> {
    let family = match word {
        "DefaultGateway" => IpFamily::V4,
        "DefaultGatewayV6" => IpFamily::V6,
        _ => {
            let message =
                format!("{} is neither DefaultGateway nor DefaultGatewayV6, so there is no session", quoted(word));
            problems.invalid(DISCOVERY, message);
            return None;
        }
    };
    Some(Neighbor::DefaultGateway { family, interface })
}

fn neighbor(
    address: Option<&str>,
    interface: Option<&str>,
    discovery: Option<&str>,
    problems: &mut Problems,
) -> Option<Neighbor> {
    const ADDRESS: &str = "spec.conf.neighborAddress";
    let interface = match interface.map(str::trim).filter(|name| !name.is_empty()).map(interface::parse_short_name) {
        None => None,
        Some(Ok(name)) => Some(name),
        Some(Err(problem)) => {
            problems.invalid("spec.conf.neighborInterface", problem.to_string());
            return None;
        }
    };
    let given = address.is_some_and(|text| !text.trim().is_empty());
    if !given && let Some(word) = discovery {
        return default_gateway(word, interface, problems);
    }
    problems.without_effect(
        DISCOVERY,
        discovery.is_some(),
        "spec.conf.neighborAddress overrides it; remove one of them",
    );
    match (problems.address(ADDRESS, address, "there is no session"), interface) {
        (Some(IpAddr::V6(address)), Some(interface)) if address.is_unicast_link_local() => {
            Some(Neighbor::LinkLocal { address, interface })
        }
        (Some(IpAddr::V6(address)), None) if address.is_unicast_link_local() => {
            let message = format!("{address} is link-local: name its interface in spec.conf.neighborInterface");
            problems.invalid(ADDRESS, message);
            None
        }
        (Some(address), _) if address.is_unspecified() || address.is_multicast() => {
            problems.invalid(ADDRESS, format!("{address} is not the address of a host: write the address of the peer"));
            None
        }
        (Some(address), _) => Some(Neighbor::Address(address)),
        (None, Some(interface)) if !given => Some(Neighbor::Interface(interface)),
        (None, _) => {
            if !given {
                problems.invalid(ADDRESS, "the peer's address is missing; without it there is no session".to_owned());
            }
            None
        }
    }
}

/// If the password cannot be read, there is no session: it must not run unprotected.
fn password(spec: &api::BgpPeerSpec, problems: &mut Problems) -> Result<Option<Password>, Reported> {
    let plain = spec.conf.as_ref().and_then(|conf| conf.auth_password.as_deref()).filter(|text| !text.is_empty());
    if let Some(reference) = &spec.password_secret_ref {
        let Some(name) = reference.name.clone().filter(|name| !name.is_empty()) else {
            let message = "name the Secret; until this is corrected there is no session".to_owned();
            problems.invalid("spec.passwordSecretRef.name", message);
            return Err(Reported);
        };
        if plain.is_some() {
            let message = "ironlb uses spec.passwordSecretRef: remove the clear text".to_owned();
            problems.add("spec.conf.authPassword", IssueReason::Ignored, message);
        }
        let key = reference.key.clone().filter(|key| !key.is_empty());
        return Ok(Some(Password::Secret { name, key: key.unwrap_or_else(|| PASSWORD_KEY.to_owned()) }));
    }
    match plain {
        Some(text) if text.len() > MAX_PASSWORD => {
            let message = format!(
                "it has {} bytes, and the limit is {MAX_PASSWORD}; until this is corrected there is no session",
                text.len()
            );
            problems.invalid("spec.conf.authPassword", message);
            Err(Reported)
        }
        Some(text) => {
            let message = "every user with read access to BgpPeers can read this password: put the password into a Secret and name the \
                        Secret in spec.passwordSecretRef";
            problems.add("spec.conf.authPassword", IssueReason::ClearTextPassword, message.to_owned());
            Ok(Some(Password::Plain(text.to_owned())))
        }
        None => Ok(None),
    }
}

fn source_address(
    text: Option<&str>,
    neighbor: Option<&Neighbor>,
    problems: &mut Problems,
) -> Result<Option<IpAddr>, Reported> {
    const FIELD: &str = "spec.sourceAddress";
    let given = text.is_some_and(|text| !text.trim().is_empty());
    let address = problems.address(FIELD, text, "there is no session");
    if given && address.is_none() {
        return Err(Reported);
    }
    if let (Some(own), Some(peer @ (Neighbor::Address(_) | Neighbor::DefaultGateway { .. }))) = (address, neighbor)
        && own.is_ipv4() != peer.is_ipv4()
    {
        problems.invalid(FIELD, format!("{own} cannot reach {peer}, which is of the other family"));
        return Err(Reported);
    }
    Ok(address)
}

fn source_interface(
    spec: &api::BgpPeerSpec,
    neighbor: Option<&Neighbor>,
    problems: &mut Problems,
) -> Result<Option<InterfaceName>, Reported> {
    const FIELD: &str = "spec.sourceInterface";
    let Some(text) = &spec.source_interface else { return Ok(None) };
    if spec.source_address.as_ref().is_some_and(|address| !address.trim().is_empty()) {
        problems.without_effect(FIELD, true, "spec.sourceAddress overrides it; remove one of them");
        return Ok(None);
    }
    if matches!(neighbor, Some(Neighbor::LinkLocal { .. } | Neighbor::Interface(_))) {
        problems.without_effect(FIELD, true, "a link-local session uses spec.conf.neighborInterface; remove it");
        return Ok(None);
    }
    match interface::parse_name(text) {
        Ok(name) => Ok(Some(name)),
        // No packet of a LAN arrives on `lo`, but it is the usual place for a routed address.
        Err(interface::InterfaceError::Loopback) => Ok(Some(text.as_str().into())),
        Err(problem) => {
            problems.invalid(FIELD, format!("{problem}; until this is corrected there is no session"));
            Err(Reported)
        }
    }
}

fn distance(spec: &api::BgpPeerSpec, problems: &mut Problems) -> Distance {
    let multihop = spec.ebgp_multihop.as_ref().filter(|multihop| multihop.enabled == Some(true));
    let ttl = multihop.map(|multihop| {
        let ttl = multihop.multihop_ttl.filter(|ttl| *ttl != 0);
        problems.number("spec.ebgpMultihop.multihopTtl", ttl, 1..=u8::MAX, "ironlb uses 255").unwrap_or(u8::MAX)
    });
    let Some(security) = &spec.ttl_security else {
        return ttl.map_or(Distance::Default, Distance::Ttl);
    };
    if ttl.is_some() {
        let message = "ironlb uses spec.ttlSecurity, which also sets the TTL: remove one of them".to_owned();
        problems.add("spec.ebgpMultihop", IssueReason::Ignored, message);
    }
    let hops =
        problems.number("spec.ttlSecurity.hops", security.hops, 1..=254, "ironlb uses 1 (a neighbor on the same link)");
    Distance::Security(hops.unwrap_or(1))
}

fn timers(given: Option<&api::bgp_peer::Timers>, problems: &mut Problems) -> SessionTimers {
    const PATH: &str = "spec.timers.config";
    let default = SessionTimers::default();
    let Some(given) = given.and_then(|timers| timers.config.as_ref()) else { return default };
    let longest = u64::from(u16::MAX);
    let mut hold_time =
        problems.seconds(&format!("{PATH}.holdTime"), given.hold_time.as_deref(), 0..=longest, default.hold_time);
    // RFC 4271 section 4.2: "The calculated value MUST be either zero or at least three seconds."
    if (1..3).contains(&hold_time.as_secs()) {
        let message = "a hold time is 0 or at least 3 seconds; until this is corrected, ironlb uses 3".to_owned();
        problems.invalid(&format!("{PATH}.holdTime"), message);
        hold_time = Duration::from_secs(3);
    }
    let field = format!("{PATH}.keepaliveInterval");
    let keepalive = problems.seconds(&field, given.keepalive_interval.as_deref(), 0..=longest, Duration::ZERO);
    SessionTimers {
        connect_retry: problems.seconds(
            &format!("{PATH}.connectRetry"),
            given.connect_retry.as_deref(),
            1..=longest,
            default.connect_retry,
        ),
        hold_time,
        keepalive: (!keepalive.is_zero()).then_some(keepalive),
    }
}

fn families(
    spec: &api::BgpPeerSpec,
    neighbor: &Neighbor,
    problems: &mut Problems,
) -> BTreeMap<IpFamily, FamilySettings> {
    let own = neighbor.families();
    let listed = spec.afi_safis.as_deref().unwrap_or_default();
    if listed.is_empty() {
        let old = spec.add_paths.as_ref().and_then(|paths| paths.send_max);
        let mut settings = FamilySettings::UNLISTED;
        if let Some(send_max) = send_max("spec.addPaths.sendMax", old, problems) {
            settings.add_path_send = send_max;
        }
        return own.into_iter().map(|family| (family, settings)).collect();
    }
    let mut read = BTreeMap::new();
    for (index, entry) in listed.iter().enumerate() {
        let path = format!("spec.afiSafis[{index}]");
        let paths = entry.add_paths.as_ref().and_then(|paths| paths.config.as_ref()).and_then(|c| c.send_max);
        let add_path_send = send_max(&format!("{path}.addPaths.config.sendMax"), paths, problems).unwrap_or(0);
        let family = entry.config.as_ref().and_then(|config| config.family.as_ref());
        let named = family.map(|family| (family.afi.as_deref(), family.safi.as_deref().unwrap_or("SAFI_UNICAST")));
        let families = match named {
            None | Some((None | Some(""), _)) => own.clone(),
            Some((Some("AFI_IP"), "SAFI_UNICAST" | "")) => [IpFamily::V4].into(),
            Some((Some("AFI_IP6"), "SAFI_UNICAST" | "")) => [IpFamily::V6].into(),
            Some((Some(afi), safi)) => {
                let message = format!(
                    "{} with {} is not served: write AFI_IP or AFI_IP6 with SAFI_UNICAST",
                    quoted(afi),
                    quoted(safi)
                );
                problems.add(&format!("{path}.config.family"), IssueReason::Ignored, message);
                continue;
            }
        };
        let restart = entry.mp_graceful_restart.as_ref().and_then(|restart| restart.config.as_ref());
        let without_restart = restart.is_some_and(|config| config.enabled == Some(false));
        read.extend(families.into_iter().map(|family| (family, FamilySettings { add_path_send, without_restart })));
    }
    if read.is_empty() {
        let message = "none of the families is served; without one there is no session".to_owned();
        problems.invalid("spec.afiSafis", message);
    }
    read
}

/// Changes to the AS paths of routes to external peers.
fn as_path(conf: Option<&api::bgp_peer::PeerConf>, problems: &mut Problems) -> AsPathSettings {
    const FIELD: &str = "spec.conf.removePrivateAs";
    let Some(conf) = conf else { return AsPathSettings::default() };
    let word = conf.remove_private_as.as_deref().map(str::trim).unwrap_or_default();
    let private = match word.to_ascii_uppercase().as_str() {
        "" | "NONE" => PrivateAs::Keep,
        "ALL" => PrivateAs::Remove,
        "REPLACE" => PrivateAs::Replace,
        _ => {
            // The user wants to hide private numbers, so an unknown word removes them.
            let message =
                format!("{} is none of NONE, ALL, REPLACE; until this is corrected, ironlb uses ALL", quoted(word));
            problems.invalid(FIELD, message);
            PrivateAs::Remove
        }
    };
    AsPathSettings { private, replace_peer: conf.replace_peer_as.unwrap_or(false) }
}

fn send_max(field: &str, given: Option<i64>, problems: &mut Problems) -> Option<u8> {
    problems.number(field, given, 0..=u8::MAX, "ADD-PATH is not offered")
}

fn bfd(given: Option<&api::bgp_peer::Bfd>, problems: &mut Problems) -> Option<BfdSettings> {
    /// The default of most routers: 300 ms, three times.
    const INTERVAL: u64 = 300;
    /// The longest interval. Chosen: with a longer one, BGP's hold time finds a failure first.
    const LONGEST: u64 = 60_000;
    /// The default of FRR.
    const MIN_TTL: u8 = 254;
    problems.without_effect("spec.bfd", given?.enabled.is_none(), "set spec.bfd.enabled: true");
    let given = given.filter(|bfd| bfd.enabled == Some(true))?;
    let mut interval = |field: &str, number: Option<i64>| {
        let read = problems.number(field, number, 1..=LONGEST, &format!("ironlb uses {INTERVAL} ms"));
        Duration::from_millis(read.unwrap_or(INTERVAL))
    };
    let receive_interval = interval("spec.bfd.receiveIntervalMilliseconds", given.receive_interval_milliseconds);
    let transmit_interval = interval("spec.bfd.transmitIntervalMilliseconds", given.transmit_interval_milliseconds);
    let multiplier =
        problems.number("spec.bfd.detectMultiplier", given.detect_multiplier, 1..=u8::MAX, "ironlb uses 3");
    let ttl = problems.number("spec.bfd.minimumTtl", given.minimum_ttl, 1..=u8::MAX, &format!("ironlb uses {MIN_TTL}"));
    Some(BfdSettings {
        receive_interval,
        transmit_interval,
        detect_multiplier: multiplier.unwrap_or(3),
        multihop_min_ttl: given.multihop.unwrap_or(false).then_some(ttl.unwrap_or(MIN_TTL)),
        strict: given.strict.unwrap_or(false),
    })
}

#[cfg(test)]
mod tests;
