//! Flags for logs, metrics and health.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{
    AdminServer, BindError, Liveness, Log, LogError, LogFormat, Metrics, RETRY, Readiness, TlsFiles, admin_router,
    serve_https, serve_when_free, start_logging,
};

/// The flags for logs, metrics and probes that the controller and the speaker share.
#[derive(Debug, Clone, clap::Args)]
pub struct TelemetryArgs {
    /// TCP address on which to serve /metrics, /healthz and /readyz, as ADDRESS:PORT or :PORT. Leave empty to disable.
    // The speaker uses the node's ports. `docs/design/chart.md` lists the ports of other programs that this default
    // avoids.
    #[arg(long, default_value = ":7487", value_name = "ADDRESS")]
    pub metrics_address: OptionalAddress,

    /// Directory with tls.crt and tls.key. If set, metrics are served only over HTTPS. A renewal needs no restart.
    #[arg(long, value_name = "PATH")]
    pub metrics_cert_dir: Option<PathBuf>,

    /// File with CA certificates. If set, clients of the metrics address need a certificate from one of these CAs.
    #[arg(long, requires = "metrics_cert_dir", value_name = "PATH")]
    pub metrics_client_ca_file: Option<PathBuf>,

    /// Whether /metrics includes per-address series.
    #[arg(long, default_value_t = true, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub address_metrics: bool,

    /// Whether /metrics also includes OpenELB's metric names.
    #[arg(long, default_value_t = false, action = clap::ArgAction::Set, value_name = "BOOL")]
    pub openelb_metrics: bool,

    /// Unix socket for `ironlb probe`.
    #[arg(long, default_value = crate::ADMIN_SOCKET, value_name = "PATH")]
    pub admin_socket: PathBuf,

    /// Format of the log lines.
    #[arg(long, value_enum, default_value = "text")]
    pub log_format: LogFormat,

    /// Log level: error, warn, info, debug or trace. Also accepts per-module levels, such as `info,ironlb_k8s=debug`.
    #[arg(long, default_value = "info", value_name = "FILTER")]
    pub log_level: String,
}

impl TelemetryArgs {
    /// Must be called once for each process.
    pub fn start_logging(&self) -> Result<Log, LogError> {
        start_logging(self.log_format, &self.log_filter())
    }

    /// rustls warns about invalid handshakes, so with HTTPS every host could flood the log. A user's filter for rustls
    /// overrides this one.
    fn log_filter(&self) -> String {
        let quiet = if self.metrics_cert_dir.is_some() { "rustls=error," } else { "" };
        format!("{quiet}{}", self.log_level)
    }

    fn tls_files(&self) -> Option<TlsFiles> {
        Some(TlsFiles { cert_dir: self.metrics_cert_dir.clone()?, client_ca_file: self.metrics_client_ca_file.clone() })
    }

    /// Starts the admin server on the unix socket and on the TCP address. Its tasks end with `shutdown`. One more task
    /// pings the loops, and ends if a loop stays stuck. The TCP address does not serve `only_on_socket`, because every
    /// host can reach it.
    ///
    /// # Errors
    /// [`BindError`] if the unix socket cannot be bound. A TCP port in use is no error: the server waits for the port,
    /// because two speakers share a node during an upgrade.
    pub fn serve(
        &self,
        readiness: &Readiness,
        liveness: &Liveness,
        metrics: Metrics,
        only_on_socket: Option<Router>,
        tasks: &mut JoinSet<&'static str>,
        shutdown: &CancellationToken,
    ) -> Result<(), BindError> {
        let router = admin_router(readiness.clone(), liveness.clone(), Arc::new(metrics));

        let watched = liveness.clone();
        tasks.spawn(async move {
            watched.watch().await;
            "liveness watchdog (a loop is stuck)"
        });

        let socket = AdminServer::bind_unix(&self.admin_socket)?;
        let socket_router = router.clone().merge(only_on_socket.unwrap_or_default());
        let until = shutdown.clone();
        tasks.spawn(async move {
            socket.serve(socket_router, until).await;
            "admin socket"
        });

        if let Some(address) = self.metrics_address.0 {
            let until = shutdown.clone();
            let tls = self.tls_files();
            tasks.spawn(async move {
                match tls {
                    Some(files) => serve_https(address, files, RETRY, router, until).await,
                    None => serve_when_free(address, RETRY, router, until).await,
                }
                "metrics port"
            });
        }
        Ok(())
    }
}

/// A socket address. `None` if the text is empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OptionalAddress(pub Option<SocketAddr>);

impl std::str::FromStr for OptionalAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Ok(Self(None));
        }
        // Go programs such as OpenELB write ":7487" for all addresses of the machine.
        let full = if text.starts_with(':') { format!("[::]{text}") } else { text.to_owned() };
        full.parse()
            .map(|address| Self(Some(address)))
            .map_err(|_| format!("invalid address {text:?}: expected ADDRESS:PORT or :PORT"))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use clap::error::ErrorKind;

    use super::*;

    #[derive(Debug, Parser)]
    struct Command {
        #[command(flatten)]
        telemetry: TelemetryArgs,
    }

    #[test]
    fn client_ca_without_a_certificate_is_refused() {
        let error = Command::try_parse_from(["ironlb", "--metrics-client-ca-file=ca.crt"]).unwrap_err();

        assert_eq!(error.kind(), ErrorKind::MissingRequiredArgument);
    }

    #[test]
    fn warnings_of_rustls_are_hidden_only_with_https() {
        let http = Command::parse_from(["ironlb"]);
        let https = Command::parse_from(["ironlb", "--metrics-cert-dir=tls"]);

        assert_eq!(http.telemetry.log_filter(), "info");
        assert_eq!(https.telemetry.log_filter(), "rustls=error,info");
    }

    #[test]
    fn an_address_may_be_empty_or_lack_its_host() {
        assert_eq!("".parse(), Ok(OptionalAddress(None)));
        assert_eq!(":7487".parse(), Ok(OptionalAddress("[::]:7487".parse().ok())));
        assert_eq!("127.0.0.1:80".parse(), Ok(OptionalAddress("127.0.0.1:80".parse().ok())));
        assert!("7487".parse::<OptionalAddress>().is_err());
    }
}
