//! Property tests: after any inputs in any order, [`Peer`] does not panic and all invariants hold.

mod driver;

use std::time::Duration;

use proptest::prelude::*;

use self::driver::{Driver, holds};
use super::test_peer::{config, message_bytes, routes, their_open, update_message};
use crate::RestartConfig;
use crate::codec::{RefreshKind, RouteRefresh, keepalive, split};
use crate::peer::*;

/// One random event. The numbers choose a connection and a message.
#[derive(Debug, Clone)]
enum Step {
    Wait(u64),
    Connected(usize),
    Accepted,
    Closed(usize),
    Sent(usize),
    Message(usize, u8),
    Noise(usize, Vec<u8>),
    Mutated(usize, u8, usize, u8),
    Fetch,
    Start,
    Stop(bool),
    Reconnect,
    Desired(u8),
    Bfd(u8),
    LinkDown(usize),
    Configure { passive: bool, strict: bool, extended_next_hop: bool },
}

fn steps(longest: usize) -> impl Strategy<Value = Vec<Step>> {
    let which = 0_usize..3;
    let step = prop_oneof![
        4 => prop_oneof![0_u64..2000, 0_u64..100_000].prop_map(Step::Wait),
        6 => which.clone().prop_map(Step::Connected),
        3 => Just(Step::Accepted),
        1 => which.clone().prop_map(Step::Closed),
        1 => which.clone().prop_map(Step::Sent),
        12 => (which.clone(), 0_u8..10).prop_map(|(c, m)| Step::Message(c, m)),
        1 => (which.clone(), proptest::collection::vec(any::<u8>(), 0..64)).prop_map(|(c, b)| Step::Noise(c, b)),
        1 => which.clone().prop_map(Step::LinkDown),
        2 => (which, 0_u8..10, 0_usize..120, any::<u8>()).prop_map(|(c, m, at, to)| Step::Mutated(c, m, at, to)),
        3 => Just(Step::Fetch),
        1 => Just(Step::Start),
        1 => any::<bool>().prop_map(Step::Stop),
        1 => Just(Step::Reconnect),
        2 => (0_u8..20).prop_map(Step::Desired),
        1 => (0_u8..3).prop_map(Step::Bfd),
        1 => any::<[bool; 3]>()
            .prop_map(|[passive, strict, extended_next_hop]| Step::Configure { passive, strict, extended_next_hop }),
    ];
    proptest::collection::vec(step, 1..longest)
}

fn message(number: u8) -> Vec<u8> {
    match number {
        0 | 1 => their_open(1).encode(),
        2 => their_open(200).encode(),
        3..=5 => keepalive(),
        6 => update_message(3),
        7 => RouteRefresh { afi: 1, safi: 1, kind: RefreshKind::Request }.encode(),
        8 => Notification::cease(2).encode(),
        _ => message_bytes(2, &[0, 0, 0, 0]),
    }
}

fn configs() -> impl Strategy<Value = Config> {
    any::<[bool; 3]>().prop_map(|[passive, strict, restart]| Config {
        passive,
        bfd: if strict { BfdUse::Strict } else { BfdUse::Watch },
        graceful_restart: restart.then(|| RestartConfig::new(30, true)).flatten(),
        ..config()
    })
}

fn apply(driver: &mut Driver, step: Step) -> Result<(), String> {
    let input = match step {
        Step::Wait(ms) => return driver.wait(Duration::from_millis(ms)),
        Step::Fetch => return driver.fetch(),
        Step::Accepted => return driver.accept(),
        Step::Connected(which) => Input::Connected(driver.connection(which)),
        Step::Closed(which) => Input::Closed(driver.connection(which)),
        Step::Sent(which) => Input::Sent(driver.connection(which)),
        Step::Message(which, number) => Input::Received(driver.connection(which), message(number)),
        Step::Noise(which, bytes) => Input::Received(driver.connection(which), bytes),
        Step::Mutated(which, number, at, to) => {
            let mut bytes = message(number);
            let length = bytes.len();
            bytes[at % length] = to;
            Input::Received(driver.connection(which), bytes)
        }
        Step::Start => Input::Start,
        Step::Stop(quiet) => Input::Stop(if quiet { Stop::Quiet } else { Stop::Shutdown("x".into()) }),
        Step::Reconnect => Input::Reconnect,
        Step::Desired(count) => Input::Desired(routes(count)),
        Step::LinkDown(which) => Input::LinkDown(driver.connection(which)),
        Step::Bfd(state) => Input::Bfd([BfdState::Unknown, BfdState::Up, BfdState::Down][usize::from(state)]),
        Step::Configure { passive, strict, extended_next_hop } => {
            let bfd = if strict { BfdUse::Strict } else { BfdUse::Off };
            Input::Configure(Box::new(Config { passive, bfd, extended_next_hop, ..config() }))
        }
    };
    driver.put(input)
}

fn check_memory(peer: &Peer) -> Result<(), String> {
    let is_bounded = peer.fsms().filter_map(|fsm| fsm.link.as_ref()).all(|link| link.received.len() <= 4096);
    holds(is_bounded, "more bytes are stored than one message has")
}

fn run(config: Config, steps: Vec<Step>, loses_connection: bool) -> Result<(), TestCaseError> {
    apply_all(config, steps, loses_connection).map_err(TestCaseError::fail)
}

fn apply_all(config: Config, steps: Vec<Step>, loses_connection: bool) -> Result<(), String> {
    let mut driver = Driver::new(Peer::new(config, 5, false));
    apply(&mut driver, Step::Desired(3))?;
    apply(&mut driver, Step::Start)?;
    for step in steps {
        if loses_connection && matches!(step, Step::Reconnect) {
            // Intended error: the state machine loses a connection and does not close it.
            driver.peer.first = Fsm::default();
        }
        apply(&mut driver, step)?;
        check_memory(&driver.peer)?;
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), ..ProptestConfig::default() })]

    #[test]
    fn invariants_hold_after_any_inputs_in_any_order(config in configs(), steps in steps(60)) {
        run(config, steps, false)?;
    }
}

/// At least 1000 cases. `PROPTEST_CASES` can request more.
fn cases() -> u32 {
    ProptestConfig::default().cases.max(1000)
}

#[test]
fn property_detects_a_connection_that_was_not_closed() {
    let mut runner = proptest::test_runner::TestRunner::new(ProptestConfig {
        cases: 1000,
        failure_persistence: None,
        ..ProptestConfig::default()
    });
    assert!(runner.run(&(configs(), steps(60)), |(config, steps)| run(config, steps, true)).is_err());
}
