//! Causes each disruption, checks the routers' output during it, and ends it.

use std::net::{IpAddr, Ipv4Addr};
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ironlb_api::names::annotation;
use ironlb_lab::router::RoutePath;
use ironlb_lab::{Node, Router, Software, wait_for};

use super::Disruption::{self, Deletion, Drain, DrainKept, Kill, PowerCut, Shutdown, Upgrade};
use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::release;

/// The community GRACEFUL_SHUTDOWN (RFC 8326): the route will be withdrawn soon.
const GRACEFUL_SHUTDOWN: &str = "65535:0";

/// Lets the routers keep connections on their next hops, or not.
pub(super) async fn keep_connections(ns: &TestNamespace<'_>, kept: bool) -> Result<()> {
    let site = &ns.cluster().site;
    let next_hops: Vec<Ipv4Addr> = site.nodes().iter().map(Node::ipv4).collect();
    for router in site.routers() {
        if kept {
            router.keep_connections(&next_hops).await?;
        } else {
            router.forget_connections().await?;
        }
    }
    Ok(())
}

/// Causes the disruption. Returns its start.
pub(super) async fn disrupt(
    ns: &TestNamespace<'_>,
    vip: Ipv4Addr,
    node: &Node,
    protection: Protection,
    disruption: Disruption,
) -> Result<SystemTime> {
    let cluster = ns.cluster();
    let mut begun = SystemTime::now();
    match disruption {
        Upgrade => {
            let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis();
            release::upgrade(cluster, &["--set-string", &format!("speaker.podAnnotations.upgrade={since}")]).await?;
        }
        Deletion => {
            let pods = release::pods(cluster, "speaker").await?;
            let on_node = |pod: &k8s_openapi::api::core::v1::Pod| {
                pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()) == Some(node.name())
            };
            let pod = pods.iter().find(|(_, pod)| on_node(pod)).context("a speaker's pod")?.0;
            cluster.site.kubectl(&["--namespace", release::NAMESPACE, "delete", "pod", pod]).await?;
        }
        // With 3 x 50 ms, routers detect the kill before the speaker is back. The slow BFD of the tests needs the same
        // order: see "A restart within the detection time" in `docs/design/interop.md`.
        Kill if protection.bfd => {
            node.kubelet().freeze()?;
            let restart = async {
                wait_for_end_of_bfd(ns, node).await?;
                node.kubelet().thaw()
            };
            (begun, ()) = tokio::try_join!(release::kill_speaker(node), restart)?;
        }
        Kill => {
            begun = release::kill_speaker(node).await?;
        }
        Drain | DrainKept => {
            mark(ns, node, disruption, true).await?;
            wait_for_graceful_shutdown(ns, vip, node).await?;
            wait_for_withdrawal(ns, vip, node).await?;
        }
        Shutdown => {
            let speaker = release::speaker_on(node).await?;
            release::report_shutdown(cluster, node).await?;
            wait_for_graceful_shutdown(ns, vip, node).await?;
            // The kubelet stops the speaker while it waits for routers to use other next hops.
            node.terminate(speaker.lab_pid)?;
            wait_for_withdrawal(ns, vip, node).await?;
            wait_for(PATIENCE, "the speaker to end", || async {
                let processes = node.processes()?;
                Ok((!processes.iter().any(|process| process.lab_pid == speaker.lab_pid)).then_some(()))
            })
            .await?;
            node.cut_power().await?;
        }
        PowerCut => {
            cluster.site.cable(node.name(), false)?;
            node.cut_power().await?;
        }
    }
    Ok(begun)
}

async fn wait_for_end_of_bfd(ns: &TestNamespace<'_>, node: &Node) -> Result<()> {
    for router in ns.cluster().site.routers() {
        wait_for(PATIENCE, &format!("the end of BFD between {} and {}", router.name(), node.name()), || async {
            let sessions = router.bfd_sessions().await?;
            Ok(sessions.iter().all(|session| session.peer != node.ipv4() || !session.is_up).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Ends the disruption and waits until ironlb is ready.
pub(super) async fn restore(ns: &TestNamespace<'_>, node: &Node, disruption: Disruption) -> Result<()> {
    if matches!(disruption, PowerCut | Shutdown) {
        node.power_on().await?;
        // The kubelet itself sets the Node to Ready again.
        ns.cluster().site.nodes_ready().await?;
    }
    if disruption.drains() {
        mark(ns, node, disruption, false).await?;
    }
    release::wait_until_ready(ns.cluster()).await
}

/// Marks the node as draining or removes the mark: with ironlb's annotation, or with the taint of an autoscaler.
async fn mark(ns: &TestNamespace<'_>, node: &Node, disruption: Disruption, is_set: bool) -> Result<()> {
    let site = &ns.cluster().site;
    if disruption == Drain {
        let annotation = format!("{}{}", annotation::DRAIN, if is_set { "=true" } else { "-" });
        site.kubectl(&["annotate", "node", node.name(), "--overwrite", &annotation]).await.map(drop)
    } else {
        let taint = if is_set { "=:NoSchedule" } else { ":NoSchedule-" };
        let taint = format!("ToBeDeletedByClusterAutoscaler{taint}");
        site.kubectl(&["taint", "node", node.name(), &taint]).await.map(drop)
    }
}

/// Waits until each router has the node's route with GRACEFUL_SHUTDOWN. Within an AS, LOCAL_PREF must be 0.
async fn wait_for_graceful_shutdown(ns: &TestNamespace<'_>, vip: Ipv4Addr, node: &Node) -> Result<()> {
    let all = ns.cluster().site.routers().iter().map(|router| async move {
        wait_for(PATIENCE, &format!("{} to get GRACEFUL_SHUTDOWN", router.name()), || async {
            let path = path_through(router, vip, node).await?.context("the route is already withdrawn")?;
            ensure!(path.communities.iter().any(|community| community == GRACEFUL_SHUTDOWN), "{path:?}");
            let is_internal = path.as_path.is_empty();
            ensure!(!is_internal || path.local_pref == Some(0), "{path:?}");
            Ok(Some(()))
        })
        .await
    });
    try_join_all(all).await.map(drop)
}

/// Waits until each router has lost the node's route.
async fn wait_for_withdrawal(ns: &TestNamespace<'_>, vip: Ipv4Addr, node: &Node) -> Result<()> {
    let all = ns.cluster().site.routers().iter().map(|router| async move {
        wait_for(PATIENCE, &format!("{} to lose the route", router.name()), || async {
            Ok(path_through(router, vip, node).await?.is_none().then_some(()))
        })
        .await
    });
    try_join_all(all).await.map(drop)
}

/// The router's path to the vip through this node.
async fn path_through(router: &Router, vip: Ipv4Addr, node: &Node) -> Result<Option<RoutePath>> {
    let paths = router.paths(&format!("{vip}/32")).await?;
    Ok(paths.into_iter().find(|path| path.next_hops.contains(&IpAddr::from(node.ipv4()))))
}

/// The sessions before a disruption: router, node, and the value of [`fabric::session_mark`].
#[derive(Debug)]
pub(super) struct SessionsBefore<'a> {
    sessions: Vec<(&'a Router, &'a Node, String)>,
    disrupted: &'a Node,
}

/// Reads all sessions.
pub(super) async fn sessions_before<'a>(ns: &TestNamespace<'a>, disrupted: &'a Node) -> Result<SessionsBefore<'a>> {
    let site = &ns.cluster().site;
    let mut sessions = Vec::new();
    for router in site.routers() {
        for node in site.nodes() {
            sessions.push((router, node, fabric::session_mark(router, &fabric::session(router, node).await?)?));
        }
    }
    Ok(SessionsBefore { sessions, disrupted })
}

impl SessionsBefore<'_> {
    /// Compares the sessions after the disruption. Returns the unexpected differences.
    pub(super) async fn check(
        &self,
        ns: &TestNamespace<'_>,
        protection: Protection,
        disruption: Disruption,
    ) -> Result<Vec<String>> {
        let mut differences = Vec::new();
        for (router, node, before) in &self.sessions {
            let name = format!("{:?}'s session with {}", router.software(), node.name());
            let session = fabric::session(router, node).await?;
            let mark = fabric::session_mark(router, &session)?;
            let is_same = session.is_established && mark == *before;
            let is_disrupted = node.name() == self.disrupted.name();
            let stays = match disruption {
                Drain | DrainKept => true,
                Upgrade => false,
                _ => !is_disrupted,
            };
            if stays != is_same {
                let what = if stays { "was down" } else { "was never down" };
                differences.push(format!("{name} {what}: {before} before, {mark} now, {session:?}"));
            }
            if disruption == Upgrade && router.software() == Software::Frr && protection.graceful {
                let once = before.parse::<u64>()? + 1;
                if mark != once.to_string() {
                    differences.push(format!("{name} came up {mark} times, instead of once more than {before}"));
                }
            }
            let is_restart = matches!(disruption, Upgrade | Kill | Deletion) && protection.graceful && !stays;
            if is_restart && !fabric::has_restart_bit(router, &session)? {
                differences.push(format!("{name} does not show the restart of the speaker"));
            }
        }
        if disruption == Upgrade {
            for node in ns.cluster().site.nodes() {
                let listening = node.netns().exec(&["ss", "-Hltn", "sport = :179"]).await?;
                if listening.trim().is_empty() {
                    differences.push(format!("no process listens on port 179 of {}", node.name()));
                }
            }
        }
        Ok(differences)
    }
}
