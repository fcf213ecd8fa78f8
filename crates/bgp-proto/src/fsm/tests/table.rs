//! The whole transition table: the new state, the outputs and the timers for each state and event.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::Timestamp;

use crate::codec::{MessageKind, split};
use crate::fsm::*;
use crate::negotiate;
use crate::peer::tests::test_peer::{config, their_open};

fn events() -> Vec<(&'static str, Event)> {
    let agreed = Arc::new(negotiate(&config(), &their_open(1)).expect("a valid OPEN"));
    let fault = Notification::new(error::HEADER, 1, Vec::new());
    vec![
        ("Start", Event::Start),
        ("Stop", Event::Stop(Stop::Shutdown(String::new()))),
        ("Stop quietly", Event::Stop(Stop::Quiet)),
        ("End (BFD down)", Event::End(DownReason::BfdDown, Some(Notification::cease(cease::BFD_DOWN)))),
        ("ConnectRetryTimer", Event::Timer(Timer::ConnectRetry)),
        ("HoldTimer", Event::Timer(Timer::Hold)),
        ("KeepaliveTimer", Event::Timer(Timer::Keepalive)),
        ("IdleHoldTimer", Event::Timer(Timer::IdleHold)),
        ("SendHoldTimer", Event::Timer(Timer::SendHold)),
        ("connection up", Event::ConnectionUp(ConnectionId(9), Initiator::Peer)),
        ("connection failed", Event::ConnectionFailed),
        ("OPEN", Event::Open(agreed)),
        ("OPEN with an error", Event::Fault(DownReason::Open(crate::codec::OpenError::Malformed), fault)),
        ("NOTIFICATION", Event::Notification(Notification::cease(cease::ADMINISTRATIVE_SHUTDOWN))),
        ("KEEPALIVE", Event::Keepalive),
        ("UPDATE", Event::Update),
        ("ROUTE-REFRESH", Event::RouteRefresh),
        ("collision", Event::CollisionDump),
        ("BFD allows OPEN", Event::MayOpen),
    ]
}

/// Returns a connection in this state.
fn reach(state: State, environment: &mut Environment) -> Fsm {
    let mut fsm = Fsm::default();
    let agreed = Arc::new(negotiate(&config(), &their_open(1)).expect("a valid OPEN"));
    let steps = [
        (State::Connect, Event::Start),
        (State::OpenSent, Event::ConnectionUp(ConnectionId(1), Initiator::Us)),
        (State::OpenConfirm, Event::Open(agreed)),
        (State::Established, Event::Keepalive),
    ];
    if state == State::Active {
        environment.handle(&mut fsm, Event::Start);
        environment.handle(&mut fsm, Event::ConnectionFailed);
    } else {
        for (reached, event) in steps {
            if fsm.state < state {
                environment.handle(&mut fsm, event);
                assert_eq!(fsm.state, reached);
            }
        }
    }
    assert_eq!(fsm.state, state);
    fsm.ended = None;
    environment.outputs.clear();
    fsm
}

/// The values for [`Context`].
struct Environment {
    config: Config,
    jitter: Jitter,
    last_connection: u64,
    outputs: VecDeque<Output>,
    may_open: bool,
}

impl Environment {
    fn new(config: Config, may_open: bool) -> Self {
        Self { config, jitter: Jitter::new(1), last_connection: 0, outputs: VecDeque::new(), may_open }
    }

    fn handle(&mut self, fsm: &mut Fsm, event: Event) {
        let mut context = Context {
            now: Timestamp::from_millis(1_000_000),
            config: &self.config,
            jitter: &mut self.jitter,
            restarted: false,
            may_open: self.may_open,
            idle_hold: Duration::from_secs(1),
            retry_after_failure: self.config.timing.connect_retry,
            last_connection: &mut self.last_connection,
            outputs: &mut self.outputs,
        };
        fsm.handle(&mut context, event);
    }
}

fn describe(output: &Output) -> String {
    match output {
        Output::Connect(_) => "connect".into(),
        Output::Close(_) => "close".into(),
        Output::Write(_, bytes) => {
            let frame = split(bytes).expect("a valid header").expect("a complete message");
            match frame.kind {
                MessageKind::Notification => {
                    format!("NOTIFICATION {}/{}", frame.body[0], frame.body[1])
                }
                kind => kind.category().to_uppercase(),
            }
        }
        other => panic!("{other:?}"),
    }
}

fn table(config: &Config, may_open: bool) -> String {
    let mut lines = Vec::new();
    for state in [State::Idle, State::Connect, State::Active, State::OpenSent, State::OpenConfirm, State::Established] {
        for (name, event) in events() {
            let mut environment = Environment::new(config.clone(), true);
            let mut fsm = reach(state, &mut environment);
            environment.may_open = may_open;
            let before: Vec<bool> = Timer::ALL.into_iter().map(|timer| fsm.timers.is_running(timer)).collect();
            environment.handle(&mut fsm, event);
            let done: Vec<String> = environment.outputs.iter().map(describe).collect();
            let timers = Timer::ALL.into_iter().zip(before).filter_map(|(timer, was)| {
                match (was, fsm.timers.is_running(timer)) {
                    (false, true) => Some(format!("+{timer:?}")),
                    (true, false) => Some(format!("-{timer:?}")),
                    _ => None,
                }
            });
            let timers = timers.collect::<Vec<_>>().join(" ");
            let to = if fsm.state == state { "=".to_owned() } else { format!("{:?}", fsm.state) };
            let line = format!("{:<12} {name:<20} {to:<12} {:<28} {timers}", format!("{state:?}"), done.join(", "));
            lines.push(line.trim_end().to_owned());
        }
        lines.push(String::new());
    }
    lines.join("\n")
}

#[test]
fn the_whole_transition_table() {
    insta::assert_snapshot!("active_peer", table(&config(), true));
}

#[test]
fn the_whole_transition_table_while_open_waits_for_bfd() {
    insta::assert_snapshot!("open_waits", table(&config(), false));
}
