//! Another load balancer and ironlb in one cluster. Both write the statuses of Services, some of them the same ones.

use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::namespace::{TestNamespace, addresses};
use crate::other_writer::{GIVES, MANAGER, OtherWriter};
use crate::row::{self, row};
use crate::runner::Scenario;
use crate::service_history::ServiceHistory;

/// Some Services belong only to the other load balancer, some to both. In some, the other one replaces every address.
pub const SCENARIO: Scenario = Scenario {
    name: "other-load-balancer",
    shows: "ironlb keeps addresses from another load balancer, and stops writing a status after the other one has changed it back 21 times, with its name in the message",
    first_address: 27,
    run: |ns| Box::pin(run(ns)),
};

/// How long no load balancer may write. Chosen: the other one checks sixty times in this time, and a
/// controller that always restores its address would write each time.
const QUIET_PERIOD: Duration = Duration::from_secs(3);

/// ironlb's name in `managedFields`.
const OURS: &str = "ironlb-controller";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    row::eip(ns, "pool", json!({"address": "10.207.0.0/28"})).await?;
    let eip = ns.prefixed("pool");
    let theirs = row("theirs").with("loadBalancerClass", json!("example.org/lb"));
    let theirs = theirs.annotated(GIVES, "203.0.113.1").is_unchanged();
    let first_theirs = row("first-theirs").eip(&eip).annotated(GIVES, "203.0.113.2");
    let first_ours = row("first-ours").eip(&eip).requests("10.207.0.3");
    let emptied = row("emptied").eip(&eip).requests("10.207.0.4");
    let replaced = row("replaced").eip(&eip).requests("10.207.0.5");

    let before = [
        first_theirs.clone().opt_in("none").is_unchanged(),
        first_ours.clone().gets("10.207.0.3"),
        emptied.clone().gets("10.207.0.4"),
        replaced.clone().gets("10.207.0.5"),
    ];
    row::apply_and_check(ns, &before).await?;
    row::apply_and_check(ns, std::slice::from_ref(&theirs)).await?;
    let history = ServiceHistory::open(ns).await?;
    let other = OtherWriter::start(ns);
    wait_for_other(ns, "theirs", "203.0.113.1").await?;
    wait_for_other(ns, "first-theirs", "203.0.113.2").await?;

    // Now both should serve one Service. Then the other one replaces an address of ironlb, and removes another one
    // repeatedly.
    row::apply_and_check(ns, &[first_theirs.clone().is_held_by_other("203.0.113.2")]).await?;
    let taken = first_ours.clone().annotated(GIVES, "203.0.113.3").is_held_by_other("203.0.113.3");
    row::apply_and_check(ns, &[taken]).await?;
    let begun = std::time::Instant::now();
    let contended = [
        // The API server stores the writer of existing fields only. So a removed field shows no writer.
        emptied.annotated(GIVES, "").waits("WritesReverted", &["keeps clearing"]),
        // The new address belongs to ironlb's Eip, but the user requests another one.
        replaced.annotated(GIVES, "10.207.0.9").has("10.207.0.9", "WritesReverted", &[MANAGER]),
    ];
    row::apply_and_check(ns, &contended).await?;
    row::check(ns, &[theirs]).await?;
    ns.event("emptied", "WritesReverted").await?;

    let names = ["theirs", "first-theirs", "first-ours", "emptied", "replaced"];
    let quiet = wait_for(PATIENCE, "3 s without a write", || async {
        let (writes, mut counts) = (other.writes(), Vec::new());
        for name in names {
            counts.push(history.states(name, 0).await?.len());
        }
        tokio::time::sleep(QUIET_PERIOD).await;
        ensure!(other.writes() == writes, "the other wrote {} times more", other.writes() - writes);
        for (name, before) in names.iter().zip(counts) {
            let later = history.states(name, before).await?.len();
            ensure!(later == 0, "{name} was written {later} times more");
        }
        Ok(Some(writes))
    });
    let writes = quiet.await?;

    let of_theirs = history.states("theirs", 0).await?;
    ensure!(
        of_theirs.iter().all(|state| managers(state).iter().all(|manager| *manager != OURS)),
        "ironlb wrote a Service of the other load balancer"
    );
    let emptied_states = history.states("emptied", 0).await?;
    let given = emptied_states
        .array_windows()
        .filter(|[before, after]| addresses(before).is_empty() && !addresses(after).is_empty());
    let given = given.count();
    // The first write and 20 repetitions do not wait. Then the wait is 5 s and doubles.
    let allowed = 21 + usize::try_from((begun.elapsed().as_secs() / 5 + 1).ilog2())?;
    ensure!(
        given <= allowed && writes <= 3 + 4 * allowed,
        "ironlb restored the address {given} times; the other one wrote {writes} times"
    );
    ns.print(&format!("the other one wrote {writes} times; ironlb restored the address {given} times"));

    // ironlb serves the Services after the other load balancer and its addresses are gone.
    drop(other);
    let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), ns.name());
    for name in ["first-theirs", "first-ours"] {
        let nothing = json!({"status": {"loadBalancer": {"ingress": null}}});
        api.patch_status(name, &PatchParams::default(), &Patch::Merge(&nothing)).await?;
    }
    row::apply_and_check(ns, &[first_theirs.gets("10.207.0.0"), first_ours.gets("10.207.0.3")]).await
}

/// Waits until the other load balancer has written the address of the Service.
async fn wait_for_other(ns: &TestNamespace<'_>, service: &str, address: &str) -> Result<()> {
    wait_for(PATIENCE, &format!("the address of {service} from the other load balancer"), || async {
        Ok((ns.addresses(service).await? == [address]).then_some(()))
    })
    .await
}

/// The writers of all fields of the Service.
fn managers(service: &Service) -> Vec<&str> {
    let entries = service.metadata.managed_fields.iter().flatten();
    entries.filter_map(|entry| entry.manager.as_deref()).collect()
}
