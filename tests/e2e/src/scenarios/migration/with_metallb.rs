//! ironlb and MetalLB in one cluster. ironlb recognizes MetalLB by its DaemonSet. No pod of MetalLB runs, so only
//! ironlb assigns addresses.

use anyhow::Result;
use serde_json::{Value, json};

use crate::namespace::TestNamespace;
use crate::owner;
use crate::row::{self, row};
use crate::runner::Scenario;

/// In this time, every Service without a class waits for its address. So no other scenario runs.
pub const SCENARIO: Scenario = Scenario {
    name: "with-metallb",
    shows: "in a cluster with MetalLB, a Service without a class gets no new address and shows what to do, one with ironlb's class is served, and existing addresses stay",
    first_address: 50,
    run: |ns| Box::pin(run(ns)),
};

/// A namespace in which ironlb looks for other load balancers.
const NAMESPACE: &str = "kube-system";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    // A tenant's copy has no class until the end, and never counts.
    ns.apply(&metallb(ns.name(), &[]).to_string()).await?;
    let site = &ns.cluster().site;
    ns.eip(4).await?;
    ns.deploy_web(1).await?;
    let served = |name: &str| row(name).eip(ns.name());
    let [first, second, third, fourth] = [0, 1, 2, 3].map(|number| ns.vip(number).to_string());
    let before = served("before").requests(&first).gets(&first);
    let waiting = served("waiting").requests("192.0.2.77");
    row::apply_and_check(ns, &[before.clone(), waiting.clone().waits("RequestedAddressNotInEip", &[])]).await?;
    let node = owner::of(ns.cluster(), ns.vip(0)).await?;

    // The controller checks every 30 s. A waiting Service shows when it has found MetalLB.
    site.apply(&metallb(NAMESPACE, &[]).to_string()).await?;
    let texts = ["MetalLB (DaemonSet kube-system/", "spec.loadBalancerClass: ironlb.io/ironlb", "to replace MetalLB"];
    row::check(ns, &[waiting.waits("OtherLoadBalancer", &texts)]).await?;
    let late = served("late").requests(&second);
    let by_class = served("by-class").opt_in("").with("loadBalancerClass", json!("ironlb.io/ironlb"));
    let settled = [before, by_class.requests(&third).gets(&third)];
    row::apply_and_check(ns, &settled).await?;
    row::apply_and_check(ns, &[late.clone().waits("OtherLoadBalancer", &texts)]).await?;
    owner::stays_with(ns.cluster(), ns.vip(0), node).await?;

    // MetalLB has its own class now and serves none of these Services.
    site.apply(&metallb(NAMESPACE, &["--lb-class=example.org/metallb"]).to_string()).await?;
    row::check(ns, &[late.gets(&second)]).await?;
    row::apply_and_check(ns, &[served("waiting").requests(&fourth).gets(&fourth)]).await?;
    row::check(ns, &settled).await?;
    site.kubectl(&["--namespace", NAMESPACE, "delete", "daemonset", "speaker"]).await.map(drop)
}

/// The DaemonSet from MetalLB's manifest, for nodes that do not exist.
pub(crate) fn metallb(namespace: &str, arguments: &[&str]) -> Value {
    let labels = json!({"app": "metallb", "component": "speaker"});
    json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "speaker", "namespace": namespace, "labels": labels},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {
                    "nodeSelector": {"example.org/none": ""},
                    "containers": [{"name": "speaker", "image": "localhost/lab/pause:1", "args": arguments}],
                },
            },
        },
    })
}
