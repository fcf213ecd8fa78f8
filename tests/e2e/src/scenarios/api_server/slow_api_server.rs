//! A slow API server, for longer than a leader may lead without a renewal.
//!
//! On a busy machine the leader may lose its Lease and take it again. `make bench` and
//! `crates/k8s/src/leases/election/tests.rs` show that slow answers alone do not cause this.

use std::cell::Cell;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::cluster::TestCluster;
use crate::load::Load;
use crate::namespace::TestNamespace;
use crate::release;
use crate::runner::Scenario;

/// The API server is slow because it is stopped and continued alternately.
pub const SCENARIO: Scenario = Scenario {
    name: "slow-api-server",
    shows: "while every request to the API server takes up to 2 s, Services get addresses, and no Service loses its address",
    first_address: 197,
    run: |ns| Box::pin(run(ns)),
};

/// The API server is stopped for [`STOPPED_FOR`], then runs for [`RUNNING_FOR`], alternately. Chosen: most requests
/// take 1 to 2 s, half of the allowed time.
const STOPPED_FOR: Duration = Duration::from_millis(2000);
const RUNNING_FOR: Duration = Duration::from_millis(200);
/// The minimum number of such cycles. Chosen: longer than a leader may lead without a renewal.
const CYCLES: u32 = 5;

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let load = Load::begin(ns).await?;
    let begun = Instant::now();
    let is_given = Cell::new(false);
    let given = async {
        let after = load.given_after(begun + STOPPED_FOR).await?;
        is_given.set(true);
        Ok(after)
    };
    let outcome = tokio::try_join!(given, slow_down(cluster, &is_given));
    // The API server must continue in any case.
    cluster.site.api_server().thaw()?;
    let (given, ()) = outcome.context("while the API server was slow")?;
    println!("    the API server was slow for {:.1?}; an address was given after {given:.1?}", begun.elapsed());
    load.end(ns).await?;
    release::wait_until_ready(cluster).await
}

/// Continues until a Service has got an address.
async fn slow_down(cluster: &TestCluster, is_given: &Cell<bool>) -> Result<()> {
    let mut cycles = 0;
    while cycles < CYCLES || !is_given.get() {
        cluster.site.api_server().freeze()?;
        tokio::time::sleep(STOPPED_FOR).await;
        cluster.site.api_server().thaw()?;
        // On a busy machine, the API server may get too little CPU time in RUNNING_FOR to finish any request.
        tokio::time::sleep(RUNNING_FOR * (1 + cycles / CYCLES)).await;
        cycles += 1;
    }
    Ok(())
}
