//! Acts as the caller of one [`Peer`], and checks the invariants after each call. The property tests and the fuzz
//! target share this file. Each of them makes its own inputs.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::Duration;

use super::{ConnectionId, Input, Output, Peer, State, Timestamp, split};

pub(super) struct Driver {
    pub(super) peer: Peer,
    pub(super) now: Timestamp,
    pub(super) open: Vec<ConnectionId>,
    closed: BTreeSet<ConnectionId>,
    state: State,
    is_up: bool,
    is_started: bool,
}

impl Driver {
    pub(super) fn new(peer: Peer) -> Self {
        let now = Timestamp::from_millis(1);
        let (open, closed) = (Vec::new(), BTreeSet::new());
        Self { peer, now, open, closed, state: State::Idle, is_up: false, is_started: false }
    }

    /// Returns an open connection, or an unknown one if `which` is too large.
    pub(super) fn connection(&self, which: usize) -> ConnectionId {
        self.open.get(which).copied().unwrap_or(ConnectionId(999))
    }

    pub(super) fn put(&mut self, input: Input) -> Result<(), String> {
        match &input {
            Input::Accepted(id) => self.open.push(*id),
            Input::Closed(id) => self.open.retain(|open| open != id),
            Input::Start => self.is_started = true,
            Input::Stop(_) => self.is_started = false,
            _ => {}
        }
        self.peer.handle_input(self.now, input);
        self.drain()
    }

    pub(super) fn accept(&mut self) -> Result<(), String> {
        let id = self.peer.next_connection();
        self.put(Input::Accepted(id))
    }

    pub(super) fn wait(&mut self, time: Duration) -> Result<(), String> {
        self.now = self.now + time;
        self.peer.handle_timeout(self.now);
        self.drain()
    }

    pub(super) fn fetch(&mut self) -> Result<(), String> {
        while let Some((id, bytes)) = self.peer.poll_update(self.now) {
            holds(self.open.contains(&id) && self.is_up, "an UPDATE is sent without a session")?;
            holds(bytes.len() >= 19, "an UPDATE is shorter than a header")?;
        }
        self.drain()
    }

    fn drain(&mut self) -> Result<(), String> {
        while let Some(output) = self.peer.poll_output() {
            match output {
                Output::Connect(id) => {
                    holds(!self.closed.contains(&id), "a closed connection is opened again")?;
                    self.open.push(id);
                }
                Output::Write(id, bytes) => {
                    holds(self.open.contains(&id), "bytes are written to a closed connection")?;
                    holds(split(&bytes).is_ok_and(|frame| frame.is_some()), "the written bytes are not a message")?;
                }
                Output::Close(id) => {
                    // `Output::Close` is also allowed after `Input::Closed`.
                    self.open.retain(|open| *open != id);
                    holds(self.closed.insert(id), "a connection is closed twice")?;
                }
                Output::State { from, to } => {
                    holds(from == self.state && to != from, format_args!("{from:?} to {to:?} in {:?}", self.state))?;
                    self.state = to;
                }
                Output::Up(_) => {
                    holds(
                        !self.is_up && self.state == State::Established,
                        "a session came up twice, or not in state Established",
                    )?;
                    self.is_up = true;
                }
                Output::Down(down) => {
                    holds(self.is_up || !down.was_up, "a session ended that was not up")?;
                    self.is_up &= !down.was_up;
                }
                Output::Notice(_) => {}
            }
        }
        holds(self.open.len() <= 2, format_args!("more than two connections: {:?}", self.open))?;
        let state = self.peer.state();
        holds(self.state == state, format_args!("the state is {state:?}, but the last output was {:?}", self.state))?;
        holds(
            self.is_up == (state == State::Established),
            format_args!("the state is {state:?}, but is_up is {}", self.is_up),
        )?;
        holds(self.is_up == self.peer.negotiated().is_some(), "negotiated values exist exactly while a session is up")?;
        // A started peer always has a timer or a connection. Otherwise it would never connect again.
        let can_continue = self.peer.poll_timeout().is_some()
            || state != State::Idle && (!self.open.is_empty() || self.peer.config().passive);
        holds(!self.is_started || can_continue, format_args!("no timer and no connection in state {state:?}"))
    }
}

pub(super) fn holds(condition: bool, error: impl Display) -> Result<(), String> {
    if condition { Ok(()) } else { Err(error.to_string()) }
}
