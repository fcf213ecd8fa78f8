//! When a new speaker replaces the older one of its node, and when it is ready.

use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Established, ExcludeLabel, FullSnapshot, Objects, ObjectsMemo};
use ironlb_membership::{Config, Timing};
use ironlb_model::{Chain, IpFamily, Peering, Policy, Selector, Timestamp};
use ironlb_speaker_core::{Event, HandOver, Input, LocalFacts, MissingInput, Output, Speaker, StartFacts};

use crate::cluster::REFRESH_PERIOD;
use crate::random_faults::add_router;
use crate::site::{edit_eip, interfaces, node_address, node_name, router, site, vip};

const CONFIG_MAP: &str = "bgp-policy";
const PEER: &str = "router";

/// The only node, with a vip in both protocols. Another speaker has the lock, and has had a session without routes.
struct NewSpeaker {
    machine: Speaker,
    now: Timestamp,
    site: FullSnapshot,
    facts: StartFacts,
}

fn missing_inputs() -> [MissingInput; 3] {
    let password = MissingInput::Password { peer: PEER.to_owned(), cause: "there is no Secret".to_owned() };
    [MissingInput::Policy(CONFIG_MAP.to_owned()), password, MissingInput::Unread]
}

impl NewSpeaker {
    fn new() -> Self {
        let mut site = site(1, 1);
        edit_eip(&mut site, |eip| eip.bgp_enabled = Some(true));
        add_router(&mut site);

        let now = Timestamp::from_millis(1_000_000);
        let config =
            Config { node: node_name(0), incarnation: 1, boot_time: Duration::ZERO, timing: Timing::default() };
        let mut machine = Speaker::new(config, ExcludeLabel::LastResort, REFRESH_PERIOD, None, now);
        assert_eq!(machine.poll_output(), Some(Output::TakeLock { asks: false }));
        machine.handle_input(now, Input::Interfaces(Arc::new(interfaces(0))));
        let facts = StartFacts { earlier_sessions: [PEER.to_owned()].into(), ..StartFacts::default() };
        Self { machine, now, site, facts }
    }

    fn without(input: &MissingInput) -> Self {
        let mut speaker = Self::new();
        if let MissingInput::Policy(name) = input {
            let conf = Arc::make_mut(speaker.site.bgp_confs.get_mut("default").unwrap());
            conf.local_config.as_mut().unwrap().policy = Some(name.clone());
        } else {
            speaker.facts.missing_passwords.insert(PEER.to_owned(), input.clone());
        }
        speaker
    }

    fn supply_inputs(&mut self) {
        let policy = Policy { import: Chain::default(), export: Chain::default() };
        self.site.policies.insert(CONFIG_MAP.to_owned(), Arc::new(policy));
        self.facts.missing_passwords.clear();
    }

    fn peering(&mut self) -> &mut Peering {
        Arc::make_mut(self.site.bgp_peers.get_mut(PEER).unwrap()).peering.as_mut().unwrap()
    }

    fn objects(&self) -> Objects {
        Objects::new(&self.site, &node_name(0), &mut ObjectsMemo::default())
    }

    /// Passes the objects, and returns the outputs of the next minute.
    fn see(&mut self) -> Vec<Output> {
        self.machine.handle_input(self.now, Input::StartFacts(self.facts.clone()));
        self.handle(Input::Snapshot(self.objects()))
    }

    /// Returns the outputs of the next minute.
    fn handle(&mut self, input: Input<'_>) -> Vec<Output> {
        self.machine.handle_input(self.now, input);
        let end = self.now + Duration::from_mins(1);
        while let Some(at) = self.machine.poll_timeout().filter(|at| *at < end) {
            self.machine.handle_timeout(at);
        }
        self.now = end;
        std::iter::from_fn(|| self.machine.poll_output()).collect()
    }
}

const ASKS: Output = Output::TakeLock { asks: true };

#[test]
fn a_new_speaker_says_once_that_it_waits_and_takes_over_when_it_has_the_input() {
    for input in missing_inputs() {
        let mut speaker = NewSpeaker::without(&input);

        assert_eq!(speaker.see(), [Output::Event(Event::WaitsFor(input.clone()))]);
        assert_eq!(speaker.see(), [], "{input:?}");

        speaker.supply_inputs();
        assert!(speaker.see().contains(&ASKS), "{input:?}");
    }
}

#[test]
fn a_new_speaker_waits_only_while_it_would_lose_a_session_of_the_older_one() {
    struct Row {
        name: &'static str,
        change: fn(&mut NewSpeaker),
    }
    let rows = [
        Row { name: "no earlier session", change: |speaker| speaker.facts.earlier_sessions.clear() },
        Row { name: "deleted", change: |speaker| speaker.site.bgp_peers.clear() },
        Row { name: "disabled", change: |speaker| speaker.peering().admin_down = true },
        Row { name: "not selected", change: |speaker| speaker.peering().node_selector = Some(Selector::never()) },
        Row {
            name: "the report has expired",
            change: |speaker| Arc::make_mut(speaker.site.speakers.get_mut(&node_name(0)).unwrap()).ready = false,
        },
    ];

    for Row { name, change } in rows {
        for input in missing_inputs() {
            let (mut new, mut waiting) = (NewSpeaker::without(&input), NewSpeaker::without(&input));
            assert!(!waiting.see().contains(&ASKS), "{name}: {input:?}");

            change(&mut new);
            change(&mut waiting);

            assert!(new.see().contains(&ASKS), "{name}: {input:?}");
            assert!(waiting.see().contains(&ASKS), "{name}: {input:?}");
        }
    }
}

#[test]
fn missing_password_of_a_peer_that_never_had_a_session_delays_nothing() {
    let mut speaker = NewSpeaker::new();
    let unused = Arc::clone(&speaker.site.bgp_peers[PEER]);
    speaker.site.bgp_peers.insert("unused".to_owned(), unused);
    speaker.facts.missing_passwords.insert("unused".to_owned(), MissingInput::Unread);

    assert!(speaker.see().contains(&ASKS));
}

/// With a slow API server, a rollout would otherwise replace each speaker, and lose its inputs a moment later.
#[test]
fn inputs_in_the_saved_snapshot_do_not_end_the_wait() {
    for input in [MissingInput::Policy(CONFIG_MAP.to_owned()), MissingInput::Unread] {
        let mut speaker = NewSpeaker::without(&input);
        let facts = StartFacts { earlier_sessions: [].into(), ..speaker.facts.clone() };
        if matches!(input, MissingInput::Policy(_)) {
            speaker.supply_inputs();
        }
        let summary = Arc::make_mut(speaker.site.speakers.get_mut(&node_name(0)).unwrap());
        summary.bgp.established.insert(PEER.to_owned(), [IpFamily::V4].into());

        speaker.machine.handle_input(speaker.now, Input::StartFacts(facts));
        let outputs = speaker.handle(Input::KeptSnapshot(speaker.objects()));

        assert!(outputs.contains(&Output::Event(Event::WaitsFor(MissingInput::Unread))), "{input:?}");
        assert!(!outputs.contains(&ASKS), "{input:?}");
    }
}

/// A speaker that has the lock, and whose router has rejected the default hold time a minute ago.
fn after_rejected_hold_time() -> NewSpeaker {
    let mut speaker = NewSpeaker::new();
    speaker.see();
    speaker.machine.handle_input(speaker.now, Input::Adopt { claims: &HandOver::default(), is_handed_over: true });
    let outputs = speaker.handle(Input::Facts(LocalFacts { retries_hold_time: true, ..LocalFacts::default() }));
    assert!(!outputs.contains(&Output::Ready));
    speaker
}

#[test]
fn after_a_rejected_hold_time_a_new_speaker_is_ready_when_the_session_is_up() {
    let mut speaker = after_rejected_hold_time();
    let up = Established {
        local_address: node_address(0),
        families: [IpFamily::V4].into(),
        router: router(0),
        keeps_routes: false,
    };

    let facts = LocalFacts { established: [(PEER.to_owned(), up)].into(), ..LocalFacts::default() };

    assert!(speaker.handle(Input::Facts(facts)).contains(&Output::Ready));
}

#[test]
fn after_a_rejected_hold_time_a_new_speaker_waits_for_at_most_five_minutes() {
    let mut speaker = after_rejected_hold_time();

    let is_ready = [2, 3, 4, 5, 6].map(|_minute| speaker.see().contains(&Output::Ready));

    assert_eq!(is_ready, [false, false, false, false, true]);
}

#[test]
fn a_waiting_speaker_serves_layer2_and_advertises_nothing_when_the_older_one_dies() {
    let mut speaker = NewSpeaker::without(&MissingInput::Policy(CONFIG_MAP.to_owned()));
    speaker.see();

    let outputs = speaker.handle(Input::Adopt { claims: &HandOver::default(), is_handed_over: false });

    let has_route =
        |output: &Output| matches!(output, Output::Decided(new) if !new.step.announcements.bgp.vips.is_empty());
    assert!(outputs.contains(&Output::Ready));
    assert!(outputs.contains(&Output::Answer([("eth0".into(), [vip(0)].into())].into())));
    assert!(!outputs.iter().any(has_route));
}

#[test]
fn a_waiting_speaker_exits_at_once_in_a_rollback() {
    let mut speaker = NewSpeaker::without(&MissingInput::Policy(CONFIG_MAP.to_owned()));
    speaker.see();

    assert_eq!(speaker.handle(Input::Terminate), [Output::Exit]);
}
