//! Connections through routers with a plain hash, whose next hops change.

use std::io::ErrorKind;
use std::net::IpAddr;

use anyhow::Result;
use ironlb_lab::netns::CONTROL_PLANE;
use ironlb_lab::wait_for;
use serde_json::json;

use super::{
    Clients, answer_ping_and_refuse_other_ports, answers_ping, connecting_gives, drop_pings, reports, service, upgrade,
};
use crate::cluster::PATIENCE;
use crate::fabric;
use crate::long_connection::LongConnection;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::bgp::families::start_sessions;
use crate::scenarios::bgp::routes::pool;

/// IPv4 and IPv6, both traffic policies, and a pod on each of three nodes. Long connections pass BIRD, and short ones
/// FRR.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-connections",
    shows: "open connections survive when a node leaves or joins the next hops, also behind a smaller MTU; unknown connections are reset; the pod of a dead node that drops pings costs a retry; unused ports and addresses are refused",
    first_address: 18,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    // Without pod failover for this node, its death shows SYN retry.
    drop_pings(ns, "n2", true).await?;
    let outcome = steps(ns).await.and(drop_pings(ns, "n2", false).await);
    ns.kubectl(&["uncordon", "n1", "n2", "n3"]).await?;
    outcome
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    start_sessions(ns).await?;
    pool(ns, "both", "172.22.18.1-172.22.18.2,fd22:18::1-fd22:18::2", json!({})).await?;
    let mut clients = Clients::new(ns, site.router(2).client()?, site.router(1).client()?).await?;
    let vips = clients.vips();
    next_hops(ns, &vips, 3).await?;
    answer_ping_and_refuse_other_ports(&clients.host, &vips).await?;
    aggregates(&clients).await?;

    let change = async |command: &[&str], count| {
        ns.kubectl(command).await?;
        next_hops(ns, &vips, count).await
    };
    clients.survive("two nodes leave", change(&["cordon", "n1", "n2"], 1)).await?;
    let on_n3 = vips.iter().map(|vip| LongConnection::open(&clients.host, (*vip, 80).into())).collect::<Result<_>>()?;
    clients.survive("two nodes join", change(&["uncordon", "n1", "n2"], 3)).await?;
    clients.survive("a node leaves", change(&["cordon", "n3"], 2)).await?;
    reports(ns, "n3", |status| status.receiving == Some(true)).await?;
    for connection in download_behind_smaller_mtu(ns, on_n3).await? {
        clients.open.add(connection)?;
    }
    clients.survive("a node joins", change(&["uncordon", "n3"], 3)).await?;
    clients.survive("upgrade", upgrade(ns)).await?;
    next_hops(ns, &vips, 3).await?;
    clients.unknown_are_reset("RST", &vips).await?;
    clients.outlive("n2", next_hops(ns, &vips, 2)).await
}

/// The router sends "packet too big" to a next hop, and the node of these connections is none.
async fn download_behind_smaller_mtu(
    ns: &TestNamespace<'_>,
    mut all: Vec<LongConnection>,
) -> Result<Vec<LongConnection>> {
    let router = ns.cluster().site.router(2).netns();
    // The smallest MTU of IPv6 (RFC 8200 section 5).
    router.exec(&["ip", "link", "set", "clients", "mtu", "1280"]).await?;
    let outcome = all.iter_mut().try_for_each(|connection| connection.get("/large").map(drop));
    router.exec(&["ip", "link", "set", "clients", "mtu", "1500"]).await?;
    outcome.map(|()| all)
}

/// Nodes refuse an unused address of an aggregate, and route an excluded one to their gateway. `bgp-routes` counts the
/// packets.
async fn aggregates(clients: &Clients<'_>) -> Result<()> {
    let ns = clients.ns;
    let (unused, excluded) = (["172.22.19.200", "fd22:19::c8"], ["172.22.19.201", "fd22:19::c9"]);
    let spec = json!({"exclude": excluded, "bgp": {"aggregationLength": 24, "aggregationLengthV6": 120}});
    pool(ns, "many", "172.22.19.0/24,fd22:19::/120", spec).await?;
    answer_ping_and_refuse_other_ports(&clients.host, &service(ns, "many", "many", "").await?).await?;
    let gateway = ns.cluster().site.netns(CONTROL_PLANE);
    for (unused, excluded) in unused.into_iter().zip(excluded) {
        let unused: IpAddr = unused.parse()?;
        connecting_gives(&clients.host, (unused, 80).into(), Err(ErrorKind::ConnectionRefused)).await?;
        gateway.exec(&["ip", "address", "add", excluded, "dev", "lo"]).await?;
        let outcome = answers_ping(&clients.host, excluded.parse()?).await;
        gateway.exec(&["ip", "address", "flush", "dev", "lo", "to", excluded]).await?;
        outcome?;
    }
    Ok(())
}

/// Waits until every router has this number of next hops for each vip.
pub(super) async fn next_hops(ns: &TestNamespace<'_>, vips: &[IpAddr], count: usize) -> Result<()> {
    for router in ns.cluster().site.routers() {
        for vip in vips {
            wait_for(PATIENCE, &format!("{} to have {count} next hops for {vip}", router.name()), || async {
                Ok((fabric::next_hops(router, *vip).await?.len() == count).then_some(()))
            })
            .await?;
        }
    }
    Ok(())
}
