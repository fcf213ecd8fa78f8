//! Events, columns and `kubectl describe`: each state is reported once.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::{Event, Service};
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::row::{self, row};
use crate::runner::Scenario;

/// Other Services change at the same time.
pub const SCENARIO: Scenario = Scenario {
    name: "reported-once",
    shows: "an assigned, refused or released address has exactly one Event, even if other Services change; kubectl shows it on the Service and the Eip",
    first_address: 29,
    run: |ns| Box::pin(run(ns)),
};

/// How many other changes happen. Chosen: a controller that reports a state in each run would create as many Events.
const ROUNDS: usize = 8;

/// The reasons of Events about a Service that has an address and no pod.
const OF_ANNOUNCEMENTS: [&str; 3] = ["NoEndpoints", "NotAnnounced", "SpeakerNotReady"];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.prefixed("pool");
    row::eip(ns, "pool", json!({"address": "10.209.0.0/31"})).await?;
    row::eip(ns, "changing", json!({"address": "10.209.1.0/28"})).await?;
    let from = |name: &str| row(name).eip(&eip);
    let refused = from("refused").waits("NoFreeAddress", &["2 of 2"]);
    row::apply_and_check(ns, &[from("given").gets("10.209.0.0"), from("other").gets("10.209.0.1")]).await?;
    row::apply_and_check(ns, std::slice::from_ref(&refused)).await?;
    let missing = row("missing").eip("not-there").waits("EipNotFound", &["not-there"]);
    row::apply_and_check(ns, std::slice::from_ref(&missing)).await?;

    let services: Api<Service> = Api::namespaced(ns.cluster().site.client(), ns.name());
    for round in 0..ROUNDS {
        let passing = row(&format!("passing-{round}")).eip(&ns.prefixed("changing"));
        row::apply_and_check(ns, &[passing.gets(&format!("10.209.1.{round}"))]).await?;
        // Each of them changes, but not its requests.
        for service in ["given", "refused", "missing"] {
            let change = json!({"metadata": {"annotations": {"example.org/round": round.to_string()}}});
            services.patch(service, &PatchParams::default(), &Patch::Merge(&change)).await?;
        }
    }
    row::check(ns, &[refused.clone(), missing]).await?;
    let expected = |events: &[(&str, &str)]| -> BTreeMap<String, usize> {
        events.iter().map(|(about, reason)| (format!("{about} {reason}"), 1)).collect()
    };
    let once = [("given", "Assigned"), ("refused", "NoFreeAddress"), ("missing", "EipNotFound")];
    events_are(ns, &["given", "refused", "missing"], &expected(&once)).await?;
    ns.eip_shows(&eip, &[([10, 209, 0, 0].into(), "given"), ([10, 209, 0, 1].into(), "other")]).await?;
    shown(ns, &eip).await?;

    ns.kubectl(&["annotate", "--overwrite", "service", "given", "lb.kubesphere.io/v1alpha1=another"]).await?;
    row::check(ns, &[from("refused").gets("10.209.0.0")]).await?;
    let later = [("given", "Released"), ("refused", "Assigned")];
    events_are(ns, &["given", "refused", "missing"], &expected(&[&once[..], &later].concat())).await
}

/// Waits until these Services have exactly these Events, in these numbers. Events about announcements are ignored,
/// because they depend on the nodes.
async fn events_are(ns: &TestNamespace<'_>, about: &[&str], wanted: &BTreeMap<String, usize>) -> Result<()> {
    let api: Api<Event> = Api::namespaced(ns.cluster().site.client(), ns.name());
    wait_for(PATIENCE, &format!("the Events to be {wanted:?}"), || async {
        let mut found: BTreeMap<String, usize> = BTreeMap::new();
        for event in api.list(&ListParams::default().fields(row::EVENTS_OF_IRONLB)).await? {
            let (name, reason) = (event.involved_object.name.unwrap_or_default(), event.reason.unwrap_or_default());
            if about.contains(&name.as_str()) && !OF_ANNOUNCEMENTS.contains(&reason.as_str()) {
                let times = event.count.filter(|count| *count > 0).unwrap_or(1);
                *found.entry(format!("{name} {reason}")).or_default() += usize::try_from(times)?;
            }
        }
        ensure!(found == *wanted, "they are {found:?}");
        Ok(Some(()))
    })
    .await
}

/// Checks the output of kubectl.
async fn shown(ns: &TestNamespace<'_>, eip: &str) -> Result<()> {
    let table = ns.kubectl(&["get", "eip", eip]).await?;
    let mut lines = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let (columns, values) = (lines.next().context("no columns")?, lines.next().context("no line")?);
    ensure!(columns[..4] == ["NAME", "CIDR", "USAGE", "TOTAL"], "OpenELB's columns come first:\n{table}");
    let value = |column: &str| columns.iter().position(|name| *name == column).and_then(|at| values.get(at).copied());
    for (column, wanted) in
        [("CIDR", "10.209.0.0/31"), ("USAGE", "2"), ("TOTAL", "2"), ("READY", "True"), ("PROTOCOL", "layer2")]
    {
        ensure!(value(column) == Some(wanted), "{column} should be {wanted}:\n{table}");
    }
    ensure!(value("AGE").is_some(), "no age:\n{table}");

    let described = ns.kubectl(&["describe", "service", "given"]).await?;
    for text in ["LoadBalancer Ingress:", "10.209.0.0 (VIP)", "Assigned", "assigned address 10.209.0.0"] {
        ensure!(described.contains(text), "kubectl describe service does not show {text:?}:\n{described}");
    }
    let described = ns.kubectl(&["describe", "service", "refused"]).await?;
    for text in ["NoFreeAddress", "2 of 2 in use", "expand spec.address"] {
        ensure!(described.contains(text), "kubectl describe service does not show {text:?}:\n{described}");
    }
    let described = ns.kubectl(&["describe", "eip", eip]).await?;
    for text in ["EipExhausted", "2 of 2", "reported-once/given"] {
        ensure!(described.contains(text), "kubectl describe eip does not show {text:?}:\n{described}");
    }
    Ok(())
}
