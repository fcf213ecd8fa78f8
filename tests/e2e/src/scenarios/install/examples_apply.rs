//! Applies every file below `examples/`, except the example for teams, which has its own namespaces and scenario.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use ironlb_lab::wait_for;

use crate::cluster::{CLIENT, PATIENCE};
use crate::namespace::{TestNamespace, addresses};
use crate::release::checkout;
use crate::runner::Scenario;
use crate::scenarios::allocation::teams;
use crate::{manifests, owner, web};

/// All files at once.
pub const SCENARIO: Scenario = Scenario {
    name: "examples-apply",
    shows: "each example for one namespace, including OpenELB's manifests, applies without an unknown field, each Service gets the expected address, and Layer 2 addresses answer",
    // The default Eip of the example `automatic` begins here.
    first_address: 111,
    run: |ns| Box::pin(run(ns)),
};

/// Which pods answer for a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Serves {
    /// None on this site. The address is for routers.
    Elsewhere,
    /// None, but a node announces the address.
    NoPods,
    /// All pods.
    AllPods,
    /// Only the pods on the node that owns the vip.
    OwnPods,
    /// All pods, on this port. Another Service has the same address.
    AtPort(u16),
}

/// The Services of the examples, with their expected addresses.
const SERVICES: [(&str, [u8; 4], Serves); 13] = [
    ("node-proxy", [192, 168, 0, 56], Serves::NoPods),
    ("web", [192, 168, 0, 91], Serves::AllPods),
    ("web-fixed", [192, 168, 0, 100], Serves::AllPods),
    ("web-field", [192, 168, 0, 99], Serves::AllPods),
    ("web-openelb", [192, 168, 0, 108], Serves::AllPods),
    ("web-vip", [192, 168, 0, 101], Serves::AllPods),
    ("web-automatic", [192, 168, 0, 111], Serves::AllPods),
    ("web-bgp", [172, 22, 0, 2], Serves::Elsewhere),
    ("web-both", [192, 168, 0, 81], Serves::AllPods),
    ("web-local", [192, 168, 0, 71], Serves::OwnPods),
    ("web-shared", [192, 168, 0, 61], Serves::AllPods),
    ("web-shared-other-port", [192, 168, 0, 61], Serves::AtPort(8080)),
    // Nothing is reserved for this namespace, so the Service gets the first address without a reservation.
    ("web-reserved", [192, 168, 0, 64], Serves::AllPods),
];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let mut services = BTreeSet::new();
    for file in manifests::examples()?.into_iter().filter(|file| !file.starts_with(checkout(teams::EXAMPLE))) {
        let output = ns.apply_example(&file).await?;
        ensure!(output.lines().all(|line| line.ends_with(" created")), "{}: {output}", file.display());
        // "service/web created"
        let made = output.lines().filter_map(|line| line.strip_prefix("service/")?.strip_suffix(" created"));
        services.extend(made.map(str::to_owned));
    }
    let known: BTreeSet<String> = SERVICES.iter().map(|(name, ..)| (*name).to_owned()).collect();
    ensure!(services == known, "the examples create the Services {services:?}, this test knows {known:?}");
    ns.wait_for_rollout().await?;
    try_join_all(SERVICES.map(|(service, vip, serves)| has_address(ns, service, vip.into(), serves))).await?;
    for (_, vip, serves) in SERVICES {
        answers(ns, vip.into(), serves).await?;
    }
    reserved_in_default(ns).await
}

/// Checks that the Service has only this address, and that one node answers for a Layer 2 address.
async fn has_address(ns: &TestNamespace<'_>, service: &str, vip: Ipv4Addr, serves: Serves) -> Result<()> {
    let given = wait_for(PATIENCE, &format!("an address for {service}"), || async {
        let given = addresses(&ns.get_service(service).await?);
        Ok((!given.is_empty()).then_some(given))
    })
    .await?;
    ensure!(given == [vip.to_string()], "{service} got {given:?} instead of {vip}");
    // Two checks of one address at the same time would count each other's replies.
    if matches!(serves, Serves::NoPods | Serves::AllPods | Serves::OwnPods) {
        owner::of(ns.cluster(), vip).await?;
    }
    Ok(())
}

async fn answers(ns: &TestNamespace<'_>, vip: Ipv4Addr, serves: Serves) -> Result<()> {
    match serves {
        Serves::Elsewhere | Serves::NoPods => Ok(()),
        Serves::AllPods => web::answers_come_from_all(ns, vip, 2).await.map(drop),
        Serves::OwnPods => {
            let node = owner::of(ns.cluster(), vip).await?.name().to_owned();
            let pods = web::ready_pods(ns).await?;
            let own: BTreeSet<&String> = pods.iter().filter(|(_, on)| **on == node).map(|(pod, _)| pod).collect();
            ensure!(!own.is_empty(), "the owner {node} of {vip} has no pod of the Service: {pods:?}");
            // The node's kube-proxy learns of the Service later. Only pods on this node may answer then.
            let by_pod = wait_for(PATIENCE, &format!("answers at {vip} without a failure"), || async {
                let report = web::attempts(web::probe(ns, "local", (vip, 80)).await?, 20).await?;
                ensure!(report.failed() == 0, "{report}");
                Ok(Some(report.by_pod()))
            })
            .await?;
            ensure!(
                by_pod.keys().eq(own),
                "the owner of {vip} is {node}; answers came from {by_pod:?}; ready pods are {pods:?}"
            );
            Ok(())
        }
        Serves::AtPort(port) => {
            let url = format!("http://{vip}:{port}/");
            let answer = wait_for(PATIENCE, &format!("an answer of {url}"), || async {
                let client = ns.cluster().site.netns(CLIENT);
                client.exec(&["curl", "-sS", "--fail", "--max-time", "5", &url]).await.map(Some)
            })
            .await?;
            ensure!(answer.contains("web-"), "{url} answered {answer:?}");
            Ok(())
        }
    }
}

/// Applies the example of reserved addresses in the namespace that has the reservation.
async fn reserved_in_default(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let file = checkout("examples/kept/service.yaml");
    let file = file.to_str().context("a path that is not text")?;
    site.kubectl(&["--namespace", "default", "apply", "-f", file]).await?;
    let path = "-o=jsonpath={.status.loadBalancer.ingress[*].ip}";
    let given = wait_for(PATIENCE, "an address for default/web-reserved", || async {
        let given = site.kubectl(&["--namespace", "default", "get", "service", "web-reserved", path]).await?;
        Ok((!given.is_empty()).then_some(given))
    })
    .await;
    // Always deleted, because it is outside the scenario's namespace.
    site.kubectl(&["--namespace", "default", "delete", "service", "web-reserved"]).await?;
    match given?.as_str() {
        "192.168.0.67" => Ok(()),
        other => bail!("default/web-reserved got {other} instead of 192.168.0.67"),
    }
}
