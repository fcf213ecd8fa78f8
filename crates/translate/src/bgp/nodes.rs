//! Reads the nodes in the statuses of BgpConf and BgpPeer, so that the controller sees whether a write is due.

use std::str::FromStr;

use ironlb_api as api;
use ironlb_model::{Asn, ConfNodes, NodeSession, PeerNodes, WallTime};
use k8s_openapi::jiff::Timestamp;

use crate::speaker::{count, identity};

pub(super) fn of_conf(status: &api::BgpConfStatus) -> ConfNodes {
    let entries = status.nodes_conf_status.iter().flatten();
    let listed = entries.map(|(node, entry)| (node.as_str().into(), identity(entry.asn, entry.router_id.as_deref())));
    ConfNodes { count: count(status.nodes_count), listed: listed.collect() }
}

pub(super) fn of_peer(status: &api::BgpPeerStatus) -> PeerNodes {
    let entries = status.nodes_peer_status.iter().flatten();
    PeerNodes {
        count: count(status.nodes_count),
        established: count(status.established_count),
        listed: entries.map(|(node, entry)| (node.as_str().into(), session(entry))).collect(),
    }
}

fn session(entry: &api::NodePeerStatus) -> NodeSession {
    let state = entry.peer_state.clone().unwrap_or_default();
    let timers = entry.timers_state.clone().unwrap_or_default();
    NodeSession {
        neighbor: state.neighbor_address,
        state: state.session_state.unwrap_or_default(),
        is_admin_down: state.admin_state.is_some(),
        is_external: state.peer_type.is_some(),
        local_asn: state.local_as.and_then(|asn| Asn::new(asn.0)),
        peer_asn: state.peer_as.and_then(|asn| Asn::new(asn.0)),
        router_id: parse(state.router_id),
        flaps: state.flops.unwrap_or(0),
        connect_retry_seconds: parse(timers.connect_retry),
        hold_seconds: parse(timers.hold_time),
        negotiated_hold_seconds: parse(timers.negotiated_hold_time),
        keepalive_seconds: parse(timers.keepalive_interval),
        established_at: parse_time(timers.uptime),
        ended_at: parse_time(timers.downtime),
    }
}

fn parse<T: FromStr>(text: Option<String>) -> Option<T> {
    text?.parse().ok()
}

fn parse_time(text: Option<String>) -> Option<WallTime> {
    Some(WallTime(parse::<Timestamp>(text)?.as_second()))
}
