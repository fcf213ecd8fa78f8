//! Takes and gives the lock of this node, and writes the files for the next speaker of the node. Only the speaker with the lock announces. The
//! machine decides when (`Turn` in crate `membership`).

use std::sync::Arc;

use ironlb_host::clock;
use ironlb_membership::Input;
use ironlb_model::{HelloKey, Snapshot, Timestamp};

use super::{Loop, TaskResult};
use crate::bgp::Leave;
use crate::claims::HandOver;
use crate::node_lock::{NodeLock, Request};
use crate::state_directory::{CLAIMS, KEYS};

impl Loop {
    /// Takes the lock at once if no other speaker has it: the last one was killed, or there was none since the boot.
    pub(super) fn begin(&mut self) {
        self.see_interfaces();
        let kept = self.context.state.as_ref().and_then(|state| state.read(KEYS).ok()?);
        self.machine.handle_input(clock::now(), Input::Keys(&HelloKey::parse_all(&kept.unwrap_or_default())));
        self.lock = self.context.state.as_ref().and_then(NodeLock::take_free);
        if self.lock.is_some() {
            self.adopt(None);
        }
    }

    /// Goes on with the claims of the last speaker.
    fn adopt(&mut self, handed_over: Option<HandOver>) {
        let is_handed_over = handed_over.is_some();
        let kept = || {
            let text = self.context.state.as_ref()?.read(CLAIMS).ok()??;
            Some(HandOver::parse(&String::from_utf8_lossy(&text)))
        };
        let HandOver { claims, answered } = handed_over.or_else(kept).unwrap_or_default();
        self.answered = answered;
        self.machine.adopt(clock::now(), &claims, is_handed_over);
    }

    pub(super) fn ask_for_lock(&mut self) {
        let state = self.context.state.clone();
        let taking = async move { TaskResult::Taken(NodeLock::take(state).await) };
        self.tasks.spawn_on(taking, &self.context.background);
    }

    pub(super) fn take_lock(&mut self, taken: Option<(NodeLock, Option<HandOver>)>) {
        let (lock, handed_over) = taken.unzip();
        self.lock = lock;
        self.adopt(handed_over.flatten());
        self.look_soon();
    }

    /// Starts to end the sessions with routers.
    pub(super) fn leave_bgp(&mut self, leave: Leave) {
        if let Some(leaving) = self.context.bgp.leave(leave, clock::now()) {
            self.tasks.spawn_on(
                async move {
                    leaving.await;
                    TaskResult::LeftBgp
                },
                &self.context.background,
            );
        }
    }

    /// Keeps the snapshot for the next speaker of this node.
    pub(super) fn keep(&mut self, snapshot: &Snapshot, now: Timestamp) {
        if !self.machine.is_only_one() {
            return;
        }
        let stores = Arc::clone(&self.context.stores);
        let password = |name: &str, key: &str| stores.password(name, key).ok();
        if let Some(write) = self.fallback.keep(snapshot, &password, now) {
            self.tasks.spawn_blocking_on(move || TaskResult::KeptSnapshot(write()), &self.context.background);
        }
    }

    /// Keeps the keys for the next speaker of this node, if that one cannot read the Secret.
    pub(super) fn keep_hello_keys(&mut self) {
        let keys = self.machine.keys();
        let is_due = self.machine.is_only_one() && !self.is_keeping_hello_keys && keys != self.kept_hello_keys;
        let Some(state) = self.context.state.clone().filter(|_| is_due) else { return };
        let text = HelloKey::text_of(&keys);
        (self.kept_hello_keys, self.is_keeping_hello_keys) = (keys, true);
        let write = move || state.write(KEYS, |file| std::io::Write::write_all(file, text.as_bytes()));
        self.tasks.spawn_blocking_on(move || TaskResult::KeptHelloKeys(write()), &self.context.background);
    }

    /// Keeps the claims for the next speaker of this node, if this one is killed.
    pub(super) fn keep_claims(&mut self) {
        let claims = self.machine.claims();
        let is_active = self.machine.is_only_one() && !self.is_keeping_claims;
        let Some(state) = self.context.state.clone().filter(|_| is_active && claims != self.kept_claims) else {
            return;
        };
        let hand_over = HandOver { claims: claims.clone(), answered: self.answered.clone() };
        (self.kept_claims, self.is_keeping_claims) = (claims, true);
        let write = move || {
            let text = hand_over.encode();
            TaskResult::KeptClaims(state.write(CLAIMS, |file| std::io::Write::write_all(file, text.as_bytes())))
        };
        self.tasks.spawn_blocking_on(write, &self.context.background);
    }
}

/// Waits until another speaker asks for the lock. Cancel safe.
pub(super) async fn asked(lock: Option<&NodeLock>) -> Request {
    match lock {
        Some(lock) => lock.asked().await,
        None => std::future::pending().await,
    }
}
