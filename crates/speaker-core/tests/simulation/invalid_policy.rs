//! A speaker that starts without a valid BGP policy, beside an older speaker of its node.

use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{ExcludeLabel, FullSnapshot, Objects};
use ironlb_membership::{Config, Timing};
use ironlb_model::{Chain, Policy, Reducer, Timestamp};
use ironlb_speaker_core::{Event, HandOver, Input, Output, Speaker};

use crate::cluster::REFRESH_PERIOD;
use crate::random_faults::add_router;
use crate::site::{edit_eip, interfaces, node_name, site, vip};

const CONFIG_MAP: &str = "bgp-policy";

/// The only node, with a vip in both protocols. Another speaker has the lock.
struct NewSpeaker {
    machine: Speaker,
    now: Timestamp,
    site: FullSnapshot,
}

impl NewSpeaker {
    fn without_policy() -> Self {
        let mut site = site(1, 1);
        edit_eip(&mut site, |eip| eip.bgp_enabled = Some(true));
        add_router(&mut site);
        let conf = Arc::make_mut(site.bgp_confs.get_mut("default").unwrap());
        conf.local_config.as_mut().unwrap().policy = Some(CONFIG_MAP.to_owned());

        let now = Timestamp::from_millis(1_000_000);
        let config =
            Config { node: node_name(0), incarnation: 1, boot_time: Duration::ZERO, timing: Timing::default() };
        let mut machine = Speaker::new(config, ExcludeLabel::LastResort, REFRESH_PERIOD, None, now);
        assert_eq!(machine.poll_output(), Some(Output::TakeLock { asks: false }));
        machine.handle_input(now, Input::Interfaces(Arc::new(interfaces(0))));
        Self { machine, now, site }
    }

    fn correct_policy(&mut self) {
        let policy = Policy { import: Chain::default(), export: Chain::default() };
        self.site.policies.insert(CONFIG_MAP.to_owned(), Arc::new(policy));
    }

    /// Passes the objects, and returns the outputs of the next minute.
    fn see(&mut self, older_has_routes: bool) -> Vec<Output> {
        self.machine.handle_input(self.now, Input::ReportShowsRoutes(older_has_routes));
        self.handle(Input::Snapshot(Objects::new(&self.site, &node_name(0), &mut Reducer::default())))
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
fn a_new_speaker_says_once_that_it_waits_and_takes_over_when_the_policy_is_valid() {
    let mut speaker = NewSpeaker::without_policy();

    assert_eq!(speaker.see(true), [Output::Event(Event::WaitsForPolicy(CONFIG_MAP.to_owned()))]);
    assert_eq!(speaker.see(true), []);

    speaker.correct_policy();
    assert!(speaker.see(true).contains(&ASKS));
}

#[test]
fn a_new_speaker_waits_only_while_the_older_one_advertises_routes() {
    assert!(NewSpeaker::without_policy().see(false).contains(&ASKS));

    let mut waiting = NewSpeaker::without_policy();
    waiting.see(true);
    assert!(waiting.see(false).contains(&ASKS));
}

#[test]
fn a_waiting_speaker_serves_layer2_and_advertises_nothing_when_the_older_one_dies() {
    let mut speaker = NewSpeaker::without_policy();
    speaker.see(true);

    let outputs = speaker.handle(Input::Adopt { claims: &HandOver::default(), is_handed_over: false });

    let has_route =
        |output: &Output| matches!(output, Output::Decided(new) if !new.step.announcements.bgp.vips.is_empty());
    assert!(outputs.contains(&Output::Ready));
    assert!(outputs.contains(&Output::Answer([("eth0".into(), [vip(0)].into())].into())));
    assert!(!outputs.iter().any(has_route));
}

#[test]
fn a_waiting_speaker_exits_at_once_in_a_rollback() {
    let mut speaker = NewSpeaker::without_policy();
    speaker.see(true);

    assert_eq!(speaker.handle(Input::Terminate), [Output::Exit]);
}
