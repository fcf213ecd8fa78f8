//! Finds the API server, the credentials and the proxy as kubectl does.

use std::env;

use hyper_util::client::proxy::matcher::Intercept;
use kube::Config;
use kube::config::{Cluster, Context, ExecAuthCluster, Kubeconfig, KubeconfigError};

use super::proxy::{self, Variables};
use super::{ConnectError, Source};

/// The configuration of a client, and its proxy.
///
/// # Errors
/// There are no credentials, or the kubeconfig or the URL of the proxy is invalid.
pub(super) fn find(source: &Source) -> Result<(Config, Option<Intercept>), ConnectError> {
    let (config, cluster) = match load(source) {
        Ok(found) => found,
        Err(error) if source.kubeconfig.is_some() || source.context.is_some() => {
            return Err(ConnectError::Kubeconfig(error));
        }
        // A pod never uses a proxy. Some clusters inject `HTTPS_PROXY` into all pods, and that proxy cannot reach a
        // ClusterIP.
        Err(kubeconfig) => {
            return match Config::incluster() {
                Ok(config) => Ok((config, None)),
                Err(in_pod) => Err(ConnectError::NoCredentials { kubeconfig, in_pod: Box::new(in_pod) }),
            };
        }
    };

    let variables = Variables {
        https_proxy: variable("HTTPS_PROXY"),
        http_proxy: variable("HTTP_PROXY"),
        no_proxy: variable("NO_PROXY"),
    };
    let proxy = proxy::choose(&config.cluster_url, &cluster.proxy_url.unwrap_or_default(), &variables)?;
    Ok((config, proxy))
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
fn load(source: &Source) -> Result<(Config, Cluster), KubeconfigError> {
    let kubeconfig = read(source)?;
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
    let server = if server.contains("://") { server.clone() } else { format!("https://{server}") };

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

fn read(source: &Source) -> Result<Kubeconfig, KubeconfigError> {
    if let Some(path) = &source.kubeconfig {
        return Kubeconfig::read_from(path);
    }

    // kubectl skips the files of this list that do not exist, and kube does not.
    let list = env::var_os("KUBECONFIG").unwrap_or_default();
    let paths: Vec<_> = env::split_paths(&list).filter(|path| path.exists()).collect();
    if paths.is_empty() {
        // Reads `~/.kube/config` if the list is empty. Otherwise the error names the missing file.
        return Kubeconfig::read();
    }

    let mut merged = Kubeconfig::default();
    for path in paths {
        merged = merged.merge(Kubeconfig::read_from(path)?)?;
    }
    Ok(merged)
}

fn context_of(kubeconfig: &Kubeconfig, source: &Source) -> Result<Context, KubeconfigError> {
    let Some(name) = source.context.as_ref().or(kubeconfig.current_context.as_ref()) else {
        return Err(KubeconfigError::CurrentContextNotSet);
    };
    let named = kubeconfig.contexts.iter().find(|named| named.name == *name);
    named.and_then(|named| named.context.clone()).ok_or_else(|| KubeconfigError::LoadContext(name.clone()))
}
