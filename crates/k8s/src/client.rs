//! Connections to the API server.

pub(crate) mod counters;
mod kubeconfig;
mod proxy;
mod redact;
pub(crate) mod throttle;
mod utf8;

use std::path::PathBuf;
use std::time::Duration;

use http::Uri;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connect, Connection, HttpConnector};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioExecutor;
use kube::client::middleware::AuthLayer;
use kube::client::{AuthError, Body, ConfigExt};
use kube::config::InClusterError;
use kube::core::Status;
use kube::runtime::watcher;
use kube::{Client, Config};
use tower::{BoxError, Service, ServiceBuilder};

use self::counters::Requests;
use self::throttle::Throttle;

/// The time limit of a request. A leader stops 10 s after its last renewal, and another one may start after 15 s. A
/// request of the old leader must end in these 5 s, and 1 s is the margin.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// The time limit for one page of a list. Chosen, because a page has up to 500 objects and a busy API server sends
/// 10,000 Services in a few seconds.
pub const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// TCP sends a keep-alive after this time without data, and one more a second later. So a silent connection ends after
/// [`REQUEST_TIMEOUT`], and one lost packet does not end it. The kernel of the server answers, not the API server.
const KEEP_ALIVE_TIME: Duration = Duration::from_secs(2);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The largest read buffer of a connection, in bytes. Chosen: less than the default of 400 KiB, because each speaker
/// has several connections.
const READ_BUFFER: usize = 32 * 1024;

/// Where [`Clients::connect`] looks for the API server and the credentials. If a field is set, it does not fall back to
/// the service account of the pod.
#[derive(Debug, Clone, Default)]
pub struct Source {
    /// A kubeconfig file. Without it: `KUBECONFIG`, then `~/.kube/config`, then the service account of the pod.
    pub kubeconfig: Option<PathBuf>,
    pub context: Option<String>,
}

/// Why there is no client. Only the operator can correct this.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// Without kube's error as a source, because that can quote a token.
    #[error("cannot use {origin}: {problem}")]
    Unusable { origin: String, problem: String },
    #[error("found no pod's service account ({in_pod}), and {origin} is missing or empty")]
    NoCredentials { origin: String, in_pod: Box<InClusterError> },
    /// Without the URL, because it may contain a password.
    #[error(
        "{setting} is invalid: use an http, https or socks5 URL, and percent-encode special characters in its password"
    )]
    Proxy { setting: &'static str },
    #[error("cannot start {command}, the kubeconfig's exec plugin: {error}. {hint}")]
    ExecPlugin { command: String, error: std::io::Error, hint: String },
}

/// Why the API server gave no usable answer to a request, a list or a watch.
#[derive(Debug, Clone, thiserror::Error)]
pub enum WatchError {
    #[error("no response within {0:?}")]
    Timeout(Duration),
    #[error("the API server does not serve this resource: its CRD is not installed")]
    NoSuchKind,
    #[error("refused ({code}): {message}")]
    Refused { code: u16, message: String },
    #[error("the resourceVersion has expired (410)")]
    Expired,
    #[error("the watch may have missed changes")]
    OutOfDate,
    #[error("cannot parse the response: {0}")]
    Unreadable(String),
    #[error("connection failed: {0}")]
    Unreachable(String),
    #[error("the watch has ended")]
    Stopped,
}

impl WatchError {
    /// The error of a request for one object. There, 404 usually means that the object is missing, not its CRD.
    pub(crate) fn for_object(self, name: &str) -> Self {
        match self {
            Self::NoSuchKind => Self::Refused { code: 404, message: format!("{name} not found") },
            other => other,
        }
    }
}

impl From<kube::Error> for WatchError {
    fn from(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(status) => (*status).into(),
            kube::Error::SerdeError(error) => Self::Unreadable(error.to_string()),
            // A layer of the client returned this error, see `observed` in `watch.rs`.
            kube::Error::Service(error) => match error.downcast::<Self>() {
                Ok(error) => *error,
                Err(error) => Self::Unreachable(with_causes(&kube::Error::Service(error))),
            },
            other => Self::Unreachable(with_causes(&other)),
        }
    }
}

impl From<Status> for WatchError {
    fn from(status: Status) -> Self {
        match status.code {
            // kube treats every JSON object that it cannot decode as a `Status`.
            0 => Self::Unreadable("expected an object or a Status with a code".to_owned()),
            404 => Self::NoSuchKind,
            410 => Self::Expired,
            code => Self::Refused { code, message: status.message },
        }
    }
}

impl From<watcher::Error> for WatchError {
    fn from(error: watcher::Error) -> Self {
        match error {
            watcher::Error::InitialListFailed(error)
            | watcher::Error::WatchStartFailed(error)
            | watcher::Error::WatchFailed(error) => error.into(),
            watcher::Error::WatchError(status) => (*status).into(),
            watcher::Error::NoResourceVersion => Self::Unreadable(error.to_string()),
        }
    }
}

/// The answer to a request, within [`REQUEST_TIMEOUT`].
pub(crate) async fn answered<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, WatchError> {
    Ok(tokio::time::timeout(REQUEST_TIMEOUT, request).await.map_err(|_| WatchError::Timeout(REQUEST_TIMEOUT))??)
}

/// An error and its causes in one line. The errors of hyper have their reason only in the causes.
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    // The crate `kube` begins some errors with the name of a Rust type.
    let mut text = error.to_string().trim_start_matches("ServiceError: ").trim_start_matches("HyperError: ").to_owned();
    let mut source = error.source();
    while let Some(cause) = source {
        let reason = cause.to_string();
        if !text.contains(&reason) {
            text.push_str(": ");
            text.push_str(&reason);
        }
        source = cause.source();
    }
    text
}

/// The connections of a process to the API server, from [`Clients::connect`].
#[derive(Clone)]
pub struct Clients {
    /// For everything except Leases.
    pub ordinary: Client,
    /// For Leases. It has its own connections, so a renewal does not wait for a list. A read timeout ends a connection
    /// that no longer works.
    pub lease: Client,
    /// The pause that the API server requested from the ordinary client.
    pub throttle: Throttle,
    /// The address of the API server and of its proxy, for logs and messages.
    pub server: String,
    /// The context of the kubeconfig. `None` for the service account of a pod.
    pub context: Option<String>,
    pub(crate) requests: Requests,
}

impl std::fmt::Debug for Clients {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Clients").field("server", &self.server).finish_non_exhaustive()
    }
}

impl Clients {
    /// Finds the credentials and creates the clients. Sends no request.
    pub async fn connect(source: &Source) -> Result<Self, ConnectError> {
        let kubeconfig::Found { config, proxy, origin, context } = kubeconfig::find(source)?;
        let plugin = config.auth_info.exec.clone();
        let clients = match proxy {
            Some(proxy) => Self::through_proxy(config, &proxy),
            None => Self::with_transport(config, tcp_connector()),
        };

        clients.map(|clients| Self { context, ..clients }).map_err(|error| match (error, plugin) {
            // The error of kube does not name the program.
            (kube::Error::Auth(AuthError::AuthExecStart(error)), Some(plugin)) => ConnectError::ExecPlugin {
                command: plugin.command.unwrap_or_default(),
                error,
                hint: plugin.install_hint.unwrap_or_else(|| "Install it, or add its directory to PATH.".to_owned()),
            },
            (error, _) => ConnectError::Unusable {
                origin,
                problem: redact::message(&error).unwrap_or_else(|| with_causes(&error)),
            },
        })
    }

    /// Why no request can succeed: the API server does not answer, has failed, or does not accept the credentials.
    pub async fn outage(&self) -> Option<WatchError> {
        // Longer than the connector's own limit, so that a host that is off differs from a slow server.
        let limit = 2 * REQUEST_TIMEOUT;
        let Ok(answer) = tokio::time::timeout(limit, self.ordinary.apiserver_version()).await else {
            return Some(WatchError::Timeout(limit));
        };
        match answer.err()?.into() {
            error @ (WatchError::Unreachable(_) | WatchError::Refused { code: 401 | 500.., .. }) => Some(error),
            // A proxy in front of the API server may block only this path.
            _ => None,
        }
    }

    fn through_proxy(config: Config, proxy: &Intercept) -> kube::Result<Self> {
        let server = format!("{} (through the proxy {})", config.cluster_url, proxy.uri());
        if let Some(address) = proxy::socks_address(proxy) {
            let mut socks = SocksV5::new(address, tcp_connector());
            if let Some((user, password)) = proxy.raw_auth() {
                socks = socks.with_auth(user.to_owned(), password.to_owned());
            }
            return Ok(Self { server, ..Self::with_transport(config, socks)? });
        }

        // Like kubectl, check an HTTPS proxy with the certificate authority of the kubeconfig. The exec plugin must not
        // run for this.
        let mut for_proxy = config.clone();
        for_proxy.auth_info.exec = None;
        let mut tunnel =
            Tunnel::new(proxy.uri().clone(), for_proxy.rustls_https_connector_with_connector(tcp_connector())?);
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        Ok(Self { server, ..Self::with_transport(config, tunnel)? })
    }

    /// Creates both clients. `transport` opens the connections below TLS.
    fn with_transport<T>(mut config: Config, transport: T) -> kube::Result<Self>
    where
        T: Service<Uri> + Clone + Send + Sync + 'static,
        T::Response: Connection + hyper::rt::Read + hyper::rt::Write + Send + Unpin + 'static,
        T::Future: Send + 'static,
        T::Error: Into<BoxError>,
    {
        let auth = config.auth_layer()?;
        if auth.is_some() {
            // kube would run the exec plugin again to look for a certificate. A plugin may ask for a password each
            // time.
            config.auth_info.exec = None;
        }

        let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(transport)?);
        connector.set_connect_timeout(Some(REQUEST_TIMEOUT));
        connector.set_write_timeout(config.write_timeout);
        let throttle = Throttle::default();
        let requests = Requests::default();
        let ordinary = new_client(&config, auth.as_ref(), connector.clone(), throttle.clone(), requests.clone())?;

        connector.set_read_timeout(Some(REQUEST_TIMEOUT));
        connector.set_write_timeout(Some(REQUEST_TIMEOUT));
        // Without this, the idle time before a request counts for the read timeout of its answer.
        connector.set_reset_reader_on_write(true);
        // The election waits after a 429 by its own rule.
        let lease = new_client(&config, auth.as_ref(), connector, Throttle::default(), requests.clone())?;
        Ok(Self { ordinary, lease, throttle, server: config.cluster_url.to_string(), context: None, requests })
    }
}

fn tcp_connector() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    // Without this limit, the kernel retransmits data for minutes, even after the request of ironlb has timed out. A
    // leader without a network connection could then write after another leader has started.
    #[cfg(target_os = "linux")]
    tcp.set_tcp_user_timeout(Some(REQUEST_TIMEOUT));
    // A watch sends nothing, so it would not notice that packets are dropped or that the address of its node has
    // changed.
    tcp.set_keepalive(Some(KEEP_ALIVE_TIME));
    tcp.set_keepalive_interval(Some(KEEP_ALIVE_INTERVAL));
    tcp
}

/// Creates a client with the layers of kube, but without its retries. The caller must see each failure at once.
fn new_client(
    config: &Config,
    auth: Option<&AuthLayer>,
    connector: impl Connect + Clone + Send + Sync + 'static,
    throttle: Throttle,
    requests: Requests,
) -> kube::Result<Client> {
    let client: hyper_util::client::legacy::Client<_, Body> =
        hyper_util::client::legacy::Client::builder(TokioExecutor::new())
            .http1_max_buf_size(READ_BUFFER)
            .build(connector);

    let stack = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        // A request can run the exec plugin again, and its error can contain a token.
        .map_err(|error: BoxError| redact::message(&*error).map_or(error, BoxError::from))
        .option_layer(auth)
        .layer(config.extra_headers_layer()?)
        .map_response(move |answer| {
            throttle.read_pause(&answer);
            utf8::replace_invalid(answer)
        })
        .map_err(BoxError::from)
        .map_future(move |request| requests.clone().count(request))
        .service(client);
    Ok(Client::new(stack, &config.default_namespace))
}
