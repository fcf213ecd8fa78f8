//! The leaves have wrong entries for some vips, so the answer check gets a single answer with a wrong MAC address.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use ironlb_api::OwnedVip;
use ironlb_api::names::condition;
use ironlb_e2e::namespace::{TestNamespace, condition_of};
use ironlb_e2e::runner::Scenario;
use ironlb_e2e::scenarios::connections::layer2::restore_nodes;
use ironlb_e2e::{owner, row};
use ironlb_lab::{Node, PATIENCE, wait_for};

use crate::{owned_by, prepare, vips};

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "wrong-answer",
    shows: "if a leaf answers with a wrong MAC address, the Service shows that address and its node, until the answer is right again; no vip moves",
    first_address: 140,
    run: |ns| Box::pin(run(ns)),
};

/// The MAC address of the client.
const OUTSIDER: &str = "02:00:00:00:00:c9";

/// A Service with one vip.
struct Case {
    name: &'static str,
    vip: IpAddr,
    /// True if the wrong MAC address is that of a node.
    is_node: bool,
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (first, second) = (vips(ns, 0)?, vips(ns, 1)?);
    let cases = [
        Case { name: "node-ipv4", vip: first[0], is_node: true },
        Case { name: "node-ipv6", vip: first[1], is_node: true },
        Case { name: "outsider-ipv4", vip: second[0], is_node: false },
        Case { name: "outsider-ipv6", vip: second[1], is_node: false },
    ];
    prepare(ns, 2, "n1").await?;
    for Case { name, vip, .. } in &cases {
        let row = row::row(name).families("SingleStack", &[if vip.is_ipv4() { "IPv4" } else { "IPv6" }]);
        row::apply(ns, &[row.eip(&ns.prefixed("both")).requests(&vip.to_string())]).await?;
    }
    owned_by(ns, &[first, second].concat(), "n1").await?;
    // Other nodes could now take a vip.
    restore_nodes(ns).await?;
    let before = owned(ns).await?;

    // Either n2 or n3 is the tester. A leaf answers only for a host on another leaf, so each gets the other node.
    let testers = [(site.node(2), site.node(3)), (site.node(3), site.node(2))];
    for (tester, other) in testers {
        for Case { vip, is_node, .. } in &cases {
            let mac = if *is_node { other.mac() } else { OUTSIDER };
            let replace = format!("ip neighbor replace {vip} dev br0 lladdr {mac} nud permanent");
            site.switch_of(tester.name()).exec(&["sh", "-c", &replace]).await?;
        }
    }
    for case in &cases {
        let message = wait_for(PATIENCE, &format!("{} to show the wrong answer", case.name), || async {
            let shown =
                condition_of(&ns.get_service(case.name).await?, condition::ANNOUNCED).context("no condition")?;
            ensure!(shown.reason == "WrongResponder", "it shows {shown:?}");
            Ok(Some(shown.message))
        })
        .await?;
        ns.print(&format!("{}: {message}", case.name));
        let names = |node: &Node| message.contains(node.mac()) && message.contains(&format!("node {}", node.name()));
        let is_named =
            if case.is_node { testers.iter().any(|(node, _)| names(node)) } else { message.contains(OUTSIDER) };
        ensure!(is_named, "the message of {} does not name the wrong host: {message}", case.name);
    }

    for (tester, _) in testers {
        for case in &cases {
            let delete = ["ip", "neighbor", "delete", &case.vip.to_string(), "dev", "br0"];
            site.switch_of(tester.name()).exec(&delete).await?;
        }
    }
    for case in &cases {
        ns.condition(case.name, condition::ANNOUNCED, "True").await?;
    }
    let after = owned(ns).await?;
    ensure!(after == before, "n1 had {before:?}, and has {after:?}");
    Ok(())
}

/// The vips of n1 with their epochs, which change at each move.
async fn owned(ns: &TestNamespace<'_>) -> Result<Vec<OwnedVip>> {
    let status = owner::speakers(ns.cluster()).await?.remove("n1");
    status.and_then(|status| status.layer2?.owned).context("n1 owns no vip")
}
