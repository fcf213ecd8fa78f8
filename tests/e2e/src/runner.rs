//! Runs the scenarios of a site. This is the main function of each test program.
//!
//! A site takes seconds to start, so scenarios share one. Scenarios that only use the API server run on four threads.
//! The others follow on the main thread, because the site's processes end with the thread that started them. After a
//! failure, the runner repairs the site.

use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ironlb_lab::{Lifetime, SiteSpec, sandbox};
use libtest_mimic::{Arguments, Trial};

use crate::cluster::TestCluster;
use crate::evidence;
use crate::namespace::TestNamespace;

/// The future of a scenario.
pub type Outcome<'a> = Pin<Box<dyn Future<Output = Result<()>> + 'a>>;

/// A scenario: a statement, and the steps that prove it.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    /// A short name. It is also the name of the namespace and can be given to `ONLY=`.
    pub name: &'static str,
    /// The statement that holds if the scenario passes.
    pub shows: &'static str,
    /// The last number of its first address.
    pub first_address: u8,
    /// The steps.
    pub run: for<'a> fn(&'a TestNamespace<'a>) -> Outcome<'a>,
}

/// A site and its scenarios.
#[derive(Debug)]
pub struct SitePlan {
    pub spec: SiteSpec,
    /// Chart values that differ from the chart's own, for Helm's `--set`. Only values that a scenario needs: tests use
    /// what users install.
    pub values: &'static [&'static str],
    /// Runs first and installs ironlb itself. Without it, the runner installs ironlb.
    pub before: Option<Scenario>,
    /// Scenarios that run at the same time. They use only the API server. They create no default Eip, and no Service
    /// that accepts an address from any Eip.
    pub together: Vec<Scenario>,
    /// Scenarios that run afterwards, one after another.
    pub scenarios: Vec<Scenario>,
}

impl SitePlan {
    /// All scenarios of the site.
    pub fn all(&self) -> impl Iterator<Item = &Scenario> {
        self.before.iter().chain(&self.together).chain(&self.scenarios)
    }
}

/// Runs the scenarios that the command line selects. Measurements go to the directory `records`.
pub fn main(plan: &SitePlan, records: &str) -> Result<ExitCode> {
    // First, because the nodes of the site start from this executable too.
    sandbox::run_role()?;
    let arguments = Arguments::from_args();
    let is_wanted = |scenario: &Scenario| !arguments.is_filtered_out(&Trial::test(scenario.name, || Ok(())));
    if arguments.list || !plan.all().any(is_wanted) {
        let names = plan.all().map(|scenario| Trial::test(scenario.name, || Ok(())));
        return Ok(libtest_mimic::run(&arguments, names.collect()).exit_code());
    }
    sandbox::end_with_parent()?;
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let records = Path::new(records);
    let runtime = tokio::runtime::Runtime::new().context("a runtime")?;
    let is_bare = plan.before.as_ref().is_some_and(is_wanted);
    let cluster = runtime.block_on(async {
        match is_bare {
            true => TestCluster::without_ironlb(&sandbox, plan.spec.clone(), plan.values, records).await,
            false => TestCluster::with_ironlb(&sandbox, plan.spec.clone(), plan.values, records).await,
        }
    })?;
    // The trials need a static lifetime. The site ends with the process.
    let cluster: &'static TestCluster = Box::leak(Box::new(cluster));
    let mut has_failed = false;
    for (threads, scenarios) in [(1, plan.before.as_slice()), (4, &plan.together), (1, &plan.scenarios)] {
        let trials = scenarios.iter().copied().map(|scenario| {
            let runtime = runtime.handle().clone();
            Trial::test(scenario.name, move || {
                let outcome = runtime.block_on(async {
                    let outcome = run_scenario(cluster, &scenario).await;
                    if outcome.is_err() && threads == 1 {
                        cluster.site.watch(cluster.repair()).await?;
                    }
                    outcome
                });
                outcome.map(drop).map_err(|error| format!("{error:#}").into())
            })
        });
        let arguments = Arguments { test_threads: Some(threads), ..arguments.clone() };
        has_failed |= libtest_mimic::run(&arguments, trials.collect()).has_failed();
    }
    // Tasks of a failed scenario must not delay the end.
    runtime.shutdown_background();
    println!("measurements: {}", records.display());
    Ok(if has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// Runs a scenario in its own namespace and deletes the namespace. Returns the recorded durations.
pub async fn run_scenario(cluster: &TestCluster, scenario: &Scenario) -> Result<Vec<(String, Duration)>> {
    println!("\n{}: {}", scenario.name, scenario.shows);
    let start = Instant::now();
    let ns = cluster.site.watch(TestNamespace::create(cluster, scenario.name, scenario.first_address)).await?;
    let outcome = cluster.site.watch((scenario.run)(&ns)).await;
    if let Err(error) = &outcome {
        ns.print(&format!("{error:#}"));
        evidence::print(cluster, Some(ns.name())).await;
    }
    let cleared = cluster.site.watch(ns.clear()).await;
    ns.print(&format!("{:.1} s", start.elapsed().as_secs_f64()));
    outcome.and(cleared).map(|()| ns.into_times())
}
