//! A Service without a matching Eip, or with a full one. It shows the reason, and gets an address later.

use anyhow::{Result, ensure};
use ironlb_api::names::condition;

use crate::manifests;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;

/// First the Eip is missing, then it is full.
pub const SCENARIO: Scenario = Scenario {
    name: "no-eip-fits",
    shows: "a Service that no Eip fits stays pending, a condition and an Event show the reason and the remedy, and it gets an address when an Eip fits",
    first_address: 141,
    run: |ns| Box::pin(run(ns)),
};

/// The annotation that requests an Eip, as it appears in messages.
const WANTED_EIP: &str = "eip.openelb.kubesphere.io/v1alpha2";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.name();
    ns.service("first").await?;
    let message = format!("Eip {eip} does not exist; create it, or correct annotation {WANTED_EIP}");
    pending(ns, "first", "EipNotFound", &message).await?;

    // The Eip has one address.
    ns.eip(1).await?;
    let vip = ns.address_of("first").await?;
    ensure!(vip == ns.vip(0), "first got {vip}");
    ns.service("second").await?;
    let message = format!(
        "no free address: 1 of 1 in use in Eip {eip}; expand spec.address, or free an address by deleting its Services \
         (the oldest pending Service of any namespace gets it)"
    );
    pending(ns, "second", "NoFreeAddress", &message).await?;
    ns.kubectl(&["delete", "service", "first"]).await?;
    ensure!(ns.address_of("second").await? == vip, "second did not get the released address");

    // A request that cannot be fulfilled does not affect other Services.
    let requested = ns.vip(4);
    ns.apply(&manifests::service("third", eip, &format!("loadBalancerIP: {requested}"))).await?;
    let message = format!(
        "the requested address {requested} is not in Eip {eip}; request an address from this Eip, or name an Eip that has the address in annotation {WANTED_EIP}"
    );
    pending(ns, "third", "RequestedAddressNotInEip", &message).await?;
    ns.eip_shows(eip, &[(vip, "second")]).await.map(drop)
}

/// Checks that the Service has no address. The condition and one Event have this reason and message.
async fn pending(ns: &TestNamespace<'_>, service: &str, reason: &str, message: &str) -> Result<()> {
    let condition = ns.condition(service, condition::ADDRESS_ASSIGNED, "False").await?;
    ensure!(condition.reason == reason, "{service} should have the reason {reason}: {condition:?}");
    ensure!(condition.message == message, "the message should be {message:?}, not {:?}", condition.message);
    let addresses = ns.addresses(service).await?;
    ensure!(addresses.is_empty(), "{service} has {addresses:?}");
    let found = ns.event(service, reason).await?;
    ensure!(found == message, "the Event should have {message:?}, not {found:?}");
    let listed = ns.kubectl(&["get", "service", service]).await?;
    ensure!(listed.contains("<pending>"), "kubectl get service:\n{listed}");
    Ok(())
}
