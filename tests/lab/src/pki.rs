//! The certificate authority of a site: keys, certificates and kubeconfigs.

use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use serde_json::json;

/// The API server checks the signature of a client's certificate with each request. For other curves than P-256, this
/// is a fifth of its work.
fn new_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)
}

/// A certificate authority. All its files are in one directory.
#[derive(Debug)]
pub struct Authority {
    directory: PathBuf,
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    /// Creates the authority and writes `ca.crt`. Its key stays in memory.
    pub fn create(directory: &Path) -> Result<Self> {
        fs::create_dir_all(directory)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "ironlb lab");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
        let issuer = CertifiedIssuer::self_signed(params, new_key()?)?;
        let authority = Self { directory: directory.to_owned(), issuer };
        fs::write(authority.path("ca.crt"), authority.issuer.pem())?;
        Ok(authority)
    }

    /// The path of a file in the directory.
    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.directory.join(file)
    }

    /// Writes `NAME.crt` and `NAME.key` for `user`, a member of `group`. A server needs its names and addresses in
    /// `reached_at`.
    pub fn certify(&self, name: &str, user: &str, group: Option<&str>, reached_at: &[&str]) -> Result<()> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, user);
        if let Some(group) = group {
            params.distinguished_name.push(DnType::OrganizationName, group);
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        for place in reached_at {
            params.subject_alt_names.push(match place.parse::<IpAddr>() {
                Ok(address) => SanType::IpAddress(address),
                Err(_) => SanType::DnsName((*place).try_into()?),
            });
        }
        let key = new_key()?;
        let certificate = params.signed_by(&key, &self.issuer).with_context(|| format!("a certificate for {name}"))?;
        fs::write(self.path(&format!("{name}.crt")), certificate.pem())?;
        self.write_key(&format!("{name}.key"), &key)
    }

    /// Writes a key for signing tokens (`NAME.key`) and its public key (`NAME.pub`).
    pub(crate) fn token_key(&self, name: &str) -> Result<()> {
        let key = new_key()?;
        fs::write(self.path(&format!("{name}.pub")), key.public_key_pem())?;
        self.write_key(&format!("{name}.key"), &key)
    }

    /// Writes a certificate and the kubeconfig `NAME.conf` that uses it.
    pub(crate) fn kubeconfig(&self, name: &str, user: &str, group: Option<&str>, server: &str) -> Result<PathBuf> {
        self.certify(name, user, group, &[])?;
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "lab", "cluster": {"server": server, "certificate-authority": self.path("ca.crt")}}],
            "users": [{"name": user, "user": {
                "client-certificate": self.path(&format!("{name}.crt")),
                "client-key": self.path(&format!("{name}.key")),
            }}],
            "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": user}}],
            "current-context": "lab",
        });
        let path = self.path(&format!("{name}.conf"));
        // JSON is valid YAML.
        fs::write(&path, serde_json::to_string_pretty(&config)?)?;
        Ok(path)
    }

    fn write_key(&self, file: &str, key: &KeyPair) -> Result<()> {
        let path = self.path(file);
        fs::write(&path, key.serialize_pem())?;
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
        Ok(())
    }
}
