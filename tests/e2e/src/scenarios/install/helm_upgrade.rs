//! `helm upgrade` with other values, and the rollback of an upgrade that does not end.

use std::net::Ipv4Addr;
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_lab::arp::{self, ArpQuery};
use ironlb_lab::netns::{NIC, Netns};
use ironlb_lab::{Node, wait_for};

use crate::cluster::{ASKER, PATIENCE};
use crate::long_connection::LongConnection;
use crate::namespace::TestNamespace;
use crate::row::{self, row};
use crate::runner::Scenario;
use crate::{handover, owner, release, web};

/// The values change all pods, and the selection of Services.
pub const SCENARIO: Scenario = Scenario {
    name: "helm-upgrade",
    shows: "an upgrade that replaces every pod of ironlb moves no address to another node, fails no connection, ends no long connection, and applies serviceSelection; after a rollback, the old speaker announces again",
    first_address: 163,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    ns.eip(3).await?;
    ns.deploy_web(2).await?;
    for name in ["one", "two"] {
        ns.service(name).await?;
    }
    let vips = [ns.address_of("one").await?, ns.address_of("two").await?];
    let (mut owners, mut reports) = (Vec::new(), Vec::new());
    let mut connections = Vec::new();
    for vip in vips {
        let node = owner::of(cluster, vip).await?;
        owners.push(node);
        reports.push(owner::wait_until_reported(cluster, vip, node).await?);
        web::wait_until_forwarded(ns, &cluster.site.netns(ASKER), (vip, 80).into()).await?;
        connections.push(LongConnection::begin(cluster, vip)?);
    }
    let mut capture = cluster.capture(&ns.record("lan"))?;
    let probe = cluster.probe(&ns.record("client"), vips[0])?;

    // By default, ironlb serves every Service of type LoadBalancer, except those with another annotation.
    let other = row("other").opt_in("metallb").eip(ns.name()).is_unchanged();
    let plain = row("plain").opt_in("").eip(ns.name());
    row::apply_and_check(ns, &[plain.gets(&ns.vip(2).to_string()), other]).await?;

    let (upgrading, ended) = mpsc::channel();
    let asker = cluster.site.netns(ASKER);
    let unanswered = tokio::task::spawn_blocking(move || longest_unanswered(&asker, vips[0], &ended));
    release::upgrade(cluster, &["--set", "logLevel=debug,serviceSelection=annotated"]).await?;
    release::wait_until_ready(cluster).await?;
    drop(upgrading);
    ns.record_time("longest time without an ARP answer", unanswered.await??);

    let report = web::stop(probe).await?;
    println!("    {report}");
    ensure!(report.failed() == 0, "connections failed: {report}");
    let recording = capture.look(Clone::clone)?;
    for ((name, vip), (node, connection)) in
        ["one", "two"].into_iter().zip(vips).zip(owners.iter().zip(&mut connections))
    {
        ensure!(ns.addresses(name).await? == [vip.to_string()], "the address of {name} changed");
        connection.works()?;
        owner::stays_with(cluster, vip, node).await?;
        handover::check_owners(&recording, vip, &[owner::mac_of(node)?])?;
    }
    for ((vip, node), before) in vips.into_iter().zip(owners).zip(reports) {
        let now = owner::wait_until_reported(cluster, vip, node).await?;
        ensure!(now == before, "the new speaker reports {now:?} instead of {before:?}");
    }
    // Now a plain Service keeps its address, and a new one gets none.
    row::apply_and_check(ns, &[row("late").opt_in("").eip(ns.name()).is_unchanged()]).await?;
    ns.event("late", "NotServed").await?;
    ensure!(ns.addresses("plain").await? == [ns.vip(2).to_string()], "the address of plain changed");
    let refusal = release::helm(cluster, "upgrade", &[]).await.err().context("an upgrade lost serviceSelection")?;
    ensure!(format!("{refusal:#}").contains("ironlb runs with serviceSelection=annotated"), "{refusal:#}");
    rollback(ns, vips[0]).await
}

/// A new speaker takes over on one node and is removed again. Then all other nodes are drained, so the old speaker must
/// take the vip.
async fn rollback(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let cluster = ns.cluster();
    let old = release::pods(cluster, "speaker").await?;
    release::set_stuck_upgrade(cluster, true).await?;
    let name = wait_for(PATIENCE, "a new speaker to take over", || async {
        let mut new = release::pods(cluster, "speaker").await?;
        new.retain(|name, _| !old.contains_key(name));
        // The startup probe succeeds when the speaker has the node lock.
        Ok(new.into_values().find_map(|pod| {
            pod.status?.container_statuses?.first()?.started.filter(|started| *started)?;
            pod.spec?.node_name
        }))
    })
    .await;
    release::set_stuck_upgrade(cluster, false).await?;
    let node = cluster.site.node_named(&name?)?;
    wait_for(PATIENCE, "only the old pods to be left", || async {
        Ok(release::pods(cluster, "speaker").await?.keys().eq(old.keys()).then_some(()))
    })
    .await?;

    let others: Vec<&str> = cluster.site.nodes().iter().map(Node::name).filter(|name| *name != node.name()).collect();
    let annotate = async |change| ns.kubectl(&[&["annotate", "node"], others.as_slice(), &[change]].concat()).await;
    annotate("ironlb.io/drain=true").await?;
    let taken = wait_for(PATIENCE, &format!("{} to answer for {vip}", node.name()), || async {
        Ok((owner::first_answer(cluster, vip).await? == owner::mac_of(node)?).then_some(()))
    })
    .await;
    annotate("ironlb.io/drain-").await?;
    taken.context("after the rollback")?;
    release::wait_until_ready(cluster).await
}

/// Asks for the vip by ARP until `ended` is disconnected. Returns the longest time from a request without an answer to
/// the next answer.
fn longest_unanswered(asker: &Netns, vip: Ipv4Addr, ended: &Receiver<()>) -> Result<Duration> {
    let one = ArpQuery { requests: 1, window: Duration::from_millis(10), linger: Duration::ZERO };
    let (mut longest, mut unanswered_since) = (Duration::ZERO, None);
    while ended.try_recv() == Err(TryRecvError::Empty) {
        let asked = Instant::now();
        let since = *unanswered_since.get_or_insert(asked);
        if let Some(answer) = arp::ask(asker, NIC, vip, one)?.by_request.iter().flatten().next() {
            longest = longest.max(asked + answer.after - since);
            unanswered_since = None;
        }
    }
    Ok(longest.max(unanswered_since.map_or(Duration::ZERO, |since| since.elapsed())))
}
