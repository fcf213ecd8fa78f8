//! The BGP objects of `docs/bgp.md` and of the README, with the configurations of FRR and BIRD in `docs/routers.md`.
//! Only the address and the name of the router are replaced.

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::{RouterConfig, Software, wait_for};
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
    shows: "with the configurations of docs/routers.md, FRR and BIRD have BFD, graceful restart and all nodes as next hops, and refuse addresses outside the pool",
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
    Ok(())
}
