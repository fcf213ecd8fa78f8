//! The certificate of the metrics port, and the CA of its clients.

use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{RootCertStore, ServerConfig};
use tokio::sync::watch;
use tracing::{info, warn};

/// Time between two reads of valid files. Chosen, because the kubelet updates a mounted Secret about once a minute.
const RELOAD: Duration = Duration::from_secs(60);

/// The PEM files for HTTPS.
#[derive(Debug, Clone)]
pub struct TlsFiles {
    /// Contains `tls.crt` and `tls.key`, like a Secret of type `kubernetes.io/tls`.
    pub cert_dir: PathBuf,
    /// If set, each client needs a certificate from one of the CAs in this file.
    pub client_ca_file: Option<PathBuf>,
}

/// Remembers the last valid certificate and the last valid CA separately, so that a broken file does not block the
/// renewal of the other one.
pub(crate) struct TlsReader {
    files: TlsFiles,
    /// Time between two reads while a file is missing or invalid.
    retry: Duration,
    certificate: LastValid<Arc<CertifiedKey>>,
    verifier: LastValid<Arc<dyn ClientCertVerifier>>,
}

impl TlsReader {
    pub(crate) fn new(files: TlsFiles, retry: Duration) -> Self {
        let certificate = LastValid { value: None, error: None };
        let verifier = LastValid { value: None, error: None };
        Self { files, retry, certificate, verifier }
    }

    /// Waits until each file has been valid.
    pub(crate) async fn first_config(&mut self) -> Arc<ServerConfig> {
        loop {
            if let Some(config) = self.read().await {
                return config;
            }
            tokio::time::sleep(self.retry).await;
        }
    }

    /// Keeps `current` up to date with the files.
    pub(crate) async fn follow(mut self, current: watch::Sender<Arc<ServerConfig>>) -> ! {
        loop {
            let has_failed = self.certificate.error.is_some() || self.verifier.error.is_some();
            tokio::time::sleep(if has_failed { self.retry } else { RELOAD }).await;
            if let Some(config) = self.read().await {
                current.send_replace(config);
            }
        }
    }

    /// `None` if a file has never been valid.
    async fn read(&mut self) -> Option<Arc<ServerConfig>> {
        let TlsFiles { cert_dir, client_ca_file } = &self.files;
        let certificate = self.certificate.update("certificate", cert_dir, read_certificate(cert_dir).await);
        let verifier = match client_ca_file {
            Some(file) => self.verifier.update("client CA", file, read_client_ca(file).await)?,
            None => WebPkiClientVerifier::no_client_auth(),
        };

        let mut config = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions of TLS")
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(certificate?)));
        // A resumed session would skip the check of the client's certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        Some(Arc::new(config))
    }
}

#[expect(deprecated, reason = "ring has no post-quantum algorithms, but deny.toml bans aws-lc, and kube uses ring too")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

struct LastValid<T> {
    value: Option<T>,
    /// The error of the last read, so that the same cause is logged only once.
    error: Option<String>,
}

impl<T: Clone> LastValid<T> {
    /// Returns the newest valid value. `kind` and `path` are for the log.
    fn update(&mut self, kind: &str, path: &Path, read: Result<T, ReadError>) -> Option<T> {
        let path = path.display();
        match read.map_err(|error| error.to_string()) {
            Ok(value) => {
                self.value = Some(value);
                if self.error.take().is_some() {
                    info!(%path, "loaded the {kind} for metrics");
                }
            }
            Err(error) if self.error.as_ref() == Some(&error) => {}
            Err(error) => {
                let effect = if self.value.is_some() { "keeping the previous one" } else { "the port stays closed" };
                warn!(%path, error, "cannot load the {kind} for metrics; {effect}");
                self.error = Some(error);
            }
        }
        self.value.clone()
    }
}

/// Only for the log.
type ReadError = Box<dyn Error + Send + Sync>;

/// Fails if a file is missing or invalid, or if the key does not belong to the certificate.
async fn read_certificate(directory: &Path) -> Result<Arc<CertifiedKey>, ReadError> {
    let chain = read_certificates(directory.join("tls.crt")).await.map_err(|error| format!("tls.crt: {error}"))?;
    let key = read_file(directory.join("tls.key")).await.map_err(|error| format!("tls.key: {error}"))?;
    // The parser's error can quote a line of the key.
    let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| "tls.key: expected an unencrypted key in PEM format")?;
    Ok(Arc::new(CertifiedKey::from_der(chain, key, &provider())?))
}

/// Fails if the file is missing, or if one of its certificates is invalid.
async fn read_client_ca(file: &Path) -> Result<Arc<dyn ClientCertVerifier>, ReadError> {
    let mut roots = RootCertStore::empty();
    for certificate in read_certificates(file.to_owned()).await? {
        roots.add(certificate)?;
    }
    Ok(WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider()).build()?)
}

/// Fails if the file is missing, is not in PEM format, or has no certificate.
async fn read_certificates(file: PathBuf) -> Result<Vec<CertificateDer<'static>>, ReadError> {
    let pem = read_file(file).await?;
    match CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        _ => Err("expected certificates in PEM format".into()),
    }
}

async fn read_file(file: PathBuf) -> io::Result<Vec<u8>> {
    tokio::task::spawn_blocking(move || std::fs::read(file)).await?
}
