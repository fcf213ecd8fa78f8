//! The example and the commands of `docs/teams.md`.

use std::net::SocketAddr;

use anyhow::{Context, Result, bail, ensure};
use ironlb_api::names::{annotation, condition};
use ironlb_lab::wait_for;
use serde_json::json;

use crate::cluster::{ASKER, CLIENT, PATIENCE};
use crate::manifests;
use crate::namespace::{SCENARIO as LABEL, TestNamespace, condition_of};
use crate::page::Page;
use crate::release::checkout;
use crate::runner::Scenario;

/// Runs alone, because the private pool of the example serves every Service.
pub const SCENARIO: Scenario = Scenario {
    name: "teams",
    shows: "the example for teams keeps each team within its pools, quotas and permissions, an allowlist holds without node ports, a backup can be restored and applied again, and a pool can be renumbered",
    // The private pool of the example begins here.
    first_address: 41,
    run: |ns| Box::pin(run(ns)),
};

/// The directory of the example.
pub const EXAMPLE: &str = "examples/teams";

/// The allowlist of the example contains only [`CLIENT`].
const EXCLUDED_CLIENT: &str = ASKER;

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let page = Page::read("docs/teams.md")?;
    let eips = std::fs::read_to_string(checkout(EXAMPLE).join("eips.yaml"))?;
    ensure!(eips.contains(page.block_after("## Pools and quotas", "yaml")?), "the page shows another Eip");

    // Most readers still have the pool of the README.
    site.shell(&checkout(""), Page::read("README.md")?.shell_after("## First address")?).await?;
    site.kubectl(&["label", "eip", "pool", &format!("{LABEL}={}", ns.name())]).await?;
    site.shell(&checkout(""), page.shell_after("# Share a cluster among teams")?).await?;
    site.shell(&checkout(""), &format!("kubectl label -f {EXAMPLE} {LABEL}={}", ns.name())).await?;
    let [shop, data] = ["shop", "data"].map(|team| TestNamespace::existing(ns.cluster(), team, SCENARIO.first_address));
    tokio::try_join!(shop.deploy_web(1), ns.deploy_web(1))?;

    pools(&shop, &data).await?;
    resource_quota(&data).await?;
    permissions(&shop, &page).await?;
    allowlist(&shop).await?;
    closing_node_ports(ns).await?;
    backup_and_restore(ns, &shop).await?;
    renumbering(&shop, &page).await
}

/// Follows `docs/install.md`, and then applies the example again, as a GitOps tool would.
async fn backup_and_restore(ns: &TestNamespace<'_>, shop: &TestNamespace<'_>) -> Result<()> {
    let (site, directory, page) = (&ns.cluster().site, ns.directory()?, Page::read("docs/install.md")?);
    let before = shop.address_of("admin").await?;
    let secret = "--namespace ironlb-system secret ironlb-bgp";
    site.shell(&directory, "kubectl --namespace ironlb-system create secret generic ironlb-bgp").await?;
    site.shell(&directory, page.shell_after("## Back up and restore")?).await?;

    site.shell(&directory, "kubectl delete -f passwords.yaml -f services.yaml -f objects.yaml").await?;
    let restored = site.shell(&directory, page.shell_after("To restore,")?).await;
    site.shell(&directory, &format!("kubectl delete --ignore-not-found {secret}")).await?;
    restored?;

    let after = shop.address_of("admin").await?;
    ensure!(after == before, "shop/admin had {before}, and has {after}");
    site.shell(&checkout(""), &format!("kubectl apply -f {EXAMPLE}")).await.map(drop)
}

/// Runs kubectl as a member of the team that has this namespace.
async fn as_member(team: &TestNamespace<'_>, arguments: &[&str], input: &str) -> Result<String> {
    let member = ["--as=member", "--as-group", team.name(), "--namespace", team.name()];
    team.cluster().site.kubectl_with(&[member.as_slice(), arguments].concat(), input).await
}

/// Creates a Service without node ports as a member of the team.
async fn create_service(team: &TestNamespace<'_>, name: &str, eip: Option<&str>) -> Result<String> {
    let annotations = eip.map(|eip| json!({annotation::EIP: eip}));
    let service = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "annotations": annotations},
        "spec": {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "ports": [{"port": 80}]},
    });
    as_member(team, &["create", "-f", "-"], &service.to_string()).await
}

/// Fails unless the command has failed with this text.
fn ensure_refused(outcome: Result<String>, text: &str) -> Result<()> {
    match outcome {
        Ok(output) => bail!("expected a refusal with {text:?}, got: {output}"),
        Err(error) if format!("{error:#}").contains(text) => Ok(()),
        Err(error) => Err(error.context(format!("expected a refusal with {text:?}"))),
    }
}

/// Waits until the Service's condition `AddressAssigned` has this reason.
async fn wait_for_reason(team: &TestNamespace<'_>, service: &str, reason: &str) -> Result<()> {
    wait_for(PATIENCE, &format!("{reason} on {}/{service}", team.name()), || async {
        let assigned = condition_of(&team.get_service(service).await?, condition::ADDRESS_ASSIGNED);
        ensure!(assigned.as_ref().is_some_and(|assigned| assigned.reason == reason), "{assigned:?}");
        Ok(Some(()))
    })
    .await
}

async fn pools(shop: &TestNamespace<'_>, data: &TestNamespace<'_>) -> Result<()> {
    let reserved = shop.address_of("web").await?;
    ensure!(reserved.to_string() == "203.0.113.8", "shop/web got {reserved}");

    // The reserved address leaves the whole quota of the public pool.
    create_service(shop, "public-1", Some("public")).await?;
    let public = shop.address_of("public-1").await?;
    ensure!(public.to_string() == "203.0.113.9", "shop/public-1 got {public}");
    create_service(shop, "public-2", Some("public")).await?;
    wait_for_reason(shop, "public-2", "QuotaExceeded").await?;
    shop.kubectl(&["delete", "service", "public-1", "public-2"]).await?;

    // Without a request, shop waits for a private address, although it could now get a public one.
    create_service(shop, "private-2", None).await?;
    create_service(data, "private-1", None).await?;
    for (team, service) in [(shop, "admin"), (shop, "private-2"), (data, "private-1")] {
        let address = team.address_of(service).await?;
        ensure!((team.vip(0)..=team.vip(9)).contains(&address), "{}/{service} got {address}", team.name());
    }
    create_service(shop, "private-3", None).await?;
    wait_for_reason(shop, "private-3", "QuotaExceeded").await?;

    create_service(data, "public", Some("public")).await?;
    wait_for_reason(data, "public", "NoMatchingEip").await
}

/// The team has two of its three LoadBalancer Services.
async fn resource_quota(data: &TestNamespace<'_>) -> Result<()> {
    let with_node_port = ["create", "service", "loadbalancer", "node-port", "--tcp=80"];
    ensure_refused(as_member(data, &with_node_port, "").await, "limited: services.nodeports=0")?;
    create_service(data, "third", None).await?;
    ensure_refused(create_service(data, "fourth", None).await, "limited: services.loadbalancers=3")
}

async fn permissions(shop: &TestNamespace<'_>, page: &Page) -> Result<()> {
    wait_for(PATIENCE, "a member to see why a Service has no address", || async {
        let described = as_member(shop, &["describe", "service", "private-3"], "").await?;
        Ok(described.contains("QuotaExceeded").then_some(()))
    })
    .await?;
    for forbidden in
        [["get", "eips"].as_slice(), &["label", "namespace", "shop", "a=b"], &["delete", "quota", "services"]]
    {
        ensure_refused(as_member(shop, forbidden, "").await, "Forbidden")?;
    }

    shop.cluster().site.shell(&checkout(""), page.shell_after("## What a team member can read")?).await?;
    let outcome = permissions_with_view_role(shop).await;
    // Always deleted, because the scenario's cleanup does not know it.
    shop.kubectl(&["delete", "clusterrolebinding", "shop-ironlb-view"]).await?;
    outcome
}

async fn permissions_with_view_role(shop: &TestNamespace<'_>) -> Result<()> {
    wait_for(PATIENCE, "a member to see the Service of another team in an Eip", || async {
        let used = as_member(shop, &["get", "eips", "-o=jsonpath={.items[*].status.used}"], "").await?;
        Ok(used.contains("data/private-1").then_some(()))
    })
    .await?;
    as_member(shop, &["get", "bgpconfs,speakers"], "").await?;
    ensure_refused(as_member(shop, &["get", "bgppeers"], "").await, "Forbidden")
}

/// Waits until a request of this client gets an answer, or until one gets none.
async fn wait_for_request(ns: &TestNamespace<'_>, client: &str, target: SocketAddr, expected: Request) -> Result<()> {
    let url = format!("http://{target}/");
    wait_for(PATIENCE, &format!("a request of {client} to {url} to be {expected:?}"), || async {
        let curl = ["curl", "-sS", "--fail", "--max-time", "1", &url];
        let is_answered = ns.cluster().site.netns(client).exec(&curl).await.is_ok();
        Ok((is_answered == (expected == Request::Answered)).then_some(()))
    })
    .await
}

/// The outcome of an HTTP request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    Answered,
    Unanswered,
}

async fn node_port(ns: &TestNamespace<'_>, service: &str) -> Result<Option<u16>> {
    let port = ns.kubectl(&["get", "service", service, "-o=jsonpath={.spec.ports[0].nodePort}"]).await?;
    Ok(if port.is_empty() { None } else { Some(port.parse()?) })
}

async fn allowlist(shop: &TestNamespace<'_>) -> Result<()> {
    let address = SocketAddr::from((shop.address_of("admin").await?, 80));
    wait_for_request(shop, CLIENT, address, Request::Answered).await?;
    wait_for_request(shop, EXCLUDED_CLIENT, address, Request::Unanswered).await?;
    ensure!(node_port(shop, "admin").await?.is_none(), "shop/admin has a node port");
    Ok(())
}

/// The command of `docs/services.md` for an existing Service, in a namespace without a ResourceQuota.
async fn closing_node_ports(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    ns.apply(&manifests::service("web", "private", "loadBalancerSourceRanges: [192.168.0.201/32]")).await?;
    let address = SocketAddr::from((ns.address_of("web").await?, 80));
    let port = node_port(ns, "web").await?.context("the Service has no node port")?;
    let on_node = SocketAddr::from((site.node(1).ipv4(), port));
    wait_for_request(ns, EXCLUDED_CLIENT, on_node, Request::Answered).await?;

    ns.kubectl(&["patch", "service", "web", "--patch", r#"{"spec": {"allocateLoadBalancerNodePorts": false}}"#])
        .await?;
    ensure!(node_port(ns, "web").await? == Some(port), "the field alone has removed the node port");

    let command = Page::read("docs/services.md")?.shell_after("### Node ports bypass the allowlist")?.to_owned();
    site.shell(&checkout(""), &command.replace("kubectl ", &format!("kubectl --namespace {} ", ns.name()))).await?;
    ensure!(node_port(ns, "web").await?.is_none(), "the command has left the node port");
    wait_for_request(ns, EXCLUDED_CLIENT, on_node, Request::Unanswered).await?;
    wait_for_request(ns, CLIENT, address, Request::Answered).await
}

/// The team has its whole quota of the private pool.
async fn renumbering(shop: &TestNamespace<'_>, page: &Page) -> Result<()> {
    let site = &shop.cluster().site;
    let old = SocketAddr::from((shop.address_of("admin").await?, 80));
    site.shell(&checkout(""), page.shell_after("1. Set the new range")?).await?;
    wait_for_reason(shop, "admin", "AddressNotInEip").await?;
    wait_for_request(shop, CLIENT, old, Request::Answered).await?;

    site.shell(&checkout(""), page.shell_after("3. [Move each Service]")?).await?;
    wait_for_reason(shop, "admin", "Assigned").await?;
    let new = shop.address_of("admin").await?;
    ensure!(new == shop.cluster().lan_address(31), "shop/admin has moved to {new}");
    wait_for_request(shop, CLIENT, (new, 80).into(), Request::Answered).await
}
