//! The commands that run in the pods of ironlb. They exist only on Linux.

use std::path::PathBuf;

use anyhow::Context;
use ironlb_host::runtime;
use ironlb_model::SENT_ROUTES_PATH;
use ironlb_telemetry::{Endpoint, ProbeError};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::COMMIT;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Assign addresses to Services (the Deployment ironlb-controller).
    #[command(hide = true)]
    Controller(ironlb_controller::Args),
    /// Announce addresses from this node (the DaemonSet ironlb-speaker).
    #[command(hide = true)]
    Speaker(ironlb_speaker::Args),
    /// Check the liveness or readiness of an ironlb process. The exit code is 0 on success.
    #[command(hide = true)]
    Probe {
        /// The probe to run: liveness or readiness.
        #[arg(value_enum)]
        endpoint: Endpoint,
        /// Path to the Unix socket of the process.
        #[arg(long, default_value = ironlb_telemetry::ADMIN_SOCKET)]
        admin_socket: PathBuf,
    },
    /// Print the routes of this pod's speaker as JSON. `ironlb bgp routes` runs it in each speaker pod.
    #[command(hide = true)]
    SentRoutes,
}

pub(crate) fn run(command: Command) -> anyhow::Result<()> {
    match command {
        // Without a runtime, because a probe runs every few seconds on every node.
        Command::Probe { endpoint, admin_socket } => Ok(ironlb_telemetry::probe(&admin_socket, endpoint)?),
        Command::SentRoutes => Ok(crate::output::print(&sent_routes()?.context("no speaker runs in this pod")?)?),
        Command::Controller(args) => {
            runtime()?.block_on(async { ironlb_controller::run(args, COMMIT, shutdown_token()?).await })
        }
        Command::Speaker(args) => {
            runtime()?.block_on(async { ironlb_speaker::run(args, COMMIT, shutdown_token()?).await })
        }
    }
}

/// The page of the speaker with its routes. `None` outside the pod of a speaker.
pub(crate) fn sent_routes() -> Result<Option<String>, ProbeError> {
    match ironlb_telemetry::read_page(ironlb_telemetry::ADMIN_SOCKET.as_ref(), SENT_ROUTES_PATH) {
        Err(ProbeError::Unreachable { .. }) => Ok(None),
        page => page,
    }
}

/// The first SIGTERM or SIGINT cancels the token, the second ends the process at once.
fn shutdown_token() -> anyhow::Result<CancellationToken> {
    let token = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;

    let requested = token.clone();
    tokio::spawn(async move {
        for earlier_signals in 0.. {
            tokio::select! {
                _ = terminate.recv() => (),
                _ = interrupt.recv() => (),
            }
            if earlier_signals > 0 {
                // The code of a process that ended by SIGINT: the shell's 128 + 2.
                std::process::exit(130);
            }
            requested.cancel();
        }
    });
    Ok(token)
}
