//! No value in an Eip, a BgpConf or a BgpPeer stops unrelated Services. Each case passes the translation, and the
//! decisions of the controller and of a speaker. `api_server.rs` is a program of its own, because it needs the lab.

mod cases;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use ironlb_announce::{Established, LocalView};
use ironlb_controller_core::{Action, Limits, Memory};
use ironlb_model::{IpFamily, ObjectRef, Prefix, RoutingNumbers, ServiceId, Snapshot, Timestamp, WallTime};
use ironlb_nftables_rules::{ConnectionDraining, NodeProbes, Placement, ProxyMode, RuleInputs, RulePlan};
use ironlb_testkit::{add_node, patched, patched_eip, site};
use serde_json::{Value, from_value, json};

use cases::{VERY_LONG, cases, manifest, service};

/// Each is the name of an unrelated Service, and of its Eip.
const LAYER2: &str = "unrelated-layer2";
const BGP: &str = "unrelated-bgp";
const PEER: &str = "unrelated";

#[test]
fn no_value_in_a_layer2_eip_stops_other_services() {
    let reservation = json!({"address": "10.3.0.9", "namespace": "default", "name": "later"});
    let spec = json!({
        "address": "10.3.0.0/24", "protocol": "layer2", "exclude": ["10.3.0.8"], "reservations": [reservation],
    });

    sweep(&manifest("Eip", "odd", &spec));
}

#[test]
fn no_value_in_a_bgp_eip_stops_other_services() {
    sweep(&manifest("Eip", "odd", &json!({"address": "10.3.0.0/24", "protocol": "bgp"})));
}

#[test]
fn no_value_in_the_bgp_conf_stops_layer2() {
    sweep(&manifest("BgpConf", "default", &json!({"as": 65000, "gracefulRestart": {"enabled": true}})));
}

#[test]
fn no_value_in_a_bgp_peer_stops_layer2_or_other_peers() {
    // The numbers of a feature are read only if it is enabled.
    let enabled = json!({"enabled": true});
    let family = json!({"config": {"enabled": true, "family": {"afi": "AFI_IP", "safi": "SAFI_UNICAST"}}});
    let spec = json!({
        "conf": {"neighborAddress": "10.255.255.253", "peerAs": 65002},
        "afiSafis": [family], "bfd": enabled, "ebgpMultihop": enabled, "gracefulRestart": enabled,
    });

    sweep(&manifest("BgpPeer", "odd", &spec));
}

fn sweep(valid: &Value) {
    let cases = cases(valid);
    assert!(cases.iter().any(|case| case.field.ends_with("[]")), "the cases do not reach inner fields");

    let mut failures = Vec::new();
    for case in cases {
        let result = std::panic::catch_unwind(|| check(&case.object)).unwrap_or_else(|_| Err(anyhow!("panic")));
        if let Err(error) = result {
            failures.push(format!("{case}: {error:.200}"));
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn check(odd: &Value) -> Result<()> {
    let mut cluster = unrelated_objects()?;
    let mut odd = odd.clone();
    // Of two Eips that overlap, the older one has the addresses.
    odd["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
    let object = add(&mut cluster, odd)?;

    let written = run_controller(&mut cluster);
    let speaker = run_speaker(&cluster);

    ensure!(written.contains(&object), "the object gets no status");
    let announced = &speaker.step.announcements;
    let vip = address_of(&cluster, LAYER2)?;
    ensure!(announced.layer2.contains_key(&vip), "no answer for {vip}: {:?}", announced.withheld.get(&vip));
    ensure!(speaker.rules.rules[&IpFamily::V4].vips.contains(&vip), "no nftables rules for {vip}");

    let vip = address_of(&cluster, BGP)?;
    // Each route depends on the BgpConf.
    if !matches!(object, ObjectRef::BgpConf(_)) {
        let is_advertised = speaker.routes.get(PEER).is_some_and(|routes| routes.contains(&Prefix::from(vip)));
        ensure!(is_advertised, "no route to {vip}: {:?}", announced.withheld.get(&vip));
    }

    // A status that is too large loses its lists, which have the addresses of unrelated Services too.
    let reported = format!("{:?} {:?} {:?}", announced.report, announced.bgp.own, announced.bgp.refused);
    ensure!(reported.len() < VERY_LONG, "the speaker's report repeats the whole value");
    Ok(())
}

/// One node with a router, and a new Service for each protocol.
fn unrelated_objects() -> Result<Snapshot> {
    let mut cluster = Snapshot::default();
    let address = site::node_address(0).to_string();
    add_node(&mut cluster, site::node_name(0).as_str(), &address, &[("eth0", &[&format!("{address}/8")])]);
    for object in [
        manifest("Eip", LAYER2, &json!({"address": "10.1.0.0/24", "protocol": "layer2"})),
        manifest("Eip", BGP, &json!({"address": "10.2.0.0/24", "protocol": "bgp"})),
        manifest("BgpConf", "default", &json!({"as": 65000})),
        manifest("BgpPeer", PEER, &json!({"conf": {"neighborAddress": "10.255.255.254", "peerAs": 65001}})),
    ] {
        add(&mut cluster, object)?;
    }
    Ok(cluster)
}

/// Adds the object as a watch does. An Eip gets a Service of the same name, because only then all its fields are used.
fn add(cluster: &mut Snapshot, object: Value) -> Result<ObjectRef> {
    let name = object["metadata"]["name"].as_str().context("no name")?.to_owned();
    if object["kind"] == "Eip" {
        let (service, _) = ironlb_translate::service(&from_value(service(&name, &name))?);
        cluster.endpoints.insert(service.id.clone(), Arc::new(site::endpoints(&[0])));
        cluster.services.insert(service.id.clone(), Arc::new(service));

        let (eip, issues) = ironlb_translate::eip(&from_value(object)?);
        cluster.eips.insert(eip.name.clone(), Arc::new(eip));
        cluster.issues.extend(issues);
        Ok(ObjectRef::Eip(name.into()))
    } else if object["kind"] == "BgpConf" {
        let (conf, issues) = ironlb_translate::bgp_conf(&from_value(object)?);
        cluster.bgp_confs.insert(name.clone(), Arc::new(conf));
        cluster.issues.extend(issues);
        Ok(ObjectRef::BgpConf(name))
    } else {
        let (peer, issues) = ironlb_translate::bgp_peer(&from_value(object)?);
        cluster.bgp_peers.insert(name.clone(), Arc::new(peer));
        cluster.issues.extend(issues);
        Ok(ObjectRef::BgpPeer(name))
    }
}

/// Carries out the writes of Services and Eips. Returns all objects that get a status.
fn run_controller(cluster: &mut Snapshot) -> Vec<ObjectRef> {
    let limits = Limits { request_timeout: Duration::from_secs(4), conflict_counts: Duration::from_mins(1) };
    let mut written = Vec::new();
    // The second round sees the addresses of the first.
    for _ in 0..2 {
        for planned in ironlb_controller_core::step(cluster, &mut Memory::new(limits), Timestamp::ZERO).actions {
            match &planned.action {
                Action::PatchService(patch) => {
                    let service = patched(&cluster.services[&patch.id], patch, WallTime(1));
                    cluster.services.insert(patch.id.clone(), Arc::new(service));
                }
                Action::PatchEip(patch) => {
                    let eip = patched_eip(&cluster.eips[&patch.eip], patch);
                    cluster.eips.insert(patch.eip.clone(), Arc::new(eip));
                }
                Action::PatchObject(_) => (),
                _ => continue,
            }
            written.push(planned.action.object());
        }
    }
    written
}

struct SpeakerDecision {
    step: ironlb_announce::Step,
    /// By the name of the BgpPeer.
    routes: BTreeMap<String, Vec<Prefix>>,
    rules: RulePlan,
}

fn run_speaker(cluster: &Snapshot) -> SpeakerDecision {
    let snapshot = cluster.clone().map_reports(|report| report.into());
    let node = site::node_name(0);
    let local_address = site::node_address(0);
    let mut view =
        LocalView { interfaces: site::interfaces(0), candidates: [node.clone()].into(), ..LocalView::new(node) };
    for (peer, number) in cluster.bgp_peers.keys().zip(1..) {
        let router = site::router(number);
        let session = Established { local_address, families: [IpFamily::V4].into(), router, keeps_routes: false };
        view.established.insert(peer.clone(), session);
    }

    let step = ironlb_announce::full_step(
        &snapshot.unreduced(),
        &view,
        &mut ironlb_announce::Memory::default(),
        Timestamp::ZERO,
    );
    let mut routes = BTreeMap::new();
    for peer in cluster.bgp_peers.keys() {
        let sent = step.announcements.bgp.routes(peer, Some(local_address), &snapshot.nodes, &view.node);
        routes.insert(peer.clone(), sent.keys().map(|key| key.prefix).collect());
    }
    let rules = plan_rules(&snapshot, &view, &step);
    SpeakerDecision { step, routes, rules }
}

fn plan_rules(snapshot: &ironlb_announce::FullSnapshot, view: &LocalView, step: &ironlb_announce::Step) -> RulePlan {
    let inputs = RuleInputs {
        snapshot: &snapshot.unreduced(),
        vips: &ironlb_announce::Vips::of(&snapshot.unreduced()),
        placements: &Placement::of_all(&snapshot.services, &snapshot.endpoints, &mut Default::default()),
        is_current: true,
        last_contact: None,
        proxy_changed_at: None,
        step: &step.into(),
        report: &(&step.announcements.report).into(),
        heard: &BTreeMap::new(),
        lost: &BTreeMap::new(),
        incarnations: &Default::default(),
        interfaces: &view.interfaces,
        proxy: ProxyMode::Netfilter,
        masquerade_mark: None,
        probes: &NodeProbes::default(),
        lost_addresses: &Default::default(),
        numbers: RoutingNumbers::DEFAULT,
        draining: ConnectionDraining::Auto,
    };
    inputs.plan(&mut Default::default())
}

fn address_of(cluster: &Snapshot, name: &str) -> Result<IpAddr> {
    let service = &cluster.services[&ServiceId::new("default", name)];
    service.addresses().next().with_context(|| format!("{name} has no address: {:?}", service.shown_conditions()))
}
