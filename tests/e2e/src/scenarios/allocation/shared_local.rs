//! Two Services with `externalTrafficPolicy: Local` and different pods have one address.

use anyhow::{Context, Result};
use ironlb_api::names::{annotation, condition};
use serde_json::json;

use crate::cluster::CLIENT;
use crate::namespace::TestNamespace;
use crate::row::{self, Row, row};
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::contains;
use crate::web;

/// The first Service asks for its address as Envoy Gateway does.
pub const SCENARIO: Scenario = Scenario {
    name: "shared-local",
    shows: "an entry in externalIPs gives a new Service its address; Local Services with different pods share it on a common node; without one, the older Service is served and the other one names it",
    first_address: 34,
    run: |ns| Box::pin(run(ns)),
};

/// A Service for the pods that have its name as a label.
fn local(ns: &TestNamespace<'_>, name: &str, port: u16) -> Row {
    let row = row(name).eip(ns.name()).annotated(annotation::SHARING_KEY, "public").port("TCP", port);
    row.with("externalTrafficPolicy", json!("Local")).with("selector", json!({name: "yes"}))
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let (vip, client) = (ns.vip(2), ns.cluster().site.netns(CLIENT));
    ns.eip(3).await?;
    ns.deploy_web(1).await?;
    ns.service("web").await?;
    ns.address_of("web").await?;
    web::spread(ns).await?;
    let pods = web::ready_pods(ns).await?;
    let label = async |node: usize, label: &str| {
        let (pod, _) = pods.iter().find(|(_, on)| *on == ns.cluster().site.node(node).name()).context("no pod")?;
        ns.kubectl(&["label", "pod", pod, label]).await
    };

    label(1, "gateway=yes").await?;
    let gateway = local(ns, "gateway", 80).with("externalIPs", json!([vip]));
    row::apply_and_check(ns, &[gateway.gets(&vip.to_string())]).await?;
    web::wait_until_forwarded(ns, &client, (vip, 80).into()).await?;

    label(2, "mail=yes").await?;
    row::apply_and_check(ns, &[local(ns, "mail", 25).has(&vip.to_string(), "Shared", &["gateway"])]).await?;
    let message = wait_for_reason(ns, "NoLocalEndpoint").await?;
    contains(&message, &["shared-local/gateway", "pod affinity"])?;
    ns.condition("gateway", condition::ANNOUNCED, "True").await?;

    label(2, "gateway=yes").await?;
    wait_for_reason(ns, "Layer2").await?;
    for port in [25, 80] {
        web::wait_until_forwarded(ns, &client, (vip, port).into()).await?;
    }
    Ok(())
}

/// Returns the message of the condition `Announced` of the second Service.
async fn wait_for_reason(ns: &TestNamespace<'_>, reason: &str) -> Result<String> {
    ironlb_lab::wait_for(crate::cluster::PATIENCE, &format!("Announced with the reason {reason}"), || async {
        let shown = crate::namespace::condition_of(&ns.get_service("mail").await?, condition::ANNOUNCED);
        Ok(shown.filter(|shown| shown.reason == reason).map(|shown| shown.message))
    })
    .await
}
