//! Prints findings, grouped by their reason.

use std::collections::BTreeMap;

use ironlb_diagnose::{Comparison, MAX_NAMED, ObjectFinding, Untested, counted, named};
use ironlb_model::{Reason, Severity};
use serde_json::{Value, json};

use super::comparisons;
use crate::output::{NOT_KNOWN, Screen};
use crate::tone::Tone;

/// How far the connection test got.
#[derive(Debug, Clone, Default)]
pub(super) enum Test {
    /// The command opens no connections.
    #[default]
    Off,
    /// No object could be read.
    WithoutApiServer,
    /// The command runs inside the cluster.
    Inside {
        place: String,
    },
    Done(Done),
}

/// The result of the connection test. The numbers count ports, unless they say otherwise.
#[derive(Debug, Clone)]
pub(super) struct Done {
    pub(super) tried: usize,
    pub(super) connected: usize,
    pub(super) without_route: usize,
    pub(super) untested: Untested,
    pub(super) over_limit: usize,
    pub(super) comparisons: Vec<Comparison>,
    /// The number of Services beyond the limit for comparisons.
    pub(super) not_compared: usize,
}

impl Done {
    fn text(&self) -> String {
        let Untested { unannounced, without_tcp, ref excluding } = self.untested;
        let all = counted(self.tried + self.without_route + unannounced, "Service port");
        let mut text = format!("This machine connected to {} of {all}.", self.connected);
        for (count, noun, why) in [
            (unannounced, "port", "without a working announcement"),
            (self.without_route, "port", "without a route from this machine"),
            (without_tcp, "address", "without a TCP port"),
            (self.over_limit, "port", "beyond the test limit"),
            (self.not_compared, "node port", "beyond the test limit; use --compare-nodes"),
        ] {
            if count > 0 {
                text += &format!(" Not tested: {} {why}.", counted(count, noun));
            }
        }
        if !excluding.is_empty() {
            let services = named(excluding.iter());
            text += &format!(" Not tested, because loadBalancerSourceRanges excludes this machine: {services}.");
        }
        text
    }
}

impl Test {
    pub(super) fn comparisons(&self) -> &[Comparison] {
        match self {
            Self::Done(done) => &done.comparisons,
            Self::Off | Self::WithoutApiServer | Self::Inside { .. } => &[],
        }
    }

    fn text(&self) -> String {
        let untested = "Connections from clients were not tested, so a problem on their path would go unnoticed.";
        let elsewhere = "Run `kubectl ironlb doctor` on a machine outside the cluster";
        match self {
            Self::Off => format!("{untested} {elsewhere}."),
            Self::WithoutApiServer => "Nothing else was checked, because all checks need the API server.".to_owned(),
            Self::Inside { place } => {
                format!("{untested} A test {place} would bypass that path. {elsewhere}, or send a request from there.")
            }
            Self::Done(Done { tried: 0, without_route: 0, untested, .. }) if untested.excluding.is_empty() => {
                "No connection was tested, because no announced address with a TCP port was found.".to_owned()
            }
            Self::Done(done) => done.text(),
        }
    }
}

/// The objects for each message.
type Cases = BTreeMap<String, Vec<String>>;

/// What the findings under one heading have in common. Kinds sort in the order of these fields.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub(super) severity: Severity,
    reason: Reason,
    fix: String,
    /// The name of the reason, as it was reported.
    pub(super) name: String,
}

/// The results of all checks.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Errors first, then in the order of the table. A later version may report several names that the table does not
    /// have.
    pub(super) all: BTreeMap<Kind, Cases>,
    test: Test,
}

impl Findings {
    pub(crate) fn new(found: Vec<ObjectFinding>) -> Self {
        Self::with_test(found, Test::Off)
    }

    pub(super) fn with_test(found: Vec<ObjectFinding>, test: Test) -> Self {
        let mut all: BTreeMap<Kind, Cases> = BTreeMap::new();
        for ObjectFinding { reason, name, subject, message, severity, fix, .. } in found {
            let cases = all.entry(Kind { severity, reason, fix, name }).or_default();
            cases.entry(message).or_default().push(subject.to_string());
        }
        Self { all, test }
    }

    /// The findings in the order of `all`, except that each one follows its possible causes.
    fn causes_first(&self) -> Vec<(&Kind, &Cases)> {
        let mut reasons = Vec::new();
        for kind in self.all.keys() {
            self.push_after_causes(kind.reason, &mut reasons);
        }

        let mut ordered: Vec<_> = self.all.iter().collect();
        // A finding with a fix of its own has more facts than one with the general fix of its reason.
        ordered.sort_by_key(|(Kind { severity, reason, fix, .. }, _)| {
            (reasons.iter().position(|one| one == reason), *severity, fix == reason.fix())
        });
        ordered
    }

    fn push_after_causes(&self, reason: Reason, reasons: &mut Vec<Reason>) {
        for cause in self.all.keys().filter(|kind| reason.causes().contains(&kind.reason)) {
            self.push_after_causes(cause.reason, reasons);
        }
        reasons.push(reason);
    }

    fn count(&self, wanted: Severity) -> usize {
        self.all.keys().filter(|kind| kind.severity == wanted).count()
    }

    fn has_only_info(&self) -> bool {
        self.count(Severity::Info) == self.all.len()
    }

    /// True if everything could be checked and there is no error. Warnings do not count.
    pub(crate) fn is_healthy(&self) -> bool {
        self.exit_code() == 0
    }

    pub(crate) fn exit_code(&self) -> u8 {
        match (self.count(Severity::Error), self.count(Severity::Unknown)) {
            (0, 0) => 0,
            (0, _) => NOT_KNOWN,
            _ => 1,
        }
    }

    /// The names of the findings that are more severe than warnings.
    pub(crate) fn problems(&self) -> Vec<&str> {
        let severe = self.all.keys().filter(|kind| kind.severity < Severity::Warning);
        let mut names: Vec<&str> = severe.map(|kind| kind.name.as_str()).collect();
        names.dedup();
        names
    }

    /// Adds only the result, for a screen that does not show the findings.
    pub(crate) fn show_summary(&self, screen: &mut Screen) {
        let names = self.problems().join(", ");
        let warnings = counted(self.count(Severity::Warning), "warning");
        let (tone, text) = match self.exit_code() {
            0 if self.has_only_info() => (Tone::Good, "No errors found.".to_owned()),
            0 => (Tone::Warning, format!("No errors found. ironlb doctor shows {warnings}.")),
            NOT_KNOWN => (Tone::Warning, format!("Some checks were inconclusive ({names}). Run ironlb doctor.")),
            _ => (
                Tone::Bad,
                format!("Found {} ({names}). Run ironlb doctor.", counted(self.count(Severity::Error), "error")),
            ),
        };
        screen.paragraph(tone, &text);
    }

    pub(crate) fn text(&self) -> Screen {
        let mut screen = Screen::default();
        self.show(&mut screen, Severity::Info);
        screen
    }

    /// Adds the findings down to this severity, and the result.
    pub(crate) fn show(&self, screen: &mut Screen, lowest: Severity) {
        for (Kind { severity, reason, fix, name }, cases) in self.causes_first() {
            if *severity > lowest {
                continue;
            }
            let heading = format!("{} {name}: {}", severity.name().to_uppercase(), reason.summary());
            screen.paragraph(Tone::of(*severity), &heading);
            show_cases(screen, cases);
            if fix.is_empty() {
                continue;
            }

            let mut fix = format!("  Fix: {fix}");
            if !reason.page().is_empty() {
                fix += &format!(" See docs/{}", reason.page());
            }
            screen.line(Tone::Heading, &fix);
        }

        comparisons::show(screen, self.test.comparisons());
        screen.paragraph(Tone::Plain, &self.test.text());
        self.show_result(screen, lowest);
    }

    /// Adds the last line, which is all that some users read.
    fn show_result(&self, screen: &mut Screen, lowest: Severity) {
        let errors = self.count(Severity::Error);
        let warnings = self.count(Severity::Warning);
        if self.has_only_info() {
            return screen.line(Tone::Good, "No errors found.");
        }

        let mut sentences = Vec::new();
        if errors > 0 {
            sentences.push(format!("Found {}.", counted(errors, "error")));
        }
        if self.count(Severity::Unknown) > 0 {
            sentences.push("Some checks were inconclusive.".to_owned());
        }
        if warnings > 0 {
            let place = if lowest >= Severity::Warning { "above" } else { "in ironlb doctor" };
            sentences.push(format!("Review {} {place}: clients may be affected.", counted(warnings, "warning")));
        }
        screen.line(if errors > 0 { Tone::Bad } else { Tone::Warning }, &sentences.join(" "));
    }

    /// Fields may be added and never change their meaning.
    pub(crate) fn json(&self) -> Value {
        let findings = self.causes_first().into_iter().map(|(Kind { severity, reason, fix, name }, cases)| {
            let cases = cases.iter().map(|(message, objects)| json!({"objects": objects, "message": message}));
            json!({
                "severity": severity.name(),
                "reason": name,
                "summary": reason.summary(),
                "cases": cases.collect::<Vec<_>>(),
                "fix": fix,
            })
        });

        let (tried, connected) = match self.test {
            Test::Done(Done { tried, connected, .. }) => (tried, connected),
            Test::Off | Test::WithoutApiServer | Test::Inside { .. } => (0, 0),
        };
        json!({
            "healthy": self.is_healthy(),
            "connections": {"tried": tried, "connected": connected, "message": self.test.text()},
            "comparisons": self.test.comparisons().iter().map(comparisons::json).collect::<Vec<_>>(),
            "findings": findings.collect::<Vec<_>>(),
        })
    }
}

/// Shows the most frequent messages, each with some of its objects.
fn show_cases(screen: &mut Screen, cases: &Cases) {
    let mut cases: Vec<_> = cases.iter().collect();
    cases.sort_by_key(|(_, objects)| std::cmp::Reverse(objects.len()));

    for (message, objects) in cases.iter().take(MAX_NAMED) {
        let colon = if message.is_empty() { "" } else { ": " };
        screen.line(Tone::Plain, &format!("  {}{colon}{message}", named(objects.iter())));
    }

    let others: usize = cases.iter().skip(MAX_NAMED).map(|(_, objects)| objects.len()).sum();
    if others > 0 {
        screen.line(Tone::Plain, &format!("  and {others} more; use -o json to list them all"));
    }
}
