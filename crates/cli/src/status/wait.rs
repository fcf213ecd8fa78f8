//! `ironlb status --wait`: the gate after an installation or an upgrade.

use std::time::Duration;

use ironlb_diagnose::{ObjectFinding, is_up_to_tenant, named};
use ironlb_model::Severity;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::ServiceLists;
use crate::cluster::Unreachable;
use crate::doctor::{Findings, check_objects};
use crate::facts::ClusterFacts;
use crate::output::{Screen, escaped};
use crate::table::{MAX_LISTED, with_rest};
use crate::tone::Tone;

/// The pause between two looks. Chosen: speakers write their reports every 2 s.
const PAUSE: Duration = Duration::from_secs(2);

/// The findings of `doctor`, divided by whether they hold up the command.
#[derive(Debug)]
pub(crate) struct Gate {
    pub(crate) awaited: Findings,
    of_tenants: Vec<ObjectFinding>,
}

impl Gate {
    fn of(facts: &ClusterFacts) -> Self {
        let is_left_out =
            |one: &ObjectFinding| one.severity == Severity::Error && is_up_to_tenant(one, &facts.snapshot);
        let (mut of_tenants, awaited): (Vec<_>, _) = check_objects(facts).into_iter().partition(is_left_out);
        // An invalid request is a finding about its field, and one about its condition.
        of_tenants.sort_by_cached_key(|one| (one.subject.to_string(), one.reason));
        of_tenants.dedup_by(|one, other| one.subject == other.subject && one.reason == other.reason);
        Self { awaited: Findings::new(awaited), of_tenants }
    }

    /// The overview, with the findings instead of its lists of Services.
    pub(crate) fn screen(&self, facts: &ClusterFacts) -> Screen {
        let mut screen = super::screen(facts, ServiceLists::Omitted);
        let by_service: Vec<_> = self.of_tenants.chunk_by(|one, other| one.subject == other.subject).collect();
        let line = |all: &&[ObjectFinding]| {
            (Tone::Warning, format!("{}: {}", all[0].subject, named(all.iter().map(|one| &one.name))))
        };
        let lines = with_rest(by_service.iter().take(MAX_LISTED).map(line).collect(), by_service.len());
        screen.section("Not waited for, because only their owners can fix them (see ironlb explain)", lines);
        self.awaited.show(&mut screen, Severity::Unknown);
        screen
    }

    pub(super) fn json(&self) -> Value {
        let left_out = self.of_tenants.iter().map(|one| json!({"object": one.subject.to_string(), "reason": one.name}));
        json!({"passed": self.awaited.is_healthy(), "notWaitedFor": left_out.collect::<Vec<_>>()})
    }
}

/// Reads the cluster until it is healthy or the time is over. Returns the last result.
///
/// It must be healthy twice in a row, because the statuses do not yet show a change that was made just before the
/// command.
pub(crate) async fn wait(
    timeout: Duration,
    mut read: impl AsyncFnMut() -> Result<ClusterFacts, Unreachable>,
) -> Result<(ClusterFacts, Gate), Unreachable> {
    let start = Instant::now();
    let mut was_healthy = false;
    let mut shown = String::new();
    loop {
        let look = read().await.map(|facts| {
            let gate = Gate::of(&facts);
            (facts, gate)
        });
        let problems = match &look {
            Ok((_, gate)) => gate.awaited.problems().join(", "),
            Err(Unreachable { error, .. }) => format!("no usable API server: {error}"),
        };
        let is_healthy = problems.is_empty();
        let left = timeout.saturating_sub(start.elapsed());
        if left.is_zero() || (was_healthy && is_healthy) {
            return look;
        }

        was_healthy = is_healthy;
        if !is_healthy && problems != shown {
            eprintln!("waiting: {}", escaped(&problems));
            shown = problems;
        }
        tokio::time::sleep(PAUSE.min(left)).await;
    }
}
