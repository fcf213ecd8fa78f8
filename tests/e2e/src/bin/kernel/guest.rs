//! A guest of QEMU that takes the place of a node.
//!
//! The node loses its power, and the guest starts with its addresses. The guest has no kubelet, because emulation is
//! slow. kube-proxy and the speaker run there as plain processes. The speaker has the binary, the arguments and the
//! permissions of its pod.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::StreamExt as _;
use futures::channel::mpsc::{UnboundedReceiver, unbounded};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::release::{self, NAMESPACE};
use ironlb_lab::netns::SWITCH;
use ironlb_lab::{Node, PATIENCE};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::json;

/// The MAC addresses of the guest's interfaces `eth0`, `eth1` and `eth2`. The first is that of node 2.
pub(crate) const NICS: [&str; 3] = ["02:00:00:00:00:02", "02:00:00:00:01:02", "02:00:00:00:02:02"];

/// The files for the guest. Both sides use this path.
const DIRECTORY: &str = "/run/lab/guest";

/// Runs each line of its input, and then prints its exit code. The first answer says that the guest has started.
const SHELL: &str =
    r#"line=:; while (eval "$line") </dev/null; printf '\nexit code %d\n' $?; read -r line; do :; done"#;

pub(crate) struct Guest {
    qemu: Mutex<Child>,
    output: tokio::sync::Mutex<UnboundedReceiver<String>>,
}

impl Guest {
    /// Cuts the power of the node and boots the guest. Its interfaces are on the LAN and have no addresses.
    ///
    /// With `arm64_binary`, the guest has that architecture, and runs this binary instead of the one in the pod.
    pub(crate) async fn replace(ns: &TestNamespace<'_>, node: &Node, arm64_binary: Option<&Path>) -> Result<Self> {
        fs::create_dir_all(DIRECTORY)?;
        write_speaker(ns, node).await?;
        node.cut_power().await?;

        let switch = ns.cluster().site.netns(SWITCH);
        let mut command = Command::new(release::checkout("scripts/guest.sh"));
        if let Some(binary) = arm64_binary {
            fs::copy(binary, format!("{DIRECTORY}/ironlb")).with_context(|| binary.display().to_string())?;
            command.env("GUEST", "arm64");
        }
        command.args([SHELL, "-monitor", &format!("unix:{DIRECTORY}/monitor,server,nowait")]);
        for (number, mac) in NICS.iter().enumerate() {
            let port = format!("guest{number}");
            switch.exec(&["ip", "tuntap", "add", &port, "mode", "tap"]).await?;
            switch.exec(&["ip", "link", "set", &port, "master", "br0", "up"]).await?;
            command.args(["-netdev", &format!("tap,id=eth{number},ifname={port},script=no,downscript=no")]);
            // A bond takes only interfaces that know their speed. The default ROM is in a package that may be missing.
            let device = format!("virtio-net-pci,netdev=eth{number},mac={mac},speed=1000,duplex=full,romfile=");
            command.args(["-device", &device]);
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut qemu = switch.run(|| command.spawn())?.context("scripts/guest.sh")?;
        let lines = BufReader::new(qemu.stdout.take().context("the output of QEMU")?).lines();
        let (sender, output) = unbounded();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.unbounded_send(line)));
        let guest = Self { qemu: Mutex::new(qemu), output: output.into() };
        guest.answer().await.context("booting the guest")?;
        guest.run("ln -s /host/run/lab /run/lab").await?;
        Ok(guest)
    }

    /// Runs shell commands, one in each line, until one fails. Returns their output.
    pub(crate) async fn run(&self, commands: &str) -> Result<String> {
        let line = commands.lines().map(str::trim).collect::<Vec<_>>().join(" && ");
        {
            let mut qemu = self.qemu.lock().unwrap_or_else(PoisonError::into_inner);
            writeln!(qemu.stdin.as_mut().context("the input of QEMU")?, "{line}")?;
        }
        self.answer().await.with_context(|| format!("in the guest: {line}"))
    }

    async fn answer(&self) -> Result<String> {
        let (mut output, mut text) = (self.output.lock().await, String::new());
        loop {
            let line = tokio::time::timeout(PATIENCE, output.next()).await?.context("QEMU has ended")?;
            if let Some(code) = line.strip_prefix("exit code ") {
                ensure!(code == "0", "{line}: {text}");
                return Ok(text.trim().to_owned());
            }
            text.extend([&line, "\n"]);
        }
    }

    /// Starts a program, after the end of its last run. Its log is `/run/NAME.log`.
    pub(crate) async fn restart(&self, name: &str, command: &str) -> Result<()> {
        // kube-proxy exits by itself when its configuration changes.
        self.run(&format!(
            "if [ -e /run/{name}.pid ]; then kill $(</run/{name}.pid) || true; fi
             flock /run/{name}.lock true
             {{ flock --no-fork /run/{name}.lock {command} &>>/run/{name}.log & echo $! >/run/{name}.pid; }}"
        ))
        .await
        .map(drop)
    }

    pub(crate) async fn start_speaker(&self) -> Result<()> {
        // A real-time thread that waits for a page from the host would miss its hellos.
        self.run(&format!("cp {DIRECTORY}/ironlb /usr/local/bin/\nmkdir -p /run/ironlb/state")).await?;
        self.restart("speaker", &format!("sh {DIRECTORY}/speaker.sh")).await
    }

    /// Starts a controller with this pod name, and the permissions of the chart. The speaker must run already.
    pub(crate) async fn start_controller(&self, ns: &TestNamespace<'_>, name: &str) -> Result<()> {
        let kubeconfig = write_kubeconfig(ns, "controller", &[]).await?;
        // The speaker has the default port and socket.
        let own = "--metrics-address=127.0.0.1:7488 --admin-socket=/run/controller.sock";
        self.restart("controller", &format!("ironlb controller --kubeconfig={kubeconfig} --pod-name={name} {own}"))
            .await
    }

    /// Plugs in or pulls out the cable of an interface. The guest sees its carrier change.
    pub(crate) fn cable(&self, nic: &str, plugged: bool) -> Result<()> {
        let mut monitor = UnixStream::connect(format!("{DIRECTORY}/monitor")).context("the monitor of QEMU")?;
        writeln!(monitor, "set_link {nic} {}", if plugged { "on" } else { "off" })?;
        // QEMU closes the connection after it has run the command.
        monitor.shutdown(std::net::Shutdown::Write)?;
        Ok(monitor.read_to_end(&mut Vec::new()).map(drop)?)
    }
}

/// Copies from the speaker's pod what a kubelet would give to the speaker.
async fn write_speaker(ns: &TestNamespace<'_>, node: &Node) -> Result<()> {
    let container = release::speaker_on(node).await?;
    fs::copy(format!("/proc/{}/exe", container.lab_pid), format!("{DIRECTORY}/ironlb"))?;
    let pod = release::pods(ns.cluster(), "speaker").await?.remove(&container.pod).context("the speaker's pod")?;
    let (name, uid) = (pod.name_any(), pod.uid().unwrap_or_default());
    let arguments = pod.spec.and_then(|spec| spec.containers.into_iter().next()?.args).unwrap_or_default().join(" ");
    let kubeconfig =
        write_kubeconfig(ns, "speaker", &["--bound-object-kind=Pod", "--bound-object-name", &name]).await?;
    let script = format!(
        "export KUBECONFIG={kubeconfig} NODE_NAME={} POD_NAME={name} POD_UID={uid}
         exec /usr/local/bin/ironlb {arguments}",
        node.name()
    );
    Ok(fs::write(format!("{DIRECTORY}/speaker.sh"), script)?)
}

/// Writes a kubeconfig for the ServiceAccount of a component, and returns its path. `options` are for the token.
async fn write_kubeconfig(ns: &TestNamespace<'_>, component: &str, options: &[&str]) -> Result<String> {
    let account = format!("ironlb-{component}");
    let create = [&["create", "token", &account, "--namespace", NAMESPACE, "--duration=24h"], options].concat();
    let token = ns.cluster().site.kubectl(&create).await?;
    let path = format!("{DIRECTORY}/{component}.conf");
    fs::write(&path, ns.kubeconfig_of(&token).await?)?;
    Ok(path)
}

/// Renews the Lease of a node, as its kubelet would. Returns only with an error.
pub(crate) async fn keep_ready(ns: &TestNamespace<'_>, node: &Node) -> Result<()> {
    loop {
        let patch = json!({"spec": {"renewTime": format!("{:.6}", Timestamp::now())}}).to_string();
        let arguments = ["patch", "lease", node.name(), "--namespace=kube-node-lease", "--patch", &patch];
        ns.cluster().site.kubectl(&arguments).await?;
        // The lab marks a node NotReady after 5 min.
        tokio::time::sleep(Duration::from_mins(1)).await;
    }
}
