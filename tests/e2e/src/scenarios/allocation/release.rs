//! Services that ironlb no longer serves.

use anyhow::Result;
use ironlb_api::names::annotation;
use ironlb_lab::wait_for;
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::row::{self, Row, row};
use crate::runner::Scenario;

/// The Service changes its annotation, type or class, or is deleted.
pub const SCENARIO: Scenario = Scenario {
    name: "leaving",
    shows: "a Service that opts out, changes its type or its class, or is deleted releases its address and keeps no data of ironlb, and another Service gets the address",
    first_address: 26,
    run: |ns| Box::pin(run(ns)),
};

/// Sorted by name. Services that are created in the same second get their addresses in this order.
const NAMES: [&str; 5] = ["a-opts-out", "b-has-no-annotation", "c-changes-type", "d-changes-class", "e-deleted"];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.prefixed("pool");
    row::eip(ns, "pool", json!({"address": "10.206.0.0-10.206.0.4"})).await?;
    let numbered = |names: &[&str]| -> Vec<Row> {
        let rows = names.iter().enumerate();
        rows.map(|(number, name)| row(name).eip(&eip).gets(&format!("10.206.0.{number}"))).collect()
    };
    row::apply_and_check(ns, &numbered(&NAMES)).await?;
    let next = ["next-0", "next-1", "next-2", "next-3", "next-4"];
    let waiting: Vec<Row> = next.iter().map(|name| row(name).eip(&eip).waits("NoFreeAddress", &["5 of 5"])).collect();
    row::apply_and_check(ns, &waiting).await?;

    let leaves = |name: &str| row(name).eip(&eip).is_released();
    let cluster_ip = |name: &str| leaves(name).with("type", json!("ClusterIP"));
    let left = [
        leaves("a-opts-out").annotated(annotation::OPT_IN, "another"),
        leaves("b-has-no-annotation").opt_in(""),
        cluster_ip("c-changes-type"),
        cluster_ip("d-changes-class"),
    ];
    row::apply_and_check(ns, &left[..1]).await?;
    row::check(ns, &[row("next-0").gets("10.206.0.0")]).await?;
    row::apply_and_check(ns, &left[1..]).await?;
    // The class can only be set together with the type.
    let with_class = leaves("d-changes-class").with("loadBalancerClass", json!("example.org/lb"));
    row::apply_and_check(ns, &[with_class]).await?;
    ns.kubectl(&["delete", "service", "e-deleted"]).await?;
    row::check(ns, &left).await?;
    for name in &NAMES[..4] {
        ns.event(name, "Released").await?;
    }
    wait_for(PATIENCE, "the Eip to list only the new Services", || async {
        let used = ns.eip_status(&eip).await?.used.unwrap_or_default();
        Ok((used.len() == next.len() && used.values().all(|holder| holder.contains("/next-"))).then_some(()))
    })
    .await
}
