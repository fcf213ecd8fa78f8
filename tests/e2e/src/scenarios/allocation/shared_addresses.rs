//! Several Services with one address.

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use serde_json::{Value, json};

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::row::{self, Row, row};
use crate::runner::Scenario;

/// One Eip for each sharing rule.
pub const SCENARIO: Scenario = Scenario {
    name: "shared-addresses",
    shows: "Services share an address that all of them request, if the Eip allows it and they are compatible; a refusal names no Service of another namespace",
    first_address: 23,
    run: |ns| Box::pin(run(ns)),
};

const CLUSTER: &str = "10.203.0.1";
const NAMESPACE: &str = "10.203.1.1";
const NEVER: &str = "10.203.2.1";
/// The first address of the Eip with `sharing: Cluster`. Its Service did not request it.
const AUTOMATIC: &str = "10.203.0.0";
/// The words for a Service in a namespace that the reader may not see.
const HIDDEN: &str = "a Service in another namespace";

fn asks(name: &str, address: &str, transport: &str, port: u16) -> Row {
    row(name).requests(address).port(transport, port)
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    ns.add_namespace("other", &[]).await?;
    row::eip(ns, "cluster", json!({"address": "10.203.0.0/28", "sharing": "Cluster"})).await?;
    row::eip(ns, "namespace", json!({"address": "10.203.1.0/28"})).await?;
    row::eip(ns, "never", json!({"address": "10.203.2.0/28", "sharing": "Never"})).await?;
    let first = asks("first", CLUSTER, "TCP", 80).gets(CLUSTER);
    let holders = [
        first.clone(),
        asks("namesake", NAMESPACE, "TCP", 80).gets(NAMESPACE),
        asks("alone", NEVER, "TCP", 80).gets(NEVER),
        row("automatic").eip(&ns.prefixed("cluster")).gets(AUTOMATIC),
    ];
    row::apply_and_check(ns, &holders).await?;

    let (by_first, by_alone) = ("shared-addresses/first", "shared-addresses/alone");
    let second = asks("second", CLUSTER, "TCP", 443).has(CLUSTER, "Shared", &[by_first]);
    let third = asks("third", CLUSTER, "UDP", 80).in_namespace("other").has(CLUSTER, "Shared", &[HIDDEN]);
    // Of two Services from the same second, the first one by name counts as older. No name here sorts before "second".
    let twin = asks("twin", CLUSTER, "TCP", 80);
    let local = asks("local", CLUSTER, "TCP", 8443).in_namespace("other").with("externalTrafficPolicy", json!("Local"));
    let not_alone = asks("not-alone", NEVER, "TCP", 443);
    let newcomers = [
        second.clone(),
        third.clone(),
        twin.clone().waits("AddressTaken", &[CLUSTER, by_first, "80/TCP"]),
        local.clone().waits("AddressTaken", &[CLUSTER, HIDDEN, "Cluster for both"]),
        asks("neighbor", NAMESPACE, "TCP", 443).has(NAMESPACE, "Shared", &["shared-addresses/namesake"]),
        asks("other-namespace", NAMESPACE, "TCP", 443)
            .in_namespace("other")
            .waits("AddressTaken", &[NAMESPACE, HIDDEN, "once it is free"]),
        asks("one-sided", AUTOMATIC, "TCP", 443)
            .waits("AddressTaken", &[AUTOMATIC, "shared-addresses/automatic", "both Services"]),
        asks("other-namespace-2", AUTOMATIC, "TCP", 443)
            .in_namespace("other")
            .waits("AddressTaken", &[AUTOMATIC, HIDDEN]),
        asks("other-namespace-3", CLUSTER, "TCP", 80).in_namespace("other").waits("AddressTaken", &[CLUSTER, HIDDEN]),
        not_alone.clone().waits("AddressTaken", &[NEVER, by_alone, "does not allow sharing"]),
    ];
    row::apply_and_check(ns, &newcomers).await?;
    row::check(ns, &holders).await?;
    eip_lists_all(ns).await?;
    no_other_namespace_is_named(ns).await?;

    // After a changed port, two Services with one address are no longer compatible. Both keep the address, and both get
    // a condition.
    let clashes =
        second.clone().port("TCP", 80).has(CLUSTER, "PortConflict", &[by_first, "80/TCP", "clients reach only one"]);
    row::apply_and_check(ns, &[clashes]).await?;
    let clashes =
        first.clone().has(CLUSTER, "PortConflict", &["shared-addresses/second", "80/TCP", "clients reach only one"]);
    row::check(ns, &[clashes]).await?;
    row::apply_and_check(ns, &[second, first, third.clone()]).await?;

    // Waiting Services get the address now, if they are compatible.
    ns.kubectl(&["delete", "service", "first", "alone"]).await?;
    let served = [
        twin.has(CLUSTER, "Shared", &["shared-addresses/second"]),
        third.has(CLUSTER, "Shared", &[HIDDEN]),
        not_alone.gets(NEVER),
        local.waits("AddressTaken", &[CLUSTER]),
    ];
    row::check(ns, &served).await
}

/// Checks that conditions and Events in the other namespace contain nothing about Services of the first one.
async fn no_other_namespace_is_named(ns: &TestNamespace<'_>) -> Result<()> {
    let other = ns.prefixed("other");
    for kind in ["services", "events"] {
        let output = ns.cluster().site.kubectl(&["get", kind, "--namespace", &other, "--output", "json"]).await?;
        let objects: Value = serde_json::from_str(&output).with_context(|| format!("{kind} of {other}"))?;
        for object in objects["items"].as_array().context("no list")? {
            let messages = object["status"]["conditions"].as_array().into_iter().flatten().chain([object]);
            for message in messages.filter_map(|object| object["message"].as_str()) {
                ensure!(
                    !message.contains("shared-addresses/"),
                    "a message names a Service in another namespace: {message}"
                );
            }
        }
    }
    Ok(())
}

/// Checks that the Eip lists all Services of an address, and counts the address once.
async fn eip_lists_all(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.prefixed("cluster");
    wait_for(PATIENCE, &format!("Eip {eip} to list three Services for its address"), || async {
        let status = ns.eip_status(&eip).await?;
        let used = status.used.unwrap_or_default();
        let mut holders: Vec<&str> = used.get(CLUSTER).context("it is not listed")?.split(';').collect();
        holders.sort_unstable();
        let wanted = ["shared-addresses-other/third", "shared-addresses/first", "shared-addresses/second"];
        ensure!(holders == wanted, "it lists {holders:?}");
        ensure!(
            used.len() == 2 && status.usage == Some(2),
            "two addresses are in use, and it counts {:?}",
            status.usage
        );
        Ok(Some(()))
    })
    .await
}
