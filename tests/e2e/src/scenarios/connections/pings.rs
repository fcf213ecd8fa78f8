//! Pod failover with BGP alone, where no hellos show the death of a node.

use std::net::{IpAddr, Ipv4Addr};
use std::time::SystemTime;

use anyhow::{Result, ensure};
use ironlb_lab::probe::{INTERVAL, ONE_SYN, Probe};
use ironlb_lab::wait_for;
use serde_json::json;

use super::pod_failover::connection_to;
use super::{drop_pings, pod_on_every_node};
use crate::cluster::PATIENCE;
use crate::fabric::{self, ClientFailures, Protection};
use crate::manifests::{self, QUERY_PORT};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::bgp::routes::pool;
use crate::scenarios::diagnosis::commands;
use crate::scenarios::diagnosis::explain::contains;
use crate::{release, web};

/// Each node has a pod, and the client is behind FRR.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-pod-failover",
    shows: "with BGP alone, new connections avoid the pod of a dead node; a filter for ping ends no connection, and doctor names its node",
    first_address: 19,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = steps(ns).await;
    outcome.and(drop_pings(ns, "n2", false).await).and(drop_pings(ns, "n3", false).await)
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    drop_pings(ns, "n3", true).await?;
    fabric::start(ns, Protection::BFD).await?;
    pool(ns, "pool", "172.22.20.1", json!({})).await?;
    pod_on_every_node(ns).await?;
    ns.apply(&manifests::with_udp(&manifests::service("web", &ns.prefixed("pool"), ""))).await?;
    let vip = ns.address_of("web").await?;
    fabric::wait_for_next_hops(ns, vip, &["n1", "n2", "n3"]).await?;
    web::wait_until_forwarded(ns, &site.router(1).netns(), (vip, 80).into()).await?;

    for node in ["n1", "n2"] {
        has_condition(ns, node, "PingsUnanswered", true).await?;
    }
    contains(&commands::exec(ns, "doctor", 0).await?, &["INFO PingsUnanswered", "pods on n3"])?;
    has_condition(ns, "n1", "PodFailoverActive", false).await?;
    drop_pings(ns, "n3", false).await?;
    for node in ["n1", "n2"] {
        has_condition(ns, node, "PingsUnanswered", false).await?;
    }

    later_filter_is_harmless(ns, vip.into()).await?;
    cut_power(ns, vip).await
}

async fn later_filter_is_harmless(ns: &TestNamespace<'_>, vip: IpAddr) -> Result<()> {
    let client = ns.cluster().site.router(1).client()?;
    let mut connection = connection_to("web-n2", &client, vip).await?;
    drop_pings(ns, "n2", true).await?;
    has_condition(ns, "n1", "PodFailoverActive", true).await?;
    web::all_are_answered_for(ns, &client, vip).await?;
    connection.works()?;
    drop_pings(ns, "n2", false).await
}

async fn cut_power(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let cluster = ns.cluster();
    let (router, n3) = (cluster.site.router(1), cluster.site.node(3));
    let client = router.client()?;
    let tcp = fabric::probe(ns, router, vip, "cut").await?;
    let udp_log = cluster.record(&ns.record("cut-udp.log"));
    let udp = Probe::start_udp(INTERVAL, &client, (vip, QUERY_PORT).into(), &udp_log, ONE_SYN)?;
    fabric::wait_for_answers(router, &tcp).await?;

    cluster.site.cable(n3.name(), false)?;
    let cut_at = SystemTime::now();
    n3.cut_power().await?;
    fabric::wait_for_next_hops(ns, vip, &["n1", "n2"]).await?;
    web::all_are_answered_for(ns, &client, vip.into()).await?;
    ensure!(web::ready_pods(ns).await?.contains_key("web-n3"), "Kubernetes has noticed the failure first");
    for (what, probe) in
        [("until 99% of TCP connections are on time", tcp), ("until 99% of UDP queries are answered", udp)]
    {
        let failures = ClientFailures::of(&web::stop(probe).await?, cut_at);
        ns.print(&format!("{what}: {failures}"));
        // Not the last failure: for 5 s, a query that reuses a source port can follow its old conntrack entry.
        let last = failures.failures.iter().nth_back(failures.attempts / 100);
        ns.record_time(what, last.and_then(|last| last.started.duration_since(cut_at).ok()).unwrap_or_default());
    }

    n3.power_on().await?;
    cluster.site.nodes_ready().await?;
    release::wait_until_ready(cluster).await
}

async fn has_condition(ns: &TestNamespace<'_>, node: &str, name: &str, expected: bool) -> Result<()> {
    wait_for(PATIENCE, &format!("{name} of {node} to be {expected}"), || async {
        let conditions = ns.kubectl(&["get", "speaker", node, "-o", "jsonpath={.status.conditions}"]).await?;
        Ok((conditions.contains(name) == expected).then_some(()))
    })
    .await
}
