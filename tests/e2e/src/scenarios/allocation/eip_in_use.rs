//! An Eip can be deleted at any time. A policy of the API server warns about addresses that Services keep.

use anyhow::{Result, ensure};
use ironlb_api::names::condition::ADDRESS_ASSIGNED;

use crate::manifests;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;

/// The Eip is replaced by another one, deleted alone, and deleted with its Service.
pub const SCENARIO: Scenario = Scenario {
    name: "eip-in-use",
    shows: "deleting an Eip in use is allowed and warns of the addresses that stay with their Services",
    first_address: 151,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let (eip, replacement) = (ns.name(), ns.prefixed("new"));
    ns.eip(3).await?;
    ns.service("holder").await?;
    let vip = ns.address_of("holder").await?;
    ns.eip_shows(eip, &[(vip, "holder")]).await?;

    // A GitOps tool renames an Eip like this: it applies the new one, then deletes the old one.
    ns.apply(&manifests::eip(&replacement, ns.name(), &ns.range(3))).await?;
    warns(ns, eip, &vip.to_string()).await?;
    ns.eip_shows(&replacement, &[(vip, "holder")]).await?;
    warns(ns, &replacement, &vip.to_string()).await?;
    ns.condition("holder", ADDRESS_ASSIGNED, "True").await?;
    let kept = ns.addresses("holder").await?;
    ensure!(kept == [vip.to_string()], "the Service lost its address with the Eip: {kept:?}");

    ns.eip(3).await?;
    ns.eip_shows(eip, &[(vip, "holder")]).await?;
    ns.kubectl(&["delete", "service/holder", &format!("eip/{eip}")]).await.map(drop)
}

/// Deletes an Eip. The warning must contain the address.
async fn warns(ns: &TestNamespace<'_>, eip: &str, vip: &str) -> Result<()> {
    // kubectl prints warnings to standard error.
    let delete = format!("kubectl delete eip {eip} 2>&1");
    let output = ns.cluster().site.shell(&ns.directory()?, &delete).await?;
    ensure!(
        output.contains(&format!("Services still use addresses from this Eip: {vip}")),
        "no such warning: {output}"
    );
    Ok(())
}
