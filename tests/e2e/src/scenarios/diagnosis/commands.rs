//! The commands as an operator runs them: by `kubectl exec` with nothing installed, and `report` from outside.

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use serde_json::{Value, json};

use super::explain::{Plugin, contains};
use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection};
use crate::manifests;
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::release::{self, NAMESPACE};
use crate::runner::Scenario;

/// A healthy site, and then four problems at once.
pub const SCENARIO: Scenario = Scenario {
    name: "commands",
    shows: "by kubectl exec, status --wait ends with 0 only on a healthy site, doctor names each problem, and explain and bgp lack no permission; a report has no secret",
    first_address: 140,
    run: |ns| Box::pin(run(ns)),
};

/// The start of each secret of this scenario.
const SECRET: &str = "t0p-secret";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    fabric::start(ns, Protection::PLAIN).await?;
    let vip = ns.serve_web(1).await?;
    ns.apply(&fabric::object(ns, "Eip", &ns.prefixed("routed"), json!({"address": "172.22.0.140-172.22.0.141"})))
        .await?;
    ns.apply(&manifests::service("sticky", &ns.prefixed("routed"), "sessionAffinity: ClientIP")).await?;

    contains(&exec(ns, "status --wait --timeout 100s", 0).await?, &[" is the leader", "warnings in ironlb doctor"])?;
    let explained = exec(ns, &format!("explain service {}/web", ns.name()), 0).await?;
    contains(&explained, &["from Deployment ironlb-system/ironlb-controller", "endpoints: 1 of 1 ready"])?;
    ensure!(!explained.contains("Left out"), "{explained}");
    let by_address = exec(ns, &format!("-n {} explain {vip}", ns.name()), 0).await?;
    contains(&by_address, &[&format!("Service {}/web", ns.name()), "endpoints: 1 of 1 ready"])?;
    let listed: Value = serde_json::from_str(&exec(ns, &format!("addresses -n {} -o json", ns.name()), 0).await?)?;
    let [routed, web] = [0, 1].map(|row| &listed["addresses"][row]);
    ensure!(routed["bgp"][0]["node"].is_string(), "{listed}");
    ensure!(web["address"] == vip.to_string() && web["layer2"][0]["since"].is_string(), "{listed}");
    let sessions = exec(ns, "bgp", 0).await?;
    ensure!(sessions.matches("ESTABLISHED").count() == site.nodes().len() * site.routers().len(), "{sessions}");
    routes(ns).await.context("bgp routes")?;
    let advice = exec(ns, "doctor", 0).await?;
    ensure!(!advice.contains("BfdDisabled"), "the hold time is short: {advice}");
    contains(
        &advice,
        &["A test in a pod would bypass that path", "WARNING GracefulRestartDisabled", "WARNING AffinityBehindEcmp"],
    )?;
    ensure!(!advice.contains('\u{1b}'), "color without a terminal: {advice:?}");
    let on_terminal = format!(
        "script -qec 'kubectl -n {NAMESPACE} exec -it deployment/ironlb-controller -- ironlb doctor' /dev/null"
    );
    contains(&site.shell(&ns.directory()?, &on_terminal).await?, &["\u{1b}[33mReview "])?;

    let outcome = async {
        problems(ns).await?;
        report(ns).await
    };
    let outcome = outcome.await;
    site.kubectl(&["label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce-"]).await?;
    site.kubectl(&["--namespace", NAMESPACE, "delete", "secrets,configmaps", "--selector", LABEL]).await?;
    release::wait_until_ready(ns.cluster()).await?;
    outcome
}

/// The controller may not use `pods/exec`, so it prints a command for an administrator. The metrics port has no routes.
async fn routes(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let refusal = exec(ns, "bgp routes --node n2 2>&1", 1).await?;
    let advice = refusal.lines().find_map(|line| line.split_once("for one node with: "));
    let (_, command) = advice.with_context(|| refusal.clone())?;
    contains(&site.shell(&ns.directory()?, command).await?, &["\nn2 ", "172.22.0.140/32"])?;
    let explained = exec(ns, &format!("explain sticky -n {}", ns.name()), 0).await?;
    contains(&explained, &["-r2: sent by n1, n2, n3", "80/TCP (targetPort "])?;

    for (page, status) in [("/healthz", "200"), (ironlb_model::SENT_ROUTES_PATH, "404")] {
        let url = format!("http://{}:7487{page}", site.node(2).ipv4());
        let answer = site
            .shell(&ns.directory()?, &format!("curl -s --noproxy '*' -o /dev/null -w '%{{http_code}}' {url}"))
            .await?;
        ensure!(answer == status, "{url}: {answer}");
    }
    Ok(())
}

/// Runs a command in a controller. Returns its standard output, if it ends with this code.
pub(crate) async fn exec(ns: &TestNamespace<'_>, command: &str, code: u8) -> Result<String> {
    let script =
        format!("kubectl -n {NAMESPACE} exec deployment/ironlb-controller -- ironlb {command} && echo 0 || echo $?");
    let output = ns.cluster().site.shell(&ns.directory()?, &script).await?;
    let output = output
        .strip_suffix(&format!("\n{code}\n"))
        .with_context(|| format!("{command} did not end with {code}:\n{output}"))?;
    Ok(output.to_owned())
}

/// Waits until `doctor` finds no error.
pub(crate) async fn wait_for_no_error(ns: &TestNamespace<'_>) -> Result<()> {
    wait_for(PATIENCE, "doctor to find no error", || async { exec(ns, "doctor", 0).await.map(|_| Some(())) }).await
}

async fn problems(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let peer = fabric::peer_name(ns, site.routers().first().context("no router")?);
    ns.kubectl(&["patch", "bgppeer", &peer, "--type=merge", "--patch", r#"{"spec": {"conf": {"peerAs": 65099}}}"#])
        .await?;
    ns.service("waits").await?;
    let hostile = "eip.openelb.kubesphere.io/v1alpha2=\u{1b}[2J\u{9b}";
    ns.service("hostile").await?;
    ns.kubectl(&["annotate", "--overwrite", "service", "hostile", hostile]).await?;
    site.kubectl(&["label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=baseline"]).await?;
    let of_n3 = ["--selector=app.kubernetes.io/component=speaker", "--field-selector=spec.nodeName=n3"];
    site.kubectl(&[["--namespace", NAMESPACE, "delete", "pods"].as_slice(), &of_n3].concat()).await?;

    let causes = [
        "ERROR PodSecurityViolation",
        "Node n3: it has no pod",
        "ERROR BgpSessionDown",
        "Set `spec.conf.peerAs`",
        "ERROR NoFreeAddress",
        "/hostile",
    ];
    let found = wait_for(PATIENCE, "doctor to name each cause", || async {
        let found = exec(ns, "doctor", 1).await?;
        contains(&found, &causes).map(|()| Some(found))
    })
    .await?;
    ns.print(&found);
    let logs = ["--namespace", NAMESPACE, "logs", "--selector=app.kubernetes.io/name=ironlb", "--tail=-1"];
    let logs = site.kubectl(&logs).await?;
    let web = format!("{}/web", ns.name());
    ensure!(logs.lines().any(|line| line.contains("assigned an address") && line.contains(&web)), "{logs}");
    ns.print(&exec(ns, "bgp", 0).await?);
    let waited = exec(ns, "status --wait --timeout 3s", 1).await?;
    contains(&waited, &["ERROR PodSecurityViolation", "ERROR NoFreeAddress"])?;
    let explained = exec(ns, &format!("explain service {}/hostile", ns.name()), 0).await?;
    let page = exec(ns, "doctor -o json", 1).await?;
    ensure!(serde_json::from_str::<Value>(&page)?["healthy"] == false, "{page}");
    for output in [found, waited, explained, page] {
        ensure!(!output.contains(['\u{1b}', '\u{9b}']), "a tenant commands the terminal: {output:?}");
    }
    Ok(())
}

/// Puts a secret into each place that can have one, and searches the archive.
async fn report(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let metadata = |name: &str| json!({"name": name, "namespace": NAMESPACE, "labels": {LABEL: ns.name()}});
    let policy = format!("[[neighbors]]\n[neighbors.config]\nauth-password = \"{SECRET}-policy\"\n");
    for object in [
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata("ironlb-bgp"), "stringData": {"password": format!("{SECRET}-secret")}}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata("policy"), "data": {"gobgp.conf": policy}}),
    ] {
        site.apply(&object.to_string()).await?;
    }
    ns.kubectl(&["patch", "bgpconf", "default", "--type=merge", "--patch", r#"{"spec": {"policy": "policy"}}"#])
        .await?;
    let clear = json!({"conf": {"peerAs": 65001, "neighborAddress": "192.168.0.250", "authPassword": format!("{SECRET}-applied")}});
    let by_reference = json!({"conf": {"peerAs": 65001, "neighborAddress": "192.168.0.251"}, "passwordSecretRef": {"name": "ironlb-bgp"}});
    ns.apply(&fabric::object(ns, "BgpPeer", &ns.prefixed("clear"), clear)).await?;
    ns.apply(&fabric::object(ns, "BgpPeer", &ns.prefixed("reference"), by_reference)).await?;
    // The annotation of `kubectl apply` keeps the first password.
    let second = json!({"spec": {"conf": {"authPassword": format!("{SECRET}-patched")}}}).to_string();
    ns.kubectl(&["patch", "bgppeer", &ns.prefixed("clear"), "--type=merge", "--patch", &second]).await?;
    wait_for(PATIENCE, "the speakers to try the sessions with passwords", || async {
        contains(&exec(ns, "bgp", 0).await?, &["192.168.0.250", "192.168.0.251"]).map(Some)
    })
    .await?;
    contains(&ns.kubectl(&["get", "bgppeers", "-o", "json"]).await?, &[&format!("{SECRET}-applied")])?;

    let directory = ns.directory()?;
    Plugin::unpack(ns).await?.call(&["report", "--file", &format!("{}/outside.tar.gz", directory.display())]).await?;
    let inside =
        format!("kubectl -n {NAMESPACE} exec deployment/ironlb-controller -- ironlb report --file - >inside.tar.gz");
    site.shell(&directory, &inside).await?;
    let key = site
        .shell(&directory, &format!("kubectl -n {NAMESPACE} get secret ironlb-hello-key -o jsonpath='{{.data.*}}'"))
        .await?;
    ensure!(key.len() >= 32, "the hello key is {key:?}");
    for archive in ["outside.tar.gz", "inside.tar.gz"] {
        let all = site.shell(&directory, &format!("tar -xzOf {archive}")).await?;
        let leak = all.lines().find(|line| line.contains(SECRET) || line.contains(key.trim()));
        ensure!(leak.is_none(), "{archive} has a secret: {leak:?}");
        contains(
            &all,
            &["\"authPassword\": \"(removed)\"", "ERROR PodSecurityViolation", "192.168.0.250", "Policy {"],
        )?;
    }
    let read = async |pattern: &str| {
        site.shell(&directory, &format!("tar -xzOf outside.tar.gz --wildcards '*/{pattern}'")).await
    };
    let left_out = read("left-out.txt").await?;
    ensure!(left_out.is_empty(), "an administrator's report lacks {left_out}");
    contains(&read("bgp-routes.json").await?, &["172.22.0.140/32"])?;
    contains(&read("logs/ironlb-speaker-*").await?, &[&ns.prefixed("r1")])?;
    contains(&read("objects/events-of-controller.json").await?, &["Assigned"])
}
