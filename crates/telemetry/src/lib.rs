//! Logs, metrics and health of a running ironlb.
//!
//! - [`start_logging`] starts the log; [`LogLimit`] keeps routers from flooding it;
//! - [`Metrics`] is the registry. Each crate has tables of [`Metric`]s, and adds each with its source. Nothing is
//!   global, so tests do not share counters;
//! - [`Readiness`] says whether the process is ready. It is ready while its [`Gate`] is open;
//! - [`Liveness`] pings the loops of the process. The process is live while each loop answers its [`Pings`];
//! - [`AdminServer`] serves `/healthz`, `/readyz` and `/metrics` over HTTP on a unix socket or a TCP port;
//! - [`serve_https`] serves them over HTTPS instead, with the certificate in [`TlsFiles`];
//! - [`probe()`] sends a request to the unix socket, for `ironlb probe live` and `ironlb probe ready`.
//!
//! A log field has the same name in every crate: `vip`, `node`, `iface`, `mac`, `address`, `object`, `reason`, `error`.
//! `peer` is the name of a BgpPeer, also in lines about BFD, and [`LogLimit`] counts by it. Do not name a field
//! `timestamp`, `level`, `message`, `target`, `span` or `spans`, because the JSON format uses these keys.
//!
//! The probes use a unix socket, because two speakers share a node's ports during an upgrade. An HTTP probe of the
//! kubelet would reach either of them. An exec probe uses the socket in the pod's own file system, so the right process
//! answers. Prometheus uses the TCP port, and [`serve_when_free`] waits until the port is free.
//!
//! This crate does not decide when the process is ready or when it ends, and it exports no traces.
//!
//! Invariants:
//! - the gate is closed until its owner opens it, and closed again when its owner ends;
//! - the TCP port holds a limited number of connections, each for a limited time;
//! - a port for HTTPS never answers over HTTP, and never skips the check of clients if it has a CA file;
//! - nothing here ends the process.
//!
//! Start reading at [`AdminServer`].

mod admin;
mod args;
mod liveness;
mod log;
mod log_limit;
mod metrics;
mod probe;
mod process;
mod readiness;
mod tls;

pub use admin::{
    AdminServer, BindError, MAX_CONNECTIONS, RETRY, admin_router, json_page, serve_https, serve_when_free,
};
pub use args::{OptionalAddress, TelemetryArgs};
pub use liveness::{Liveness, Pings};
pub use log::{LOG_METRICS, Log, LogError, LogFormat, start_logging};
pub use log_limit::LogLimit;
pub use metrics::{Description, Metric, Metrics, Series, describe};
pub use probe::{ADMIN_SOCKET, Endpoint, ProbeError, probe, read_page};
pub use process::{PROCESS_METRICS, Process};
pub use readiness::{Gate, Readiness};
pub use tls::TlsFiles;
