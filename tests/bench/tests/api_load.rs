//! The bytes of the API server grow at most in proportion to the nodes.
//!
//! That holds if the objects that all speakers watch get a number of writes that does not depend on the nodes. Layer 2
//! has the same assertions in the simulation, where a busy machine cannot cause a failover.

use anyhow::{Result, ensure};
use ironlb_bench::{Incident, ManyNodes};
use ironlb_lab::{Lifetime, Sandbox, sandbox};
use ironlb_model::SpeakerReport;
use libtest_mimic::{Arguments, Trial};

const NODES: u8 = 6;

fn main() -> Result<()> {
    sandbox::run_role()?;
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let test = Trial::test("shared_objects_get_no_write_for_each_node", move || {
        tokio::runtime::Runtime::new()?.block_on(count(&sandbox)).map_err(|error| format!("{error:#}").into())
    });
    libtest_mimic::run(&arguments, vec![test]).exit()
}

async fn count(sandbox: &Sandbox) -> Result<()> {
    let mut cluster = ManyNodes::prepare(sandbox, NODES, vec!["bgp".to_owned()]).await?;
    cluster.measure(Incident::CommonStart).await?;
    cluster.measure(Incident::Rest).await?;

    for incident in [Incident::NewService, Incident::PodCrash, Incident::DeletedService, Incident::NodeDeath] {
        let costs = cluster.measure(incident).await?;
        // Events, because a write that times out on a busy machine is sent again.
        for kind in ["speakersummaries", "bgppeers", "bgpconfs", "services"] {
            ensure!(costs.events[kind] < NODES.into(), "{incident:?}: too many events of {kind}: {costs:?}");
        }
        if incident == Incident::NodeDeath {
            ensure!(costs.events["services"] == 0, "a dead node rewrites Services: {costs:?}");
        } else {
            ensure!(costs.events["speakers"] < costs.writes["speakers"].max(1), "a speaker watches others: {costs:?}");
        }
    }
    cordon_rewrites_none_of_many_services(&cluster).await
}

async fn cordon_rewrites_none_of_many_services(cluster: &ManyNodes) -> Result<()> {
    // This waits until all show that they are announced, also those beyond the readable list.
    cluster.add_changing_services(SpeakerReport::MAX_LISTED + 20).await?;
    let before = cluster.costs().await?;
    cluster.site.server.kubectl(&["cordon", "n1"])?;
    // It keeps the address of the `Local` Service.
    cluster.site.server.kubectl(&[
        "wait",
        "--for=jsonpath={.status.bgp.advertisedCount}=1",
        "--timeout=10m",
        "speaker/n1",
    ])?;
    let costs = cluster.wait_until_quiet().await?.since(&before);
    ensure!(costs.writes["services"] == 0, "a cordon rewrites Services: {costs:?}");
    Ok(())
}
