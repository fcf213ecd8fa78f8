//! `ironlb migrate metallb`: converts MetalLB's configuration, and checks the migration. It changes nothing in the
//! cluster.

mod comparison;
mod input;
mod output;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::bail;
use ironlb_diagnose::counted;
use ironlb_migrate::{Cluster, Converted, Level, Notes, convert, documents, how_to_find_pools};
use ironlb_model::{Part, Snapshot};
use kube::Client;
use serde_json::Value;

use self::output::{renew_record, write_results};
use crate::cluster::Connection;
use crate::docs::help_footer;
use crate::facts::ClusterFacts;
use crate::output::{Screen, escaped, print};

/// The exit code if something is lost or changes. clap uses 2 for a wrong command line.
const DIFFERS: u8 = 3;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Convert MetalLB's configuration into chart values and ironlb objects. The exit code is 3 if something is lost.
    #[command(after_help = help_footer(
        &["migrate metallb", "migrate metallb -f pools.yaml --output-dir moved", "migrate metallb --check"],
        "migration-from-metallb.md",
    ))]
    Metallb(Args),
}

#[derive(Debug, clap::Args)]
#[command(mut_arg("namespace", |flag| flag.help(
    "MetalLB's namespace. Defaults to the namespace of its speakers, or to the only one in the files"
)))]
pub(crate) struct Args {
    /// Read rendered YAML from this file or directory instead of the cluster; - is standard input. Can be repeated.
    #[arg(long, short, value_name = "FILE|DIRECTORY", conflicts_with = "check")]
    filename: Vec<PathBuf>,

    /// The output directory. --check also records the pre-migration addresses there.
    #[arg(long, value_name = "DIRECTORY", default_value = "from-metallb")]
    output_dir: PathBuf,

    /// Before the migration, check whether an address or its sharing would change. After it, check that each address is
    /// unchanged and announced.
    #[arg(long)]
    check: bool,

    /// Pass the check even if a Service gains an address, or ironlb announces addresses or routes where MetalLB does
    /// not.
    #[arg(long, requires = "check")]
    accept_wider_exposure: bool,

    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(Command::Metallb(args): Command) -> anyhow::Result<ExitCode> {
    if !args.filename.is_empty() {
        return write_results(&convert_files(&args)?, None, &args.output_dir);
    }

    let clients = args.connection.connect().await?;
    let client = clients.ordinary.clone();
    let speakers = input::speakers(&client).await?;
    let facts = ClusterFacts::read_all(&args.connection, &clients).await;
    if args.check {
        let mut screen = Screen::default();
        let is_good = comparison::check(&args, &client, &speakers, facts, &mut screen).await?;
        print(&screen.colored())?;
        return Ok(if is_good { ExitCode::SUCCESS } else { DIFFERS.into() });
    }

    let converted = convert_cluster(&args, &client, &speakers, &facts).await?;
    // After the migration, the addresses are not those from before it.
    let is_recorded = facts.has(&[Part::Services]) && is_before_migration(&speakers, &facts);
    let record = if is_recorded { Some(renew_record(&args.output_dir, &facts.snapshot, &converted)?) } else { None };
    write_results(&converted, record.as_ref(), &args.output_dir)
}

/// True if ironlb has not taken over yet.
fn is_before_migration(speakers: &[Value], facts: &ClusterFacts) -> bool {
    let is_installed = facts.running.controller.is_some();
    if !is_installed {
        return true;
    }
    let has_served_a_service = facts.snapshot.services.values().any(|service| service.past.trusted.was_assigned);
    if !has_served_a_service {
        return !speakers.is_empty();
    }

    // MetalLB may still run beside ironlb. But a tenant can create a DaemonSet that looks like MetalLB's.
    let trusted = facts.running.trusted();
    let is_trusted = |namespace: &Value| *namespace == trusted.own || trusted.others.iter().any(|one| namespace == one);
    speakers.iter().any(|one| is_trusted(&one["metadata"]["namespace"]))
}

fn convert_files(args: &Args) -> anyhow::Result<Converted> {
    let notes = Notes::default();
    let mut objects = documents::objects(&input::files(&args.filename, &notes)?, &notes);
    if let Some(namespace) = args.connection.namespace() {
        objects = documents::of_namespace(objects, namespace, &notes);
    }

    let directories: Vec<&Path> = args.filename.iter().map(PathBuf::as_path).filter(|path| path.is_dir()).collect();
    fail_on_errors(convert(&objects, None, &notes), &directories)
}

async fn convert_cluster(
    args: &Args,
    client: &Client,
    speakers: &[Value],
    facts: &ClusterFacts,
) -> anyhow::Result<Converted> {
    let Snapshot { nodes, namespaces, services, .. } = &facts.snapshot;
    let cluster = Cluster {
        nodes: nodes.values().map(|node| (node.name.to_string(), node.labels.clone())).collect(),
        namespaces: namespaces.iter().map(|(name, namespace)| (name.to_string(), namespace.labels.clone())).collect(),
        services: facts.has(&[Part::Services]).then(|| services.values().cloned().collect()),
    };

    let values = input::objects(client, speakers, args.connection.namespace()).await?;
    let notes = Notes::default();
    fail_on_errors(convert(&documents::objects_of_cluster(&values, &notes), Some(&cluster), &notes), &[])
}

/// Prints the errors of a conversion, and fails if there is one.
fn fail_on_errors(converted: Converted, directories: &[&Path]) -> anyhow::Result<Converted> {
    let errors = converted.notes.iter().filter(|note| note.level == Level::Error).count();
    if errors == 0 {
        return Ok(converted);
    }

    for note in &converted.notes {
        // A skipped file may be the reason why there is no pool.
        let may_be_cause = converted.objects.is_empty() && (note.level == Level::Loss || note.place.is_some());
        if note.level == Level::Error || may_be_cause {
            eprintln!("{}", escaped(&note.to_string()));
        }
    }
    if let Some(advice) = how_to_find_pools(&converted, directories) {
        eprintln!("{advice}");
    }
    bail!("{}; nothing was written", counted(errors, "error"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_and_a_mistyped_flag_have_different_exit_codes() {
        let mistyped =
            <crate::Cli as clap::Parser>::try_parse_from(["ironlb", "migrate", "metallb", "-?"]).unwrap_err();
        assert_ne!(mistyped.exit_code(), i32::from(DIFFERS));
    }
}
