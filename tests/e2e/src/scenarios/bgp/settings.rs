//! Settings of the BGP objects and of the objects that they name, and changes of them: passwords in Secrets, a policy
//! in a ConfigMap, labels of nodes, racks, ports and identifiers.

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_api::{BgpConf, BgpPeer, SpeakerSession};
use ironlb_lab::router::RoutePath;
use ironlb_lab::{Neighbor, Node, Router, RouterConfig, wait_for};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::Api;
use serde_json::{Value, json};

use super::routes::{count, paths, pool};
use crate::cluster::PATIENCE;
use crate::fabric::{self, CLUSTER_AS, HOLD_TIME, ROUTERS_AS};
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::owner;
use crate::release;
use crate::runner::Scenario;

/// FRR's sessions use TCP MD5. Only nodes with a label have a session with BIRD.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-settings",
    shows: "passwords, policy, racks, node selectors, ports and identifiers of BGP have their effect in the routers, also after a change; missing and unknown settings are reported",
    first_address: 14,
    run: |ns| Box::pin(run(ns)),
};

/// The two vips. The policy lets only the first one pass.
const OPEN: &str = "172.22.13.1";
const HELD_BACK: &str = "172.22.13.2";
/// The Secret that speakers may read by default.
pub(crate) const PASSWORDS: &str = "ironlb-bgp";
/// The label for nodes that have a session with BIRD, and OpenELB's label for racks.
const EDGE: &str = "e2e.ironlb.io/edge";
const RACK: &str = "openelb.kubesphere.io/rack";
/// The AS number of the rack `east`.
const EAST_AS: u32 = 64600;
/// Not port 179, because another daemon may use that one.
const PORT: u16 = 17900;
/// The files of the other daemon on the first node, without their endings.
const OTHER_DAEMON: &str = "/run/e2e-bird";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = steps(ns).await;
    let cleaned = clean_up(ns).await;
    outcome.and(cleaned)
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (frr, bird) = (site.router(1), site.router(2));
    let nodes = site.nodes();
    begin(ns).await.context("the first settings")?;
    bird.established(nodes[0].ipv4()).await.context("although another daemon has port 179")?;
    faults_are_reported(ns).await.context("reported faults")?;

    correct(ns).await?;
    for node in nodes {
        frr.established(node.ipv4()).await.context("signed")?;
    }
    for router in [frr, bird] {
        policy_is_applied(router, "64512:99").await.with_context(|| format!("the policy, at {}", router.name()))?;
    }
    super::sent::same_as_frr(ns, &format!("{OPEN}/32")).await?;
    no_fault_is_reported(ns).await.context("after the correction")?;

    // From BIRD itself: the Speaker's status may still show the session from before the change.
    let before = fabric::session_mark(bird, &fabric::session(bird, &nodes[0]).await?)?;
    rotate(ns).await.context("another password, and another policy")?;
    // Speakers read both every 10 s. In this time:
    labels(ns).await.context("labels")?;
    for node in nodes {
        frr.established(node.ipv4()).await.context("with the new password")?;
    }
    let marked = |path: &RoutePath| path.communities.iter().any(|community| community == "64512:100");
    paths(frr, &format!("{OPEN}/32"), |paths| {
        count(paths, nodes.len())?;
        ensure!(paths.iter().all(marked), "not all have the new community");
        Ok(())
    })
    .await?;
    policy_is_applied(bird, "64512:100").await?;
    let after = fabric::session_mark(bird, &fabric::session(bird, &nodes[0]).await?)?;
    ensure!(before == after, "the session with BIRD was reset: {before}, {after}");
    with_bird(ns, &nodes[0]).await.map(drop)
}

/// FRR requires a password from all nodes. BIRD requires none and only accepts connections. The Secret is missing. All
/// nodes have the same identifier. On the first node, another daemon uses the port.
async fn begin(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (frr, bird) = (site.router(1), site.router(2));
    let nodes = site.nodes();
    let conf = format!(
        "log stderr all;\nrouter id {id};\nprotocol device {{ }}\nprotocol bgp {{ local {id} port 179 as 64999; \
         neighbor 192.168.0.254 as 64998; passive on; ipv4 {{ import none; export none; }}; }}\n",
        id = nodes[0].ipv4()
    );
    let run = format!(
        "printf '{conf}' > {OTHER_DAEMON}.conf && /usr/sbin/bird -c {OTHER_DAEMON}.conf -s {OTHER_DAEMON}.ctl -P {OTHER_DAEMON}.pid"
    );
    nodes[0].exec(&["sh", "-c", &run]).await?;
    label(ns, &nodes[0], &[&format!("{EDGE}=yes")]).await?;

    let east = nodes.last().context("a node")?;
    let plain = |node: &Node| Neighbor { port: PORT, hold_time: HOLD_TIME, ..Neighbor::new(node.ipv4(), CLUSTER_AS) };
    // Accepts each AS number, because one node belongs to another rack.
    let signed = |node: &Node| Neighbor {
        password: Some("first".to_owned()),
        extra: if node.name() == east.name() { "remote-as external".to_owned() } else { String::new() },
        ..plain(node)
    };
    let waiting = |node: &Node| Neighbor {
        passive: true,
        asn: if node.name() == east.name() { EAST_AS } else { CLUSTER_AS },
        ..plain(node)
    };
    frr.start(nodes.iter().map(signed).fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;
    bird.start(nodes.iter().map(waiting).fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;

    conf_of_cluster(ns, json!({"listenPort": 179, "routerId": "192.0.2.1"})).await?;
    let timers = json!({"config": {"holdTime": HOLD_TIME.to_string(), "connectRetry": "1"}});
    let peer = |router: &Router, more: Value| {
        let mut spec = json!({"conf": {"peerAs": ROUTERS_AS, "neighborAddress": router.ipv4()}, "timers": timers});
        if let (Some(spec), Some(more)) = (spec.as_object_mut(), more.as_object()) {
            spec.extend(more.clone());
        }
        fabric::object(ns, "BgpPeer", &fabric::peer_name(ns, router), spec)
    };
    ns.apply(&peer(frr, json!({"passwordSecretRef": {"name": PASSWORDS}}))).await?;
    ns.apply(&peer(bird, json!({"nodeSelector": {"matchLabels": {EDGE: "yes"}}}))).await?;
    // Not in ironlb's own namespace, so speakers do not read it.
    ns.apply(&secret(ns, "first")).await?;

    pool(ns, "vips", &format!("{OPEN}-{HELD_BACK}"), json!({})).await?;
    ns.deploy_web(1).await?;
    for (name, vip) in [("open", OPEN), ("held-back", HELD_BACK)] {
        ns.apply(&crate::manifests::service(name, &ns.prefixed("vips"), "")).await?;
        let served = ns.address_of(name).await?;
        ensure!(served.to_string() == vip, "{name} has {served}");
    }
    Ok(())
}

/// Checks the reports about the missing Secret, the shared identifier and the used port.
async fn faults_are_reported(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let missing = format!("there is no Secret {PASSWORDS} in namespace {}", release::NAMESPACE);
    wait_for_peer(ns, cluster.site.router(1), condition::ESTABLISHED, "False", &missing).await?;
    wait_for_conf(ns, condition::READY, "False", "192.0.2.1").await?;
    let first = &cluster.site.nodes()[0];
    wait_for(PATIENCE, "the Speaker to report why it does not listen", || async {
        let mut speakers = owner::speakers(cluster).await?;
        let bgp = speakers.remove(first.name()).and_then(|status| status.bgp).unwrap_or_default();
        let listeners = bgp.listeners.unwrap_or_default();
        ensure!(
            listeners.iter().any(|listener| listener.port.is_none() && listener.message.is_some()),
            "{listeners:?}"
        );
        Ok(Some(()))
    })
    .await
}

/// Corrects all faults. The policy contains one unknown key.
async fn correct(ns: &TestNamespace<'_>) -> Result<()> {
    in_own_namespace(ns, &secret(ns, "first")).await?;
    in_own_namespace(ns, &policy(ns, "64512:99")).await?;
    let more = json!({"listenPort": PORT, "asPerRack": {"east": EAST_AS}, "policy": ns.name()});
    conf_of_cluster(ns, more).await
}

async fn no_fault_is_reported(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    wait_for_conf(ns, condition::READY, "True", "").await?;
    wait_for_conf(ns, condition::ACCEPTED, "True", "zebra").await?;
    wait_for_peer(ns, cluster.site.router(1), condition::ESTABLISHED, "True", "3 of 3").await?;
    wait_for(PATIENCE, &format!("every Speaker to report that it listens on port {PORT}"), || async {
        for (node, status) in owner::speakers(cluster).await? {
            let listeners = status.bgp.unwrap_or_default().listeners.unwrap_or_default();
            ensure!(listeners.iter().any(|listener| listener.port == Some(PORT.into())), "{node}: {listeners:?}");
        }
        Ok(Some(()))
    })
    .await
}

/// Checks that the router has only the first vip, with this community and a MED.
async fn policy_is_applied(router: &Router, community: &str) -> Result<()> {
    paths(router, &format!("{OPEN}/32"), |paths| {
        ensure!(!paths.is_empty(), "no path");
        let is_marked = |path: &RoutePath| path.med == Some(7) && path.communities == [community];
        ensure!(paths.iter().all(is_marked), "without the attributes of the policy");
        Ok(())
    })
    .await?;
    paths(router, &format!("{HELD_BACK}/32"), |paths| count(paths, 0)).await.map(drop)
}

/// Changes the password in the router and in the Secret, and the community in the ConfigMap.
async fn rotate(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let frr = site.router(1);
    in_own_namespace(ns, &policy(ns, "64512:100")).await?;
    let passwords: String =
        site.nodes().iter().map(|node| format!("\nneighbor {} password second", node.ipv4())).collect();
    frr.run_command(&[&format!("configure terminal\nrouter bgp {ROUTERS_AS}{passwords}")]).await?;
    for node in site.nodes() {
        wait_for(PATIENCE, "FRR to end a session by the former password", || async {
            let sessions = frr.sessions().await?;
            let still = sessions.iter().find(|session| session.peer == node.ipv4() && session.is_established);
            ensure!(still.is_none(), "still established: {still:?}");
            Ok(Some(()))
        })
        .await?;
    }
    in_own_namespace(ns, &secret(ns, "second")).await
}

/// A node with the label gets a session with BIRD, and loses it with the label. The label of a rack changes the AS
/// number.
async fn labels(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let bird = site.router(2);
    let [_, middle, east] = site.nodes() else { anyhow::bail!("three nodes") };
    label(ns, middle, &[&format!("{EDGE}=yes")]).await?;
    label(ns, east, &[&format!("{EDGE}=yes"), &format!("{RACK}=east")]).await?;
    bird.established(middle.ipv4()).await?;
    bird.established(east.ipv4()).await.context("by the AS number of its rack")?;
    let by = |node: &Node, asn: u32| {
        let next_hop = node.ipv4();
        move |path: &RoutePath| path.next_hops.contains(&next_hop.into()) && path.as_path == [asn]
    };
    paths(bird, &format!("{OPEN}/32"), |paths| {
        ensure!(paths.iter().any(by(middle, CLUSTER_AS)), "none by {}", middle.name());
        ensure!(paths.iter().any(by(east, EAST_AS)), "none by {}", east.name());
        Ok(())
    })
    .await?;
    label(ns, middle, &[&format!("{EDGE}-")]).await?;
    paths(bird, &format!("{OPEN}/32"), |paths| {
        ensure!(!paths.iter().any(by(middle, CLUSTER_AS)), "still by {}", middle.name());
        count(paths, 2)
    })
    .await?;
    wait_for(PATIENCE, "the session of a node that is not selected any more to end", || async {
        let sessions = bird.sessions().await?;
        let session = sessions.into_iter().find(|session| session.peer == middle.ipv4()).context("no such neighbor")?;
        Ok((!session.is_established).then_some(()))
    })
    .await
}

/// The session with BIRD in the node's Speaker.
async fn with_bird(ns: &TestNamespace<'_>, node: &Node) -> Result<SpeakerSession> {
    let name = fabric::peer_name(ns, ns.cluster().site.router(2));
    wait_for(PATIENCE, "the Speaker to show its session with BIRD", || async {
        let mut speakers = owner::speakers(ns.cluster()).await?;
        let bgp = speakers.remove(node.name()).and_then(|status| status.bgp).unwrap_or_default();
        let session = bgp.sessions.unwrap_or_default().into_iter().find(|session| session.peer == name);
        Ok(session.filter(|session| session.established_time.is_some()))
    })
    .await
}

pub(super) async fn wait_for_peer(
    ns: &TestNamespace<'_>,
    router: &Router,
    kind: &str,
    status: &str,
    message: &str,
) -> Result<()> {
    let (api, name): (Api<BgpPeer>, _) = (Api::all(ns.cluster().site.client()), fabric::peer_name(ns, router));
    wait_for(PATIENCE, &format!("{kind} of BgpPeer {name} to be {status} with {message:?}"), || async {
        has_condition(api.get(&name).await?.status.and_then(|status| status.conditions), kind, status, message)
    })
    .await
}

async fn wait_for_conf(ns: &TestNamespace<'_>, kind: &str, status: &str, message: &str) -> Result<()> {
    let api: Api<BgpConf> = Api::all(ns.cluster().site.client());
    wait_for(PATIENCE, &format!("{kind} of the BgpConf to be {status} with {message:?}"), || async {
        has_condition(api.get("default").await?.status.and_then(|status| status.conditions), kind, status, message)
    })
    .await
}

pub(crate) fn has_condition(
    conditions: Option<Vec<Condition>>,
    kind: &str,
    status: &str,
    message: &str,
) -> Result<Option<()>> {
    let conditions = conditions.unwrap_or_default();
    let condition = conditions.into_iter().find(|condition| condition.type_ == kind).context("no such condition")?;
    ensure!(condition.status == status && condition.message.contains(message), "{condition:?}");
    Ok(Some(()))
}

async fn conf_of_cluster(ns: &TestNamespace<'_>, mut more: Value) -> Result<()> {
    more["as"] = json!(CLUSTER_AS);
    ns.apply(&fabric::object(ns, "BgpConf", "default", more)).await.map(drop)
}

async fn label(ns: &TestNamespace<'_>, node: &Node, labels: &[&str]) -> Result<()> {
    let command = [&["label", "--overwrite", "node", node.name()], labels].concat();
    ns.cluster().site.kubectl(&command).await.map(drop)
}

pub(crate) fn secret(ns: &TestNamespace<'_>, password: &str) -> String {
    let metadata = json!({"name": PASSWORDS, "labels": {LABEL: ns.name()}});
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"password": password}})
        .to_string()
}

fn policy(ns: &TestNamespace<'_>, community: &str) -> String {
    let text = format!(
        r#"
[global.apply-policy.config]
export-policy-list = ["out"]
default-export-policy = "reject-route"

[[defined-sets.prefix-sets]]
prefix-set-name = "held-back"
[[defined-sets.prefix-sets.prefix-list]]
ip-prefix = "{HELD_BACK}/32"
masklength-range = "32..32"

[[policy-definitions]]
name = "out"
[[policy-definitions.statements]]
name = "rejected"
[policy-definitions.statements.conditions.match-prefix-set]
prefix-set = "held-back"
[policy-definitions.statements.actions]
route-disposition = "reject-route"
[[policy-definitions.statements]]
name = "accepted"
[policy-definitions.statements.actions]
route-disposition = "accept-route"
[policy-definitions.statements.actions.bgp-actions]
set-med = "7"
[policy-definitions.statements.actions.bgp-actions.set-community]
options = "add"
[policy-definitions.statements.actions.bgp-actions.set-community.set-community-method]
communities-list = ["{community}"]

[zebra.config]
enabled = true
"#
    );
    let metadata = json!({"name": ns.name(), "labels": {LABEL: ns.name()}});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"gobgp.conf": text}}).to_string()
}

/// Applies a manifest in ironlb's own namespace. ironlb reads only that one.
pub(crate) async fn in_own_namespace(ns: &TestNamespace<'_>, manifest: &str) -> Result<()> {
    let command = ["--namespace", release::NAMESPACE, "apply", "-f", "-"];
    ns.cluster().site.kubectl_with(&command, manifest).await.map(drop)
}

/// Removes objects and labels outside the scenario's namespace.
async fn clean_up(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let ours = format!("{LABEL}={}", ns.name());
    site.kubectl(&["--namespace", release::NAMESPACE, "delete", "secrets,configmaps", "-l", &ours]).await?;
    site.kubectl(&["label", "nodes", "--all", &format!("{EDGE}-"), &format!("{RACK}-")]).await?;
    let kill = format!("test ! -e {OTHER_DAEMON}.pid || kill $(cat {OTHER_DAEMON}.pid)");
    site.nodes()[0].exec(&["sh", "-c", &kill]).await.map(drop)
}
