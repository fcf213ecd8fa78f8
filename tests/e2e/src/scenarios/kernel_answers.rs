//! kube-proxy runs in IPVS mode without `strictARP`: the kernel of each node answers for vips.

use anyhow::Result;

use crate::namespace::TestNamespace;
use crate::owner;
use crate::runner::Scenario;

/// The lab's kernel has no IPVS. So this test creates the interface that kube-proxy would create.
pub const SCENARIO: Scenario = Scenario {
    name: "kernel-answers",
    shows: "if the kernel of a node answers for a vip itself, the Speaker of this node says so, until that ends",
    first_address: 232,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(1).await?;
    let node = owner::of(cluster, vip).await?;
    let host = node.netns();
    host.exec(&["ip", "link", "add", "kube-ipvs0", "type", "bridge"]).await?;
    host.exec(&["ip", "link", "set", "kube-ipvs0", "arp", "off"]).await?;
    host.exec(&["ip", "address", "add", &format!("{vip}/32"), "dev", "kube-ipvs0"]).await?;
    let reported = owner::wait_for_condition(cluster, "KernelAnswers", &[node.name()]).await;
    host.exec(&["ip", "link", "delete", "kube-ipvs0"]).await?;
    reported?;
    owner::wait_for_condition(cluster, "KernelAnswers", &[]).await
}
