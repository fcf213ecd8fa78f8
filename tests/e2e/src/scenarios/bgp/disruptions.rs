//! Disruptions of a node or its speaker, with each protection of the BGP sessions. FRR, BIRD and clients behind them
//! show the effects.
//!
//! `docs/bgp.md` has the allowed effects as a table. Here the table is `expected`. `disruptions/disrupt.rs` causes
//! the disruptions.

mod disrupt;

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use ironlb_lab::{Node, Software};

use self::disrupt::{disrupt, keep_connections, restore, sessions_before};
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::release;
use crate::rerouting::{Expected, RouterProbe};
use crate::runner::Scenario;

/// `make soak` tests every pair, `make test-all` each protection and each disruption.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-disruptions",
    shows: "upgrade, kill, drain, shutdown and power cut of a node under each protection of its sessions have only the documented effects on clients behind FRR and BIRD",
    first_address: 10,
    run: |ns| Box::pin(run(ns)),
};

/// A disruption. If it concerns one node, that is the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Disruption {
    /// `helm upgrade` replaces all pods. On each node, the new speaker takes over from the old one.
    Upgrade,
    /// The speaker's pod is deleted (SIGTERM) and replaced.
    Deletion,
    /// The speaker is killed (SIGKILL). The kubelet starts it again.
    Kill,
    /// The annotation on the Node is set, and later removed.
    Drain,
    /// An autoscaler's taint is set, and later removed. The routers keep connections on their next hops.
    DrainKept,
    /// The kubelet reports on the Node that it shuts down. Then come SIGTERM and the end of power. The lab has no
    /// systemd that announces a shutdown. So this test stops the kubelet and writes the condition itself.
    Shutdown,
    /// The power is cut.
    PowerCut,
}

use Disruption::{Deletion, Drain, DrainKept, Kill, PowerCut, Shutdown, Upgrade};

impl Disruption {
    const ALL: [Self; 7] = [Upgrade, Deletion, Kill, Drain, DrainKept, Shutdown, PowerCut];

    fn name(self) -> &'static str {
        match self {
            Upgrade => "upgrade",
            Deletion => "deletion",
            Kill => "kill",
            Drain => "drain",
            DrainKept => "drain, kept",
            Shutdown => "shutdown",
            PowerCut => "power cut",
        }
    }

    /// True if the node must be restored afterwards.
    fn takes_node(self) -> bool {
        matches!(self, Drain | DrainKept | Shutdown | PowerCut)
    }

    fn drains(self) -> bool {
        matches!(self, Drain | DrainKept)
    }
}

/// The table in `docs/bgp.md`.
fn expected(protection: Protection, disruption: Disruption, router: Software) -> Expected {
    let moves = |changes| Expected::Moves { changes, breaks: true };
    match disruption {
        // FRR keeps the routes if TCP closes before BFD is down. BIRD removes them (`docs/design/interop.md`).
        Upgrade | Deletion | Kill if protection.graceful && !(protection.bfd && router == Software::Bird) => {
            Expected::Nothing
        }
        // Each of three nodes leaves and returns.
        Upgrade => moves(6),
        Deletion | Kill | Drain => moves(2),
        DrainKept => Expected::Moves { changes: 2, breaks: false },
        Shutdown => moves(1),
        PowerCut => Expected::Outage,
    }
}

/// Each protection and each disruption once. The upgrade runs also where FRR's BGP and BFD must agree.
const SHORT: [(Protection, &[Disruption]); 6] = [
    (Protection::INTERNAL, &[DrainKept]),
    (Protection::STRICT, &[Shutdown]),
    (Protection::BFD, &[Kill]),
    (Protection::BOTH, &[Upgrade, PowerCut]),
    (Protection::GRACEFUL, &[Upgrade]),
    (Protection::PLAIN, &[Deletion, Drain]),
];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let node = cluster.site.nodes().last().context("a node")?;
    let survivor = cluster.site.node(1);
    let vip_range = "172.22.7.1-172.22.7.1";
    let spec = serde_json::json!({"address": vip_range, "protocol": "bgp"});
    ns.apply(&fabric::object(ns, "Eip", ns.name(), spec)).await?;
    ns.deploy_web(2).await?;
    ns.move_web_to(survivor.name()).await?;
    ns.service("web").await?;
    let vip = ns.address_of("web").await?;
    let all: Vec<(Protection, &[Disruption])> = Protection::ALL.map(|p| (p, Disruption::ALL.as_slice())).to_vec();
    let plan = if cluster.scale.everything { all } else { SHORT.to_vec() };
    let mut unexpected = Vec::new();
    for (protection, disruptions) in plan {
        fabric::start(ns, protection).await.with_context(|| protection.name)?;
        for disruption in disruptions {
            let cell = format!("{}, {}", disruption.name(), protection.name);
            let unexpected_effects =
                once(ns, vip, node, protection, *disruption).await.with_context(|| cell.clone())?;
            unexpected.extend(unexpected_effects.into_iter().map(|effect| format!("{cell}: {effect}")));
        }
    }
    ensure!(unexpected.is_empty(), "{} unexpected effects:\n{}", unexpected.len(), unexpected.join("\n"));
    Ok(())
}

/// Tests one pair. Returns the effects that are not allowed.
async fn once(
    ns: &TestNamespace<'_>,
    vip: Ipv4Addr,
    node: &Node,
    protection: Protection,
    disruption: Disruption,
) -> Result<Vec<String>> {
    let site = &ns.cluster().site;
    let all: Vec<&str> = site.nodes().iter().map(Node::name).collect();
    let others: Vec<&str> = all.iter().copied().filter(|name| *name != node.name()).collect();
    fabric::wait_for_next_hops(ns, vip, &all).await?;
    keep_connections(ns, disruption == DrainKept).await?;
    let name = format!("{}-{}", disruption.name(), protection.name).replace([' ', ','], "-");
    let router_probes = RouterProbe::begin(ns, vip, &name).await?;
    // BIRD keeps the routes of a session that restarts because of a connection collision. So next hops do not show that
    // all sessions are up.
    fabric::established(ns, protection).await?;
    let sessions = sessions_before(ns, node).await?;

    let begun = disrupt(ns, vip, node, protection, disruption).await?;
    if disruption.takes_node() {
        fabric::wait_for_next_hops(ns, vip, &others).await?;
    } else {
        release::wait_until_ready(ns.cluster()).await?;
        fabric::established(ns, protection).await?;
        fabric::wait_for_next_hops(ns, vip, &all).await?;
    }
    let mut unexpected_effects = sessions.check(ns, protection, disruption).await?;
    RouterProbe::wait_for_answers(&router_probes).await?;
    if disruption.drains() {
        // The return of the node is tested under load too.
        restore(ns, node, disruption).await?;
        fabric::wait_for_next_hops(ns, vip, &all).await?;
        RouterProbe::wait_for_answers(&router_probes).await?;
    }
    for router_probe in router_probes {
        let router = router_probe.router();
        let outcome = router_probe.end(begun).await?;
        let (client, moved) = (&outcome.client, outcome.changes.len());
        println!(
            "    {:>11}, {:<24} {:<5?} {moved} changes, {client}",
            disruption.name(),
            protection.name,
            router.software()
        );
        if matches!(disruption, Kill | PowerCut) && !(disruption == Kill && protection.graceful) {
            let with_bfd = if protection.bfd { "with BFD" } else { "without BFD" };
            let what = format!("{}, {:?} {with_bfd}", disruption.name(), router.software());
            // Until the last failed connection or the change of the route, whichever is later.
            ns.record_time(&what, outcome.removed_after().unwrap_or_default().max(client.until_last));
        }
        if let Err(effect) = expected(protection, disruption, router.software()).check(&outcome) {
            unexpected_effects.push(format!("{:?}: {effect:#}", router.software()));
        }
    }
    if !disruption.drains() {
        restore(ns, node, disruption).await?;
    }
    fabric::established(ns, protection).await?;
    Ok(unexpected_effects)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_plan_has_each_protection_and_each_disruption() {
        for wanted in Protection::ALL {
            assert!(SHORT.iter().any(|(protection, _)| *protection == wanted), "{wanted:?}");
        }
        for wanted in Disruption::ALL {
            assert!(SHORT.iter().any(|(_, disruptions)| disruptions.contains(&wanted)), "{wanted:?}");
        }
    }
}
