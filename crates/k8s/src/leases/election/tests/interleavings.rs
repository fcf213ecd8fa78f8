//! Searches every interleaving of two candidates, the API server and the clock. No term begins while another term is
//! valid, or while a request from another term is in flight.
//!
//! A state has a Lease with a version, two candidates, requests in flight, and a clock of whole ticks. These events may
//! happen in any order, at any time, or never: a candidate takes its next step; a request reaches the server; its
//! answer reaches the candidate; a request times out at the candidate, and the server carries out that write later or
//! never, as behind a proxy; a candidate stops; a tick passes. Because no event *must* happen, the search also covers a
//! frozen candidate, a lost answer and a server that is down.
//!
//! Times are relative to now, and versions are stored by their order. So the number of states is finite, and the search
//! visits all of them.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::leases::election::*;

/// Lengths in ticks, as short as the rule allows: renew deadline and request time-out together are shorter than the
/// lease duration.
const TIMING: Timing = Timing {
    lease_duration: Duration::from_millis(4),
    renew_deadline: Duration::from_millis(2),
    retry_period: Duration::from_millis(1),
    request_timeout: Duration::from_millis(1),
};

/// The present time in every state. Earlier times than zero have no effect, because all lengths are shorter than `NOW`.
const NOW: Timestamp = Timestamp::from_millis(20);
const TICK: Duration = Duration::from_millis(1);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Request {
    Read,
    Write(LeaseUpdate),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Answer {
    Found(Option<(Record, ResourceVersion)>),
    Written(ResourceVersion),
    Conflict,
}

/// The request that a candidate waits for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Phase {
    Idle,
    Sent(Request),
    Answered(Request, Answer),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Candidate {
    machine: Election,
    phase: Phase,
    /// A write that timed out at the candidate. The server may still carry it out.
    late: Option<LeaseUpdate>,
    /// Until when a request that this candidate sent as leader may be in flight. The candidate sends its last one at
    /// the last possible moment.
    works_until: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Cluster {
    lease: Option<(Record, ResourceVersion)>,
    candidates: [Candidate; 2],
}

/// Creates a candidate: with the correct rule, or with a broken one that the search must find.
type Make = fn(&str) -> Election;

fn correct(name: &str) -> Election {
    Election::new(name.to_owned(), TIMING)
}

/// Leads longer than other candidates wait.
fn leads_too_long(name: &str) -> Election {
    Election { renew_deadline: Duration::from_millis(5), ..correct(name) }
}

/// Leads as long as other candidates wait, less one tick. So its last request is in flight when another candidate
/// begins to lead.
fn works_too_long(name: &str) -> Election {
    Election { renew_deadline: Duration::from_millis(4), ..correct(name) }
}

impl Cluster {
    fn new(make: Make) -> Self {
        let candidate =
            |name| Candidate { machine: make(name), phase: Phase::Idle, late: None, works_until: Timestamp::ZERO };
        Self { lease: None, candidates: [candidate("a"), candidate("b")] }
    }

    /// True if one candidate leads while the other one leads, or while a request of the other one's term is in flight.
    fn has_two_leaders(&self) -> bool {
        let [a, b] = &self.candidates;
        let beside = |one: &Candidate, other: &Candidate| {
            one.machine.term(NOW).is_some() && (other.machine.term(NOW).is_some() || other.works_until > NOW)
        };
        beside(a, b) || beside(b, a)
    }

    /// Each leader sends a request at the last moment before the next tick.
    fn work(&mut self) {
        for candidate in &mut self.candidates {
            if candidate.machine.term(NOW).is_some() {
                candidate.works_until = NOW + TICK + TIMING.request_timeout;
            }
        }
    }

    /// Carries out a write at the server.
    fn write(&mut self, update: &LeaseUpdate) -> Answer {
        let current = self.lease.as_ref().map(|(_, version)| *version);
        if current != update.expected {
            return Answer::Conflict;
        }
        // Higher than every number in this state. `normal` makes it small again.
        let version = ResourceVersion(1000);
        let (holder, transitions) = (update.holder.clone(), update.transitions);
        let record = Record { holder, duration: TIMING.lease_duration, renewed: Some(1000), transitions };
        self.lease = Some((record, version));
        Answer::Written(version)
    }

    /// Every possible next state.
    fn nexts(&self) -> Vec<Self> {
        let mut nexts = Vec::new();
        let mut tick = self.clone();
        tick.each_time(|time| *time = *time - TICK);
        nexts.push(tick);
        for index in 0..2 {
            for step in [Self::act, Self::reach, Self::answer, Self::time_out, Self::carry_out, Self::stop] {
                let mut next = self.clone();
                if step(&mut next, index) {
                    nexts.push(next);
                }
            }
        }
        nexts
    }

    /// The candidate sends its next request.
    fn act(&mut self, index: usize) -> bool {
        let candidate = &mut self.candidates[index];
        if candidate.phase != Phase::Idle {
            return false;
        }
        candidate.phase = match candidate.machine.next(NOW) {
            Next::Read => Phase::Sent(Request::Read),
            Next::Write(update) => Phase::Sent(Request::Write(update)),
            Next::Wait(_) | Next::Done => Phase::Idle,
        };
        true
    }

    /// The server receives the request and carries it out.
    fn reach(&mut self, index: usize) -> bool {
        let Phase::Sent(request) = self.candidates[index].phase.clone() else { return false };
        let answer = match &request {
            Request::Read => Answer::Found(self.lease.clone()),
            Request::Write(update) => self.write(update),
        };
        self.candidates[index].phase = Phase::Answered(request, answer);
        true
    }

    /// The answer reaches the candidate. A frozen candidate may read it long after the time-out.
    fn answer(&mut self, index: usize) -> bool {
        let candidate = &mut self.candidates[index];
        let Phase::Answered(request, answer) = std::mem::replace(&mut candidate.phase, Phase::Idle) else {
            return false;
        };
        match (request, answer) {
            (Request::Write(update), Answer::Written(version)) => {
                let renewed = i64::try_from(version.0).unwrap();
                candidate.machine.on_written(NOW, &update, renewed, version);
            }
            (Request::Write(_), _) => candidate.machine.on_write_failed(NOW, Failure::Conflict),
            (Request::Read, Answer::Found(found)) => candidate.machine.on_read(NOW, found),
            (Request::Read, _) => candidate.machine.on_read_failed(NOW),
        }
        true
    }

    /// The request times out at the candidate. A write that is still in flight may reach the server later.
    fn time_out(&mut self, index: usize) -> bool {
        let candidate = &mut self.candidates[index];
        if candidate.phase == Phase::Idle {
            return false;
        }
        match std::mem::replace(&mut candidate.phase, Phase::Idle) {
            Phase::Sent(Request::Write(update)) => {
                candidate.late = Some(update);
                candidate.machine.on_write_failed(NOW, Failure::Unknown);
            }
            Phase::Answered(Request::Write(_), _) => candidate.machine.on_write_failed(NOW, Failure::Unknown),
            _ => candidate.machine.on_read_failed(NOW),
        }
        true
    }

    /// The server carries out a write that timed out at the candidate.
    fn carry_out(&mut self, index: usize) -> bool {
        let late = self.candidates[index].late.take();
        late.is_some_and(|update| self.write(&update) != Answer::Conflict)
    }

    /// The first candidate stops. By symmetry, the second one need not.
    fn stop(&mut self, index: usize) -> bool {
        let machine = &mut self.candidates[index].machine;
        if index != 0 || machine.stopping {
            return false;
        }
        machine.stop();
        // The caller of `stop` has waited for the candidate's requests.
        self.candidates[index].works_until = Timestamp::ZERO;
        true
    }

    /// Visits every time in the state.
    fn each_time(&mut self, mut visit: impl FnMut(&mut Timestamp)) {
        for candidate in &mut self.candidates {
            visit(&mut candidate.works_until);
            let machine = &mut candidate.machine;
            visit(&mut machine.leads_from);
            machine.seen.iter_mut().for_each(|(_, since)| visit(since));
            machine.term.iter_mut().for_each(|(_, until)| visit(until));
            visit(&mut machine.begun);
            visit(&mut machine.next_at);
        }
    }

    /// Visits every Lease in the state, and every version.
    fn each_version(&mut self, visit: &mut dyn FnMut(&mut u64)) {
        fn record(record: &mut Record, visit: &mut dyn FnMut(&mut u64)) {
            // `renewed` is the version of the write.
            if let Some(renewed) = &mut record.renewed {
                let mut number = u64::try_from(*renewed).unwrap();
                visit(&mut number);
                *renewed = i64::try_from(number).unwrap();
            }
            record.transitions = 0;
        }
        fn found(found: &mut Option<(Record, ResourceVersion)>, visit: &mut dyn FnMut(&mut u64)) {
            if let Some((lease, version)) = found {
                record(lease, visit);
                visit(&mut version.0);
            }
        }
        fn update(update: &mut LeaseUpdate, visit: &mut dyn FnMut(&mut u64)) {
            update.expected.iter_mut().for_each(|version| visit(&mut version.0));
            (update.transitions, update.is_taken) = (0, false);
        }
        found(&mut self.lease, visit);
        for candidate in &mut self.candidates {
            candidate.late.iter_mut().for_each(|late| update(late, visit));
            match &mut candidate.phase {
                Phase::Idle | Phase::Sent(Request::Read) => {}
                Phase::Sent(Request::Write(sent)) => update(sent, visit),
                Phase::Answered(request, answer) => {
                    if let Request::Write(sent) = request {
                        update(sent, visit);
                    }
                    match answer {
                        Answer::Found(lease) => found(lease, visit),
                        Answer::Written(version) => visit(&mut version.0),
                        Answer::Conflict => {}
                    }
                }
            }
            let machine = &mut candidate.machine;
            machine.seen.iter_mut().for_each(|(lease, _)| record(lease, visit));
            machine.version.iter_mut().for_each(|version| visit(&mut version.0));
            // The token of a term is only for logs, so it is left out.
            machine.term.iter_mut().for_each(|(token, _)| *token = 0);
        }
    }

    /// Removes the contents of writes that can no longer succeed, because a version never returns.
    fn forget_impossible_writes(&mut self) {
        let impossible =
            LeaseUpdate { expected: Some(ResourceVersion(0)), holder: None, transitions: 0, is_taken: false };
        let current = self.lease.as_ref().map(|(_, version)| *version);
        for Candidate { machine, phase, late, .. } in &mut self.candidates {
            late.take_if(|update| update.expected != current);
            match phase {
                Phase::Sent(Request::Write(update)) if update.expected != current => *update = impossible.clone(),
                Phase::Answered(Request::Write(update), Answer::Conflict) => *update = impossible.clone(),
                _ => {}
            }
            if machine.version.is_some_and(|version| Some(version) != current) {
                machine.version = Some(ResourceVersion(0));
            }
        }
    }

    /// The same state with small numbers: versions by their order, and past times as early as possible.
    fn normal(mut self) -> Self {
        self.forget_impossible_writes();
        let mut versions = BTreeSet::new();
        self.each_version(&mut |version| {
            versions.insert(*version);
        });
        let order: Vec<u64> = versions.into_iter().collect();
        self.each_version(&mut |version| *version = 1 + u64::try_from(order.partition_point(|v| v < version)).unwrap());
        self.work();
        for Candidate { machine, phase, works_until, .. } in &mut self.candidates {
            // A time in the past has no further effect.
            *works_until = (*works_until).max(NOW);
            machine.leads_from = machine.leads_from.max(NOW);
            machine.term.take_if(|(_, until)| *until <= NOW);
            // In this search a candidate may act at any time, so pauses are left out.
            machine.next_at = NOW;
            // The time of a request matters only if a term will count from it.
            let counts = matches!(
                phase,
                Phase::Sent(Request::Write(_)) | Phase::Answered(Request::Write(_), Answer::Written(_))
            );
            machine.begun = if counts { machine.begun.max(NOW - machine.renew_deadline) } else { NOW };
            if !machine.is_known {
                machine.version = None;
            }
            // The age of a Lease matters only if another candidate holds it.
            let me = machine.identity.as_str();
            if let Some((record, since)) = &mut machine.seen {
                let theirs = record.holder.as_deref().is_some_and(|holder| holder != me);
                *since = if theirs { (*since).max(NOW - TIMING.lease_duration) } else { NOW };
            }
        }
        self
    }
}

/// Visits all states. Returns their number, or the nearest state with two leaders.
fn search(make: Make) -> Result<usize, Box<Cluster>> {
    // A state is stored as a hash of 64 bits. Among a million states, two have the same hash with a chance of one in
    // thirty million.
    let digest = |state: &Cluster| {
        let mut hasher = DefaultHasher::new();
        state.hash(&mut hasher);
        hasher.finish()
    };
    let mut seen = BTreeSet::new();
    let mut waiting = VecDeque::from([Cluster::new(make).normal()]);
    while let Some(state) = waiting.pop_front() {
        if state.has_two_leaders() {
            return Err(Box::new(state));
        }
        for next in state.nexts().into_iter().map(Cluster::normal) {
            if seen.insert(digest(&next)) {
                waiting.push_back(next);
            }
        }
    }
    Ok(seen.len())
}

#[test]
fn no_interleaving_has_two_leaders() {
    let states = search(correct).unwrap_or_else(|state| panic!("two lead: {state:#?}"));
    assert!(states > 10_000, "the search ended too early: {states} states");
}

#[test]
fn search_finds_two_leaders_with_a_broken_rule() {
    assert!(search(leads_too_long).is_err());
    assert!(search(works_too_long).is_err());
}
