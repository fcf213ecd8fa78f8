//! `ironlb rebalance`: shows which addresses in Layer 2 to move so that all nodes own about the same number, and moves them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{anyhow, bail};
use ironlb_announce::{ExcludeLabel, Move, rebalance};
use ironlb_diagnose::counted;
use ironlb_k8s::Writer;
use ironlb_k8s::once::{EndpointsOf, read_cluster, read_speaker_set};
use ironlb_model::well_known::annotation;
use ironlb_model::{NodeName, Snapshot};
use kube::Client;

use crate::cluster::{Connection, Running};
use crate::output::{Screen, Tone};
use crate::table::Table;

/// The longest wait until the speakers report the new owners. Chosen: they write their reports every 2 s.
const MOVED_WITHIN: Duration = Duration::from_mins(1);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Move the addresses. Without this flag, the command only shows its plan.
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(args: Args) -> anyhow::Result<()> {
    let clients = args.connection.connect().await?;
    let client = &clients.ordinary;
    let running = args.connection.settings(client).await;
    let snapshot = read(client, &running).await?;
    let speakers = read_speaker_set(client, &running.trusted()).await.map_err(|missing| anyhow!("{missing}"))?;
    let moves = rebalance(&snapshot, ExcludeLabel::from_arguments(&speakers.unwrap_or_default().arguments));
    // An earlier run may have been killed before it removed its annotations.
    let annotated = snapshot.nodes.iter().filter(|(_, node)| !node.takes.is_empty()).map(|(name, _)| name);
    let annotated: BTreeSet<&NodeName> = annotated.chain(moves.iter().map(|found| &found.to)).collect();
    if moves.is_empty() {
        println!("Nothing to move: the best nodes answer for about the same number of addresses.");
    } else {
        print!("{}", plan(&moves));
        if moves.iter().any(|found| has_unlisted(&snapshot, &found.from)) {
            println!(
                "\nOne node answers for more addresses than its Speaker object lists. Run this command again after the move."
            );
        }
    }
    if !args.yes {
        if !moves.is_empty() {
            println!(
                "\nNothing was moved. To move the addresses, add --yes. Without connection draining, open connections to them are reset."
            );
        }
        return Ok(());
    }
    let writer = Writer::new(client.clone());
    let outcome = tokio::select! {
        outcome = take(&writer, client, &running, &moves) => outcome,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };
    // A node takes the addresses again whenever it returns, as long as it has the annotation.
    let mut removed = Ok(());
    for node in annotated {
        let result = writer.set_taken_vips(node, &[]).await;
        removed = removed
            .and(result.map_err(|why| anyhow!("cannot remove annotation {} of node {node}: {why}", annotation::TAKES)));
    }
    outcome?;
    removed?;
    if !moves.is_empty() {
        println!("\nMoved {}.", moves.len());
    }
    Ok(())
}

/// True if the node answers for more addresses than its Speaker object lists.
fn has_unlisted(snapshot: &Snapshot, node: &NodeName) -> bool {
    snapshot.speakers.get(node).is_some_and(|report| report.unlisted() > 0)
}

async fn read(client: &Client, running: &Running) -> anyhow::Result<Snapshot> {
    let view = read_cluster(client, &running.settings, &running.trusted(), EndpointsOf::All).await;
    match view.missing.first() {
        Some(missing) => bail!("you need the permission to {} ({})", missing.part.permission(), missing.error),
        None => Ok(view.snapshot),
    }
}

fn plan(moves: &[Move]) -> String {
    let mut table = Table::new(&["ADDRESS", "SERVICE", "FROM", "TO"]);
    for Move { vip, service, from, to, .. } in moves {
        table.row(Tone::Plain, [vip.to_string(), service.to_string(), from.to_string(), to.to_string()]);
    }
    let mut screen = Screen::default();
    screen.table(&table);
    screen.to_string()
}

/// Lets the new owners take the addresses, and waits until their speakers report them.
async fn take(writer: &Writer, client: &Client, running: &Running, moves: &[Move]) -> anyhow::Result<()> {
    let mut taken: BTreeMap<&NodeName, Vec<IpAddr>> = BTreeMap::new();
    for found in moves {
        taken.entry(&found.to).or_default().push(found.vip);
    }
    for (node, vips) in &taken {
        writer.set_taken_vips(node, vips).await.map_err(|why| anyhow!("cannot annotate node {node}: {why}"))?;
    }
    let deadline = tokio::time::Instant::now() + MOVED_WITHIN;
    loop {
        let snapshot = read(client, running).await?;
        let lists =
            |node: &NodeName, vip: &IpAddr| snapshot.speakers.get(node).is_some_and(|r| r.owned.contains_key(vip));
        let has =
            |Move { vip, from, to, .. }: &Move| lists(to, vip) || has_unlisted(&snapshot, to) && !lists(from, vip);
        let missing: Vec<&Move> = moves.iter().filter(|found| !has(found)).collect();
        match missing.first() {
            None => return Ok(()),
            Some(first) if tokio::time::Instant::now() > deadline => {
                bail!(
                    "{} of {} did not move, such as {} to node {}",
                    missing.len(),
                    counted(moves.len(), "address"),
                    first.vip,
                    first.to
                )
            }
            Some(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    }
}
