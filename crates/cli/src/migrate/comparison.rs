//! `--check`: compares the addresses with those that ironlb would give, or after the migration with the recorded ones.

use std::path::Path;

use anyhow::bail;
use ironlb_diagnose::counted;
use ironlb_migrate::Converted;
use ironlb_migrate::check::{self, Row, joined, suppose};
use ironlb_model::{Part, Settings, Severity, Snapshot};
use kube::Client;
use serde_json::Value;

use super::output::{RECORD, read_record, renew_record, save};
use super::{Args, convert_cluster, input, is_before_migration};
use crate::cluster::Running;
use crate::facts::ClusterFacts;
use crate::output::Screen;
use crate::table::Table;
use crate::tone::Tone;

const AS_APPLIED: &str = "as in the cluster";

const NODE_PORTS: &str = "Node ports";
const WIDER_EXPOSURE: &str = "Wider exposure (review or correct each case, then pass --accept-wider-exposure)";

/// Returns true if the user has nothing to fix.
pub(super) async fn check(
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
    let node_ports = check::node_ports(&record, &snapshot);
    let rows = check::before(&record, snapshot);
    let exposure = check::wider_exposure(converted, &rows, args.accept_wider_exposure);
    let sections = [
        ("Applied objects", applied),
        ("Interfaces", interfaces),
        (WIDER_EXPOSURE, exposure),
        (NODE_PORTS, node_ports),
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
    let sections = [("Interfaces", interfaces), (NODE_PORTS, check::node_ports(&record, &facts.snapshot))];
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
    fn only_an_error_in_a_section_fails_the_check() {
        let is_good = |severity| {
            show_comparison(&[], &[("", vec![(severity, String::new())])], Phase::Before, &mut Screen::default())
        };
        assert_eq!([Severity::Error, Severity::Warning].map(is_good), [false, true]);
    }
}
