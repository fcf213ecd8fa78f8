//! The quick start with the unchanged files of `examples/`, from the first Service to the last deletion.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use ironlb_api::names::{condition, label};
use ironlb_lab::Node;
use kube::ResourceExt;
use serde_json::json;

use crate::namespace::TestNamespace;
use crate::release::checkout;
use crate::runner::Scenario;
use crate::scenarios::diagnosis::commands;
use crate::{handover, owner, web};

/// The Eip in `examples/layer2/eip.yaml`.
const EIP: &str = "layer2-pool";

pub const SCENARIO: Scenario = Scenario {
    name: "quick-start",
    shows: "the unchanged quick start gives an address, one node answers for it, all pods are reached, doctor finds no error, and the address is free at the end",
    // The first address of the examples.
    first_address: 91,
    run: |ns| Box::pin(run(ns, false)),
};

/// For a site with `serviceSelection: annotated`.
pub const WITH_OPT_IN: Scenario = Scenario { run: |ns| Box::pin(run(ns, true)), ..SCENARIO };

const OPT_IN: &str = "lb.kubesphere.io/v1alpha1=ironlb";

async fn run(ns: &TestNamespace<'_>, opts_in: bool) -> Result<()> {
    let cluster = ns.cluster();
    for file in ["web.yaml", "layer2/eip.yaml", "layer2/service.yaml"] {
        ns.apply_example(&checkout("examples").join(file)).await?;
    }
    if opts_in {
        ns.kubectl(&["annotate", "service", "web", OPT_IN]).await?;
    }
    let vip = ns.address_of("web").await?;
    if opts_in {
        // On that site, `take-over` has deleted Services with the lowest addresses, which are now given out late.
        ensure!((ns.vip(0)..=ns.vip(9)).contains(&vip), "{vip} is not in the Eip");
    } else {
        ensure!(vip == ns.vip(0), "the lowest free address is {}, not {vip}", ns.vip(0));
    }
    let mut capture = cluster.capture(&ns.record("lan"))?;
    is_reported(ns, vip).await?;

    // The vip has one owner, and keeps it in all steps.
    let first = owner::of(cluster, vip).await?;
    owner::wait_until_reported(cluster, vip, first).await?;
    ns.condition("web", condition::ANNOUNCED, "True").await?;
    for pods in [2, 3, 1] {
        let replicas = format!("--replicas={pods}");
        ns.kubectl(&["scale", "deployment/web", &replicas]).await?;
        web::answers_come_from_all(ns, vip, pods).await?;
        same_owner(ns, vip, first).await?;
    }

    ns.apply_example(&checkout("examples/layer2/service-fixed-address.yaml")).await?;
    if opts_in {
        ns.kubectl(&["annotate", "service", "web-fixed", OPT_IN]).await?;
    }
    let fixed = ns.address_of("web-fixed").await?;
    ensure!(fixed == ns.vip(9), "web-fixed requests {}, but got {fixed}", ns.vip(9));
    owner::of(cluster, fixed).await?;
    web::answers_come_from_all(ns, fixed, 1).await?;
    ns.eip_shows(EIP, &[(vip, "web"), (fixed, "web-fixed")]).await?;
    same_owner(ns, vip, first).await?;
    commands::wait_for_no_error(ns).await?;

    let second = change_owner(ns, vip, first).await?;
    web::answers_come_from_all(ns, vip, 1).await?;

    ns.kubectl(&["delete", "service", "web"]).await?;
    owner::no_answer(cluster, vip).await?;
    ns.eip_shows(EIP, &[(fixed, "web-fixed")]).await?;
    ns.kubectl(&["delete", "service", "web-fixed"]).await?;
    ns.eip_shows(EIP, &[]).await?;
    owner::no_answer(cluster, fixed).await?;

    handover::check_planned(&capture.look(Clone::clone)?, vip, owner::mac_of(first)?, owner::mac_of(second)?)
}

/// Checks the reports in the Service, the Eip, the Events and the output of kubectl.
async fn is_reported(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let service = ns.get_service("web").await?;
    let status = service.status.as_ref().and_then(|status| status.load_balancer.as_ref());
    let mode = status.and_then(|status| status.ingress.as_ref()?.first()?.ip_mode.clone());
    // An API server before 1.30 drops this field.
    let wanted = if ns.cluster().site.minor_version()? < 30 { None } else { Some("VIP") };
    ensure!(mode.as_deref() == wanted, "ipMode is {mode:?}");
    ensure!(service.labels().get(label::EIP).map(String::as_str) == Some(EIP), "labels are {:?}", service.labels());
    ensure!(service.finalizers().is_empty(), "a finalizer was put on the Service: {:?}", service.finalizers());

    let status = ns.eip_shows(EIP, &[(vip, "web")]).await?;
    ensure!((status.usage, status.pool_size) == (Some(1), Some(10)), "usage and size of the Eip: {status:?}");
    ensure!(status.occupied != Some(true), "an Eip with nine free addresses is not occupied");

    ns.event("web", "Assigned").await?;
    let described = ns.kubectl(&["describe", "service", "web"]).await?;
    ensure!(described.contains("Assigned") && described.contains(&vip.to_string()), "kubectl describe:\n{described}");
    let listed = ns.cluster().site.kubectl(&["get", "eip", EIP]).await?;
    ensure!(listed.contains("layer2") && listed.contains("192.168.0.91-192.168.0.100"), "kubectl get eip:\n{listed}");
    Ok(())
}

async fn same_owner(ns: &TestNamespace<'_>, vip: Ipv4Addr, expected: &Node) -> Result<()> {
    let now = owner::of(ns.cluster(), vip).await?;
    ensure!(now.name() == expected.name(), "{vip} moved from {} to {} without a reason", expected.name(), now.name());
    Ok(())
}

/// Excludes the owner's node from the Eip. Another node must take the vip, and keep it after the exclusion.
async fn change_owner<'a>(ns: &TestNamespace<'a>, vip: Ipv4Addr, first: &Node) -> Result<&'a Node> {
    let cluster = ns.cluster();
    let elsewhere = json!({"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [first.name()]});
    let forbid = json!({"spec": {"nodeSelector": {"matchExpressions": [elsewhere]}}});
    let patch = |patch: serde_json::Value| async move {
        cluster.site.kubectl(&["patch", "eip", EIP, "--type=merge", "--patch", &patch.to_string()]).await
    };
    patch(forbid).await?;
    let second = owner::moved_from(cluster, vip, first).await.context("after the exclusion of its node")?;
    owner::wait_until_reported(cluster, vip, second).await?;
    patch(json!({"spec": {"nodeSelector": null}})).await?;
    owner::stays_with(cluster, vip, second).await.context("after the end of the exclusion")?;
    Ok(second)
}
