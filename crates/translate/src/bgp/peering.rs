//! The spec of a BgpPeer.
//!
//! The patterns here skip the fields that have no effect. [`report_ignored_in_peer`] reports them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_api as api;
use ironlb_api::bgp_peer::{
    AddPaths, AddPathsConfig, AddPathsV1alpha1, AfiSafi, AfiSafiConfig, Bfd, EbgpMultihop, Family, MpGracefulRestart,
    MpGracefulRestartConfig, PasswordSecretRef, PeerConf, PeerConfigV1alpha1, Timers, TimersConfig, Transport,
    TtlSecurity,
};
use ironlb_model::{
    AsPathSettings, Asn, BGP_PORT, BfdSettings, Distance, FamilySettings, InterfaceName, IpFamily, IssueReason,
    Neighbor, Password, PeerAs, Peering, PrivateAs, SessionTimers,
};

use super::fields::{asn, read_graceful_restart, report_ignored_in_peer};
use crate::interface;
use crate::problems::{Problems, non_blank};
use crate::quote::quoted;

const DISCOVERY: &str = "spec.conf.neighborDiscovery";

/// The key in a Secret if the BgpPeer names none.
const PASSWORD_KEY: &str = "password";

/// Longest password in bytes: the kernel's limit for TCP MD5 (`TCP_MD5SIG_MAXKEYLEN`).
const MAX_PASSWORD: usize = 80;

/// Reads the spec. `None` if a session is impossible, or if it would lack a setting that the user relies on, such as a
/// password.
pub(super) fn peering(spec: &api::BgpPeerSpec, problems: &mut Problems) -> Option<Peering> {
    let api::BgpPeerSpec {
        conf,
        config,
        add_paths,
        ebgp_multihop,
        timers,
        transport,
        graceful_restart,
        afi_safis,
        node_selector,
        bfd,
        password_secret_ref,
        ttl_security,
        source_address,
        source_interface,
        using_port_forward: _,
    } = spec;
    let Transport { passive_mode, remote_port, mtu_discovery: _, remote_address: _, tcp_mss: _ } =
        transport.clone().unwrap_or_default();

    // All fields are read before the first `?`, so that the user sees all mistakes at once.
    let conf = read_conf(conf.as_ref(), config.as_ref(), problems);
    let neighbor = conf.neighbor.as_ref();
    let password = read_password(conf.auth_password.as_deref(), password_secret_ref.as_ref(), problems);
    let has_password = matches!(password, Ok(Some(_)));
    let passive = read_passive_mode(passive_mode, has_password, neighbor, problems);
    let afi_safis = afi_safis.as_deref().unwrap_or_default();
    let families = neighbor.map(|neighbor| read_families(afi_safis, add_paths.as_ref(), neighbor, problems));

    let has_source_address = non_blank(source_address.as_deref()).is_some();
    let source_address = read_source_address(source_address.as_deref(), neighbor, problems);
    let source_interface = read_source_interface(source_interface.as_deref(), has_source_address, neighbor, problems);

    let node_selector = problems.read_selector("spec.nodeSelector", node_selector.as_ref());
    let distance = read_distance(ebgp_multihop.as_ref(), ttl_security.as_ref(), problems);
    let timers = read_timers(timers.as_ref(), problems);
    let port = read_remote_port(remote_port, problems);
    let graceful_restart = read_graceful_restart("spec.gracefulRestart", graceful_restart.as_ref(), problems);
    let bfd = read_bfd(bfd.as_ref(), problems);
    let private = read_private_as(conf.remove_private_as.as_deref(), problems);
    report_ignored_in_peer(spec, problems);

    Some(Peering {
        neighbor: conf.neighbor?,
        asn: conf.peer_as?,
        local_asn: conf.local_asn,
        password: password.ok()?,
        admin_down: conf.admin_down,
        distance,
        timers,
        passive: passive.ok()?,
        port,
        graceful_restart,
        families: families.filter(|families| !families.is_empty())?,
        node_selector,
        bfd,
        source_address: source_address.ok()?,
        source_interface: source_interface.ok()?,
        as_path: AsPathSettings { private, replace_peer: conf.replace_peer_as },
    })
}

/// The kernel needs the router's address to check the password of a SYN, but a passive speaker learns the address of
/// an unnumbered peer only from an accepted connection.
fn read_passive_mode(
    given: Option<bool>,
    has_password: bool,
    neighbor: Option<&Neighbor>,
    problems: &mut Problems,
) -> Result<bool, Reported> {
    let is_passive = given.unwrap_or(false);
    if is_passive && has_password && matches!(neighbor, Some(Neighbor::Interface(_))) {
        problems.report_invalid(
            "spec.transport.passiveMode",
            "an unnumbered peer with a password cannot be passive: remove this field, or set spec.conf.neighborAddress \
             to the router's link-local address; until this is corrected, no session is started".to_owned(),
        );
        return Err(Reported);
    }
    Ok(is_passive)
}

/// As in OpenELB, 0 means the default.
fn read_remote_port(given: Option<i64>, problems: &mut Problems) -> u16 {
    let port = given.filter(|port| *port != 0);
    problems.read_number("spec.transport.remotePort", port, 1..=u16::MAX, "ironlb uses 179").unwrap_or(BGP_PORT)
}

/// `spec.conf`, merged with `spec.config` of v1alpha1.
struct Conf {
    neighbor: Option<Neighbor>,
    peer_as: Option<PeerAs>,
    local_asn: Option<Asn>,
    auth_password: Option<String>,
    remove_private_as: Option<String>,
    replace_peer_as: bool,
    admin_down: bool,
}

fn read_conf(conf: Option<&PeerConf>, old: Option<&PeerConfigV1alpha1>, problems: &mut Problems) -> Conf {
    let PeerConf {
        neighbor_address: address,
        neighbor_interface,
        neighbor_discovery,
        peer_as,
        dynamic_as,
        local_as,
        auth_password,
        remove_private_as,
        replace_peer_as,
        admin_down,
        peer_group: _,
        peer_type: _,
        route_flap_damping: _,
        send_community: _,
        vrf: _,
        allow_own_as: _,
        // Only people read it.
        description: _,
    } = conf.cloned().unwrap_or_default();
    let PeerConfigV1alpha1 { neighbor_address: old_address, peer_as: old_peer_as } = old.cloned().unwrap_or_default();

    problems.compare_spellings(
        "spec.conf.neighborAddress",
        address.as_ref(),
        "spec.config.neighborAddress",
        old_address.as_ref(),
    );
    problems.compare_spellings(
        "spec.conf.peerAs",
        peer_as.map(u32::from).as_ref(),
        "spec.config.peerAs",
        old_peer_as.map(u32::from).as_ref(),
    );

    let address = address.or(old_address);
    Conf {
        neighbor: read_neighbor(
            address.as_deref(),
            neighbor_interface.as_deref(),
            neighbor_discovery.as_deref(),
            problems,
        ),
        peer_as: read_peer_as(asn(peer_as.or(old_peer_as)), dynamic_as.as_deref(), problems),
        local_asn: asn(local_as),
        auth_password,
        remove_private_as,
        replace_peer_as: replace_peer_as.unwrap_or(false),
        admin_down: admin_down.unwrap_or(false),
    }
}

/// An issue already reports the error.
struct Reported;

fn read_peer_as(number: Option<Asn>, dynamic: Option<&str>, problems: &mut Problems) -> Option<PeerAs> {
    const DYNAMIC: &str = "spec.conf.dynamicAs";
    if let Some(number) = number {
        problems.report_no_effect(DYNAMIC, dynamic.is_some(), "spec.conf.peerAs overrides it; remove one of them");
        return Some(PeerAs::Number(number));
    }

    let Some(word) = dynamic else {
        problems
            .report_invalid("spec.conf.peerAs", "the peer's AS number is missing, so no session is started".to_owned());
        return None;
    };
    if word != "External" {
        problems.report_invalid(
            DYNAMIC,
            format!(
                "invalid value {}: expected External; until this is corrected, no session is started",
                quoted(word)
            ),
        );
        return None;
    }
    Some(PeerAs::External)
}

fn default_gateway(word: &str, interface: Option<InterfaceName>, problems: &mut Problems) -> Option<Neighbor> {
    let family = match word {
        "DefaultGateway" => IpFamily::V4,
        "DefaultGatewayV6" => IpFamily::V6,
        _ => {
            let message = format!(
                "invalid value {}: expected DefaultGateway or DefaultGatewayV6; \
                 until this is corrected, no session is started",
                quoted(word)
            );
            problems.report_invalid(DISCOVERY, message);
            return None;
        }
    };
    Some(Neighbor::DefaultGateway { family, interface })
}

/// An address takes precedence over discovery. An interface alone means an unnumbered session.
fn read_neighbor(
    address: Option<&str>,
    interface: Option<&str>,
    discovery: Option<&str>,
    problems: &mut Problems,
) -> Option<Neighbor> {
    const ADDRESS: &str = "spec.conf.neighborAddress";
    let interface = match non_blank(interface).map(interface::parse_short_name) {
        None => None,
        Some(Ok(name)) => Some(name),
        Some(Err(problem)) => {
            problems.report_invalid("spec.conf.neighborInterface", problem.to_string());
            return None;
        }
    };

    if non_blank(address).is_some() {
        let why = "spec.conf.neighborAddress overrides it; remove one of them";
        problems.report_no_effect(DISCOVERY, discovery.is_some(), why);
        let address = problems.read_address(ADDRESS, address, "no session is started")?;
        return neighbor_at(address, interface).map_err(|message| problems.report_invalid(ADDRESS, message)).ok();
    }
    if let Some(word) = discovery {
        return default_gateway(word, interface, problems);
    }
    if let Some(interface) = interface {
        return Some(Neighbor::Interface(interface));
    }

    problems.report_invalid(ADDRESS, "the peer's address is missing, so no session is started".to_owned());
    None
}

/// Fails if the address is not unicast, or if it is link-local and has no interface.
fn neighbor_at(address: IpAddr, interface: Option<InterfaceName>) -> Result<Neighbor, String> {
    if address.is_unspecified() || address.is_multicast() {
        return Err(format!("{address} is not a unicast address: use the address of the peer"));
    }
    match address {
        IpAddr::V6(address) if address.is_unicast_link_local() => match interface {
            Some(interface) => Ok(Neighbor::LinkLocal { address, interface }),
            None => Err(format!("{address} is link-local: set its interface in spec.conf.neighborInterface")),
        },
        _ => Ok(Neighbor::Address(address)),
    }
}

/// If the password cannot be read, there is no session: it must not run unprotected.
fn read_password(
    plain: Option<&str>,
    secret: Option<&PasswordSecretRef>,
    problems: &mut Problems,
) -> Result<Option<Password>, Reported> {
    let plain = plain.filter(|text| !text.is_empty());
    let Some(PasswordSecretRef { name, key }) = secret else {
        return read_plain_password(plain, problems);
    };

    let Some(name) = name.clone().filter(|name| !name.is_empty()) else {
        let message = "the name of the Secret is missing; until this is corrected, no session is started".to_owned();
        problems.report_invalid("spec.passwordSecretRef.name", message);
        return Err(Reported);
    };
    if plain.is_some() {
        let message = "spec.passwordSecretRef takes precedence: remove the plain text password".to_owned();
        problems.add("spec.conf.authPassword", IssueReason::Ignored, message);
    }

    let key = key.as_deref().filter(|key| !key.is_empty()).unwrap_or(PASSWORD_KEY);
    Ok(Some(Password::Secret { name, key: key.to_owned() }))
}

fn read_plain_password(plain: Option<&str>, problems: &mut Problems) -> Result<Option<Password>, Reported> {
    match plain {
        Some(text) if text.len() > MAX_PASSWORD => {
            let message = format!(
                "the password is {} bytes long, but the limit is {MAX_PASSWORD}; \
                 until this is corrected, no session is started",
                text.len()
            );
            problems.report_invalid("spec.conf.authPassword", message);
            Err(Reported)
        }
        Some(text) => {
            let message = "anyone with read access to BgpPeers can read this password: \
                           move it to a Secret and set spec.passwordSecretRef";
            problems.add("spec.conf.authPassword", IssueReason::ClearTextPassword, message.to_owned());
            Ok(Some(Password::Plain(text.to_owned())))
        }
        None => Ok(None),
    }
}

fn read_source_address(
    text: Option<&str>,
    neighbor: Option<&Neighbor>,
    problems: &mut Problems,
) -> Result<Option<IpAddr>, Reported> {
    const FIELD: &str = "spec.sourceAddress";
    if non_blank(text).is_none() {
        return Ok(None);
    }

    let own = problems.read_address(FIELD, text, "no session is started").ok_or(Reported)?;
    if let Some(peer @ (Neighbor::Address(_) | Neighbor::DefaultGateway { .. })) = neighbor
        && own.is_ipv4() != peer.is_ipv4()
    {
        problems.report_invalid(FIELD, format!("{own} cannot reach {peer}, which has a different IP family"));
        return Err(Reported);
    }
    Ok(Some(own))
}

fn read_source_interface(
    text: Option<&str>,
    has_source_address: bool,
    neighbor: Option<&Neighbor>,
    problems: &mut Problems,
) -> Result<Option<InterfaceName>, Reported> {
    const FIELD: &str = "spec.sourceInterface";
    let Some(text) = text else { return Ok(None) };
    if has_source_address {
        problems.report_no_effect(FIELD, true, "spec.sourceAddress overrides it; remove one of them");
        return Ok(None);
    }
    if matches!(neighbor, Some(Neighbor::LinkLocal { .. } | Neighbor::Interface(_))) {
        problems.report_no_effect(FIELD, true, "a link-local session uses spec.conf.neighborInterface instead");
        return Ok(None);
    }

    match interface::parse_name(text) {
        Ok(name) => Ok(Some(name)),
        // No packet of a LAN arrives on `lo`, but it is the usual place for a routed address.
        Err(interface::InterfaceError::Loopback) => Ok(Some(text.into())),
        Err(problem) => {
            problems.report_invalid(FIELD, format!("{problem}; until this is corrected, no session is started"));
            Err(Reported)
        }
    }
}

fn read_multihop_ttl(given: Option<&EbgpMultihop>, problems: &mut Problems) -> Option<u8> {
    let EbgpMultihop { enabled, multihop_ttl } = *given?;
    if enabled != Some(true) {
        return None;
    }
    let ttl = multihop_ttl.filter(|ttl| *ttl != 0);
    Some(problems.read_number("spec.ebgpMultihop.multihopTtl", ttl, 1..=u8::MAX, "ironlb uses 255").unwrap_or(u8::MAX))
}

fn read_distance(multihop: Option<&EbgpMultihop>, security: Option<&TtlSecurity>, problems: &mut Problems) -> Distance {
    let ttl = read_multihop_ttl(multihop, problems);
    let Some(&TtlSecurity { hops }) = security else {
        return ttl.map_or(Distance::Default, Distance::Ttl);
    };

    if ttl.is_some() {
        let message = "spec.ttlSecurity also sets the TTL and takes precedence: remove one of them".to_owned();
        problems.add("spec.ebgpMultihop", IssueReason::Ignored, message);
    }
    let hops =
        problems.read_number("spec.ttlSecurity.hops", hops, 1..=254, "ironlb uses 1 (a neighbor on the same link)");
    Distance::Security(hops.unwrap_or(1))
}

fn read_timers(given: Option<&Timers>, problems: &mut Problems) -> SessionTimers {
    const PATH: &str = "spec.timers.config";
    let default = SessionTimers::default();
    let Some(Timers { config: Some(config) }) = given else { return default };
    let TimersConfig { connect_retry, hold_time, keepalive_interval, minimum_advertisement_interval: _ } = config;
    let longest = u64::from(u16::MAX);

    // A keepalive interval is chosen for a certain hold time, so a shorter one could end the session.
    let is_configured = non_blank(hold_time.as_deref()).or(non_blank(keepalive_interval.as_deref())).is_some();
    let field = format!("{PATH}.holdTime");
    let mut hold_time = problems.read_seconds(&field, hold_time.as_deref(), 0..=longest, SessionTimers::RFC_HOLD_TIME);
    // RFC 4271 section 4.2: "The calculated value MUST be either zero or at least three seconds."
    if (1..3).contains(&hold_time.as_secs()) {
        let message =
            "the hold time must be 0 or at least 3 seconds; until this is corrected, ironlb uses 3".to_owned();
        problems.report_invalid(&field, message);
        hold_time = Duration::from_secs(3);
    }

    let field = format!("{PATH}.keepaliveInterval");
    let keepalive = problems.read_seconds(&field, keepalive_interval.as_deref(), 0..=longest, Duration::ZERO);
    SessionTimers {
        connect_retry: problems.read_seconds(
            &format!("{PATH}.connectRetry"),
            connect_retry.as_deref(),
            1..=longest,
            default.connect_retry,
        ),
        hold_time: is_configured.then_some(hold_time),
        keepalive: (!keepalive.is_zero()).then_some(keepalive),
    }
}

fn read_families(
    listed: &[AfiSafi],
    old_add_paths: Option<&AddPathsV1alpha1>,
    neighbor: &Neighbor,
    problems: &mut Problems,
) -> BTreeMap<IpFamily, FamilySettings> {
    if listed.is_empty() {
        let AddPathsV1alpha1 { send_max } = old_add_paths.cloned().unwrap_or_default();
        let mut settings = FamilySettings::UNLISTED;
        if let Some(send_max) = read_send_max("spec.addPaths.sendMax", send_max, problems) {
            settings.add_path_send = send_max;
        }
        return neighbor.families().into_iter().map(|family| (family, settings)).collect();
    }

    let mut read = BTreeMap::new();
    for (index, AfiSafi { config, add_paths, mp_graceful_restart }) in listed.iter().enumerate() {
        let path = format!("spec.afiSafis[{index}]");
        let settings = FamilySettings {
            add_path_send: read_add_paths(&path, add_paths.as_ref(), problems).unwrap_or(0),
            without_restart: is_restart_disabled(mp_graceful_restart.as_ref()),
        };
        match families_of_entry(config.as_ref(), neighbor) {
            Ok(families) => read.extend(families.into_iter().map(|family| (family, settings))),
            Err(message) => problems.add(&format!("{path}.config.family"), IssueReason::Ignored, message),
        }
    }

    if read.is_empty() {
        let message = "none of the families is supported, so no session is started".to_owned();
        problems.report_invalid("spec.afiSafis", message);
    }
    read
}

/// The families that an entry of `afiSafis` stands for. Fails if ironlb does not support the family.
fn families_of_entry(config: Option<&AfiSafiConfig>, neighbor: &Neighbor) -> Result<BTreeSet<IpFamily>, String> {
    let AfiSafiConfig { family, enabled: _ } = config.cloned().unwrap_or_default();
    let Family { afi, safi } = family.unwrap_or_default();
    match (afi.as_deref().unwrap_or_default(), safi.as_deref().unwrap_or("SAFI_UNICAST")) {
        ("", _) => Ok(neighbor.families()),
        ("AFI_IP", "SAFI_UNICAST" | "") => Ok([IpFamily::V4].into()),
        ("AFI_IP6", "SAFI_UNICAST" | "") => Ok([IpFamily::V6].into()),
        (afi, safi) => Err(format!(
            "{} with {} is not supported: expected AFI_IP or AFI_IP6 with SAFI_UNICAST",
            quoted(afi),
            quoted(safi)
        )),
    }
}

fn read_add_paths(path: &str, given: Option<&AddPaths>, problems: &mut Problems) -> Option<u8> {
    let AddPaths { config } = given?;
    let AddPathsConfig { send_max, receive: _ } = config.as_ref()?;
    read_send_max(&format!("{path}.addPaths.config.sendMax"), *send_max, problems)
}

fn is_restart_disabled(given: Option<&MpGracefulRestart>) -> bool {
    matches!(given, Some(MpGracefulRestart { config: Some(MpGracefulRestartConfig { enabled: Some(false) }) }))
}

fn read_private_as(word: Option<&str>, problems: &mut Problems) -> PrivateAs {
    const FIELD: &str = "spec.conf.removePrivateAs";
    let word = word.unwrap_or_default().trim();
    match word.to_ascii_uppercase().as_str() {
        "" | "NONE" => PrivateAs::Keep,
        "ALL" => PrivateAs::Remove,
        "REPLACE" => PrivateAs::Replace,
        _ => {
            // The user wants to hide private numbers, so an unknown word removes them.
            let message = format!(
                "invalid value {}: expected NONE, ALL or REPLACE; until this is corrected, ironlb uses ALL",
                quoted(word)
            );
            problems.report_invalid(FIELD, message);
            PrivateAs::Remove
        }
    }
}

fn read_send_max(field: &str, given: Option<i64>, problems: &mut Problems) -> Option<u8> {
    problems.read_number(field, given, 0..=u8::MAX, "ADD-PATH is not offered")
}

fn read_bfd_interval(field: &str, milliseconds: Option<i64>, problems: &mut Problems) -> Duration {
    /// The default of most routers: 300 ms, three times.
    const DEFAULT: u64 = 300;
    /// The longest interval. Chosen: with a longer one, BGP's hold time finds a failure first.
    const LONGEST: u64 = 60_000;
    let read = problems.read_number(field, milliseconds, 1..=LONGEST, &format!("ironlb uses {DEFAULT} ms"));
    Duration::from_millis(read.unwrap_or(DEFAULT))
}

fn read_bfd(given: Option<&Bfd>, problems: &mut Problems) -> Option<BfdSettings> {
    /// The default of FRR.
    const MIN_TTL: u8 = 254;
    let Bfd {
        enabled,
        receive_interval_milliseconds: receive,
        transmit_interval_milliseconds: transmit,
        detect_multiplier,
        multihop,
        minimum_ttl,
        strict,
    } = *given?;
    problems.report_no_effect("spec.bfd", enabled.is_none(), "set spec.bfd.enabled: true");
    if enabled != Some(true) {
        return None;
    }

    let receive_interval = read_bfd_interval("spec.bfd.receiveIntervalMilliseconds", receive, problems);
    let transmit_interval = read_bfd_interval("spec.bfd.transmitIntervalMilliseconds", transmit, problems);
    let multiplier = problems.read_number("spec.bfd.detectMultiplier", detect_multiplier, 1..=u8::MAX, "ironlb uses 3");
    let ttl = problems.read_number("spec.bfd.minimumTtl", minimum_ttl, 1..=u8::MAX, &format!("ironlb uses {MIN_TTL}"));
    Some(BfdSettings {
        receive_interval,
        transmit_interval,
        detect_multiplier: multiplier.unwrap_or(3),
        multihop_min_ttl: multihop.unwrap_or(false).then_some(ttl.unwrap_or(MIN_TTL)),
        strict: strict.unwrap_or(false),
    })
}

#[cfg(test)]
mod tests;
