//! `make test-upgrade` installs an earlier build. Under traffic, it upgrades to the build of this clone, rolls back, and
//! upgrades again.
//!
//! The directory `IRONLB_IMAGES` has the earlier image and chart (`scripts/earlier-build.sh`), and this clone's image in
//! `next/`.

mod clients;
mod services;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use ironlb_e2e::cluster::TestCluster;
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::release::{self, NAMESPACE, RELEASE};
use ironlb_e2e::runner::{self, Scenario, SitePlan};
use ironlb_e2e::service_history::ServiceHistory;
use ironlb_lab::{PATIENCE, SiteSpec, Software, wait_for};

use clients::Clients;

/// The tag that the Makefile gives this clone's image.
const NEXT: &str = "next";

const SCENARIO: Scenario = Scenario {
    name: "upgrade",
    shows: "an upgrade, a rollback and another upgrade change no address and no owner, fail no request, and announce no hidden or withheld address",
    first_address: 91,
    run: |ns| Box::pin(run(ns)),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Upgrade,
    Rollback,
}

fn main() -> Result<ExitCode> {
    let spec = SiteSpec::new(3).clients(2).router_with_client(Software::Frr);
    let plan = SitePlan { spec, values: &[], before: Some(SCENARIO), together: Vec::new(), scenarios: Vec::new() };
    runner::main(&plan, &std::env::temp_dir().join("ironlb-upgrade").to_string_lossy())
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let earlier = PathBuf::from(std::env::var_os("IRONLB_IMAGES").context("IRONLB_IMAGES is not set")?);
    cluster.site.import_image(&earlier.join(NEXT).join("ironlb.tar")).await?;
    release::helm_with_chart(cluster, "install", &earlier.join("charts/ironlb"), &[]).await?;

    let services = services::create(ns).await?;
    let owners = services::wait_until_settled(ns, &services).await?;
    save_objects(ns).await?;
    let history = ServiceHistory::open(ns).await?;

    for (number, step) in [Step::Upgrade, Step::Rollback, Step::Upgrade].into_iter().enumerate() {
        let name = format!("step {}, {step:?}", number + 1);
        let clients = Clients::start(ns, &services, number).await?;
        take(cluster, step).await.context(name.clone())?;
        let now = services::wait_until_settled(ns, &services).await.context(name.clone())?;

        ns.print(&format!("{name}: {}", clients.end(cluster).await.context(name.clone())?));
        ensure!(now == owners, "{name}: the owners were {owners:?}, and are {now:?}");
        history.no_address_changed().await.context(name)?;
    }

    // Shows that the clients would have noticed an announcement.
    services::announce_all(ns, &services).await?;
    clients::wait_until_answered(ns, &services).await?;
    let doctor =
        ["--namespace", NAMESPACE, "exec", "deployment/ironlb-controller", "--", "ironlb", "doctor", "--no-connect"];
    wait_for(PATIENCE, "doctor to find no error", || async { cluster.site.kubectl(&doctor).await.map(|_| Some(())) })
        .await
}

/// Runs Helm, and waits until only pods of the other build are left.
async fn take(cluster: &TestCluster, step: Step) -> Result<()> {
    match step {
        Step::Upgrade => {
            release::helm(cluster, "upgrade", &["--reset-then-reuse-values", "--set", &format!("image.tag={NEXT}")])
                .await?
        }
        Step::Rollback => {
            cluster.site.helm(&["rollback", RELEASE, "--namespace", NAMESPACE, "--wait", "--timeout=10m"]).await?
        }
    };

    wait_for(PATIENCE, "all pods to have the other image", || async {
        for component in ["controller", "speaker"] {
            for (name, pod) in release::pods(cluster, component).await? {
                let image = pod.spec.and_then(|spec| spec.containers.first()?.image.clone()).unwrap_or_default();
                ensure!(
                    image.ends_with(&format!(":{NEXT}")) == (step == Step::Upgrade),
                    "{name} has the image {image}"
                );
            }
        }
        Ok(Some(()))
    })
    .await?;
    release::wait_until_ready(cluster).await
}

/// Saves the objects as the earlier build wrote them, for `tests/fixtures/stored`.
async fn save_objects(ns: &TestNamespace<'_>) -> Result<()> {
    let objects =
        ns.kubectl(&["get", "eips,bgpconfs,bgppeers,services", "--show-managed-fields", "--output=yaml"]).await?;
    let file = ns.cluster().record("objects.yaml");
    std::fs::write(&file, objects).with_context(|| file.display().to_string())
}
