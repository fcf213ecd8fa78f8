//! Addresses with limits: reservations and quotas.

use anyhow::Result;
use serde_json::json;

use crate::namespace::TestNamespace;
use crate::row::{self, row};
use crate::runner::Scenario;

/// Each limit in its own Eip.
pub const SCENARIO: Scenario = Scenario {
    name: "limited-addresses",
    shows: "no other Service gets a reserved address, and a namespace gets no more addresses than its quota",
    first_address: 28,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    reservations(ns).await?;
    quota(ns).await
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
    let gold = from("gold").labeled("tier", "gold").gets("10.208.0.2");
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
    // The address of the deleted Service is given out last.
    row::check(ns, &[third.gets("10.208.1.3")]).await
}
