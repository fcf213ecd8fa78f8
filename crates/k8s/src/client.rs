//! Connections to the API server.

use std::path::PathBuf;
use std::time::Duration;

use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, ClientBuilder, ConfigExt};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::core::Status;
use kube::runtime::watcher;
use kube::{Client, Config};
use tower::util::{MapFutureLayer, MapResponseLayer};
use tower::{BoxError, ServiceBuilder};

use crate::counters::Requests;
use crate::throttle::Throttle;
use crate::utf8;

/// The time limit of a request. A leader stops 10 s after its last renewal, and another one may start after 15 s. A request of the old
/// leader must end in these 5 s, and 1 s is reserve.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// The time limit for one page of a list. Chosen, because a page has up to 500 objects and a busy API server sends 10,000 Services in a few
/// seconds.
pub const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// TCP sends a keep-alive after this time without data, and one more a second later. So a silent connection ends after
/// [`REQUEST_TIMEOUT`], and one lost packet does not end it. The kernel of the server answers, not the API server.
const KEEP_ALIVE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(1));

/// The largest read buffer of a connection, in bytes. Chosen: less than the default of 400 KiB, because each speaker has several connections.
const READ_BUFFER: usize = 32 * 1024;

#[derive(Debug, Clone, Default)]
pub struct Source {
    /// A kubeconfig file. Without it: `KUBECONFIG`, then `~/.kube/config`, then the service account of the pod.
    pub kubeconfig: Option<PathBuf>,
    pub context: Option<String>,
}

/// Why there is no client. Only the operator can correct this.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("cannot use the kubeconfig {path}")]
    Kubeconfig { path: String, source: kube::config::KubeconfigError },
    #[error("found neither a kubeconfig nor a pod's service account")]
    NoCredentials(#[source] kube::config::InferConfigError),
    #[error("the credentials for the API server cannot be used")]
    Unusable(#[source] kube::Error),
}

/// Why the API server gave no usable answer to a request, a list or a watch.
#[derive(Debug, Clone, thiserror::Error)]
pub enum WatchError {
    #[error("no answer within {0:?}")]
    Timeout(Duration),
    #[error("the API server does not know this kind: its CRD is not installed")]
    NoSuchKind,
    #[error("refused ({code}): {message}")]
    Refused { code: u16, message: String },
    #[error("the resourceVersion has expired (410)")]
    Expired,
    #[error("the watch may have missed changes")]
    OutOfDate,
    #[error("an answer cannot be read: {0}")]
    Unreadable(String),
    #[error("no connection: {0}")]
    Unreachable(String),
    #[error("the watch has ended")]
    Stopped,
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
            0 => Self::Unreadable("neither an object nor a status with a code".to_owned()),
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

#[derive(Clone)]
pub struct Clients {
    /// For everything except Leases.
    pub ordinary: Client,
    /// For Leases. It has its own connections, so a renewal does not wait for a list. A read timeout ends a connection that no longer
    /// works.
    pub lease: Client,
    /// The pause that the API server requested from the ordinary client.
    pub throttle: Throttle,
    /// The address of the API server, for logs.
    pub server: String,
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
        Self::from_config(find(source).await?)
    }

    /// Creates the clients from a configuration.
    pub fn from_config(config: Config) -> Result<Self, ConnectError> {
        let server = config.cluster_url.to_string();
        let (throttle, requests) = (Throttle::default(), Requests::default());
        let client = |config, throttle| new_client(config, throttle, requests.clone()).map_err(ConnectError::Unusable);
        let ordinary = client(without_retries(config.clone()), throttle.clone())?;
        // The election waits after a 429 by its own rule.
        let lease = client(with_short_timeouts(config), Throttle::default())?;
        Ok(Self { ordinary, lease, throttle, server, requests })
    }
}

async fn find(source: &Source) -> Result<Config, ConnectError> {
    let options = KubeConfigOptions { context: source.context.clone(), ..KubeConfigOptions::default() };
    match &source.kubeconfig {
        Some(path) => {
            let failed = |source| ConnectError::Kubeconfig { path: path.display().to_string(), source };
            let read = Kubeconfig::read_from(path).map_err(failed)?;
            Config::from_custom_kubeconfig(read, &options).await.map_err(failed)
        }
        None if source.context.is_some() => Config::from_kubeconfig(&options)
            .await
            .map_err(|source| ConnectError::Kubeconfig { path: "of this user".to_owned(), source }),
        None => Config::infer().await.map_err(ConnectError::NoCredentials),
    }
}

/// Creates a client with the layers of kube and one more time limit. If the API server does not acknowledge data within
/// [`REQUEST_TIMEOUT`], TCP drops the data and the connection.
///
/// Without this limit, the kernel retransmits such data for minutes, even after the request of ironlb has timed out. A leader without a
/// network connection could then write after another leader has started.
fn new_client(config: Config, throttle: Throttle, requests: Requests) -> kube::Result<Client> {
    if config.proxy_url.is_some() {
        // A proxy can hold data for any time, so the limit would not help. kube reports which proxies it supports.
        let counted = MapFutureLayer::new(move |request| requests.clone().count(request));
        let client = ClientBuilder::try_from(config)?.with_layer(&counted);
        return Ok(client.with_layer(&MapResponseLayer::new(utf8::valid)).build());
    }
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_tcp_user_timeout(Some(REQUEST_TIMEOUT));
    // A watch sends nothing, so it would not notice that packets are dropped or that the address of its node has changed.
    tcp.set_keepalive(Some(KEEP_ALIVE.0));
    tcp.set_keepalive_interval(Some(KEEP_ALIVE.1));
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(tcp)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    let client: hyper_util::client::legacy::Client<_, Body> =
        hyper_util::client::legacy::Client::builder(TokioExecutor::new())
            .http1_max_buf_size(READ_BUFFER)
            .build(connector);
    let stack = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_response(move |answer| {
            throttle.read_pause(&answer);
            utf8::valid(answer)
        })
        .map_err(BoxError::from)
        .map_future(move |request| requests.clone().count(request))
        .service(client);
    Ok(Client::new(stack, config.default_namespace))
}

/// kube would retry 15 times, with pauses of up to 1000 s. The caller must see each failure at once.
fn without_retries(mut config: Config) -> Config {
    config.default_retry = false;
    config.connect_timeout = Some(REQUEST_TIMEOUT);
    config
}

fn with_short_timeouts(config: Config) -> Config {
    let mut config = without_retries(config);
    config.read_timeout = Some(REQUEST_TIMEOUT);
    config.write_timeout = Some(REQUEST_TIMEOUT);
    // Without this, the idle time before a request counts for the read timeout of its answer.
    config.reset_reader_on_write = true;
    config
}
