//! The owner's speaker is killed, and the kubelet starts it again.

use anyhow::{Result, ensure};

use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{handover, owner, release};

/// SIGKILL gives the speaker no time to withdraw.
pub const SCENARIO: Scenario = Scenario {
    name: "speaker-killed",
    shows: "when the owner's speaker is killed, a node answers for the vip again, and never two at the same time",
    first_address: 156,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(2).await?;
    for _ in 0..cluster.scale.process_faults {
        let node = owner::of(cluster, vip).await?;
        let mut capture = cluster.capture(&ns.record("lan"))?;
        release::kill_speaker(node).await?;
        release::wait_until_ready(cluster).await?;
        let now = owner::of(cluster, vip).await?;
        println!("    killed on {}; {} answers", node.name(), now.name());
        handover::check_no_overlap(&capture.look(Clone::clone)?, vip)?;
        ensure!(ns.addresses("web").await? == [vip.to_string()], "the Service's address changed");
    }
    Ok(())
}
