//! `ironlb migrate metallb`: converts MetalLB's configuration, and checks the migration. It changes nothing in the cluster.
//!
//! `input.rs` reads, `documents.rs` finds the objects, `convert.rs` decides, and `render.rs` makes the files.

mod check;
mod convert;
mod documents;
mod field;
mod input;
mod installation;
mod peers;
mod pools;
mod render;
mod selectors;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::{fs, io};

use anyhow::{Context, anyhow, bail};
use ironlb_k8s::once::Part;
use ironlb_model::{Settings, Snapshot};
use ironlb_publish::counted;
use kube::Client;
use serde_json::Value;

use self::check::Record;
use self::convert::{Cluster, Converted, convert};
use self::field::{Level, Notes};
use self::render::HEADER;
use crate::cluster::{Connection, known};
use crate::facts::Facts;
use crate::output::{Screen, Tone, escaped, print};

/// The file with the addresses before the migration.
const RECORD: &str = "addresses.txt";

/// The exit code if something is lost or changes. clap uses 2 for a wrong command line.
const DIFFERS: u8 = 3;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Write the chart's values and ironlb's objects for a MetalLB. The exit code is 3 if something is lost.
    Metallb(Args),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Read rendered YAML from this file or directory instead of the cluster; - is standard input. May be given several times.
    #[arg(long, short, value_name = "FILE|DIRECTORY", conflicts_with = "check")]
    filename: Vec<PathBuf>,

    /// The values of MetalLB's chart, if the files do not have the DaemonSet of its speakers.
    #[arg(long, value_name = "FILE", conflicts_with = "check")]
    values: Option<PathBuf>,

    /// The directory for the results. --check keeps the addresses from before the migration there.
    #[arg(long, value_name = "DIRECTORY", default_value = "from-metallb")]
    to: PathBuf,

    /// Before the migration: whether an address or its sharing would change. After it: whether each address is the same and announced.
    #[arg(long)]
    check: bool,

    /// MetalLB's namespace; without it that of its speakers, or the only one in the files.
    #[arg(long, short, value_name = "NAMESPACE")]
    namespace: Option<String>,

    #[command(flatten)]
    connection: Connection,
}

pub(crate) async fn run(Command::Metallb(args): Command) -> anyhow::Result<ExitCode> {
    if !args.filename.is_empty() || args.values.is_some() {
        let (notes, values) = (Notes::default(), args.values.as_deref().map(input::file).transpose()?);
        let mut objects = documents::objects(&input::files(&args.filename, &notes)?, values.as_ref(), &notes);
        if let Some(namespace) = &args.namespace {
            objects = documents::of_namespace(objects, namespace, &notes);
        }
        return write(&valid(convert(&objects, None, &notes))?, None, &args.to);
    }
    let client = args.connection.connect().await?.ordinary;
    let speakers = input::speakers(&client).await?;
    if args.check {
        // The overview has no BgpPeers.
        return check(&args, &client, &speakers, Facts::read_all(&args.connection, &client).await).await;
    }
    let facts = Facts::read_overview(&args.connection, &client).await;
    let converted = convert_cluster(&args, &client, &speakers, &facts).await?;
    // After the migration, the addresses are not those from before it.
    let is_recorded = facts.has(&[Part::Services]) && is_before(&speakers, &facts);
    let record = if is_recorded { Some(renewed(&args.to, &facts.snapshot, &converted)?) } else { None };
    write(&converted, record.as_ref(), &args.to)
}

/// True if ironlb has not taken over yet.
fn is_before(speakers: &[Value], facts: &Facts) -> bool {
    let trusted = facts.running.trusted();
    // A tenant can create a DaemonSet that looks like MetalLB's.
    let is_trusted = |namespace: &Value| *namespace == trusted.own || trusted.others.iter().any(|one| namespace == one);
    let has_taken_over = facts.snapshot.services.values().any(|service| service.is_assigned());
    facts.running.controller.is_none()
        || speakers.iter().any(|one| !has_taken_over || is_trusted(&one["metadata"]["namespace"]))
}

async fn convert_cluster(args: &Args, client: &Client, speakers: &[Value], facts: &Facts) -> anyhow::Result<Converted> {
    let Snapshot { nodes, namespaces, services, .. } = &facts.snapshot;
    let cluster = Cluster {
        nodes: nodes.values().map(|node| (node.name.to_string(), node.labels.clone())).collect(),
        namespaces: namespaces.iter().map(|(name, namespace)| (name.to_string(), namespace.labels.clone())).collect(),
        services: facts.has(&[Part::Services]).then(|| services.values().cloned().collect()),
    };
    let (notes, values) = (Notes::default(), input::objects(client, speakers, args.namespace.as_deref()).await?);
    valid(convert(&documents::objects_of_cluster(&values, &notes), Some(&cluster), &notes))
}

/// Prints the errors of a conversion, and fails if there is one.
fn valid(converted: Converted) -> anyhow::Result<Converted> {
    let errors = converted.notes.iter().filter(|note| note.level == Level::Error).count();
    if errors == 0 {
        return Ok(converted);
    }
    // A skipped file may be the reason why there is no pool.
    let is_shown = |note: &&field::Note| {
        note.level == Level::Error
            || converted.objects.is_empty() && (note.level == Level::Loss || note.place.is_some())
    };
    converted.notes.iter().filter(is_shown).for_each(|note| eprintln!("{}", escaped(&note.to_string())));
    bail!("{}; nothing was written", counted(errors, "error"))
}

fn write(converted: &Converted, record: Option<&Record>, directory: &Path) -> anyhow::Result<ExitCode> {
    let mut files = render::files(converted)?;
    files.extend(record.map(|record| (RECORD, record.text())));
    save(directory, &files)?;
    // The guide runs the script if it exists, and that of an earlier run would fail.
    let script = directory.join(render::SECRETS);
    if converted.passwords.is_empty() && is_written(&script) {
        fs::remove_file(&script).with_context(|| format!("cannot remove {}", script.display()))?;
    }
    let of_kind = |kind: &str| counted(converted.objects.iter().filter(|object| object["kind"] == kind).count(), kind);
    let content = |name: &str| match name {
        render::VALUES => "the values for ironlb's chart".to_owned(),
        render::OBJECTS => format!("{}, {}", of_kind("Eip"), of_kind("BgpPeer")),
        render::SECRETS => "run it with bash to copy the BGP passwords into ironlb's namespace".to_owned(),
        _ => "today's addresses, for --check".to_owned(),
    };
    let mut screen = Screen::default();
    let line =
        |(name, _): &(&str, String)| (Tone::Plain, format!("{}: {}", directory.join(name).display(), content(name)));
    screen.section("Written", files.iter().map(line));
    let notes = |level| converted.notes.iter().filter(move |note| note.level == level).map(ToString::to_string);
    screen.section("Remarks", notes(Level::Remark).map(|text| (Tone::Plain, text)));
    screen.section("Lost or unknown", notes(Level::Loss).map(|text| (Tone::Warning, text)));
    let lost = notes(Level::Loss).count();
    match lost {
        0 => screen.paragraph(Tone::Good, "Nothing is lost."),
        _ => screen.paragraph(Tone::Warning, &format!("Review {} before you migrate.", counted(lost, "item"))),
    }
    print(&screen.coloured())?;
    Ok(if lost == 0 { ExitCode::SUCCESS } else { DIFFERS.into() })
}

/// True if this command has written the file.
fn is_written(path: &Path) -> bool {
    fs::read(path).is_ok_and(|text| text.starts_with(HEADER.as_bytes()))
}

/// Writes all files, or none if one of them would replace a file of the user.
fn save(directory: &Path, files: &[(&str, String)]) -> anyhow::Result<()> {
    for path in files.iter().map(|(name, _)| directory.join(name)) {
        if path.exists() && !is_written(&path) {
            bail!("{} exists, and this command has not written it: choose another directory with --to", path.display());
        }
    }
    let written = fs::create_dir_all(directory);
    let written =
        written.and_then(|()| files.iter().try_for_each(|(name, text)| fs::write(directory.join(name), text)));
    written.with_context(|| format!("cannot write into {}", directory.display()))
}

fn recorded(directory: &Path) -> anyhow::Result<Option<Record>> {
    let path = directory.join(RECORD);
    match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => Record::parse(&text.with_context(|| format!("cannot read {}", path.display()))?)
            .map(Some)
            .map_err(|line| anyhow!("{}:{line}: write NAMESPACE/NAME and its addresses", path.display())),
    }
}

fn renewed(directory: &Path, snapshot: &Snapshot, converted: &Converted) -> anyhow::Result<Record> {
    Ok(recorded(directory)?.unwrap_or_default().renewed(snapshot, converted.class.as_deref()))
}

async fn check(args: &Args, client: &Client, speakers: &[Value], facts: Facts) -> anyhow::Result<ExitCode> {
    let (is_before, is_installed) = (is_before(speakers, &facts), facts.running.controller.is_some());
    // Without ironlb, the cluster does not have its kinds.
    let is_needed = |part| match part {
        Part::Eips | Part::BgpPeers | Part::Speakers => is_installed,
        _ => [Part::Services, Part::Namespaces, Part::Nodes, Part::Controller].contains(&part),
    };
    if let Some(missing) = facts.missing.iter().find(|missing| is_needed(missing.part)) {
        bail!("{missing}");
    }
    let (mut screen, path) = (Screen::default(), args.to.join(RECORD));
    let controller =
        if is_before { None } else { input::running_controller(client, &facts.running.trusted().others).await? };
    let (interfaces, rows) = if is_before {
        let converted = convert_cluster(args, client, speakers, &facts).await?;
        let record = renewed(&args.to, &facts.snapshot, &converted)?;
        save(&args.to, &[(RECORD, record.text())])?;
        let mut snapshot = facts.snapshot;
        let eips = if snapshot.eips.is_empty() { "converted from MetalLB's pools" } else { "as in the cluster" };
        // The flags of this command also change the settings.
        let has_settings = is_installed || snapshot.settings != Settings::default();
        let settings = if has_settings { &facts.running.source } else { "converted from MetalLB's" };
        suppose(&mut snapshot, &converted, has_settings);
        screen.line(Tone::Heading, "Before the migration");
        screen.line(Tone::Plain, &format!("  Eips: {eips}; settings: {settings}"));
        screen
            .line(Tone::Plain, &format!("  {} keeps the addresses for the check after the migration", path.display()));
        (check::interfaces(&snapshot, is_installed), check::before(&record, snapshot))
    } else {
        let Some(record) = recorded(&args.to)? else {
            bail!(
                "there is no {}, so the addresses before the migration are not known: give the same --to as then",
                path.display()
            );
        };
        screen.line(Tone::Heading, &format!("After the migration, compared with {}", path.display()));
        (check::interfaces(&facts.snapshot, is_installed), check::after(&record, &facts.snapshot))
    };
    let is_good = check::show(&rows, &interfaces, is_before, &mut screen);
    if let Some((namespace, name)) = &controller {
        let fix = format!("kubectl -n {namespace} scale deployment {name} --replicas=0");
        screen.paragraph(
            Tone::Bad,
            &format!("MetalLB's controller still runs, and clears all addresses when its pools go: {fix}"),
        );
    }
    print(&screen.coloured())?;
    Ok(if is_good && controller.is_none() { ExitCode::SUCCESS } else { DIFFERS.into() })
}

/// Takes from the conversion what the cluster does not have yet.
fn suppose(snapshot: &mut Snapshot, converted: &Converted, has_settings: bool) {
    if snapshot.eips.is_empty() {
        let eips = converted.objects.iter().filter(|object| object["kind"] == "Eip");
        let eips = eips.filter_map(|object| serde_json::from_value(object.clone()).ok());
        snapshot.eips =
            eips.map(|eip| ironlb_translate::eip(&eip).0).map(|eip| (eip.name.clone(), Arc::new(eip))).collect();
    }
    let class = converted.class.as_ref().map(|class| format!("--load-balancer-class={class}"));
    if let Some(arguments) = known(&[class.unwrap_or("--service-selection=all".to_owned())]).filter(|_| !has_settings) {
        snapshot.settings = arguments.settings();
    }
}
