//! The BGP objects of `docs/bgp.md` and of the README, with the configurations of FRR and BIRD in `docs/routers.md`.
//! Only the address and the name of the router are replaced.

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ironlb_api::names::condition;
use ironlb_lab::{Router, RouterConfig, Site, Software, wait_for};
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::page::Page;
use crate::release::checkout;
use crate::runner::Scenario;
use crate::{manifests, owner};

/// The router's address on the page.
const ROUTER: &str = "192.168.0.241";

pub const SCENARIO: Scenario = Scenario {
    name: "router-page",
    shows: "with the configurations of docs/routers.md, FRR and BIRD have BFD, graceful restart and all nodes as next hops, refuse addresses outside the pool, and accept a node again after a short outage",
    // The page's Eip contains addresses outside the LAN.
    first_address: 17,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let page = Page::read("docs/routers.md")?;
    let examples = [("docs/bgp.md", "## Quick start"), ("README.md", "## BGP")];
    for (router, (example, section)) in site.routers().iter().zip(examples) {
        let (heading, name) =
            if router.software() == Software::Frr { ("## FRR", "bgpd.conf") } else { ("## BIRD", "bird.conf") };
        let own = |text: &str| text.replace(ROUTER, &router.ipv4().to_string());
        let file = Some((name.to_owned(), own(page.block_after(heading, "text")?)));
        router.start(RouterConfig { file, ..RouterConfig::new(0) }).await?;
        let objects = ns.directory()?.join("objects.yaml");
        let named = format!("name: {}", fabric::peer_name(ns, router));
        std::fs::write(
            &objects,
            own(Page::read(example)?.block_after(section, "yaml")?).replace("name: router", &named),
        )?;
        ns.apply_example(&objects).await?;
    }
    fabric::established(ns, Protection::BOTH).await?;

    // The nodes advertise this address first. So a router that has the second address has received this one, too.
    ns.apply_example(&checkout("examples/web.yaml")).await?;
    ns.wait_for_rollout().await?;
    ns.apply(&fabric::object(ns, "Eip", ns.name(), json!({"address": "172.22.1.1"}))).await?;
    let service = manifests::example(&checkout("examples/bgp/service.yaml"))?;
    ns.apply(&service.replace("web-bgp", "outside").replace("bgp-pool", ns.name())).await?;
    let outside = ns.address_of("outside").await?;
    wait_for(PATIENCE, "sessions with graceful restart that carry the address", || async {
        for (node, status) in owner::speakers(ns.cluster()).await? {
            let sessions = status.bgp.and_then(|bgp| bgp.sessions).context("no sessions")?;
            ensure!(sessions.len() == site.routers().len(), "{node}: {sessions:?}");
            for session in sessions {
                let is_sent = session.families.iter().flatten().any(|family| family.advertised == Some(1));
                ensure!(is_sent && session.graceful_restart == Some(true), "{node}: {session:?}");
            }
        }
        Ok(Some(()))
    })
    .await?;

    ns.apply(&service).await?;
    let vip = ns.address_of("web-bgp").await?;
    ns.condition("web-bgp", condition::ANNOUNCED, "True").await?;
    let nodes: Vec<&str> = site.nodes().iter().map(|node| node.name()).collect();
    fabric::wait_for_next_hops(ns, vip, &nodes).await?;
    for router in site.routers() {
        ensure!(fabric::next_hops(router, outside).await?.is_empty(), "{} accepts {outside}", router.name());
        fabric::wait_for_answers(router, &fabric::probe(ns, router, vip, "answers").await?).await?;
    }
    node_returns_after_an_outage(site).await
}

/// BFD ends the sessions of a node whose frames are lost for a moment.
async fn node_returns_after_an_outage(site: &Site) -> Result<()> {
    let node = site.node(1);
    site.partition(&[node.name()], &Vec::from_iter(site.routers().iter().map(Router::name)))?;
    let ended = try_join_all(site.routers().iter().map(|router| {
        wait_for(PATIENCE, "the router to end the session", || async {
            Ok(Some(fabric::session(router, node).await?).filter(|session| !session.is_established))
        })
    }))
    .await;
    site.heal()?;

    for (router, session) in site.routers().iter().zip(ended?) {
        // BIRD shows the remaining and the whole wait, such as `Error wait: 48.211/60`, if it has not passed yet.
        let wait = session.details.lines().find(|line| line.contains("Error wait"));
        let seconds = wait.and_then(|line| line.rsplit_once('/')).map(|(_, whole)| whole.trim().parse::<u32>());
        ensure!(
            seconds.transpose()?.is_none_or(|seconds| seconds <= 5),
            "{} refuses the node: {wait:?}",
            router.name()
        );
        router.established(node.ipv4()).await?;
    }
    Ok(())
}
