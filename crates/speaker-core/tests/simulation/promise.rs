//! What must hold in a cluster with faults, and how long it may be broken. These times are shorter than the promise to
//! users in `docs/design/combined-failures.md`, which `recovery.rs` checks.

use std::net::IpAddr;

use ironlb_announce::FullSnapshot;
use ironlb_model::{IpFamily, Service, TrafficPolicy};

use crate::cluster::{CLUSTER, Cluster, FRONT, Lan, lan_of};
use crate::network::GATEWAY;
use crate::site;

/// The limits are in milliseconds, with room for a second fault.
const AT_ONCE: u64 = 6_000;
/// A single witness that is not heard waits for 11 s.
const UNHEARD: u64 = 12_000;
/// Such a witness still counts the failed node as a candidate. So it may be only the last resort, if the vip is shared
/// or the witness is drained, and waits 2 s more.
const UNHEARD_AND_LAST_RESORT: u64 = UNHEARD + 2_000;
/// The only speaker of a LAN notices that it cannot receive. It waits for up to 10 s, and then sends a series of probes.
const DEAF_AND_ALONE: u64 = 15_000;
/// A speaker notices that it cannot receive, although it gets very little CPU time.
const DEAF_AND_STARVED: u64 = 90_000;
/// An owner finds that its link is lossy.
const LOSSY: u64 = 30_000;
/// A speaker notices that it has no API server.
const NOTICED: u64 = 25_000;
/// An upgrade with a router that does not answer.
const UPGRADE: u64 = 30_000;
/// The hold time or restart time of BGP, or the end of a report.
const EXPIRED: u64 = 45_000;
/// 45 s without the API server, or the end of the routes of a speaker after that of its report.
const CUT_OFF: u64 = 60_000;

/// A minute until a vip leaves a node without kube-proxy's table, after a crashed speaker has started again.
const TABLE_MISSED: u64 = 75_000;

/// A route stays for a terminating pod.
const KEPT_ROUTE: u64 = 60_000;

/// A link counts as good again.
pub(crate) const DOUBTFUL: u64 = 150_000;

/// What is wrong now, and for how many milliseconds after the last fault that is allowed.
pub(crate) type Breach = (String, u64);

/// What has happened recently: in the last minute, unless a field says otherwise.
#[derive(Debug)]
pub(crate) struct Past {
    /// A speaker had old objects.
    pub(crate) had_old_objects: bool,
    /// The API server was down.
    pub(crate) had_api_outage: bool,
    /// A node lacked kube-proxy's table.
    pub(crate) had_lost_table: bool,
    /// For each LAN: the milliseconds since a node could not send. As a single witness, it waits for the broadcasts of
    /// the others.
    pub(crate) since_mute_node: [Option<u64>; 2],
    /// The number of nodes whose links have lost frames. Three minutes without any loss reset it.
    pub(crate) bad_links: usize,
    /// The nodes whose links have lost frames within [`DOUBTFUL`].
    pub(crate) doubtful: Vec<u32>,
    /// A node that cannot receive on the second LAN. At some time during this fault, it was the only speaker there,
    /// or the LAN has no subnet.
    pub(crate) deaf_while_alone: Option<u32>,
}

pub(crate) fn breaches(cluster: &Cluster, past: &Past) -> Vec<Breach> {
    let of_vip = |vip: &IpAddr| {
        let mut found = Vec::new();
        for eip in cluster.site.eips.values().filter(|eip| eip.spans(*vip)) {
            found.extend((eip.in_bgp() && vip.is_ipv4()).then(|| routed(cluster, *vip)));
            found.push(kept_route(cluster, *vip));
            found.push(shared(cluster, *vip, past));
            found.push(with_proxy_table(cluster, *vip));
            if eip.in_layer2() {
                found.extend([answered(cluster, *vip, past), single(cluster, *vip), on_good_link(cluster, *vip, past)]);
            }
        }
        let found = found.into_iter().chain([reported(cluster, *vip)]).flatten();
        found.map(|(what, limit)| (format!("{vip}: {what}"), limit)).collect::<Vec<_>>()
    };
    let of_nodes = cluster.all().filter_map(|node| upgraded(cluster, node).or_else(|| hellos_reported(cluster, node)));
    cluster.vips.iter().flat_map(of_vip).chain(of_nodes).collect()
}

/// The Services of the vip. Their names sort them by age.
fn services(objects: &FullSnapshot, vip: IpAddr) -> impl Iterator<Item = &Service> {
    objects.services.values().filter(move |service| service.addresses().any(|own| own == vip)).map(|service| &**service)
}

/// The oldest Service of the vip.
pub(crate) fn service(objects: &FullSnapshot, vip: IpAddr) -> Option<&Service> {
    services(objects, vip).next()
}

pub(crate) fn later_service(cluster: &Cluster, vip: IpAddr) -> Option<&Service> {
    services(&cluster.site, vip).nth(1)
}

fn is_local(cluster: &Cluster, vip: IpAddr) -> bool {
    service(&cluster.site, vip).is_some_and(|service| service.traffic_policy == TrafficPolicy::Local)
}

/// The nodes to which the kube-proxy of this node sends the connections to the present Service of the vip.
fn backends(cluster: &Cluster, node: u32, vip: IpAddr) -> Vec<u32> {
    let view = &cluster.node(node).view;
    let known = service(view, vip).filter(|known| service(&cluster.site, vip) == Some(known));
    let endpoints = known.and_then(|service| view.endpoints.get(&service.id));
    let has_pod = |to: &u32| endpoints.is_some_and(|all| all.usable_on(&site::node_name(*to), IpFamily::V4));
    cluster.all().filter(has_pod).filter(|to| *to == node || !is_local(cluster, vip)).collect()
}

/// True if some connections through this node reach a pod. That the others go to a dead pod is a matter of Kubernetes.
/// [`with_proxy_table`] checks whether the node has kube-proxy's table.
pub(crate) fn serves(cluster: &Cluster, node: u32, vip: IpAddr) -> bool {
    let runs_pod = |to: u32| {
        let view = &cluster.node(to).view;
        let endpoints = service(view, vip).and_then(|service| view.endpoints.get(&service.id));
        endpoints.is_some_and(|all| all.all().iter().any(|pod| pod.node == Some(site::node_name(to))))
    };
    backends(cluster, node, vip)
        .into_iter()
        .any(|to| runs_pod(to) && (to == node || cluster.connects(CLUSTER, node, to)))
}

/// The LAN of the node's clients.
fn outer_lan(cluster: &Cluster, node: u32) -> Lan {
    if cluster.node(node).has_front { FRONT } else { CLUSTER }
}

/// True if the node has a working speaker, and its frames pass on all its LANs.
pub(crate) fn is_heard_everywhere(cluster: &Cluster, node: u32) -> bool {
    has_speaker(cluster, node)
        && [CLUSTER, outer_lan(cluster, node)].iter().all(|lan| cluster.connects(*lan, node, GATEWAY))
}

/// True if a speaker of this node runs and can decide.
fn has_speaker(cluster: &Cluster, node: u32) -> bool {
    let all: Vec<_> = cluster.running(node).into_iter().map(|pid| &cluster.processes[pid]).collect();
    let is_stuck =
        cluster.node(node).is_starved || cluster.is_paused(node) || all.iter().any(|process| !process.works());
    !is_stuck && all.iter().any(|process| process.can_decide(cluster.now) && !process.is_terminated)
}

/// True if the node has no fault. Without any API server, that needs the last objects, and a node that is not told to
/// step back.
pub(crate) fn is_healthy(cluster: &Cluster, node: u32, lan: Lan) -> bool {
    let object = &cluster.site.nodes[&site::node_name(node)];
    let has_objects = cluster.reaches_api_server(node)
        || !cluster.has_api_server
            && cluster.node(node).view == cluster.site
            // The speaker may have been down while the kubelet got the last change.
            && cluster.node(node).kept_snapshot.as_ref().is_some_and(|kept| kept.endpoints == cluster.site.endpoints)
            && object.ready
            && object.drain.is_none()
            && !object.cordoned;
    let is_connected = |lan| cluster.connects(lan, node, GATEWAY) && !cluster.lan(lan).loses_frames_of(node);
    has_objects && has_speaker(cluster, node) && is_connected(lan) && is_connected(CLUSTER)
}

fn is_servable(cluster: &Cluster, vip: IpAddr, lan_of: impl Fn(u32) -> Lan, may_be_last_resort: bool) -> bool {
    !nodes_that_can_serve(cluster, vip, lan_of, may_be_last_resort).is_empty()
}

/// The healthy nodes that could serve the vip from a pod on a healthy node. A node is only the last resort if it is
/// drained or lacks kube-proxy's table.
fn nodes_that_can_serve(
    cluster: &Cluster,
    vip: IpAddr,
    lan_of: impl Fn(u32) -> Lan,
    may_be_last_resort: bool,
) -> Vec<u32> {
    let has_backend = |node: u32| backends(cluster, node, vip).into_iter().any(|to| is_healthy(cluster, to, CLUSTER));
    let is_last_resort =
        |node: u32| cluster.site.nodes[&site::node_name(node)].drain.is_some() || cluster.node(node).lacks_proxy_table;
    cluster
        .all()
        .filter(|node| may_be_last_resort || !is_last_resort(*node))
        .filter(|node| is_healthy(cluster, *node, lan_of(*node)) && has_backend(*node) && serves(cluster, *node, vip))
        .collect()
}

/// True if the node sees that it cannot reach the pods on other nodes.
fn sees_lost_carrier(cluster: &Cluster, node: u32, vip: IpAddr) -> bool {
    cluster.node(node).is_unplugged[CLUSTER] && !is_local(cluster, vip)
}

/// True if the saved snapshot of the node has another Service for the vip than its kube-proxy has.
fn has_outdated_snapshot(cluster: &Cluster, node: u32, vip: IpAddr) -> bool {
    let state = cluster.node(node);
    state.kept_snapshot.as_ref().is_some_and(|kept| service(kept, vip) != service(&state.view, vip))
}

/// True if the last report of the node shows an interface without a carrier.
fn reports_lost_carrier(cluster: &Cluster, node: u32) -> bool {
    cluster.node(node).report.iter().flat_map(|report| &report.interfaces).any(|interface| !interface.up)
}

/// True if a node with a ready pod of the later Service still counts as alive, but does not claim the offered vip.
fn is_offer_ignored(cluster: &Cluster, vip: IpAddr) -> bool {
    let Some(endpoints) = later_service(cluster, vip).and_then(|later| cluster.site.endpoints.get(&later.id)) else {
        return false;
    };
    let lan = lan_of(vip);
    let mut with_pod = cluster.all().filter(|node| endpoints.usable_on(&site::node_name(*node), IpFamily::V4));
    with_pod.any(|node| {
        let state = cluster.node(node);
        // The node cannot report its lost link, and its hellos continue on its other LAN. Its pods stay ready for a while.
        let is_unplugged = lan == CLUSTER && state.is_unplugged[CLUSTER] && state.has_front;
        // The node may not know that it has these pods. The offer ends when the node counts as cut off.
        let is_old = |own: &Service| state.view.endpoints.get(&own.id) != cluster.site.endpoints.get(&own.id);
        let mut services = [service(&cluster.site, vip), later_service(cluster, vip)].into_iter().flatten();
        let has_old_endpoints = !cluster.reaches_api_server(node) && services.any(is_old);
        let is_heard = cluster.is_running(node) && cluster.connects(lan, node, GATEWAY);
        let is_owner = cluster.answering(lan, vip).any(|owner| owner == node);
        is_unplugged || (has_old_endpoints && is_heard && !is_owner)
    })
}

/// An otherwise healthy node without kube-proxy's table gets no traffic, if a healthy node with the table could serve.
fn with_proxy_table(cluster: &Cluster, vip: IpAddr) -> Option<Breach> {
    // A limit of `docs/design/election.md`: the state travels through the API server.
    if !cluster.has_api_server || !cluster.nodes.iter().any(|node| node.lacks_proxy_table) {
        return None;
    }
    let lan = lan_of(vip);
    let is_replaceable = |node: u32, lan_of: &dyn Fn(u32) -> Lan| {
        let works = |node| is_healthy(cluster, node, lan_of(node)) && !cluster.lan(lan_of(node)).has_cut(node);
        let can_replace = |other| works(other) && !cluster.node(other).lacks_proxy_table && serves(cluster, other, vip);
        cluster.node(node).lacks_proxy_table && works(node) && cluster.all().any(can_replace)
    };

    let owner = cluster.answering(lan, vip).find(|node| is_replaceable(*node, &|_| lan));
    let mut next_hops = next_hops(cluster, vip).into_iter();
    let node = owner.or_else(|| next_hops.find(|node| is_replaceable(*node, &|node| cluster.lan_of_session(node))))?;
    Some((format!("n{node} gets traffic without kube-proxy's table"), TABLE_MISSED))
}

/// The nodes from which a client gets an answer. A starved node answers at the end of its pause.
pub(crate) fn owners_for_clients(cluster: &Cluster, vip: IpAddr) -> Vec<u32> {
    let lan = lan_of(vip);
    let slow = cluster.all().filter(|node| cluster.answers_after_pause(*node, vip));
    cluster.answering(lan, vip).chain(slow).filter(|node| cluster.connects(lan, *node, GATEWAY)).collect()
}

/// The nodes to which the router sends the traffic for the vip.
pub(crate) fn next_hops(cluster: &Cluster, vip: IpAddr) -> Vec<u32> {
    let path = |node: u32| cluster.node(node).routes.paths.get(&vip);
    let best = cluster.all().filter_map(path).min();
    cluster.all().filter(|node| best.is_some() && path(*node) == best).collect()
}

/// Layer 2: a client gets an answer, and only from nodes that serve it.
fn answered(cluster: &Cluster, vip: IpAddr, past: &Past) -> Option<Breach> {
    let lan = lan_of(vip);
    // A cut between two hosts that both hear all others is a fault that no speaker can see.
    if !is_servable(cluster, vip, |_| lan, true)
        || cluster.all().any(|node| !cluster.connects(lan, node, GATEWAY) && cluster.lan(lan).has_cut(node))
    {
        return None;
    }
    let owners = owners_for_clients(cluster, vip);
    let is_behind = |node: u32| cluster.node(node).view != cluster.site && cluster.is_running(node);
    if owners.is_empty() {
        let has_old_objects = cluster.all().any(is_behind);
        let needs_last_resort = later_service(cluster, vip).is_some() || !is_servable(cluster, vip, |_| lan, false);
        let unheard = if needs_last_resort { UNHEARD_AND_LAST_RESORT } else { UNHEARD };
        let had_mute_node = past.since_mute_node[lan].is_some_and(|since| since < unheard);
        let limit = if has_old_objects {
            CUT_OFF
        } else if had_mute_node || cluster.all().any(|node| cluster.lan(lan).is_lossy(node)) {
            unheard
        } else {
            AT_ONCE
        };
        let limit = if cluster.all().any(|node| cluster.lan(lan).only_sends(node) && cluster.node(node).is_starved) {
            DEAF_AND_STARVED
        } else if lan == FRONT && past.deaf_while_alone.is_some() {
            limit.max(DEAF_AND_ALONE)
        } else {
            limit
        };
        return (cluster.has_api_server || !has_old_objects).then(|| ("no node answers".to_owned(), limit));
    }
    let able = nodes_that_can_serve(cluster, vip, |_| lan, true);
    let lacks_table = |node: &u32| cluster.node(*node).lacks_proxy_table;
    let limit = |node: u32| match () {
        // The owner may not hear the node that replaces it.
        () if cluster.lan(lan).has_cut(node) => None,
        () if !cluster.has_api_server => {
            let is_outdated = |other| is_behind(other) || reports_lost_carrier(cluster, other);
            (sees_lost_carrier(cluster, node, vip) && !cluster.all().any(is_outdated)).then_some(AT_ONCE)
        }
        () if sees_lost_carrier(cluster, node, vip) && !past.had_api_outage => Some(NOTICED),
        // Such an owner may still serve, so no node replaces it as the last resort, or with a doubtful link.
        () if !cluster.reaches_api_server(node) => {
            let replacements = nodes_that_can_serve(cluster, vip, |_| lan, false).into_iter();
            replacements.map(|other| if past.doubtful.contains(&other) { DOUBTFUL } else { CUT_OFF }).min()
        }
        // A limit of `docs/design/combined-failures.md`. No node could serve new connections anyway.
        () if cluster.all().any(|other| cluster.lan(lan).only_sends(other)) && able.iter().all(lacks_table) => None,
        () if is_offer_ignored(cluster, vip) && !cluster.network.has_cut(node) => Some(CUT_OFF),
        () => (!cluster.network.has_cut(node)).then_some(AT_ONCE),
    };
    let mut failing = owners.into_iter().filter(|node| !serves(cluster, *node, vip));
    // Each text is timed separately, so the short limit starts when the offer ends.
    let cause = if is_offer_ignored(cluster, vip) { " during a failed handover" } else { "" };
    failing.find_map(|node| Some((format!("n{node} answers and does not serve{cause}"), limit(node)?)))
}

/// Layer 2: the only node with a lossy link does not answer.
fn on_good_link(cluster: &Cluster, vip: IpAddr, past: &Past) -> Option<Breach> {
    let lan = lan_of(vip);
    let owner = owners_for_clients(cluster, vip).into_iter().find(|node| cluster.lan(lan).is_lossy(*node))?;
    let can_judge = past.bad_links == 1 && has_speaker(cluster, owner) && !past.had_old_objects;
    // A lost table counts more than a lossy link.
    (can_judge && !past.had_lost_table && is_servable(cluster, vip, |_| lan, false))
        .then(|| (format!("n{owner} is lossy and answers"), LOSSY))
}

/// Layer 2: no two owners between which frames pass, and none on the other LAN.
fn single(cluster: &Cluster, vip: IpAddr) -> Option<Breach> {
    let lan = lan_of(vip);
    let owners: Vec<u32> = cluster.answering(lan, vip).collect();
    let is_double = owners.iter().any(|one| owners.iter().any(|other| cluster.connects(lan, *one, *other)));
    let elsewhere = cluster.answering(if lan == FRONT { CLUSTER } else { FRONT }, vip).next();
    let elsewhere = elsewhere.map(|node| (format!("n{node} answers on the other LAN"), AT_ONCE));
    // Up to 96 of 100 hellos get lost, and a new speaker may not know that the other owner exists.
    let limit = if owners.iter().any(|node| cluster.lan(lan).is_lossy(*node)) { LOSSY } else { AT_ONCE };
    is_double.then(|| (format!("{owners:?} answer"), limit)).or(elsewhere)
}

/// BGP: the router has a route, and its best routes lead to nodes that serve. A speaker without the API server keeps
/// its routes.
fn routed(cluster: &Cluster, vip: IpAddr) -> Option<Breach> {
    if !cluster.has_router
        || !cluster.has_api_server
        || !is_servable(cluster, vip, |node| cluster.lan_of_session(node), true)
    {
        return None;
    }
    let next_hops = next_hops(cluster, vip);
    if next_hops.is_empty() {
        return Some(("no route".to_owned(), CUT_OFF));
    }
    let able = nodes_that_can_serve(cluster, vip, |node| cluster.lan_of_session(node), true);
    let limit = |node: u32| match cluster.connects(cluster.lan_of_session(node), node, GATEWAY) {
        false => Some(EXPIRED),
        // No route is left to a node without kube-proxy's table, which could not serve either.
        true if able.iter().all(|other| cluster.node(*other).lacks_proxy_table) => None,
        true if sees_lost_carrier(cluster, node, vip) && backends(cluster, node, vip).iter().any(|to| *to != node) => {
            (!has_outdated_snapshot(cluster, node, vip)).then_some(CUT_OFF)
        }
        true => (cluster.reaches_api_server(node) && !cluster.network.has_cut(node)).then_some(EXPIRED),
    };
    let mut failing = next_hops.into_iter().filter(|node| has_speaker(cluster, *node));
    let is_failing =
        |node: u32| !cluster.connects(cluster.lan_of_session(node), node, GATEWAY) || !serves(cluster, node, vip);
    failing.find_map(|node| {
        Some((format!("the route to n{node} does not serve"), limit(node).filter(|_| is_failing(node))?))
    })
}

/// BGP: a healthy node keeps its route for a terminating pod for a minute, and for no longer than that pod serves.
fn kept_route(cluster: &Cluster, vip: IpAddr) -> Option<Breach> {
    if !cluster.has_api_server || !cluster.has_router || later_service(cluster, vip).is_some() {
        return None;
    }
    let node = cluster.all().find(|node| {
        cluster.node(*node).routes.paths.contains_key(&vip)
            && is_healthy(cluster, *node, cluster.lan_of_session(*node))
            && backends(cluster, *node, vip).is_empty()
    })?;
    let endpoints = cluster.site.endpoints.get(&service(&cluster.site, vip)?.id)?;
    Some(if endpoints.is_replaced_on(&site::node_name(node), IpFamily::V4) {
        (format!("n{node} advertises for a terminating pod"), KEPT_ROUTE + AT_ONCE)
    } else {
        (format!("n{node} advertises without a pod"), UPGRADE)
    })
}

/// While all nodes are healthy and one of them can serve both Services of a vip, no node without the pod of the later
/// one announces the vip.
fn shared(cluster: &Cluster, vip: IpAddr, past: &Past) -> Option<Breach> {
    let endpoints = cluster.site.endpoints.get(&later_service(cluster, vip)?.id)?;
    let has_pod = |node: u32| endpoints.usable_on(&site::node_name(node), IpFamily::V4);
    let is_whole = |node: u32| {
        let lans = [CLUSTER, outer_lan(cluster, node)];
        lans.into_iter().all(|lan| is_healthy(cluster, node, lan) && !cluster.lan(lan).has_cut(node))
    };
    let is_common = |node: u32| {
        let is_drained = cluster.site.nodes[&site::node_name(node)].drain.is_some();
        has_pod(node)
            && serves(cluster, node, vip)
            && !cluster.node(node).lacks_proxy_table
            && !is_drained
            && cluster.connects(lan_of(vip), node, GATEWAY)
    };
    if !cluster.has_api_server || !cluster.has_router || !cluster.all().all(is_whole) || !cluster.all().any(is_common) {
        return None;
    }

    let advertising = cluster.all().filter(|node| cluster.node(*node).routes.paths.contains_key(&vip));
    let node = cluster.answering(lan_of(vip), vip).chain(advertising).find(|node| !has_pod(*node))?;
    let limit = if past.bad_links > 0 { DOUBTFUL } else { EXPIRED };
    Some((format!("n{node} announces without the pod of the later Service"), limit))
}

/// While the API server runs, no report that counts names a node that does not announce the vip.
fn reported(cluster: &Cluster, vip: IpAddr) -> Option<Breach> {
    let is_false = |node: &u32| {
        let Some(report) = cluster.node(*node).report.as_ref().filter(|report| report.ready) else { return false };
        report.owned.contains_key(&vip)
            && !cluster.answers_after_pause(*node, vip)
            && !cluster.answering(lan_of(vip), vip).any(|owner| owner == *node)
            || report.bgp.advertised.contains(&vip) && !cluster.node(*node).routes.paths.contains_key(&vip)
    };
    let node = cluster.all().find(is_false).filter(|_| cluster.has_api_server)?;
    Some((format!("the report of n{node} is false"), CUT_OFF))
}

/// Each upgrade and each rollback ends, and exactly one speaker of the node announces.
fn upgraded(cluster: &Cluster, node: u32) -> Option<Breach> {
    let running: Vec<_> = cluster.running(node).into_iter().map(|pid| &cluster.processes[pid]).collect();
    let is_waiting = running.iter().any(|process| process.is_broken || !process.can_decide(cluster.now));
    let announcing = cluster.announcing().into_iter().filter(|own| *own == node).count();
    let is_wrong = announcing != 1 || running.len() > 1 && !is_waiting;
    (has_speaker(cluster, node) && is_wrong)
        .then(|| (format!("n{node}: {} speakers run, {announcing} announce", running.len()), UPGRADE))
}

/// No speaker says that hellos are missing on a LAN that passes them.
fn hellos_reported(cluster: &Cluster, node: u32) -> Option<Breach> {
    let is_whole = |node: u32| is_healthy(cluster, node, outer_lan(cluster, node)) && cluster.has_api_server;
    let is_false = cluster.missing_hellos().contains(&node) && cluster.all().all(is_whole);
    is_false.then(|| (format!("n{node} reports missing hellos"), AT_ONCE))
}
