//! Fields that several BGP objects have, and fields that have no effect in ironlb.

use std::time::Duration;

use ironlb_api as api;
use ironlb_api::bgp_peer::{AfiSafi, PeerConf, Transport};
use ironlb_model::{Asn, GracefulRestart};

use crate::problems::{Problems, non_blank, parse_seconds};

/// Reads `gracefulRestart`. `None` if it is not enabled.
pub(super) fn read_graceful_restart(
    field: &str,
    given: Option<&api::GracefulRestart>,
    problems: &mut Problems,
) -> Option<GracefulRestart> {
    // RFC 4724 section 3: the restart time is a field of 12 bits.
    const MAX_RESTART_TIME: u16 = 4095;
    let given = given?;
    let api::GracefulRestart {
        enabled,
        restart_time,
        helper_only,
        notification_enabled,
        // `report_ignored_in_graceful_restart` reports these.
        deferral_time: _,
        stale_routes_time: _,
        peer_restart_time: _,
        longlived_enabled: _,
        peer_restarting: _,
        local_restarting: _,
        mode: _,
    } = *given;
    if enabled != Some(true) {
        return None;
    }
    report_ignored_in_graceful_restart(field, given, problems);

    let path = format!("{field}.restartTime");
    let time = restart_time.filter(|time| *time != 0);
    let time =
        problems.read_number(&path, time, 1..=MAX_RESTART_TIME, &format!("ironlb uses {DEFAULT_RESTART_TIME} s"));
    Some(GracefulRestart {
        restart_time: Duration::from_secs(time.unwrap_or(DEFAULT_RESTART_TIME).into()),
        helper_only: helper_only.unwrap_or(false),
        notification: notification_enabled.unwrap_or(false),
    })
}

/// How long a peer keeps our routes, in seconds. Chosen: a kubelet restarts a speaker within a few seconds, or within
/// 30 s if it must fetch the image.
const DEFAULT_RESTART_TIME: u16 = 30;

/// The AS number. As in OpenELB, 0 means none.
pub(crate) fn asn(given: Option<api::Asn>) -> Option<Asn> {
    given.and_then(|given| Asn::new(given.0))
}

/// The reason why fields about received routes have no effect.
pub(super) const NOTHING_IS_IMPORTED: &str = "ironlb counts the routes that it receives, but does not use them";

/// Reports the fields of a BgpPeer that have no effect.
pub(super) fn report_ignored_in_peer(spec: &api::BgpPeerSpec, problems: &mut Problems) {
    let is_set = spec.using_port_forward == Some(true);
    problems.report_no_effect(
        "spec.usingPortForward",
        is_set,
        "set spec.listenPort of the BgpConf to the port that routers connect to",
    );

    if let Some(conf) = &spec.conf {
        report_ignored_in_peer_conf(conf, problems);
    }
    if let Some(transport) = &spec.transport {
        report_ignored_in_transport(transport, problems);
    }

    let timers = spec.timers.as_ref().and_then(|timers| timers.config.as_ref());
    let interval = non_blank(timers.and_then(|timers| timers.minimum_advertisement_interval.as_deref()));
    problems.report_no_effect(
        "spec.timers.config.minimumAdvertisementInterval",
        interval.is_some_and(|text| parse_seconds(text) != Some(0)),
        "ironlb sends each change immediately, so that routers stop using a failed node without delay",
    );

    for (index, entry) in spec.afi_safis.iter().flatten().enumerate() {
        report_ignored_in_family(&format!("spec.afiSafis[{index}]"), entry, problems);
    }
}

fn report_ignored_in_family(path: &str, entry: &AfiSafi, problems: &mut Problems) {
    let is_off = entry.config.as_ref().is_some_and(|config| config.enabled == Some(false));
    let why = "every listed family is enabled: remove the family from the list";
    problems.report_no_effect(&format!("{path}.config.enabled"), is_off, why);

    let add_paths = entry.add_paths.as_ref().and_then(|paths| paths.config.as_ref());
    let receives = add_paths.is_some_and(|config| config.receive == Some(true));
    problems.report_no_effect(&format!("{path}.addPaths.config.receive"), receives, NOTHING_IS_IMPORTED);
}

fn report_ignored_in_peer_conf(conf: &PeerConf, problems: &mut Problems) {
    for (field, is_set, why) in [
        (
            "peerGroup",
            has_text(conf.peer_group.as_deref()),
            "ironlb does not support peer groups: copy the group's settings into this BgpPeer",
        ),
        ("vrf", has_text(conf.vrf.as_deref()), "ironlb does not support VRFs"),
        ("peerType", is_nonzero(conf.peer_type), "a peer is internal if it has the local AS number"),
        ("routeFlapDamping", conf.route_flap_damping == Some(true), NOTHING_IS_IMPORTED),
        ("sendCommunity", is_nonzero(conf.send_community), "communities are always sent"),
        ("allowOwnAs", is_nonzero(conf.allow_own_as), NOTHING_IS_IMPORTED),
    ] {
        problems.report_no_effect(&format!("spec.conf.{field}"), is_set, why);
    }
}

fn report_ignored_in_transport(transport: &Transport, problems: &mut Problems) {
    for (field, is_set, why) in [
        (
            "mtuDiscovery",
            transport.mtu_discovery == Some(true),
            "the kernel setting net.ipv4.ip_no_pmtu_disc controls path MTU discovery",
        ),
        ("remoteAddress", has_text(transport.remote_address.as_deref()), "ironlb uses spec.conf.neighborAddress"),
        ("tcpMss", is_nonzero(transport.tcp_mss), "the kernel determines the MSS automatically"),
    ] {
        problems.report_no_effect(&format!("spec.transport.{field}"), is_set, why);
    }
}

/// Reports the fields of an enabled `gracefulRestart` that have no effect.
pub(super) fn report_ignored_in_graceful_restart(field: &str, given: &api::GracefulRestart, problems: &mut Problems) {
    const A_STATE: &str = "it is a read-only status field";
    for (name, is_set, why) in [
        (
            "deferralTime",
            is_nonzero(given.deferral_time),
            "ironlb does not use received routes, so it does not wait for them",
        ),
        (
            "staleRoutesTime",
            is_nonzero(given.stale_routes_time),
            "ironlb does not keep received routes; restartTime sets how long the router keeps ironlb's routes",
        ),
        ("peerRestartTime", is_nonzero(given.peer_restart_time), "the router sends this value"),
        (
            "longlivedEnabled",
            given.longlived_enabled == Some(true),
            "ironlb negotiates graceful restart without the long-lived extension",
        ),
        ("peerRestarting", given.peer_restarting == Some(true), A_STATE),
        ("localRestarting", given.local_restarting == Some(true), A_STATE),
        ("mode", has_text(given.mode.as_deref()), "set helperOnly and notificationEnabled instead"),
    ] {
        problems.report_no_effect(&format!("{field}.{name}"), is_set, why);
    }
}

fn has_text(text: Option<&str>) -> bool {
    non_blank(text).is_some()
}

fn is_nonzero(number: Option<i64>) -> bool {
    number.is_some_and(|number| number != 0)
}
