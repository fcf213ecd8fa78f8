//! `kubectl ironlb rebalance` after one node has taken all addresses.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde_json::json;

use crate::cluster::TestCluster;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::{Plugin, contains};
use crate::{owner, row};

/// Two of three nodes are drained and come back.
pub const SCENARIO: Scenario = Scenario {
    name: "rebalance",
    shows: "kubectl ironlb rebalance shows which addresses would move, and moves them only with --yes; only this command moves addresses to a preferred node",
    first_address: 215,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let plugin = Plugin::unpack(ns).await?;
    ns.deploy_web(1).await?;
    ns.eip(3).await?;
    let vips = [0, 1, 2].map(|n| ns.vip(n));
    let rows = [0, 1, 2].map(|n| row::row(&format!("s{n}")).eip(ns.name()).gets(&ns.vip(n).to_string()));
    row::apply_and_check(ns, &rows).await?;
    let last = cluster.site.node(3);
    for value in ["true", "false"] {
        for node in ["n1", "n2"] {
            let annotation = format!("{}={value}", ironlb_api::names::annotation::DRAIN);
            cluster.site.kubectl(&["annotate", "--overwrite", "node", node, &annotation]).await?;
        }
        for vip in vips {
            owner::wait_until_reported(cluster, vip, last).await?;
        }
    }
    let plan = plugin.call(&["rebalance"]).await?;
    ns.print(&plan);
    ensure!(plan.contains("Nothing was moved") && owners(cluster, &vips).await? == [last.name()].into(), "{plan}");
    // As after a run that was killed.
    let left = format!("{}=192.0.2.1", ironlb_api::names::annotation::TAKES);
    cluster.site.kubectl(&["annotate", "node", last.name(), &left]).await?;
    let moved = plugin.call(&["rebalance", "--yes"]).await?;
    ensure!(moved.contains("Moved 2 addresses."), "{moved}");
    ensure!(owners(cluster, &vips).await?.len() == 3, "a node owns two addresses after:\n{moved}");
    let again = plugin.call(&["rebalance", "--yes"]).await?;
    ensure!(again.starts_with("Nothing to move"), "{again}");
    let nodes = cluster.site.kubectl(&["get", "nodes", "--output=jsonpath={.items[*].metadata.annotations}"]).await?;
    ensure!(!nodes.contains(ironlb_api::names::annotation::TAKES), "an annotation is left: {nodes}");
    preferred_nodes(ns, &plugin, &vips).await
}

async fn preferred_nodes(ns: &TestNamespace<'_>, plugin: &Plugin<'_>, vips: &[std::net::Ipv4Addr]) -> Result<()> {
    let cluster = ns.cluster();
    let selectors = ["n2", "n1"].map(|node| json!({"matchLabels": {"kubernetes.io/hostname": node}}));
    let patch = json!({"spec": {"layer2": {"preferredNodeSelectors": selectors}}}).to_string();
    ns.kubectl(&["patch", "eip", ns.name(), "--type=merge", "--patch", &patch]).await?;
    contains(&plugin.call(&["explain", "service", &format!("{}/s0", ns.name())]).await?, &["prefers n2, then n1"])?;
    ensure!(owners(cluster, vips).await?.len() == 3, "the preference has moved an address");
    contains(&doctor(ns).await?, &["WARNING RebalanceSuggested", "node n2 is preferred"])?;
    plugin.call(&["rebalance", "--yes"]).await?;
    ensure!(owners(cluster, vips).await? == ["n2"].into(), "the first choice does not own all addresses");
    let found = doctor(ns).await?;
    ensure!(!found.contains("RebalanceSuggested"), "{found}");
    Ok(())
}

/// The exit code does not matter, because earlier scenarios may have left findings.
async fn doctor(ns: &TestNamespace<'_>) -> Result<String> {
    ns.cluster().site.shell(&ns.directory()?, "./ironlb doctor --no-connect || true").await
}

async fn owners<'a>(cluster: &'a TestCluster, vips: &[std::net::Ipv4Addr]) -> Result<BTreeSet<&'a str>> {
    let mut owners = BTreeSet::new();
    for vip in vips {
        owners.insert(owner::of(cluster, *vip).await?.name());
    }
    Ok(owners)
}
