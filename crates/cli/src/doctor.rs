//! `ironlb doctor`: prints the findings of crate `diagnose`, and tests the addresses as a client.

mod connect;
mod findings;
mod spread;
mod tcp;

use std::process::ExitCode;

use ironlb_k8s::read_once::read_endpoints;

use crate::cluster::Connection;
use crate::facts::ClusterFacts;
use crate::output::Output;

pub(crate) use self::findings::Findings;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Do not open TCP connections to the announced addresses.
    #[arg(long)]
    no_connect: bool,

    /// The output format.
    #[arg(long, short, value_enum, default_value = "text")]
    output: Output,

    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(args: Args) -> anyhow::Result<ExitCode> {
    let clients = args.connection.connect().await?;
    let mut facts = ClusterFacts::read_all(&args.connection, &clients).await;
    // Only two warnings need the endpoints, so a failure is no finding.
    facts.snapshot.endpoints = read_endpoints(&clients.ordinary).await.unwrap_or_default();

    let mut findings = examine(&facts);
    if !args.no_connect {
        let (found, test) = connect::test(&facts).await;
        findings.add_test(found, test);
    }
    args.output.print(|| findings.text(), || findings.json())?;
    Ok(findings.exit_code().into())
}

/// Runs all checks that open no connection.
pub(crate) fn examine(facts: &ClusterFacts) -> Findings {
    let mut found = ironlb_diagnose::findings(&facts.snapshot, &facts.installation);
    found.extend(spread::findings(facts));
    Findings::new(found)
}

#[cfg(test)]
mod tests;
