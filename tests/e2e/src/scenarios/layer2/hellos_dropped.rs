//! The switch passes ARP and drops the hellos of the speakers.

use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_lab::Node;

use crate::namespace::TestNamespace;
use crate::owner;
use crate::runner::Scenario;

/// The switch begins to drop hellos. Then the cable of the owner is pulled.
pub const SCENARIO: Scenario = Scenario {
    name: "hellos-dropped",
    shows: "if the switch drops the hellos of the speakers, the Speakers report it, each vip keeps one owner, and another node takes over when the owner is cut off",
    first_address: 219,
    run: |ns| Box::pin(run(ns)),
};

/// The port of hellos (`docs/design/membership.md`).
const HELLOS: u16 = 1021;

/// Longer than a silent speaker keeps its vips.
const SILENT_FOR: Duration = Duration::from_secs(4);

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(1).await?;
    let old = owner::of(cluster, vip).await?;
    cluster.site.drop_udp(HELLOS)?;
    tokio::time::sleep(SILENT_FOR).await;
    owner::stays_with(cluster, vip, old).await?;
    let nodes: Vec<&str> = cluster.site.nodes().iter().map(Node::name).collect();
    owner::wait_for_condition(cluster, "MissingHellos", &nodes).await?;
    owner::stays_with(cluster, vip, old).await?;
    cluster.site.cable(old.name(), false)?;
    let new = owner::moved_from(cluster, vip, old).await?;
    cluster.site.heal()?;
    cluster.site.cable(old.name(), true)?;
    println!("    {}, then {}", old.name(), new.name());
    cluster.site.nodes_ready().await?;
    // On a busy machine, the third node may have taken the vip too while there were no hellos.
    let last = owner::of(cluster, vip).await?;
    ensure!(last.name() != old.name(), "{} took the vip back", old.name());
    owner::wait_for_condition(cluster, "MissingHellos", &[]).await
}
