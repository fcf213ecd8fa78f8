//! The README's commands from the first Eip to the answer of a requested address.

use anyhow::{Result, ensure};

use crate::manifests::BACKEND_IMAGE;
use crate::namespace::{SCENARIO as LABEL, TestNamespace};
use crate::page::Page;
use crate::release::{self, NAMESPACE, RELEASE};
use crate::runner::Scenario;
use crate::web;

/// Needs a release with the chart's defaults, as in the README.
pub const SCENARIO: Scenario = Scenario {
    name: "first-address",
    shows: "one Eip and `kubectl create service loadbalancer`, without annotation, class or interface, give an address that answers",
    // The address in the README.
    first_address: 91,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let site = &cluster.site;
    let readme = Page::read("README.md")?;
    ensure!(
        readme.shell_after("### 3. Install ironlb")?.trim_end().ends_with(release::IMAGE),
        "the README installs with other values"
    );

    let eip = readme.shell_after("## First address")?;
    let notes = site.helm(&["get", "notes", RELEASE, "--namespace", NAMESPACE]).await?;
    for line in eip.lines().filter(|line| !line.contains("address:")) {
        ensure!(notes.lines().any(|noted| noted == line), "the chart's notes do not print {line:?}:\n{notes}");
    }
    site.shell(cluster.records(), eip).await?;
    site.kubectl(&["label", "eip", "pool", &format!("{LABEL}={}", ns.name())]).await?;

    // The namespace is the user's choice. The lab has its own image of a web server.
    let commands = readme.shell_after("Start a web server")?;
    let image = commands.split_whitespace().find(|word| word.starts_with("--image=")).unwrap_or_default();
    let commands = commands.replace(image, &format!("--image={BACKEND_IMAGE}"));
    site.shell(cluster.records(), &commands.replace("kubectl ", &format!("kubectl --namespace {} ", ns.name())))
        .await?;

    let vip = ns.address_of("web").await?;
    ensure!(vip == ns.vip(0), "the lowest free address is {}, not {vip}", ns.vip(0));
    web::answers_come_from_all(ns, vip, 1).await.map(drop)
}
