//! `ironlb migrate metallb`: converts MetalLB's configuration, and checks the migration. It changes nothing in the
//! cluster.

mod input;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{fs, io};

use anyhow::{Context, anyhow, bail};
use ironlb_diagnose::counted;
use ironlb_migrate::check::{self, Record, Row, joined, suppose};
use ironlb_migrate::render::{self, HEADER};
use ironlb_migrate::{Cluster, Converted, Level, Notes, convert, documents, how_to_find_pools};
use ironlb_model::{Part, Settings, Severity, Snapshot};
use kube::Client;
use serde_json::Value;

use crate::cluster::{Connection, Running};
use crate::docs::help_footer;
use crate::facts::ClusterFacts;
use crate::output::{Screen, escaped, print};
use crate::table::Table;
use crate::tone::Tone;

/// The file with the addresses before the migration.
const RECORD: &str = "addresses.txt";

/// The exit code if something is lost or changes. clap uses 2 for a wrong command line.
const DIFFERS: u8 = 3;

const AS_APPLIED: &str = "as in the cluster";

const WIDER_EXPOSURE: &str = "Wider exposure (review or correct each case, then pass --accept-wider-exposure)";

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
        let is_good = check(&args, &client, &speakers, facts, &mut screen).await?;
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
    let has_served_a_service = facts.snapshot.services.values().any(|service| service.is_assigned());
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

fn write_results(converted: &Converted, record: Option<&Record>, directory: &Path) -> anyhow::Result<ExitCode> {
    let mut files = render::files(converted)?;
    if let Some(record) = record {
        files.push((RECORD, record.text()));
    }
    save(directory, &files)?;

    // The guide runs the script if it exists, and that of an earlier run would fail.
    let script = directory.join(render::SECRETS);
    if converted.passwords.is_empty() && is_written(&script) {
        fs::remove_file(&script).with_context(|| format!("cannot remove {}", script.display()))?;
    }

    print_results(converted, &files, directory)
}

/// Lists the written files and the notes of the conversion. The exit code says whether something is lost.
fn print_results(converted: &Converted, files: &[(&str, String)], directory: &Path) -> anyhow::Result<ExitCode> {
    let mut screen = Screen::default();
    let written =
        files.iter().map(|(name, _)| format!("{}: {}", directory.join(name).display(), describe_file(name, converted)));
    screen.section("Written", written.map(|text| (Tone::Plain, text)));

    let notes = |level| converted.notes.iter().filter(move |note| note.level == level).map(ToString::to_string);
    screen.section("Notes", notes(Level::Info).map(|text| (Tone::Plain, text)));
    screen.section("Lost or unknown", notes(Level::Loss).map(|text| (Tone::Warning, text)));

    let lost = notes(Level::Loss).count();
    match lost {
        0 => screen.paragraph(Tone::Good, "Nothing is lost."),
        _ => screen.paragraph(Tone::Warning, &format!("Review {} before you migrate.", counted(lost, "item"))),
    }
    print(&screen.colored())?;
    Ok(if lost == 0 { ExitCode::SUCCESS } else { DIFFERS.into() })
}

fn describe_file(name: &str, converted: &Converted) -> String {
    let count = |kind: &str| counted(converted.objects.iter().filter(|object| object["kind"] == kind).count(), kind);
    match name {
        render::VALUES => "the values for ironlb's chart".to_owned(),
        render::OBJECTS => format!("{}, {}", count("Eip"), count("BgpPeer")),
        render::SECRETS => "run it with bash to copy the BGP passwords into ironlb's namespace".to_owned(),
        _ => "the current addresses, for --check".to_owned(),
    }
}

/// True if this command has written the file.
fn is_written(path: &Path) -> bool {
    fs::read(path).is_ok_and(|text| text.starts_with(HEADER.as_bytes()))
}

/// Writes all files, or none if one of them would replace a file of the user.
fn save(directory: &Path, files: &[(&str, String)]) -> anyhow::Result<()> {
    for path in files.iter().map(|(name, _)| directory.join(name)) {
        if path.exists() && !is_written(&path) {
            bail!(
                "{} already exists and was not generated by this command: choose another directory with --output-dir",
                path.display()
            );
        }
    }

    let failure = || format!("cannot write to {}", directory.display());
    fs::create_dir_all(directory).with_context(failure)?;
    for (name, text) in files {
        fs::write(directory.join(name), text).with_context(failure)?;
    }
    Ok(())
}

fn read_record(directory: &Path) -> anyhow::Result<Option<Record>> {
    let path = directory.join(RECORD);
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result.with_context(|| format!("cannot read {}", path.display()))?,
    };
    let record = Record::parse(&text)
        .map_err(|line| anyhow!("{}:{line}: expected NAMESPACE/NAME and its addresses", path.display()))?;
    Ok(Some(record))
}

fn renew_record(directory: &Path, snapshot: &Snapshot, converted: &Converted) -> anyhow::Result<Record> {
    Ok(read_record(directory)?.unwrap_or_default().renewed(snapshot, converted.class.as_deref()))
}

/// Returns true if the user has nothing to fix.
async fn check(
    args: &Args,
    client: &Client,
    speakers: &[Value],
    facts: ClusterFacts,
    screen: &mut Screen,
) -> anyhow::Result<bool> {
    let is_installed = facts.running.controller.is_some();
    let uses_bgp = is_installed && facts.snapshot.eips.values().any(|eip| eip.in_bgp());
    // Without ironlb, the cluster does not have its kinds.
    let is_needed = |part| match part {
        Part::Eips | Part::Speakers => is_installed,
        Part::BgpConfs | Part::BgpPeers => uses_bgp,
        _ => [Part::Services, Part::Namespaces, Part::Nodes, Part::Controller].contains(&part),
    };
    if let Some(missing) = facts.installation.missing.iter().find(|missing| is_needed(missing.part)) {
        bail!("{missing}");
    }

    if is_before_migration(speakers, &facts) {
        let converted = convert_cluster(args, client, speakers, &facts).await?;
        check_before(args, client, &converted, facts, screen).await
    } else {
        check_after(&args.output_dir, client, &facts, screen).await
    }
}

/// Records the addresses, and shows what the migration would change. Returns true if the user has nothing to fix.
async fn check_before(
    args: &Args,
    client: &Client,
    converted: &Converted,
    facts: ClusterFacts,
    screen: &mut Screen,
) -> anyhow::Result<bool> {
    let is_installed = facts.running.controller.is_some();
    let has_eips = !facts.snapshot.eips.is_empty();
    let mut stop_controller = None;
    if is_installed || has_eips {
        // The values of a pilot need not name MetalLB's namespace.
        let mut namespaces = facts.running.trusted().others;
        namespaces.push(converted.namespace.clone());
        stop_controller = command_to_stop_controller(client, &namespaces).await?;
    }
    // Step 3 stops MetalLB's controller and applies the objects. The next step relies on them.
    let must_be_applied = is_installed && stop_controller.is_none();

    // MetalLB's controller must run until the step that creates the Eips. A pilot has Eips earlier, so this only warns.
    let mut controller = Vec::new();
    if has_eips && let Some(command) = stop_controller {
        let text =
            format!("it is running and can clear addresses, so stop it before the hand-over (step 3): {command}");
        controller.push((Severity::Warning, text));
    }

    let directory = &args.output_dir;
    let mut snapshot = facts.snapshot;
    let record = renew_record(directory, &snapshot, converted)?;
    save(directory, &[(RECORD, record.text())])?;
    let applied = check::applied_objects(&record, &snapshot, converted, must_be_applied);

    let (eips, settings) = if must_be_applied {
        (AS_APPLIED, facts.running.source.as_str())
    } else {
        suppose_steps_2_and_3(&mut snapshot, converted, &facts.running)
    };
    let path = directory.join(RECORD);
    screen.line(Tone::Heading, "Before the migration");
    screen.line(Tone::Plain, &format!("  Eips: {eips}; settings: {settings}"));
    screen.line(Tone::Plain, &format!("  {} records the addresses for the check after the migration", path.display()));

    let interfaces = check::interfaces(&snapshot, is_installed);
    let rows = check::before(&record, snapshot);
    let exposure = check::wider_exposure(converted, &rows, args.accept_wider_exposure);
    let sections = [
        ("Applied objects", applied),
        ("Interfaces", interfaces),
        (WIDER_EXPOSURE, exposure),
        ("MetalLB's controller", controller),
    ];
    Ok(show_comparison(&rows, &sections, Phase::Before, screen))
}

/// Adds what the cluster does not have yet. Returns the sources of the Eips and of the settings.
fn suppose_steps_2_and_3<'a>(
    snapshot: &mut Snapshot,
    converted: &Converted,
    running: &'a Running,
) -> (&'static str, &'a str) {
    let has_settings = if check::is_pilot(snapshot, converted) {
        // Step 2 replaces the pilot's installation.
        snapshot.settings = Settings::default();
        false
    } else {
        // The flags of this command also change the settings.
        running.controller.is_some() || snapshot.settings != Settings::default()
    };
    let applied = snapshot.eips.clone();
    suppose(snapshot, converted, has_settings);

    let eips = if applied.is_empty() {
        "converted from MetalLB's pools"
    } else if applied == snapshot.eips {
        AS_APPLIED
    } else {
        "as in the cluster, and the missing ones converted"
    };
    (eips, if has_settings { &running.source } else { "converted from MetalLB's" })
}

/// Compares the cluster with the recorded addresses. Returns true if the user has nothing to fix.
async fn check_after(
    directory: &Path,
    client: &Client,
    facts: &ClusterFacts,
    screen: &mut Screen,
) -> anyhow::Result<bool> {
    let stop_controller = command_to_stop_controller(client, &facts.running.trusted().others).await?;
    let path = directory.join(RECORD);
    let Some(record) = read_record(directory)? else {
        bail!(
            "{} does not exist, so the pre-migration addresses are unknown: use the same --output-dir as before",
            path.display()
        );
    };

    screen.line(Tone::Heading, &format!("After the migration, compared with {}", path.display()));
    let interfaces = check::interfaces(&facts.snapshot, facts.running.controller.is_some());
    let sections = [("Interfaces", interfaces)];
    let is_good = show_comparison(&check::after(&record, &facts.snapshot), &sections, Phase::After, screen);

    if let Some(fix) = &stop_controller {
        screen.paragraph(
            Tone::Bad,
            &format!(
                "MetalLB's controller is still running and will clear all addresses if its pools are deleted: {fix}"
            ),
        );
    }
    Ok(is_good && stop_controller.is_none())
}

/// `None` if MetalLB's controller runs in none of these namespaces.
async fn command_to_stop_controller(client: &Client, namespaces: &[String]) -> anyhow::Result<Option<String>> {
    let controller = input::running_controller(client, namespaces).await?;
    Ok(controller.map(|(namespace, name)| format!("kubectl -n {namespace} scale deployment {name} --replicas=0")))
}

/// Whether a check runs before or after the migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Before,
    After,
}

/// A heading and its lines. A line with an error fails the check.
type Section = (&'static str, Vec<(Severity, String)>);

/// Adds the table and its summary to the screen. Returns true if the user has nothing to fix.
fn show_comparison(rows: &[Row], sections: &[Section], phase: Phase, screen: &mut Screen) -> bool {
    let mut table =
        Table::new(&["SERVICE", "BEFORE", if phase == Phase::Before { "WITH IRONLB" } else { "NOW" }, "RESULT"]);
    for Row { service, before, after, severity, result, .. } in rows {
        table.row(Tone::of(*severity), [service.to_string(), joined(before, ","), joined(after, ","), result.clone()]);
    }
    screen.line(Tone::Plain, "");
    screen.table(&table);

    let mut bad = rows.iter().filter(|row| row.severity == Severity::Error).count();
    for (heading, lines) in sections {
        screen.section(heading, lines.iter().map(|(severity, text)| (Tone::of(*severity), text.clone())));
        bad += lines.iter().filter(|(severity, _)| *severity == Severity::Error).count();
    }

    if rows.is_empty() && bad == 0 {
        screen.paragraph(Tone::Warning, &format!("No Service was checked, because {RECORD} lists none of MetalLB's."));
        return true;
    }

    let all = counted(rows.len(), "Service");
    let problems = counted(bad, "problem");
    let gaining = rows.iter().filter(|row| row.gain.is_some()).count();
    let announced = rows.iter().filter(|row| row.severity == Severity::Info && !row.is_hidden).count();
    let summary = match (bad, phase) {
        (0, Phase::Before) if gaining > 0 => {
            format!("Checked {all}: no address is lost, and {} will gain one.", counted(gaining, "Service"))
        }
        (0, Phase::Before) => format!("Checked {all}: addresses and address sharing will not change."),
        (0, Phase::After) => format!("Checked {all}: no address has changed. Announced: {announced}."),
        (_, Phase::Before) => format!("Checked {all}: fix {problems} before you stop MetalLB."),
        (_, Phase::After) => format!("Checked {all}: fix {problems} before you remove MetalLB."),
    };
    screen.paragraph(Tone::good_if(bad == 0), &summary);
    bad == 0
}

#[cfg(test)]
mod tests {
    mod steps;

    use super::*;

    #[test]
    fn another_run_leaves_no_script_for_a_password_that_is_gone() {
        let temp = tempfile::tempdir().unwrap();
        let directory = temp.path().join("output");
        let has_script = |password: &str| {
            let start = "apiVersion: metallb.io/v1beta1, metadata: {name: a}, kind";
            let text = format!(
                "{{{start}: IPAddressPool, spec: {{addresses: [192.0.2.0/24]}}}}\n---\n\
                 {{{start}: BGPPeer, spec: {{myASN: 1, peerASN: 2, peerAddress: 10.0.0.1{password}}}}}"
            );
            let notes = Notes::default();
            let objects = documents::objects(&[documents::File { path: "f.yaml".into(), text }], &notes);
            _ = write_results(&convert(&objects, None, &notes), None, &directory).unwrap();
            directory.join(render::SECRETS).exists()
        };

        let with_password = has_script(", password: x");
        let without_password = has_script("");
        fs::write(directory.join(render::SECRETS), "the user's own").unwrap();
        let keeps_the_users = has_script("");

        assert!(with_password);
        assert!(!without_password);
        assert!(keeps_the_users);
    }

    #[test]
    fn a_loss_and_a_mistyped_flag_have_different_exit_codes() {
        let mistyped =
            <crate::Cli as clap::Parser>::try_parse_from(["ironlb", "migrate", "metallb", "-?"]).unwrap_err();
        assert_ne!(mistyped.exit_code(), i32::from(DIFFERS));
    }

    #[test]
    fn only_an_error_in_a_section_fails_the_check() {
        let is_good = |severity| {
            show_comparison(&[], &[("", vec![(severity, String::new())])], Phase::Before, &mut Screen::default())
        };
        assert_eq!([Severity::Error, Severity::Warning].map(is_good), [false, true]);
    }
}
