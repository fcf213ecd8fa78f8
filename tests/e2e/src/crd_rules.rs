//! Checks which objects a real API server accepts and refuses.
//!
//! - `rows`: the rejection table. Each spec is created, and replaces another one, in both served versions. The API
//!   server must refuse it with exactly the message in the row.
//! - `own_fields`: the API server refuses an invalid value in each of ironlb's own fields, and names the field.
//! - `lossless`: no request through `v1alpha1` loses a field.
//! - `stored_before`: the status of objects that are older than a rule can still be patched, and such objects can be
//!   deleted.
//! - `shown`: the columns of `kubectl get`, and a `Speaker` through server-side apply.
//!
//! [`run`] can use a cluster with a running ironlb. It stores objects only in copies of the CRDs in another API group,
//! and deletes the copies. It compares the real CRDs with this source. On the real CRDs, each row is only created as a
//! dry run.

mod bgp_rows;
mod crds;
mod eip_rows;
mod lossless;
mod own_fields;
mod rows;
mod samples;
mod server;
mod shown;
mod stored_before;

use kube::Client;

use server::Server;

/// Runs all checks against one API server and prints each failure.
pub async fn run(client: Client) -> anyhow::Result<()> {
    let server = Server::new(client);
    let mut report = Report::default();
    crds::check_installed(&server, &mut report).await?;
    crds::make_copies(&server).await?;
    let outcome = on_copies(&server, &mut report).await;
    crds::remove_copies(&server).await?;
    outcome?;
    report.finish()
}

async fn on_copies(server: &Server, report: &mut Report) -> anyhow::Result<()> {
    rows::run(server, report).await?;
    own_fields::run(server, report).await?;
    lossless::run(server, report).await?;
    shown::run(server, report).await?;
    stored_before::run(server, report).await
}

/// The results of the checks.
#[derive(Debug, Default)]
struct Report {
    checked: usize,
    failed: usize,
}

impl Report {
    /// Counts a check. Prints it if it failed.
    fn check(&mut self, name: &str, outcome: Result<(), String>) {
        self.checked += 1;
        if let Err(difference) = outcome {
            self.failed += 1;
            println!("FAILED {name}\n       {difference}");
        }
    }

    fn finish(self) -> anyhow::Result<()> {
        println!("CRD rules: {} checks, {} failed", self.checked, self.failed);
        anyhow::ensure!(self.failed == 0, "{} of {} checks of the CRDs failed", self.failed, self.checked);
        Ok(())
    }
}
