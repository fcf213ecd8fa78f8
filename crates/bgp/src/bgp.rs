use std::sync::Arc;

use ironlb_bgp_proto::State;
use ironlb_host::essential_task;
use ironlb_model::{Routes, SentRoute};
use tokio::sync::{mpsc, oneshot, watch};

use crate::status::SharedStatus;
use crate::supervisor::{SupervisorCommand, supervise};
use crate::{Leave, Setup, Status};

/// All BGP sessions of this node. All clones share the sessions. After the last clone is dropped, all tasks end and all
/// connections close without a NOTIFICATION.
#[derive(Debug, Clone)]
pub struct Bgp {
    commands: mpsc::UnboundedSender<SupervisorCommand>,
    shared: Arc<SharedStatus>,
}

impl Bgp {
    /// Starts without sessions and listeners, on the current tokio runtime. `seed` must be a new random value at each
    /// start. `restarted` is true if a speaker ran on this node before, since the last boot. Routers may then still
    /// have its routes (the R bit of RFC 4724).
    ///
    /// # Panics
    /// Without a tokio runtime.
    #[must_use]
    pub fn start(seed: u64, restarted: bool) -> Self {
        let (commands, inbox) = mpsc::unbounded_channel();
        let shared = Arc::new(SharedStatus::new());
        tokio::spawn(essential_task("BGP supervisor", supervise(inbox, Arc::clone(&shared), seed, restarted)));
        Self { commands, shared }
    }

    /// Sets the complete configuration; the same value again has no effect. A changed session is only reset if the
    /// change requires this. The function never blocks and never fails. If a socket cannot be opened, the status shows
    /// the error, and ironlb retries with back-off.
    pub fn configure(&self, setup: Setup) {
        self.send(SupervisorCommand::Configure(setup));
    }

    /// Sets all routes of a session. The session sends no OPEN before the first call. Routes of a session that is not
    /// configured yet are kept for it.
    pub fn advertise(&self, session: &str, routes: Arc<Routes>) {
        self.send(SupervisorCommand::Advertise(session.to_owned(), routes));
    }

    #[must_use]
    pub fn status(&self) -> Arc<Status> {
        self.shared.read()
    }

    /// The routes that this session has sent and not withdrawn. `None` if it is not established.
    pub async fn sent(&self, session: &str) -> Option<Vec<SentRoute>> {
        // A task that waits for its start answers no query.
        self.status().sessions.get(session).filter(|status| status.state == State::Established)?;
        let (query, answer) = oneshot::channel();
        self.send(SupervisorCommand::Sent(session.to_owned(), query));
        answer.await.ok()
    }

    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.shared.changes()
    }

    /// Ends all sessions and listeners. The future completes within a few seconds. A later [`Bgp::configure`] starts as
    /// after a restart.
    pub fn leave(&self, how: Leave) -> impl Future<Output = ()> + Send + use<> {
        let (done, ended) = oneshot::channel();
        self.send(SupervisorCommand::Leave(how, done));
        async { _ = ended.await }
    }

    fn send(&self, command: SupervisorCommand) {
        let _ = self.commands.send(command);
    }
}
