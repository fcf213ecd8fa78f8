//! The user applies a range of another LAN, and then corrects it.

use anyhow::{Context, Result};
use ironlb_api::names::condition;
use serde_json::json;

use crate::namespace::TestNamespace;
use crate::owner;
use crate::row::{self, row};
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::contains;

/// One Service accepts any address, and one has requested its address.
pub const SCENARIO: Scenario = Scenario {
    name: "corrected-range",
    shows: "after a range is corrected, a Service without a request gets a new address; the command in the condition moves a Service with a request",
    first_address: 237,
    run: |ns| Box::pin(run(ns)),
};

const WRONG: [&str; 2] = ["10.219.0.1", "10.219.0.2"];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns.prefixed("pool");
    let any = row("any").eip(&eip);
    let fixed = row("fixed").eip(&eip).requests(WRONG[1]);
    ns.deploy_web(1).await?;
    set_range(ns, &WRONG.join("-")).await?;
    row::apply_and_check(ns, &[any.clone().gets(WRONG[0]), fixed.clone().gets(WRONG[1])]).await?;
    ns.eip_shows(&eip, &[(WRONG[0].parse()?, "any"), (WRONG[1].parse()?, "fixed")]).await?;

    set_range(ns, &ns.range(2)).await?;
    row::check(ns, &[any.gets(&ns.vip(0).to_string()), fixed.clone().has(WRONG[1], "AddressNotInEip", &[])]).await?;
    contains(&ns.event("any", "Released").await?, &[WRONG[0], "was corrected"])?;
    owner::of(ns.cluster(), ns.vip(0)).await?;

    let message = ns.condition("fixed", condition::ADDRESS_ASSIGNED, "True").await?.message;
    ns.print(&message);
    let command = message.split('`').nth(1).context("the condition has no command")?;
    ns.cluster().site.shell(&ns.directory()?, command).await?;
    row::check(ns, &[fixed.gets(&ns.vip(1).to_string())]).await?;
    owner::of(ns.cluster(), ns.vip(1)).await?;
    Ok(())
}

async fn set_range(ns: &TestNamespace<'_>, range: &str) -> Result<()> {
    row::eip(ns, "pool", json!({"address": range, "interface": "", "autoAssign": false})).await
}
