//! The commands that run in the pods of ironlb. They exist only on Linux.

use std::path::PathBuf;

use ironlb_host::runtime;
use ironlb_telemetry::Endpoint;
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
}

pub(crate) fn run(command: Command) -> anyhow::Result<()> {
    match command {
        // Without a runtime, because a probe runs every few seconds on every node.
        Command::Probe { endpoint, admin_socket } => Ok(ironlb_telemetry::probe(&admin_socket, endpoint)?),
        Command::Controller(args) => {
            runtime()?.block_on(async { ironlb_controller::run(args, COMMIT, shutdown_token()?).await })
        }
        Command::Speaker(args) => {
            runtime()?.block_on(async { ironlb_speaker::run(args, COMMIT, shutdown_token()?).await })
        }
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
