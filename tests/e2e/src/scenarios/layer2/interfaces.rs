//! Eips that do not contain the name of the nodes' network interface.

use anyhow::{Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::netns::NIC;

use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{manifests, owner};

/// No interface, a node's own address, and an alternative name.
pub const SCENARIO: Scenario = Scenario {
    name: "interfaces",
    shows: "one node answers for an address whose Eip has no interface, can_reach with a node's own address, or an alternative name",
    first_address: 31,
    run: |ns| Box::pin(run(ns)),
};

/// A name that systemd would give to a network interface.
const ALTERNATIVE_NAME: &str = "enp1s0";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    for node in cluster.site.nodes() {
        // An earlier run on this site may have added the name.
        if node.netns().exec(&["ip", "link", "show", "dev", ALTERNATIVE_NAME]).await.is_err() {
            node.netns().exec(&["ip", "link", "property", "add", "dev", NIC, "altname", ALTERNATIVE_NAME]).await?;
        }
    }
    let eips = [
        ("no-interface", String::new()),
        ("own-address", format!(", interface: 'can_reach:{}'", cluster.site.node(1).ipv4())),
        ("alternative", format!(", interface: {ALTERNATIVE_NAME}")),
    ];
    ns.deploy_web(1).await?;
    for ((name, interface), number) in eips.iter().zip(0..) {
        let eip = manifests::eip(&ns.prefixed(name), ns.name(), &ns.vip(number).to_string());
        ns.apply(&eip.replace(", interface: eth0", interface)).await?;
        ns.apply(&manifests::service(name, &ns.prefixed(name), "")).await?;
    }
    for ((name, _), number) in eips.iter().zip(0..) {
        let vip = ns.address_of(name).await?;
        ensure!(vip == ns.vip(number), "{name} has {vip}");
        let node = owner::of(cluster, vip).await?;
        let announced = ns.condition(name, condition::ANNOUNCED, "True").await?;
        let message = format!("node {} answers on {NIC}", node.name());
        ensure!(announced.reason == "Layer2" && announced.message == message, "{name}: {announced:?}");
    }
    Ok(())
}
