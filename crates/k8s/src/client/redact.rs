//! Messages for errors of a kubeconfig and its credentials. kube's own messages quote values, and after a wrong
//! indentation or in the wrong field, any value can be a token or a key.

use std::error::Error;

use kube::client::{AuthError, RustlsTlsError};
use kube::config::{KubeconfigError, LoadDataError};

/// The message for an error that would quote a kubeconfig or the output of its plugin, itself or in a cause. `None` for
/// other errors.
pub(super) fn message(error: &(dyn Error + 'static)) -> Option<String> {
    std::iter::successors(Some(error), |&error| error.source()).find_map(cause)
}

fn cause(error: &(dyn Error + 'static)) -> Option<String> {
    if let Some(error) = error.downcast_ref() {
        return Some(kubeconfig(error));
    }
    if let Some(RustlsTlsError::InvalidIdentityPem(_)) = error.downcast_ref() {
        return Some("the client key or certificate is not valid PEM".to_owned());
    }
    Some(match error.downcast_ref()? {
        AuthError::ReadTokenFile(error, _) => format!("cannot read the token file: {error}"),
        AuthError::AuthExecRun { cmd, out } => {
            format!("the plugin {cmd} failed ({}) {}", out.status, String::from_utf8_lossy(&out.stderr))
                .trim()
                .to_owned()
        }
        AuthError::AuthExecParse(_) => "the output of the exec plugin is not an ExecCredential".to_owned(),
        AuthError::AuthExec(_) | AuthError::ParseTokenKey(_) => {
            "the auth-provider is incomplete or not supported: use an exec plugin".to_owned()
        }
        _ => return None,
    })
}

pub(super) fn kubeconfig(error: &KubeconfigError) -> String {
    match error {
        KubeconfigError::Parse(error) => match error.location() {
            Some(at) => format!("invalid YAML or an invalid field at line {}, column {}", at.line(), at.column()),
            None => "invalid YAML or an invalid field".to_owned(),
        },
        KubeconfigError::ReadConfig(error, _) => error.to_string(),
        KubeconfigError::LoadContext(_) => "the selected context is not defined".to_owned(),
        KubeconfigError::LoadClusterOfContext(_) => "the cluster of the selected context is not defined".to_owned(),
        KubeconfigError::LoadCertificateAuthority(error) => data("certificate-authority", error),
        KubeconfigError::LoadClientCertificate(error) => data("client-certificate", error),
        KubeconfigError::LoadClientKey(error) => data("client-key", error),
        KubeconfigError::ParseCertificates(_) => "the certificate authority is not valid PEM".to_owned(),
        other => other.to_string(),
    }
}

fn data(field: &str, error: &LoadDataError) -> String {
    match error {
        LoadDataError::DecodeBase64(_) => format!("{field}-data is not valid base64"),
        LoadDataError::ReadFile(error, _) => format!("cannot read the file in {field}: {error}"),
        LoadDataError::NoBase64DataOrFile => format!("{field} is missing"),
    }
}
