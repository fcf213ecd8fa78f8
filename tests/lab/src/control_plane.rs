//! The control plane: certificates, etcd, API server, controller manager and scheduler.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use kube::config::{KubeConfigOptions, Kubeconfig};

use crate::binaries::Binaries;
use crate::daemon::Daemon;
use crate::pki::Authority;
use crate::place::Place;
use crate::sandbox::SITE_DIRECTORY;
use crate::spec::{Address, SiteSpec};

/// The directory of kubeconfigs, keys and certificates.
pub(crate) fn pki_directory() -> PathBuf {
    Path::new(SITE_DIRECTORY).join("pki")
}

/// The directory of all logs.
pub(crate) fn log_directory() -> PathBuf {
    Path::new(SITE_DIRECTORY).join("logs")
}

/// The kubeconfig of the lab's own kubectl: the only member of `system:masters`.
pub(crate) const ADMIN: &str = "admin";
/// The user name of the API server when it calls a kubelet (`kubectl logs`, `kubectl exec`).
pub(crate) const KUBELET_CLIENT: &str = "kube-apiserver-kubelet-client";

#[derive(Debug)]
pub(crate) struct ControlPlane {
    pub(crate) etcd: Daemon,
    pub(crate) api_server: Daemon,
    pub(crate) controller_manager: Daemon,
    pub(crate) scheduler: Daemon,
}

impl ControlPlane {
    /// Writes keys, certificates and kubeconfigs of the whole site, and describes the programs.
    pub(crate) fn prepare(spec: &SiteSpec, binaries: &Binaries) -> Result<Self> {
        fs::create_dir_all(log_directory())?;
        let authority = Authority::create(&pki_directory())?;
        certify(spec, &authority)?;
        let program = |name: &str, arguments: String| {
            let mut argv = vec![binaries.path(name)];
            argv.extend(arguments.split_whitespace().map(str::to_owned));
            let log = log_directory().join(format!("{name}.log"));
            Daemon::new(name, Place::Sandbox, argv, &binaries.search_path(), log)
        };
        let pki = pki_directory().display().to_string();
        let host = Address::control_plane();
        Ok(Self {
            etcd: program(
                "etcd",
                format!(
                    "--data-dir {SITE_DIRECTORY}/etcd --unsafe-no-fsync --logger zap --log-level warn
                     --listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379
                     --listen-peer-urls http://127.0.0.1:2380 --initial-advertise-peer-urls http://127.0.0.1:2380
                     --initial-cluster default=http://127.0.0.1:2380
                     --cert-file {pki}/etcd.crt --key-file {pki}/etcd.key --client-cert-auth --trusted-ca-file {pki}/ca.crt"
                ),
            ),
            api_server: program(
                "kube-apiserver",
                format!(
                    "--etcd-servers https://127.0.0.1:2379 --etcd-cafile {pki}/ca.crt
                     --etcd-certfile {pki}/etcd-client.crt --etcd-keyfile {pki}/etcd-client.key
                     --bind-address :: --secure-port 6443 --advertise-address {} --service-cluster-ip-range {}
                     --tls-cert-file {pki}/apiserver.crt --tls-private-key-file {pki}/apiserver.key
                     --client-ca-file {pki}/ca.crt --kubelet-certificate-authority {pki}/ca.crt
                     --kubelet-client-certificate {pki}/kubelet-client.crt --kubelet-client-key {pki}/kubelet-client.key
                     --kubelet-preferred-address-types InternalIP
                     --service-account-issuer https://kubernetes.default.svc
                     --service-account-key-file {pki}/tokens.pub --service-account-signing-key-file {pki}/tokens.key
                     --authorization-mode Node,RBAC --enable-admission-plugins NodeRestriction --allow-privileged
                     --profiling=false",
spec.families.first(host.v4, host.v6), spec.families.service_networks()
                ),
            ),
            // With the default of 20 requests per second, the controllers need 4 s to get their tokens.
            // A restart of the API server on a busy machine can exceed the default grace period of 50 s. Then all nodes
            // become NotReady, and kube-proxy forwards no connection. Chosen: 5 min is longer than such a restart, and
            // shorter than `PATIENCE`.
            controller_manager: program(
                "kube-controller-manager",
                format!(
                    "--kubeconfig {pki}/controller-manager.conf --root-ca-file {pki}/ca.crt
                     --service-account-private-key-file {pki}/tokens.key --use-service-account-credentials
                     --leader-elect=false --secure-port 0 --profiling=false --node-monitor-grace-period 5m
                     --flex-volume-plugin-dir {SITE_DIRECTORY}/volume-plugins --kube-api-qps 500 --kube-api-burst 1000"
                ),
            ),
            scheduler: program(
                "kube-scheduler",
                format!("--kubeconfig {pki}/scheduler.conf --leader-elect=false --secure-port 0 --profiling=false"),
            ),
        })
    }
}

fn certify(spec: &SiteSpec, authority: &Authority) -> Result<()> {
    let host = Address::control_plane();
    let (v4, v6) = (host.v4.to_string(), host.v6.to_string());
    // The first addresses of the Service networks belong to the API server's Service.
    let names = ["kubernetes", "kubernetes.default", "kubernetes.default.svc", "localhost"];
    let addresses = ["10.96.0.1", "fd00:96::1", "127.0.0.1", v4.as_str(), v6.as_str()];
    authority.certify("apiserver", "kube-apiserver", None, &[names.as_slice(), addresses.as_slice()].concat())?;
    authority.certify("kubelet-client", KUBELET_CLIENT, None, &[])?;
    authority.certify("etcd", "etcd", None, &["127.0.0.1"])?;
    authority.certify("etcd-client", "kube-apiserver-etcd-client", None, &[])?;
    authority.token_key("tokens")?;
    let server = format!("https://{}", SocketAddr::new(spec.families.first(host.v4, host.v6), 6443));
    authority.kubeconfig(ADMIN, "lab-admin", Some("system:masters"), &server)?;
    authority.kubeconfig("controller-manager", "system:kube-controller-manager", None, &server)?;
    authority.kubeconfig("scheduler", "system:kube-scheduler", None, &server)?;
    authority.kubeconfig("proxy", "system:kube-proxy", None, &server)?;
    for node in spec.hosts().iter().filter(|host| host.node.is_some()) {
        let (name, user) = (&node.name, format!("system:node:{}", node.name));
        authority.kubeconfig(name, &user, Some("system:nodes"), &server)?;
        let reached_at = [name.as_str(), &node.v4.to_string(), &node.v6.to_string()];
        authority.certify(&format!("{name}-serving"), &user, Some("system:nodes"), &reached_at)?;
    }
    Ok(())
}

/// A client of the site's API server with all permissions.
pub(crate) async fn admin_client() -> Result<kube::Client> {
    let path = pki_directory().join(format!("{ADMIN}.conf"));
    let kubeconfig = Kubeconfig::read_from(&path).with_context(|| path.display().to_string())?;
    let config = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    Ok(kube::Client::try_from(config)?)
}
