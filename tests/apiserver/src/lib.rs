//! A real etcd and kube-apiserver on the loopback interface, for tests and benchmarks that need no node. Needs no root.
//!
//! It starts both with their own certificates and makes kubeconfigs. Tests can stop or kill the API server, and compact
//! or restore etcd. Nodes, controllers and networks belong to the lab.
//!
//! Invariant: all processes end with the process that started them. Start reading at [`ApiServer::start`].

#![forbid(unsafe_code)]

use std::env;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Namespace;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, SanType,
};
use serde_json::json;

/// How long a test waits for anything. It only ends a test that hangs. Chosen: the same as in the lab.
pub const PATIENCE: Duration = Duration::from_mins(10);

/// A running etcd and API server. When this process ends, for any reason, a shell notices the end of its standard
/// input. Then it kills both and deletes their directory.
#[derive(Debug)]
pub struct ApiServer {
    directory: PathBuf,
    port: u16,
    etcd_port: u16,
    _shell: Child,
}

impl ApiServer {
    /// Starts both and waits until the API server is ready. `flags` are additional flags of the API server.
    ///
    /// # Errors
    /// The lab's Kubernetes is missing, or does not start.
    pub async fn start(flags: &[&str]) -> Result<Self> {
        let (etcd_program, apiserver_program) = (program("etcd")?, program("kube-apiserver")?);
        // Process ids are not unique: each sandbox counts its own.
        let directory = tempfile::Builder::new().prefix("ironlb-apiserver-").tempdir()?.keep();
        let (client, peer, api) = (free_port()?, free_port()?, free_port()?);
        certificates(&directory)?;
        fs::write(
            directory.join("tokens.csv"),
            "test-admin,admin,1,\"system:masters\"\ntest-without_permissions,without_permissions,2\n",
        )?;
        for (file, token) in [("admin.conf", "test-admin"), ("without_permissions.conf", "test-without_permissions")] {
            fs::write(directory.join(file), kubeconfig(&directory, api, token).to_string())?;
        }
        let etcd = format!(
            "--data-dir etcd --unsafe-no-fsync --logger zap --log-level error --listen-client-urls http://127.0.0.1:{client} \
             --advertise-client-urls http://127.0.0.1:{client} --listen-peer-urls http://127.0.0.1:{peer} \
             --initial-advertise-peer-urls http://127.0.0.1:{peer} --initial-cluster default=http://127.0.0.1:{peer}"
        );
        // Without an advertised address, the API server needs a default route.
        let apiserver = format!(
            "--etcd-servers http://127.0.0.1:{client} --bind-address 127.0.0.1 --secure-port {api} \
             --advertise-address 127.0.0.1 --endpoint-reconciler-type none \
             --service-cluster-ip-range 10.123.0.0/16 --authorization-mode RBAC \
             --tls-cert-file server.crt --tls-private-key-file server.key --token-auth-file tokens.csv \
             --service-account-issuer https://test --service-account-key-file token.pub \
             --service-account-signing-key-file token.key --shutdown-delay-duration 0s {}",
            flags.join(" ")
        );
        // Both run in a loop, so that they start again after a test killed them. Paths are arguments, because they can
        // contain spaces.
        let script = format!(
            "set -m
             (while :; do \"$1\" {etcd} >>etcd.log 2>&1 & echo $! >etcd.pid; wait $!; sleep 1; done) & etcd=$!
             (while :; do \"$2\" {apiserver} >>apiserver.log 2>&1 & echo $! >apiserver.pid; wait $!; sleep 1; done) & loop=$!
             cat >/dev/null
             kill -9 -$loop -$etcd $(cat apiserver.pid) 2>/dev/null
             rm -rf \"$3\""
        );
        let shell = Command::new("bash")
            .arg("-c")
            .arg(script)
            .arg("bash")
            .args([&etcd_program, &apiserver_program, &directory])
            .current_dir(&directory)
            // Ctrl-C must not end the shell, which has to clean up.
            .process_group(0)
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("bash")?;
        let server = Self { directory, port: api, etcd_port: client, _shell: shell };
        server.wait_until_ready().await?;
        Ok(server)
    }

    /// A kubeconfig with all permissions.
    #[must_use]
    pub fn admin(&self) -> PathBuf {
        self.directory.join("admin.conf")
    }

    /// A kubeconfig without any permissions.
    #[must_use]
    pub fn without_permissions(&self) -> PathBuf {
        self.directory.join("without_permissions.conf")
    }

    /// A kubeconfig with this token.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn kubeconfig_with_token(&self, token: &str) -> Result<PathBuf> {
        let path = self.directory.join(format!("token-{}.conf", free_port()?));
        fs::write(&path, kubeconfig(&self.directory, self.port, token).to_string())?;
        Ok(path)
    }

    /// Applies these templates of the chart with default values. No pod runs, so the image does not matter.
    ///
    /// # Errors
    /// Helm is missing among the lab's programs, or the API server refuses an object.
    pub fn apply_chart(&self, namespace: &str, templates: &[&str]) -> Result<()> {
        self.apply_chart_with(namespace, templates, &[])
    }

    /// Like [`ApiServer::apply_chart`], with values for Helm's `--set`.
    ///
    /// # Errors
    /// Helm is missing among the lab's programs, or the API server refuses an object.
    pub fn apply_chart_with(&self, namespace: &str, templates: &[&str], values: &[&str]) -> Result<()> {
        let mut arguments = vec!["--namespace", namespace];
        arguments.extend(values.iter().flat_map(|value| ["--set", value]));
        arguments.extend(templates.iter().flat_map(|template| ["--show-only", template]));
        let manifests = self.directory.join(format!("chart-{}.yaml", free_port()?));
        fs::write(&manifests, Self::render_chart(&arguments)?)?;
        self.kubectl(&["apply", "-f", manifests.to_str().context("a path that is not text")?]).map(drop)
    }

    /// Runs `helm template` on the chart with these arguments, and returns the manifests.
    ///
    /// # Errors
    /// Helm is missing among the lab's programs, or the chart refuses a value.
    pub fn render_chart(arguments: &[&str]) -> Result<Vec<u8>> {
        let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../charts/ironlb");
        let mut helm = Command::new(program("helm")?);
        helm.args(["template", "ironlb", "--set", "image.repository=unused"]).arg(chart).args(arguments);
        let output = helm.stdin(Stdio::null()).output().context("helm")?;
        ensure!(output.status.success(), "helm template: {}", String::from_utf8_lossy(&output.stderr).trim());
        Ok(output.stdout)
    }

    /// A kubeconfig with all permissions that connects to another port of this machine.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn admin_through_port(&self, port: u16) -> Result<PathBuf> {
        let path = self.directory.join(format!("admin-{port}.conf"));
        fs::write(&path, kubeconfig(&self.directory, port, "test-admin").to_string())?;
        Ok(path)
    }

    /// A client with all permissions.
    ///
    /// # Errors
    /// The kubeconfig cannot be used.
    pub async fn client(&self) -> Result<Client> {
        let kubeconfig = Kubeconfig::read_from(self.admin())?;
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
        // kube uses HTTPS_PROXY for the loopback interface too.
        config.proxy_url = None;
        Ok(Client::try_from(config)?)
    }

    /// Runs kubectl with all permissions and returns its standard output.
    ///
    /// # Errors
    /// kubectl fails. The error contains its standard error.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(program("kubectl")?);
        command.arg("--kubeconfig").arg(self.admin()).arg("--cache-dir").arg(self.directory.join("kubectl"));
        let output = command.args(arguments).stdin(Stdio::null()).output().context("kubectl")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "kubectl {}: {}: {}", arguments.join(" "), output.status, errors.trim());
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The port of the API server.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// A directory that is deleted with the server.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Sends a signal, by its name, to the API server. After a kill it starts again within a second.
    ///
    /// # Errors
    /// The API server does not run.
    pub fn signal(&self, name: &str) -> Result<()> {
        self.signal_to("apiserver", name)
    }

    /// Copies the data of etcd.
    ///
    /// # Errors
    /// etcd does not run, or the copy fails.
    pub fn back_up(&self) -> Result<()> {
        self.signal_to("etcd", "STOP")?;
        let copied = Command::new("cp").arg("-a").args(["etcd", "etcd.backup"]).current_dir(&self.directory).status();
        self.signal_to("etcd", "CONT")?;
        ensure!(copied?.success(), "cp failed");
        Ok(())
    }

    /// Starts etcd and the API server again with the data of [`ApiServer::back_up`]. The revision goes back.
    ///
    /// # Errors
    /// There is no backup, or the API server does not start.
    pub async fn restore(&self) -> Result<()> {
        self.signal_to("etcd", "STOP")?;
        fs::remove_dir_all(self.directory.join("etcd"))?;
        fs::rename(self.directory.join("etcd.backup"), self.directory.join("etcd"))?;
        self.signal_to("etcd", "KILL")?;
        self.signal("KILL")?;
        self.wait_until_ready().await
    }

    fn signal_to(&self, program: &str, name: &str) -> Result<()> {
        let pid = fs::read_to_string(self.directory.join(format!("{program}.pid")))?;
        ensure!(
            Command::new("kill").arg(format!("-{name}")).arg(pid.trim()).status()?.success(),
            "kill -{name} failed"
        );
        Ok(())
    }

    /// Deletes all versions before `revision`, a `resourceVersion`, from etcd.
    ///
    /// # Errors
    /// etcd refuses.
    pub fn compact(&self, revision: u64) -> Result<()> {
        let body = json!({"revision": revision.to_string(), "physical": true}).to_string();
        let mut etcd = TcpStream::connect(("127.0.0.1", self.etcd_port)).context("etcd")?;
        write!(
            etcd,
            "POST /v3/kv/compaction HTTP/1.1\r\nHost: etcd\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
            body.len()
        )?;
        let mut answer = String::new();
        etcd.read_to_string(&mut answer)?;
        ensure!(answer.starts_with("HTTP/1.1 200"), "etcd does not compact: {answer}");
        Ok(())
    }

    /// Waits until the API server answers.
    ///
    /// # Errors
    /// The API server does not answer in time. The error contains the end of its log.
    pub async fn wait_until_ready(&self) -> Result<()> {
        let begun = Instant::now();
        loop {
            let asked = async {
                let namespaces: Api<Namespace> = Api::all(self.client().await?);
                anyhow::Ok(namespaces.get("default").await?)
            };
            let ready = tokio::time::timeout(Duration::from_secs(5), asked).await;
            match ready.context("no answer").and_then(|answer| answer) {
                Ok(_) => return Ok(()),
                Err(error) if begun.elapsed() > PATIENCE => {
                    let log = fs::read_to_string(self.directory.join("apiserver.log")).unwrap_or_default();
                    let end: Vec<&str> = log.lines().rev().take(20).collect();
                    bail!("the API server is not ready after {PATIENCE:?}: {error:#}\n{}", end.join("\n"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

/// The path of a program in the directory that `scripts/programs.sh` fills.
fn program(name: &str) -> Result<PathBuf> {
    let variable = |name: &str| env::var_os(name).map(PathBuf::from);
    let cache = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    let directory = variable("IRONLB_LAB_BIN").or_else(|| Some(cache?.join("ironlb/bin/default")));
    let path = directory.context("neither IRONLB_LAB_BIN nor HOME is set")?.join(name);
    ensure!(path.is_file(), "{} is missing (`make lab-bin` downloads it)", path.display());
    Ok(std::path::absolute(path)?)
}

/// A free TCP port, below the ports that the kernel gives to clients. This process also binds the UDP port of the same
/// number until it ends, so that no other caller gets the port.
///
/// # Errors
/// There is no free port.
pub fn free_port() -> Result<u16> {
    static NEXT: std::sync::atomic::AtomicU16 = std::sync::atomic::AtomicU16::new(0);
    let start = u16::try_from(std::process::id() % 900 * 10)?;
    for _ in 0..1000 {
        let port = 21_000 + (start + NEXT.fetch_add(1, std::sync::atomic::Ordering::Relaxed)) % 10_000;
        let Ok(reserved) = UdpSocket::bind(("127.0.0.1", port)) else { continue };
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            std::mem::forget(reserved);
            return Ok(port);
        }
    }
    bail!("no free port between 21000 and 31000")
}

fn certificates(directory: &Path) -> Result<()> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "ironlb test");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?)?;
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "kube-apiserver");
    params.subject_alt_names = vec![SanType::IpAddress("127.0.0.1".parse()?)];
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let certificate = params.signed_by(&key, &authority)?;
    let token = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    for (file, text) in [
        ("ca.crt", authority.pem()),
        ("server.crt", certificate.pem()),
        ("server.key", key.serialize_pem()),
        ("token.key", token.serialize_pem()),
        ("token.pub", token.public_key_pem()),
    ] {
        fs::File::create(directory.join(file))?.write_all(text.as_bytes())?;
    }
    Ok(())
}

fn kubeconfig(directory: &Path, port: u16, token: &str) -> serde_json::Value {
    json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {
            "server": format!("https://127.0.0.1:{port}"), "certificate-authority": directory.join("ca.crt")}}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    })
}
