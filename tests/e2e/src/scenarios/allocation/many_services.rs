//! Many Services at the same time.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Instant;

use anyhow::{Result, ensure};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, ListParams};

use crate::cluster::PATIENCE;
use crate::manifests;
use crate::namespace::{TestNamespace, addresses};
use crate::runner::Scenario;

/// Their Eip is in another network, because the LAN has too few addresses.
pub const SCENARIO: Scenario = Scenario {
    name: "many-services",
    shows: "many new Services get different addresses, and all addresses are free after their deletion",
    first_address: 154,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let count = ns.cluster().scale.services;
    ns.apply(&manifests::eip(ns.name(), ns.name(), "198.18.0.0/22")).await?;
    let mut all = String::new();
    for number in 0..count {
        writeln!(all, "---\n{}", manifests::service(&format!("many-{number}"), ns.name(), ""))?;
    }
    let start = Instant::now();
    ns.apply(&all).await?;
    let applied = start.elapsed();
    let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), ns.name());
    let given = wait_for(PATIENCE, &format!("addresses for {count} Services"), || async {
        let list = api.list(&ListParams::default()).await?;
        let given: Vec<String> = list.iter().flat_map(addresses).collect();
        ensure!(given.len() == count, "{} Services have an address", given.len());
        Ok(Some(given))
    })
    .await?;
    ns.print(&format!("{count} Services: applied in {applied:.1?}, all with an address after {:.1?}", start.elapsed()));
    let distinct: BTreeSet<&String> = given.iter().collect();
    ensure!(distinct.len() == count, "{} addresses for {count} Services: {given:?}", distinct.len());
    wait_for(PATIENCE, "the Eip to count them all", || async {
        let status = ns.eip_status(ns.name()).await?;
        Ok((status.usage == Some(i64::try_from(count)?)).then_some(()))
    })
    .await?;
    let start = Instant::now();
    ns.kubectl(&["delete", "services", "--all"]).await?;
    let deleted = start.elapsed();
    ns.eip_shows(ns.name(), &[]).await?;
    ns.print(&format!("deleted in {deleted:.1?}, all addresses free after {:.1?}", start.elapsed()));
    Ok(())
}
