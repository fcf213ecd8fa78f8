//! `kubectl ironlb explain` and `kubectl ironlb status`, with the real kubectl and the binary of the release.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::wait_for;
use serde_json::Value;

use crate::cluster::PATIENCE;
use crate::manifests;
use crate::namespace::TestNamespace;
use crate::release;
use crate::runner::Scenario;

/// A Service with an address, a waiting one, one of another load balancer, a missing one, and a user with few
/// permissions.
pub const SCENARIO: Scenario = Scenario {
    name: "explain",
    shows: "kubectl ironlb explain shows which load balancer serves a Service, which Eips were tried, its address, and why no node announces it; kubectl ironlb status shows the whole cluster",
    first_address: 200,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let plugin = Plugin::unpack(ns).await?;
    ns.eip(1).await?;
    ns.service("held").await?;
    let vip = ns.address_of("held").await?.to_string();
    wait_for(PATIENCE, "the reason of the speakers", || async {
        let condition = ns.condition("held", condition::ANNOUNCED, "False").await?;
        Ok((condition.reason == "NoEndpoints").then_some(()))
    })
    .await?;
    ns.service("waits").await?;
    ns.condition("waits", condition::ADDRESS_ASSIGNED, "False").await?;
    // The controller writes the status of the Eip after those of the Services, and `status` shows it.
    wait_for(PATIENCE, "the condition EipExhausted of the Eip", || async {
        let conditions = ns.eip_status(ns.name()).await?.conditions.unwrap_or_default();
        Ok(conditions
            .iter()
            .any(|condition| condition.type_ == "EipExhausted" && condition.status == "True")
            .then_some(()))
    })
    .await?;
    ns.apply(&manifests::service("others", ns.name(), "loadBalancerClass: example.com/other")).await?;

    let (namespace, pool) = (ns.name(), ns.name());
    let held = plugin.explain(&[&format!("{namespace}/held")]).await?;
    contains(
        &held,
        &[
            "yes: annotation lb.kubesphere.io/v1alpha1 is openelb",
            "from Deployment ironlb-system/ironlb-controller",
            &format!("from Eip {pool} (annotation eip.openelb.kubesphere.io/v1alpha2)"),
            &format!("{vip}, from Eip {pool}, assigned"),
            "NoEndpoints: no node announces the address",
            "endpoints: 0 of 0 ready",
        ],
    )?;
    let waits = plugin.call(&["explain", "svc/waits", "--namespace", namespace]).await?;
    contains(&waits, &["it gets no address: NoFreeAddress", &format!("1 of 1 in use in Eip {pool}"), "named", "1/1"])?;
    let others = plugin.explain(&[&format!("{namespace}/others")]).await?;
    contains(&others, &["no: its spec.loadBalancerClass is example.com/other, and ironlb serves ironlb.io/ironlb"])?;

    let missing = plugin.explain(&[&format!("{namespace}/missing")]).await;
    let error = missing.err().context("a missing Service was explained")?.to_string();
    contains(&error, &[&format!("there is no Service {namespace}/missing"), &format!("{namespace}/held")])?;

    // A user with permissions in one namespace gets that Service, with the next step from its conditions.
    let viewer = plugin.viewer(ns).await?;
    let part = plugin.call(&["explain", &format!("{namespace}/held"), "--kubeconfig", &viewer]).await?;
    contains(&part, &[&format!("{vip}, as its status shows"), "Next\n  NoEndpoints: no node announces the address"])?;
    ensure!(part.matches("permission").count() == 1, "{part}");
    ensure!(!part.contains("NoFreeAddress") && !part.contains("NoMatchingEip"), "a decision without the Eips:\n{part}");
    let refused = plugin.call(&["explain", &format!("{namespace}/waits"), "--kubeconfig", &viewer]).await?;
    contains(&refused, &["Next\n  NoFreeAddress: "])?;
    status(ns, &plugin, &viewer).await?;
    view_shows_it(ns).await
}

/// Checks the overview: the leader, the speakers and the waiting Services.
async fn status(ns: &TestNamespace<'_>, plugin: &Plugin<'_>, viewer: &str) -> Result<()> {
    let (namespace, pool) = (ns.name(), ns.name());
    let output = plugin.call(&["status", "-n", release::NAMESPACE]).await?;
    contains(
        &output,
        &["Deployment ironlb-system/ironlb-controller: 2 of 2 replicas ready; ironlb-controller-", " is the leader"],
    )?;
    let line = |begins: &[&str]| {
        let is_it = |line: &&str| {
            line.split_whitespace().zip(begins).filter(|(word, want)| word == *want).count() == begins.len()
        };
        output.lines().find(is_it).with_context(|| format!("no line begins with {begins:?}:\n{output}"))
    };
    for node in ns.cluster().site.nodes() {
        line(&[node.name(), "ready", "ready"])?;
    }
    ensure!(line(&[pool, "layer2", "1/1"])?.contains("EipExhausted=True"), "{output}");
    let (waits, held) = (format!("{namespace}/waits"), format!("{namespace}/held"));
    ensure!(line(&[&waits, "NoFreeAddress"])?.contains("1 of 1 in use"), "{output}");
    line(&[&held, "NoEndpoints"])?;
    ensure!(
        !output.contains(&format!("{namespace}/others")),
        "a Service of another load balancer is listed:\n{output}"
    );
    let page: Value = serde_json::from_str(&plugin.call(&["status", "-o", "json"]).await?)?;
    let lease = &page["controller"]["lease"];
    let is_fresh = lease["hasRunOut"] == false && lease["renewedSecondsAgo"].is_u64();
    ensure!(is_fresh && lease["lastsSeconds"] == 15, "the Lease of a leader that works: {lease}");
    let lacking = page["services"]["withoutAddress"].as_array().context("no list")?;
    ensure!(lacking.iter().any(|one| one["service"] == waits && one["reason"] == "NoFreeAddress"), "{page:#}");
    // A user with few permissions gets a list of the missing permissions. Missing data must not look like missing
    // objects.
    let part = plugin.call(&["status", "--kubeconfig", viewer]).await?;
    contains(&part, &["Controller\n  not known", "you do not have permission to list services in all namespaces"])?;
    ensure!(!part.contains("Eips\n"), "{part}");
    Ok(())
}

/// Users with the cluster role `view` may read ironlb's objects, but not change them. BgpPeers are excluded, because
/// they may contain passwords.
async fn view_shows_it(ns: &TestNamespace<'_>) -> Result<()> {
    ns.kubectl(&["create", "serviceaccount", "reader"]).await?;
    let (binding, account) = (ns.prefixed("reader"), format!("--serviceaccount={}:reader", ns.name()));
    ns.kubectl(&["create", "clusterrolebinding", &binding, "--clusterrole=view", &account]).await?;
    let reader = format!("--as=system:serviceaccount:{}:reader", ns.name());
    let may = async |verb: &'static str, kind: &'static str| ns.kubectl(&["auth", "can-i", verb, kind, &reader]).await;
    // The API server's authorizer learns of a binding later. Then it applies to all kinds.
    let mut shown =
        wait_for(PATIENCE, "the binding to take effect", || async { may("list", "services").await.map(Some) })
            .await
            .map(drop);
    if may("list", "bgppeers.network.kubesphere.io").await.is_ok() {
        shown = shown.and(Err(anyhow::anyhow!("view shows passwords in BgpPeers")));
    }
    for kind in ["eips.network.kubesphere.io", "bgpconfs.network.kubesphere.io", "speakers.ironlb.io"] {
        // kubectl fails if the answer is no.
        shown = shown.and(may("list", kind).await.map(drop).with_context(|| format!("view does not list {kind}")));
        if may("delete", kind).await.is_ok() {
            shown = shown.and(Err(anyhow::anyhow!("view deletes {kind}")));
        }
    }
    ns.kubectl(&["delete", "clusterrolebinding", &binding]).await?;
    shown
}

pub(crate) fn contains(text: &str, facts: &[&str]) -> Result<()> {
    for fact in facts {
        ensure!(text.contains(fact), "{fact:?} is missing in:\n{text}");
    }
    Ok(())
}

/// The plugin in a directory, as users have it in PATH.
pub(crate) struct Plugin<'a> {
    ns: &'a TestNamespace<'a>,
    directory: PathBuf,
}

impl<'a> Plugin<'a> {
    /// Copies the binary of a running container.
    pub(crate) async fn unpack(ns: &'a TestNamespace<'a>) -> Result<Self> {
        let directory = ns.directory()?;
        let node = ns.cluster().site.node(1);
        let speaker = release::speaker_on(node).await?;
        let (program, link) = (directory.join("ironlb"), directory.join("kubectl-ironlb"));
        fs::copy(format!("/proc/{}/exe", speaker.lab_pid), &program).context("the speaker's program")?;
        if !link.exists() {
            symlink(&program, &link)?;
        }
        Ok(Self { ns, directory })
    }

    /// `kubectl ironlb explain service ...`
    async fn explain(&self, arguments: &[&str]) -> Result<String> {
        self.call(&[["explain", "service"].as_slice(), arguments].concat()).await
    }

    /// `kubectl ironlb ...`
    pub(crate) async fn call(&self, arguments: &[&str]) -> Result<String> {
        let command = [["ironlb"].as_slice(), arguments].concat();
        self.ns.cluster().site.kubectl_with_plugins(&self.directory, &command).await
    }

    /// The kubeconfig of a user who may only read the namespace.
    async fn viewer(&self, ns: &TestNamespace<'_>) -> Result<String> {
        ns.kubectl(&["create", "serviceaccount", "viewer"]).await?;
        let account = format!("--serviceaccount={}:viewer", ns.name());
        ns.kubectl(&["create", "rolebinding", "viewer", "--clusterrole=view", &account]).await?;
        let viewer = format!("--as=system:serviceaccount:{}:viewer", ns.name());
        wait_for(PATIENCE, "the binding of the viewer to take effect", || async {
            ns.kubectl(&["auth", "can-i", "get", "services", &viewer]).await.map(Some)
        })
        .await?;
        let token = ns.kubectl(&["create", "token", "viewer"]).await?;
        let path = self.directory.join("viewer.json");
        fs::write(&path, ns.kubeconfig_of(&token).await?)?;
        Ok(text(&path)?.to_owned())
    }
}

fn text(path: &Path) -> Result<&str> {
    path.to_str().context("a path that is not text")
}
