//! `make test-evpn` tests Layer 2 behind an EVPN fabric, whose leaves answer ARP and NDP from a table and drop
//! gratuitous ARP.
//!
//! Each node has its own leaf. A fourth leaf has a client in the subnet, and routes for another client. With `PLAIN=1`,
//! the scenarios of [`moves`] run on a plain bridge, to compare their outages.

mod hung_node;
mod moves;
mod router_solicitations;
mod wrong_answer;

use std::net::IpAddr;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::runner::{self, SitePlan};
use ironlb_e2e::scenarios::connections::layer2::{drain_all_except, restore_nodes};
use ironlb_e2e::scenarios::connections::{connecting_gives, pod_on_every_node, reports, service};
use ironlb_e2e::{owner, release, row};
use ironlb_lab::{PATIENCE, SiteSpec, Software, wait_for};
use serde_json::json;

/// Without the refresh, because it would hide an announcement that does not arrive.
const VALUES: &[&str] = &["speaker.announceRefresh=0s"];

const LOCAL: &str = "externalTrafficPolicy: Local";

fn main() -> Result<ExitCode> {
    let mut scenarios = moves::SCENARIOS.to_vec();
    let spec = if std::env::var_os("PLAIN").is_some_and(|value| value == "1") {
        SiteSpec::new(3).router_with_client(Software::Frr)
    } else {
        scenarios.push(wrong_answer::SCENARIO);
        scenarios.extend(hung_node::SCENARIOS);
        scenarios.extend(router_solicitations::SCENARIOS);
        SiteSpec::new(3).evpn()
    };
    let plan = SitePlan { spec, values: VALUES, before: None, together: Vec::new(), scenarios };
    runner::main(&plan, &std::env::temp_dir().join("ironlb-evpn").to_string_lossy())
}

/// The IPv4 and the IPv6 address with this number in the scenario.
fn vips(ns: &TestNamespace<'_>, number: u8) -> Result<[IpAddr; 2]> {
    let v4 = ns.vip(number);
    Ok([v4.into(), format!("fd00::{}", v4.octets()[3]).parse()?])
}

/// Creates an Eip with `count` addresses of each family, and a pod on each node. Only `owner` may take a new vip. An
/// earlier scenario may have left a node that is cut off or drained.
async fn prepare(ns: &TestNamespace<'_>, count: u8, owner: &str) -> Result<()> {
    ns.cluster().repair().await?;
    restore_nodes(ns).await?;
    drain_all_except(ns, &[owner]).await?;
    let ([_, first], [_, last]) = (vips(ns, 0)?, vips(ns, count - 1)?);
    row::eip(ns, "both", json!({"address": format!("{}, {first}-{last}", ns.range(count))})).await?;
    pod_on_every_node(ns).await?;
    // Speakers send hellos only while an Eip for Layer 2 exists.
    release::wait_until_ready(ns.cluster()).await
}

/// Creates the dual-stack Service `web`, and waits until `owner` has its vips and each node can serve them. `more` is
/// another line of its spec.
async fn serve(ns: &TestNamespace<'_>, owner: &str, more: &str) -> Result<[IpAddr; 2]> {
    prepare(ns, 1, owner).await?;
    let vips = service(ns, "web", "both", more).await?;
    for node in ns.cluster().site.nodes() {
        reports(ns, node.name(), |status| status.families.iter().flatten().count() == 2).await?;
        for vip in vips {
            connecting_gives(&node.netns(), (vip, 80).into(), Ok(())).await?;
        }
    }
    owned_by(ns, &vips, owner).await?;
    Ok(vips)
}

/// Waits until the Speaker of this node reports each vip. ARP cannot show the owner, because a leaf answers it.
async fn owned_by(ns: &TestNamespace<'_>, vips: &[IpAddr], node: &str) -> Result<()> {
    wait_for(PATIENCE, &format!("{node} to own {vips:?}"), || async {
        let status = owner::speakers(ns.cluster()).await?.remove(node).context("it has no Speaker")?;
        let owned = status.layer2.and_then(|layer2| layer2.owned).unwrap_or_default();
        ensure!(vips.iter().all(|vip| owned.iter().any(|owned| owned.vip == vip.to_string())), "it owns {owned:?}");
        Ok(Some(()))
    })
    .await
}
