//! `ironlb rebalance`: shows which addresses in Layer 2 to move so that all nodes own about the same number, and moves
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, bail};
use ironlb_announce::{ExcludeLabel, Move, rebalance};
use ironlb_diagnose::{counted, named, unheard_by};
use ironlb_k8s::Writer;
use ironlb_k8s::read_once::{EndpointsOf, read_cluster, read_speaker_set};
use ironlb_model::well_known::annotation;
use ironlb_model::{NodeName, Snapshot};
use kube::Client;

use crate::cluster::{Connection, Running};
use crate::output::Screen;
use crate::table::Table;
use crate::tone::Tone;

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
    let snapshot = read_snapshot(client, &running).await?;
    let speakers = read_speaker_set(client, &running.trusted()).await.map_err(|missing| anyhow!("{missing}"))?;
    let moves = plan(&snapshot, ExcludeLabel::from_arguments(&speakers.unwrap_or_default().arguments));

    print_plan(&snapshot, &moves);
    if !args.yes {
        if !moves.is_empty() {
            println!(
                "\nNothing was moved. To move the addresses, add --yes. Without connection draining, open \
                 connections to them are reset."
            );
        }
        return Ok(());
    }

    let writer = Writer::new(client.clone());
    let outcome = tokio::select! {
        outcome = move_addresses(&writer, client, &running, &moves) => outcome,
        _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
    };

    // A node takes the addresses again whenever it returns, as long as it has the annotation.
    let removed = remove_annotations(&writer, &snapshot, &moves).await;

    outcome?;
    removed?;
    if !moves.is_empty() {
        println!("\nMoved {}.", counted(moves.len(), "address"));
    }
    Ok(())
}

/// The moves between the nodes that are heard. The others may be dead, although their reports have not expired yet.
pub(crate) fn plan(snapshot: &Snapshot, exclude_label: ExcludeLabel) -> Vec<Move> {
    let mut heard = snapshot.clone();
    for node in unheard_nodes(snapshot) {
        heard.speakers.entry(node.clone()).and_modify(|report| Arc::make_mut(report).ready = false);
    }
    rebalance(&heard, exclude_label)
}

fn unheard_nodes(snapshot: &Snapshot) -> impl Iterator<Item = &NodeName> {
    snapshot.speakers.values().filter(|report| unheard_by(snapshot, report).is_some()).map(|report| &report.node)
}

fn print_plan(snapshot: &Snapshot, moves: &[Move]) {
    let unheard = named(unheard_nodes(snapshot));
    if !unheard.is_empty() {
        println!("Other nodes get no hellos from {unheard}, so no address moves to or from there.\n");
    }
    if moves.is_empty() {
        println!("Nothing to move: ironlb found no better node for any address.");
        return;
    }

    print!("{}", plan_table(moves));
    if moves.iter().any(|found| has_unlisted(snapshot, &found.from)) {
        println!(
            "\nOne node answers for more addresses than its Speaker object lists. \
             Run this command again after the move."
        );
    }
}

/// Tries each annotated node, and returns the first error.
async fn remove_annotations(writer: &Writer, snapshot: &Snapshot, moves: &[Move]) -> anyhow::Result<()> {
    // An earlier run may have been killed before it removed its annotations.
    let left_over = snapshot.nodes.iter().filter(|(_, node)| !node.takes.is_empty()).map(|(name, _)| name);
    let annotated: BTreeSet<&NodeName> = left_over.chain(moves.iter().map(|found| &found.to)).collect();

    let mut outcome = Ok(());
    for node in annotated {
        let result = writer.set_taken_vips(node, &[]).await;
        if let Err(why) = result
            && outcome.is_ok()
        {
            outcome = Err(anyhow!("cannot remove annotation {} from node {node}: {why}", annotation::TAKES));
        }
    }
    outcome
}

/// True if the node answers for more addresses than its Speaker object lists.
fn has_unlisted(snapshot: &Snapshot, node: &NodeName) -> bool {
    snapshot.speakers.get(node).is_some_and(|report| report.unlisted() > 0)
}

async fn read_snapshot(client: &Client, running: &Running) -> anyhow::Result<Snapshot> {
    let view = read_cluster(client, &running.settings, &running.trusted(), EndpointsOf::All).await;
    match view.missing.first() {
        Some(missing) => bail!("{missing}"),
        None => Ok(view.snapshot),
    }
}

fn plan_table(moves: &[Move]) -> String {
    let mut table = Table::new(&["ADDRESS", "SERVICE", "FROM", "TO"]);
    for Move { vip, service, from, to, .. } in moves {
        table.row(Tone::Plain, [vip.to_string(), service.to_string(), from.to_string(), to.to_string()]);
    }
    let mut screen = Screen::default();
    screen.table(&table);
    screen.to_string()
}

/// Lets the new owners take the addresses, and waits until their speakers report them.
async fn move_addresses(writer: &Writer, client: &Client, running: &Running, moves: &[Move]) -> anyhow::Result<()> {
    let mut taken: BTreeMap<&NodeName, Vec<IpAddr>> = BTreeMap::new();
    for found in moves {
        taken.entry(&found.to).or_default().push(found.vip);
    }
    for (node, vips) in &taken {
        writer.set_taken_vips(node, vips).await.map_err(|why| anyhow!("cannot annotate node {node}: {why}"))?;
    }

    let deadline = tokio::time::Instant::now() + MOVED_WITHIN;
    loop {
        let snapshot = read_snapshot(client, running).await?;
        let pending: Vec<&Move> = moves.iter().filter(|found| !has_moved(&snapshot, found)).collect();
        let Some(Move { vip, to, .. }) = pending.first() else { return Ok(()) };
        if tokio::time::Instant::now() > deadline {
            bail!(
                "{} of {} did not move before the timeout; for example, {vip} has not moved to node {to}",
                pending.len(),
                counted(moves.len(), "address")
            );
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// True if the new owner lists the address. If its list is truncated, it is enough that the old owner does not.
fn has_moved(snapshot: &Snapshot, Move { vip, from, to, .. }: &Move) -> bool {
    let lists_vip = |node: &NodeName| snapshot.speakers.get(node).is_some_and(|report| report.owned.contains_key(vip));
    lists_vip(to) || (has_unlisted(snapshot, to) && !lists_vip(from))
}
