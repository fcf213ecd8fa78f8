//! `make compare` measures ironlb and MetalLB back to back, prints the table of `docs/performance.md`, and draws the README's picture.
//!
//! The arguments are the directory with MetalLB's files, and the number of runs. See `docs/design/measurements.md`.
//!
//! Each run gives each product three new sites: [`layer2`], [`moved_address`] and [`bgp`]. Only [`product`] knows how the
//! products differ, so the measurements treat them alike.

mod bgp;
mod clients;
mod first_request;
mod layer2;
mod moved_address;
mod product;
mod speakers;
mod table;
mod workload;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use ironlb_e2e::cluster::TestCluster;
use ironlb_e2e::release;
use ironlb_lab::{Lifetime, Sandbox, SiteSpec, Software, sandbox};

use crate::product::{Pool, Product, Protocol};
use crate::table::Figures;

fn main() -> Result<()> {
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, runs] = arguments.as_slice() else { bail!("usage: compare DIRECTORY RUNS") };
    let runs = runs.parse().context("RUNS must be a whole number above 0")?;

    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(compare(&sandbox, Path::new(directory), runs));
    // Commands that still wait must not delay the end.
    runtime.shutdown_background();
    outcome
}

async fn compare(sandbox: &Sandbox, directory: &Path, runs: NonZeroUsize) -> Result<()> {
    let (mut ironlb, mut metallb) = (Vec::new(), Vec::new());
    for run in 1..=runs.get() {
        // MetalLB comes first, so that a mistake in the user's files shows early.
        metallb.push(measure(sandbox, Product::MetalLb { directory }, run).await?);
        ironlb.push(measure(sandbox, Product::Ironlb, run).await?);
        println!("\nThe medians after run {run} of {runs}:\n\n{}", table::markdown(&ironlb, &metallb));
        let picture = draw_failover(&records(Product::Ironlb, run), &records(Product::MetalLb { directory }, run))?;
        println!("\nThe picture of the failover in this run is {}", picture.display());
    }
    Ok(())
}

/// The directory of the clients' logs.
fn records(product: Product<'_>, run: usize) -> PathBuf {
    std::env::temp_dir().join(format!("ironlb-compare/{}-{run}", product.name()))
}

/// Draws the picture from the clients' logs in these directories, and returns its path.
fn draw_failover(ironlb: &Path, metallb: &Path) -> Result<PathBuf> {
    let picture = ironlb.join("failed-requests.svg");
    let script = release::checkout("tests/e2e/src/bin/compare/failover.gnuplot");
    let mut gnuplot = Command::new("gnuplot");
    let output = gnuplot.arg("-c").args([&script, &picture]).args([ironlb, metallb]).output().context("gnuplot")?;
    // For a missing log, gnuplot only prints a warning.
    let messages = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && messages.is_empty(), "gnuplot could not draw the picture: {messages}");
    Ok(picture)
}

async fn measure(sandbox: &Sandbox, product: Product<'_>, run: usize) -> Result<Figures> {
    let (name, records) = (product.name(), records(product, run));
    println!("\n{name}, run {run}; the clients' logs are in {}", records.display());
    let sites = Sites { sandbox, product, records: &records };
    let figures = async {
        anyhow::Ok(Figures {
            layer2: sites.measure_on_new(layer2::POOL, layer2::measure).await?,
            move_millis: sites.measure_on_new(moved_address::POOL, moved_address::measure).await.context("a move")?,
            bgp_percent: sites.measure_on_new(bgp::POOL, bgp::measure).await.context("BGP")?,
        })
    };
    figures.await.with_context(|| format!("{name}, run {run}"))
}

/// The sites of one product in one run.
struct Sites<'a> {
    sandbox: &'a Sandbox,
    product: Product<'a>,
    records: &'a Path,
}

impl Sites<'_> {
    async fn measure_on_new<T>(&self, pool: Pool, measure: impl AsyncFnOnce(&TestCluster) -> Result<T>) -> Result<T> {
        let spec = match pool.protocol {
            Protocol::Layer2 => SiteSpec::new(3).clients(2),
            Protocol::Bgp => SiteSpec::new(3).router_with_client(Software::Frr),
        };
        let cluster = TestCluster::without_ironlb(self.sandbox, spec, &[], self.records).await?;

        let steps = async {
            self.product.install(&cluster, pool).await.context("installation")?;
            measure(&cluster).await
        };
        let figures = cluster.site.watch(steps).await;
        if figures.is_err() {
            cluster.site.dump_logs().await;
        }
        cluster.site.down().await?;
        figures
    }
}
