//! The JSON output. Fields may be added and never change their meaning. A part that the user may not read is null.

use ironlb_diagnose::Capacity;
use ironlb_model::{BgpConf, BgpPeer, Condition, Eip, Leader, Missing, NodeName, Part, Snapshot, SpeakerReport};
use serde_json::{Value, json};

use super::{Lacking, NodeState, Served, by_node, conf_problem, eip_usage, peer_problem, speaker_state};
use crate::cluster::Running;

pub(crate) fn render(snapshot: &Snapshot, running: &Running, leader: Option<&Leader>, missing: &[Missing]) -> Value {
    let lacks = |part| missing.iter().any(|missing| missing.part == part);
    let if_readable = |part, value: Value| if lacks(part) { Value::Null } else { value };

    let controller = running.controller.as_ref().map(|controller| {
        json!({
            "deployment": controller.deployment,
            "wanted": controller.wanted,
            "ready": controller.ready,
            "lease": leader.map(lease),
            "removeFirst": snapshot.openelb,
            "openElbAfterTakeOver": snapshot.late_openelb,
        })
    });

    let speakers = by_node(snapshot, !lacks(Part::Nodes)).map(|(name, state, report)| speaker(name, state, report));

    let others = snapshot.other_load_balancers.iter().map(|other| {
        json!({
            "name": other.product.name(),
            "object": other.object,
            "servesWithoutClass": other.serves_classless,
            "limit": other.product.limit(),
        })
    });

    json!({
        "controller": controller,
        "otherLoadBalancers": others.collect::<Vec<_>>(),
        "speakers": if_readable(Part::Speakers, speakers.collect()),
        "bgpConfs": if_readable(Part::BgpConfs, snapshot.bgp_confs.values().map(|conf| bgp_conf(snapshot, conf)).collect()),
        "bgpPeers": if_readable(Part::BgpPeers, snapshot.bgp_peers.values().map(|peer| bgp_peer(snapshot, peer)).collect()),
        "eips": if_readable(Part::Eips, eip_usage(snapshot, missing).iter().map(eip).collect()),
        "services": if_readable(Part::Services, services(&Served::of(snapshot, missing))),
        "leftOut": missing.iter().map(left_out).collect::<Vec<_>>(),
    })
}

fn services(served: &Served) -> Value {
    json!({
        "total": served.all,
        "withAddress": served.all - served.without_address.len(),
        "withoutAddress": served.without_address.iter().map(lacking).collect::<Vec<_>>(),
        "notAnnounced": served.not_announced.iter().map(lacking).collect::<Vec<_>>(),
    })
}

fn speaker(node: &NodeName, node_state: NodeState, report: Option<&SpeakerReport>) -> Value {
    json!({
        "node": node.to_string(),
        "nodeIs": node_state.as_str(),
        "speaker": speaker_state(report),
        "hears": report.map(|report| report.lans.iter().map(|(interface, lan)| json!({
            "interface": interface.to_string(), "speakers": lan.heard_count, "missing": lan.missing,
        })).collect::<Vec<_>>()),
        "answersFor": report.map(|report| report.owned_count),
        "advertises": report.map(|report| report.bgp.advertised_count),
        "conflicts": report.map(|report| report.conflicts.iter().map(|claim| json!({
            "vip": claim.vip.to_string(), "mac": claim.mac.to_string(),
        })).collect::<Vec<_>>()),
    })
}

fn bgp_conf(snapshot: &Snapshot, conf: &BgpConf) -> Value {
    json!({"name": conf.name, "problem": conf_problem(snapshot, conf).as_ref().map(condition)})
}

fn bgp_peer(snapshot: &Snapshot, peer: &BgpPeer) -> Value {
    let nodes = ironlb_diagnose::peer_nodes(snapshot, peer);
    let problem = peer_problem(snapshot, peer);
    json!({"name": peer.name, "nodes": nodes.count, "established": nodes.established, "problem": problem.as_ref().map(condition)})
}

fn lease(leader: &Leader) -> Value {
    json!({
        "holder": leader.holder,
        "lastsSeconds": leader.lasts.as_secs(),
        "renewedSecondsAgo": leader.renewed_ago.map(|ago| ago.as_secs()),
        "hasRunOut": leader.is_expired(),
    })
}

fn eip((eip, families): &(&Eip, Vec<Capacity>)) -> Value {
    let families = families.iter().map(|one| {
        json!({"family": one.family.to_string(), "used": one.used, "total": i64::try_from(one.size).unwrap_or(i64::MAX)})
    });
    json!({
        "name": eip.name.to_string(),
        "protocol": eip.protocols(),
        "used": eip.status.usage,
        "total": eip.status.pool_size,
        "families": families.collect::<Vec<_>>(),
        "conditions": eip.status.conditions.iter().map(condition).collect::<Vec<_>>(),
    })
}

fn lacking((service, condition): &Lacking) -> Value {
    json!({"service": service.to_string(), "reason": condition.reason, "message": condition.message})
}

pub(crate) fn condition(condition: &Condition) -> Value {
    json!({
        "type": condition.kind,
        "status": condition.status.as_str(),
        "reason": condition.reason,
        "message": condition.message,
    })
}

pub(crate) fn left_out(missing: &Missing) -> Value {
    json!({"permission": missing.part.permission(), "error": missing.error, "forbidden": missing.is_forbidden})
}
