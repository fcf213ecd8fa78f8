//! Addresses with limits: reservations, quotas and the reuse delay.

use anyhow::{Context, Result};
use serde_json::json;

use crate::namespace::TestNamespace;
use crate::row::{self, row};
use crate::runner::Scenario;
use crate::scenarios::leader_faults;

/// Each limit in its own Eip.
pub const SCENARIO: Scenario = Scenario {
    name: "limited-addresses",
    shows: "no other Service gets a reserved address, a namespace gets no more addresses than its quota, and a released address is blocked for the reuse delay",
    first_address: 28,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    reservations(ns).await?;
    quota(ns).await?;
    let before = leader_faults::changes(ns.cluster()).await?;
    let outcome = reuse_delay(ns).await;
    // A new leader does not know the released addresses.
    let changes = leader_faults::changes(ns.cluster()).await? - before;
    outcome.with_context(|| format!("with {changes} changes of the leader"))
}

async fn reservations(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.prefixed("reserved");
    let spec = json!({
        "address": "10.208.0.0/30",
        "reservations": [
            {"address": "10.208.0.0", "namespace": ns.name(), "name": "by-name"},
            {"address": "10.208.0.2", "serviceSelector": {"matchLabels": {"tier": "gold"}}},
        ],
    });
    row::eip(ns, "reserved", spec).await?;
    let from = |name: &str| row(name).eip(&eip);
    let by_name = from("by-name").gets("10.208.0.0");
    let others = [
        from("unreserved-1").gets("10.208.0.1"),
        from("unreserved-2").gets("10.208.0.3"),
        from("unreserved-3").waits("NoFreeAddress", &["2 of 2", "2 more reserved", "spec.reservations"]),
        from("requests-reserved")
            .requests("10.208.0.0")
            .waits("AddressReserved", &["10.208.0.0", "spec.reservations[0]"]),
    ];
    // Services without a reservation come first. They get no reserved address.
    row::apply_and_check(ns, &others).await?;
    let gold = from("gold").labelled("tier", "gold").gets("10.208.0.2");
    row::apply_and_check(ns, &[gold, by_name.clone()]).await?;
    ns.kubectl(&["delete", "service", "by-name"]).await?;
    row::check(ns, &others).await?;
    row::apply_and_check(ns, &[by_name]).await?;
    row::check(ns, &others).await
}

async fn quota(ns: &TestNamespace<'_>) -> Result<()> {
    ns.add_namespace("other", &[]).await?;
    let eip = ns.prefixed("quota");
    let spec = json!({"address": "10.208.1.0/28", "quota": {"addressesPerNamespace": 2}});
    row::eip(ns, "quota", spec).await?;
    let from = |name: &str| row(name).eip(&eip);
    // Both have their addresses before the others exist: ironlb serves requests first.
    let first = [from("quota-1").requests("10.208.1.0").gets("10.208.1.0"), from("quota-2").gets("10.208.1.1")];
    row::apply_and_check(ns, &first).await?;
    let third = from("quota-3");
    row::apply_and_check(
        ns,
        &[
            third.clone().waits("QuotaExceeded", &["limited-addresses has 2 addresses", &eip, "allows 2"]),
            from("quota-requested").requests("10.208.1.9").waits("QuotaExceeded", &["has 2 addresses"]),
            // The namespace has this address already, so it costs no quota.
            from("quota-shared").requests("10.208.1.0").port("TCP", 443).has("10.208.1.0", "Shared", &["quota-1"]),
            from("quota-other").in_namespace("other").gets("10.208.1.2"),
        ],
    )
    .await?;
    ns.kubectl(&["delete", "service", "quota-2", "quota-requested"]).await?;
    row::check(ns, &[third.gets("10.208.1.1")]).await
}

async fn reuse_delay(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.prefixed("delay");
    let spec = |delay: &str| json!({"address": "10.208.2.0/31", "reuseDelay": delay});
    row::eip(ns, "delay", spec("1h")).await?;
    let from = |name: &str| row(name).eip(&eip);
    let back = from("comes-back").gets("10.208.2.0");
    row::apply_and_check(ns, &[back.clone(), from("stays").gets("10.208.2.1")]).await?;
    ns.kubectl(&["delete", "service", "comes-back"]).await?;
    let next = from("next");
    row::apply_and_check(ns, &[next.clone().waits("NoFreeAddress", &["spec.reuseDelay"])]).await?;
    row::apply_and_check(ns, &[back]).await?;
    ns.kubectl(&["delete", "service", "comes-back"]).await?;
    row::check(ns, &[next.clone().waits("NoFreeAddress", &["spec.reuseDelay"])]).await?;
    // A changed delay applies at once.
    row::eip(ns, "delay", spec("1s")).await?;
    row::check(ns, &[next.gets("10.208.2.0")]).await
}
