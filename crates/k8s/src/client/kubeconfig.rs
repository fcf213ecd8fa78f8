//! Finds the API server, the credentials and the proxy as kubectl does.

use std::env;
use std::io::ErrorKind;
use std::path::PathBuf;

use hyper_util::client::proxy::matcher::Intercept;
use kube::Config;
use kube::config::{Cluster, Context, ExecAuthCluster, Kubeconfig, KubeconfigError};
use secrecy::ExposeSecret as _;

use super::proxy::{self, Variables};
use super::{ConnectError, Source, redact};

/// The configuration of a client, and its proxy.
pub(super) struct Found {
    pub(super) config: Config,
    pub(super) proxy: Option<Intercept>,
    /// The kubeconfig's files or the service account, for messages.
    pub(super) origin: String,
    /// `None` for the service account.
    pub(super) context: Option<String>,
}

/// Reads the kubeconfig. Only if it is missing or empty, uses the pod's service account, which can belong to another
/// cluster.
///
/// # Errors
/// There are no credentials, or the kubeconfig or the URL of the proxy is invalid.
pub(super) fn find(source: &Source) -> Result<Found, ConnectError> {
    let paths = paths(source);
    let kubeconfig = read(&paths, source)?;
    if is_empty(&kubeconfig) && source.kubeconfig.is_none() && source.context.is_none() {
        return match Config::incluster() {
            // A pod never uses a proxy. Some clusters inject `HTTPS_PROXY` into all pods, and that proxy cannot reach a
            // ClusterIP.
            Ok(config) => {
                Ok(Found { config, proxy: None, origin: "the pod's service account".to_owned(), context: None })
            }
            Err(in_pod) => Err(ConnectError::NoCredentials { origin: origin(&paths), in_pod: Box::new(in_pod) }),
        };
    }

    let context = context_name(&kubeconfig, source).cloned();
    let (config, cluster) = load(kubeconfig, source).map_err(|error| unusable(&paths, &error))?;
    // kube panics for a token that is no valid header.
    if config.auth_info.token.as_ref().is_some_and(|token| token.expose_secret().contains(char::is_control)) {
        let problem = "the token contains a line break or another control character".to_owned();
        return Err(ConnectError::Unusable { origin: origin(&paths), problem });
    }
    let variables = Variables {
        https_proxy: variable("HTTPS_PROXY"),
        http_proxy: variable("HTTP_PROXY"),
        no_proxy: variable("NO_PROXY"),
    };
    let proxy = proxy::choose(&config.cluster_url, &cluster.proxy_url.unwrap_or_default(), &variables)?;
    Ok(Found { config, proxy, origin: origin(&paths), context })
}

/// The name in upper case overrides the name in lower case.
fn variable(name: &str) -> String {
    match env::var(name) {
        Ok(value) if !value.is_empty() => value,
        _ => env::var(name.to_ascii_lowercase()).unwrap_or_default(),
    }
}

/// Replaces `Config::from_custom_kubeconfig`, which fails for a `NO_PROXY` that kubectl accepts, such as one with a
/// comma at its end.
fn load(kubeconfig: Kubeconfig, source: &Source) -> Result<(Config, Cluster), KubeconfigError> {
    let context = context_of(&kubeconfig, source)?;
    let named = kubeconfig.clusters.into_iter().find(|named| named.name == context.cluster);
    let cluster =
        named.and_then(|named| named.cluster).ok_or(KubeconfigError::LoadClusterOfContext(context.cluster))?;

    let mut config = server_config(&cluster)?;
    if let Some(namespace) = context.namespace {
        config.default_namespace = namespace;
    }

    // This conversion reads the certificate authority from its field or its file.
    let loaded = ExecAuthCluster::try_from(&cluster)?;
    if let Some(authority) = &loaded.certificate_authority_data {
        config.root_cert = Some(parse_certificates(authority)?);
    }

    // A context without a user is valid, for example for `kubectl proxy`.
    let user = kubeconfig.auth_infos.into_iter().find(|named| Some(&named.name) == context.user.as_ref());
    config.auth_info = user.and_then(|named| named.auth_info).unwrap_or_default();
    if let Some(plugin) = &mut config.auth_info.exec {
        // The plugin gets this only with `provideClusterInfo`.
        plugin.cluster = Some(loaded);
    }
    Ok((config, cluster))
}

fn server_config(cluster: &Cluster) -> Result<Config, KubeconfigError> {
    let server = cluster.server.as_ref().ok_or(KubeconfigError::MissingClusterUrl)?;
    // kube panics for a URL without a scheme.
    let (scheme, rest) = server.split_once("://").unwrap_or(("https", server));
    // Messages show the URL, and the client does not send a password that it contains.
    let credentials = rest.split('/').next().and_then(|authority| authority.rfind('@'));
    let server = format!("{scheme}://{}", &rest[credentials.map_or(0, |at| at + 1)..]);

    let mut config = Config::new(server.parse().map_err(KubeconfigError::ParseClusterUrl)?);
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or(false);
    config.tls_server_name = cluster.tls_server_name.clone().filter(|name| !name.is_empty());
    Ok(config)
}

/// The certificates of a PEM bundle, each in DER.
fn parse_certificates(bundle: &[u8]) -> Result<Vec<Vec<u8>>, KubeconfigError> {
    let mut blocks = pem::parse_many(bundle).map_err(KubeconfigError::ParseCertificates)?;
    blocks.retain(|block| block.tag() == "CERTIFICATE");
    Ok(blocks.into_iter().map(pem::Pem::into_contents).collect())
}

fn paths(source: &Source) -> Vec<PathBuf> {
    if let Some(path) = &source.kubeconfig {
        return vec![path.clone()];
    }

    let list = env::var_os("KUBECONFIG").unwrap_or_default();
    let mut paths: Vec<_> = env::split_paths(&list).filter(|path| !path.as_os_str().is_empty()).collect();
    if paths.is_empty() {
        paths.extend(env::home_dir().map(|home| home.join(".kube/config")));
    }
    paths
}

/// Merges the files. Like kubectl, skips a file that does not exist, unless `--kubeconfig` names it.
fn read(paths: &[PathBuf], source: &Source) -> Result<Kubeconfig, ConnectError> {
    paths.iter().try_fold(Kubeconfig::default(), |merged, path| match Kubeconfig::read_from(path) {
        Err(KubeconfigError::ReadConfig(error, _))
            if source.kubeconfig.is_none()
                && matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
        {
            Ok(merged)
        }
        next => next.and_then(|next| merged.merge(next)).map_err(|error| unusable(std::slice::from_ref(path), &error)),
    })
}

/// True if the kubeconfig has no entry, and no unknown field that could be a misspelled one.
fn is_empty(kubeconfig: &Kubeconfig) -> bool {
    kubeconfig.clusters.is_empty()
        && kubeconfig.contexts.is_empty()
        && kubeconfig.auth_infos.is_empty()
        && kubeconfig.other.is_empty()
        && kubeconfig.current_context.as_ref().is_none_or(String::is_empty)
}

fn origin(paths: &[PathBuf]) -> String {
    let names: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
    format!("the kubeconfig {}", names.join(":"))
}

fn unusable(paths: &[PathBuf], error: &KubeconfigError) -> ConnectError {
    ConnectError::Unusable { origin: origin(paths), problem: redact::kubeconfig(error) }
}

fn context_name<'a>(kubeconfig: &'a Kubeconfig, source: &'a Source) -> Option<&'a String> {
    source.context.as_ref().or(kubeconfig.current_context.as_ref())
}

fn context_of(kubeconfig: &Kubeconfig, source: &Source) -> Result<Context, KubeconfigError> {
    let name = context_name(kubeconfig, source).ok_or(KubeconfigError::CurrentContextNotSet)?;
    let named = kubeconfig.contexts.iter().find(|named| named.name == *name);
    named.and_then(|named| named.context.clone()).ok_or_else(|| KubeconfigError::LoadContext(name.clone()))
}
