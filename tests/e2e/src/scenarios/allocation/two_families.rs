//! Services with one or two IP families, from one or two Eips, and a family that gets an Eip later.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::namespace::TestNamespace;
use crate::row::{self, Row, row};
use crate::runner::Scenario;

/// Every value of `ipFamilyPolicy`.
pub const SCENARIO: Scenario = Scenario {
    name: "two-families",
    shows: "ipFamilyPolicy decides the number of families, in the order of ipFamilies; a family without an Eip gets an address later",
    first_address: 22,
    run: |ns| Box::pin(run(ns)),
};

const FOUR_FIRST: &[&str] = &["IPv4", "IPv6"];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    for number in 0..6 {
        let address = format!("10.202.{number}.0/30,fd00:202:{number}::/126");
        row::eip(ns, &format!("pair-{number}"), json!({"address": address})).await?;
    }
    row::eip(ns, "four", json!({"address": "10.202.8.0/30"})).await?;
    row::eip(ns, "six", json!({"address": "fd00:202:9::/126"})).await?;
    ns.add_namespace("later", &[]).await?;
    row::eip(ns, "later", json!({"address": "10.202.10.0/29"})).await?;

    let from = |name: &str, eip: &str| {
        row(name).eip(&eip.split(',').map(|eip| ns.prefixed(eip)).collect::<Vec<_>>().join(","))
    };
    let require = from("require", "pair-0").families("RequireDualStack", FOUR_FIRST);
    let single = from("single", "pair-3").families("SingleStack", &[]);
    row::apply_and_check(
        ns,
        &[
            require.clone().gets("10.202.0.0,fd00:202::"),
            from("prefer", "pair-1").families("PreferDualStack", &[]).gets("10.202.1.0,fd00:202:1::"),
            from("six-first", "pair-2").families("RequireDualStack", &["IPv6", "IPv4"]).gets("fd00:202:2::,10.202.2.0"),
            single.clone().gets("10.202.3.0"),
            from("single-six", "pair-4").families("SingleStack", &["IPv6"]).gets("fd00:202:4::"),
            from("one-requested", "pair-5")
                .families("RequireDualStack", FOUR_FIRST)
                .requests("fd00:202:5::2")
                .gets("10.202.5.0,fd00:202:5::2"),
            from("one-of-two-requested", "pair-5")
                .families("SingleStack", &["IPv4"])
                .requests("fd00:202:5::3,10.202.5.3")
                .has("10.202.5.3", "Assigned", &["no IPv6 address", "fd00:202:5::3"]),
            from("of-two-eips", "six,four").families("RequireDualStack", FOUR_FIRST).gets("10.202.8.0,fd00:202:9::"),
        ],
    )
    .await?;
    later_family(ns).await?;
    changed_policy(ns, &require, &single).await
}

/// If a preferred family is missing, the condition only mentions that. If a required family is missing, the condition
/// is an error. Both get addresses when an Eip exists.
async fn later_family(ns: &TestNamespace<'_>) -> Result<()> {
    let later =
        |name: &str, policy: &str| row(name).in_namespace("later").eip(&ns.prefixed("later")).families(policy, &[]);
    let prefer = later("prefer", "PreferDualStack");
    let require = later("require", "RequireDualStack");
    let single = later("single", "SingleStack").gets("10.202.10.2");
    row::apply_and_check(
        ns,
        &[
            prefer.clone().has("10.202.10.0", "Assigned", &["no IPv6 address", "two-families-later"]),
            require.clone().has_only("10.202.10.1", "NoMatchingEip", &["10.202.10.1", "IPv6"]),
            single.clone(),
        ],
    )
    .await?;
    row::eip(ns, "later", json!({"address": "10.202.10.0/29, fd00:202:10::/126"})).await?;
    // The Service with an unfinished write is served a moment later. So either one can be first.
    let served = |first: &str, second: &str| {
        let prefer = prefer.clone().gets(&format!("10.202.10.0,{first}"));
        vec![prefer, require.clone().gets(&format!("10.202.10.1,{second}")), single.clone()]
    };
    let (one, other) = ("fd00:202:10::", "fd00:202:10::1");
    row::check_any(ns, &[served(one, other), served(other, one)]).await
}

/// The user removes a family from one Service and adds one to another. The address of the other family stays.
async fn changed_policy(ns: &TestNamespace<'_>, require: &Row, single: &Row) -> Result<()> {
    let dropped = require.clone().families("SingleStack", &["IPv4"]).gets("10.202.0.0");
    let added = single.clone().families("RequireDualStack", FOUR_FIRST).gets("10.202.3.0,fd00:202:3::");
    row::apply_and_check(ns, &[dropped, added]).await?;
    let event = ns.event("require", "Released").await?;
    ensure!(event.contains("fd00:202::"), "the Event lacks the address: {event}");
    Ok(())
}
