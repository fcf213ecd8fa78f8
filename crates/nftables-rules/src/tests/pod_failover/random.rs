//! Random deaths, reboots, stalls and stale snapshots.

use proptest::prelude::*;

use super::*;

/// The nodes that can fail. Nodes 0 and 1 stay healthy.
const NODES: std::ops::Range<u32> = 2..5;

/// Longer than the time between two probes of a node without a ready pod.
const HEARD_WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy)]
enum Event {
    Dies(u32),
    /// The kernel answers, and the speaker does not run yet.
    Boots(u32),
    SpeakerExits(u32),
    SpeakerStarts(u32),
    /// `None`: no slice lists the pod.
    PodIsReady(u32, Option<bool>),
    /// The speaker of node 0 stops for this many milliseconds.
    Stall(u64),
    ApiServer(bool),
    ProxyGetsChange,
    MetricIsReadable(bool),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        3 => NODES.prop_map(Event::Dies),
        3 => NODES.prop_map(Event::Boots),
        1 => NODES.prop_map(Event::SpeakerExits),
        1 => NODES.prop_map(Event::SpeakerStarts),
        2 => (NODES, any::<Option<bool>>()).prop_map(|(node, ready)| Event::PodIsReady(node, ready)),
        2 => (0..30_000_u64).prop_map(Event::Stall),
        2 => any::<bool>().prop_map(Event::ApiServer),
        1 => Just(Event::ProxyGetsChange),
        1 => any::<bool>().prop_map(Event::MetricIsReadable),
    ]
}

/// A fault of the loop around the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    None,
    LosesAnswers,
    HasNoTimer,
    HidesStaleness,
}

struct Run {
    failure: Failure,
    bug: Bug,
    pods: BTreeMap<u32, bool>,
    /// When each node last died or booted.
    changed_at: BTreeMap<u32, Timestamp>,
    /// The nodes that have answered a unicast probe since their last boot.
    answered: BTreeSet<u32>,
    last_contact: Option<Timestamp>,
    proxy_changed_at: Timestamp,
    is_metric_readable: bool,
    /// The end of the last stall.
    awake_since: Timestamp,
    hellos: u64,
}

impl Run {
    fn new(bug: Bug) -> Self {
        let mut failure = Failure::new(NODES.end);
        failure.lost.clear();
        failure.heard = [("eth0".into(), (1..NODES.end).map(node_name).collect())].into();
        failure.answering = (0..NODES.end).map(node_address).collect();
        failure.loses_answers = bug == Bug::LosesAnswers;
        Self {
            failure,
            bug,
            pods: (0..NODES.end).map(|node| (node, true)).collect(),
            changed_at: NODES.map(|node| (node, Timestamp::ZERO)).collect(),
            answered: BTreeSet::new(),
            last_contact: None,
            proxy_changed_at: Timestamp::ZERO,
            is_metric_readable: true,
            awake_since: Timestamp::ZERO,
            hellos: 0,
        }
    }

    fn is_up(&self, node: u32) -> bool {
        self.failure.answering.contains(&node_address(node))
    }

    fn stop_hellos(&mut self, node: u32, is_dead: bool) {
        if !self.failure.lost.contains_key(&node_name(node)) {
            self.hellos += 1;
            self.failure.lose(node, "eth0", LostHellos { last_hello: self.hellos, is_dead, ..DEAD });
        }
    }

    fn apply(&mut self, event: Event) {
        let now = self.failure.now;
        match event {
            Event::Dies(node) if self.is_up(node) => {
                self.failure.answering.remove(&node_address(node));
                self.answered.remove(&node);
                self.changed_at.insert(node, now);
                self.stop_hellos(node, true);
            }
            Event::Boots(node) if !self.is_up(node) => {
                self.failure.answering.insert(node_address(node));
                self.changed_at.insert(node, now);
            }
            Event::SpeakerExits(node) => self.stop_hellos(node, false),
            Event::SpeakerStarts(node) if self.is_up(node) => {
                self.failure.lost.remove(&node_name(node));
                self.failure.heard.entry("eth0".into()).or_default().insert(node_name(node));
            }
            Event::PodIsReady(node, Some(ready)) => _ = self.pods.insert(node, ready),
            Event::PodIsReady(node, None) => _ = self.pods.remove(&node),
            Event::Stall(millis) => {
                self.failure.now = now + Duration::from_millis(millis);
                self.awake_since = self.failure.now;
            }
            Event::ApiServer(true) => self.last_contact = None,
            Event::ApiServer(false) => _ = self.last_contact.get_or_insert(now),
            Event::ProxyGetsChange => self.proxy_changed_at = now,
            Event::MetricIsReadable(is_readable) => self.is_metric_readable = is_readable,
            Event::Dies(_) | Event::Boots(_) | Event::SpeakerStarts(_) => {}
        }

        if self.last_contact.is_none() {
            let mut slice = web(self.pods.keys().copied());
            slice.pods.iter_mut().zip(self.pods.values()).for_each(|(pod, ready)| pod.ready = *ready);
            self.failure.put_slices("default", "s0", vec![slice]);
        }
        self.failure.last_contact = self.last_contact.filter(|_| self.bug != Bug::HidesStaleness);
        self.failure.proxy_changed_at = self.is_metric_readable.then_some(self.proxy_changed_at);
        self.failure.ports();
    }

    /// `now` is the time up to which the timers have run.
    fn check(&self, now: Timestamp) -> Result<(), TestCaseError> {
        let (ports, avoided) = (self.failure.loaded_ports(), self.failure.avoided());
        let is_overruled = self.last_contact.is_some_and(|at| {
            now.since(at) > Duration::from_secs(20) && self.proxy_changed_at.since(at) > Duration::from_secs(2)
        });
        prop_assert!(!is_overruled || !self.is_metric_readable || ports.is_empty(), "kube-proxy knows more");

        for node in NODES {
            let unchanged_for = now.since(self.changed_at[&node]);
            let observed_for = unchanged_for.min(now.since(self.awake_since));
            let is_reset = ports.iter().any(|one| one.dead.contains(&(pod(node, 8080), Long)));
            if self.is_up(node) {
                let must_be_heard = self.answered.contains(&node) || observed_for > HEARD_WITHIN;
                prop_assert!(!is_reset || !must_be_heard, "node {node} answers, and gets resets at {now}");
                let is_avoided = avoided.contains_key(&node_name(node));
                let is_late = observed_for > HEARD_WITHIN + Duration::from_mins(1);
                prop_assert!(!is_avoided || !is_late, "node {node} answers, and is still avoided at {now}");
            }
        }
        Ok(())
    }

    fn run_for(&mut self, millis: u64) -> Result<(), TestCaseError> {
        let end = self.failure.now + Duration::from_millis(millis);
        while self.failure.now < end {
            let now = self.failure.now;
            if self.bug == Bug::HasNoTimer {
                self.failure.now = now + TICK;
            } else {
                self.failure.tick();
            }
            for probed in take(&mut self.failure.probed_by_unicast) {
                if self.failure.answering.contains(&probed) {
                    self.answered.extend(NODES.filter(|node| node_address(*node) == probed));
                }
            }
            self.check(now)?;
        }
        Ok(())
    }
}

/// Each event with the milliseconds after it.
fn history() -> impl Strategy<Value = Vec<(Event, u64)>> {
    prop::collection::vec((event(), prop_oneof![0..2000_u64, 0..40_000_u64]), 1..20)
}

/// After the history all nodes boot, but no speaker starts and no pod changes.
fn run(history: Vec<(Event, u64)>, bug: Bug) -> Result<(), TestCaseError> {
    let mut run = Run::new(bug);
    for (event, millis) in history {
        run.apply(event);
        run.run_for(millis)?;
    }

    NODES.for_each(|node| run.apply(Event::Boots(node)));
    run.run_for(75_000)?;
    prop_assert_eq!(run.failure.loaded_ports(), &[], "an outage has no end");
    run.run_for(300_000)?;
    prop_assert_eq!(run.failure.machine.dead_nodes.probe_at(), None);
    prop_assert_eq!(run.failure.machine.dead_nodes.update_at(), None);
    Ok(())
}

proptest! {
    #[test]
    fn a_node_that_answers_gets_no_reset_and_each_outage_ends(history in history()) {
        run(history, Bug::None)?;
    }
}

#[test]
fn planted_bugs_are_found() {
    for bug in [Bug::LosesAnswers, Bug::HasNoTimer, Bug::HidesStaleness] {
        let config =
            ProptestConfig { max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::with_cases(2000) };
        let result = proptest::test_runner::TestRunner::new(config).run(&history(), |history| run(history, bug));
        assert!(result.is_err(), "{bug:?}");
    }
}
