//! Runs kubectl and Helm against the site, and prints logs after a failure.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, bail};

use super::Site;
use crate::binaries::Binaries;
use crate::control_plane::{ADMIN, log_directory, pki_directory};
use crate::netns::run_blocking;
use crate::wait::PATIENCE;

/// How many lines of a log are printed. Chosen: one screen.
const TAIL: usize = 40;

impl Site {
    /// Runs kubectl with all permissions. Returns its standard output.
    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.kubectl_with(arguments, "").await
    }

    /// [`Site::kubectl`] with text for standard input.
    pub async fn kubectl_with(&self, arguments: &[&str], input: &str) -> Result<String> {
        let mut argv = vec![self.binaries.path("kubectl")];
        argv.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        self.run(argv, input.to_owned()).await
    }

    /// [`Site::kubectl`] with a directory of plugins in PATH.
    pub async fn kubectl_with_plugins(&self, directory: &Path, arguments: &[&str]) -> Result<String> {
        let path = format!("PATH={}:{}", directory.display(), self.binaries.search_path());
        let mut argv = vec!["/usr/bin/env".to_owned(), path, self.binaries.path("kubectl")];
        argv.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        self.run(argv, String::new()).await
    }

    /// Runs Helm with all permissions. Returns its standard output.
    pub async fn helm(&self, arguments: &[&str]) -> Result<String> {
        let mut argv = vec![self.binaries.path("helm")];
        argv.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        self.run(argv, String::new()).await
    }

    /// Runs a shell script in a directory and returns its standard output. `kubectl` and `helm` use the site. The
    /// script ends at the first command that fails.
    pub async fn shell(&self, directory: &Path, script: &str) -> Result<String> {
        let script = format!("cd '{}'\n{script}", directory.display());
        self.run(vec!["/bin/bash".to_owned(), "-euc".to_owned(), script], String::new()).await
    }

    /// The minor version of Kubernetes: 34 for 1.34.3.
    pub fn minor_version(&self) -> Result<u32> {
        self.binaries.minor_version()
    }

    /// Applies manifests.
    pub async fn apply(&self, manifests: &str) -> Result<String> {
        self.kubectl_with(&["apply", "-f", "-"], manifests).await
    }

    async fn run(&self, argv: Vec<String>, input: String) -> Result<String> {
        let mut command = with_kubeconfig(&argv, &self.binaries)?;
        let shown = argv.iter().skip_while(|word| word.starts_with('/')).cloned().collect::<Vec<_>>().join(" ");
        // kubectl would wait for ever for an object that is never deleted.
        let output = tokio::time::timeout(PATIENCE, run_blocking(move || feed(&mut command, &input))).await;
        let output = output.with_context(|| format!("{shown}: no end after {} s", PATIENCE.as_secs()))???;
        if !output.status.success() {
            bail!("{shown}: {}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Prints facts about a failure to standard error: pods, Events, and logs of pods that are not
    /// ready. If `IRONLB_LAB_LOGS` is set, all logs are copied to that directory.
    pub async fn dump_logs(&self) {
        if let Some(directory) = std::env::var_os("IRONLB_LAB_LOGS") {
            match copy_tree(&log_directory(), Path::new(&directory)) {
                Ok(()) => eprintln!("--- all logs of the site: {}", Path::new(&directory).display()),
                Err(error) => eprintln!("--- the logs could not be copied: {error:#}"),
            }
        }
        // The error of `Site::watch` has the cause then. Without etcd or the API server, each command below would delay
        // it.
        if self.check().is_err() {
            return;
        }
        for arguments in [
            ["get", "nodes", "-o", "wide"].as_slice(),
            &["get", "pods", "-A", "-o", "wide"],
            &["get", "services", "-A", "-o", "wide"],
            &["get", "events", "-A", "--sort-by=.lastTimestamp"],
        ] {
            self.print(arguments).await;
        }
        let pods = ["get", "pods", "-A", "--no-headers", "--request-timeout=5s"];
        for line in self.kubectl(&pods).await.unwrap_or_default().lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let &[namespace, pod, ready, phase, ..] = words.as_slice() else { continue };
            let is_healthy =
                phase == "Completed" || phase == "Running" && ready.split_once('/').is_some_and(|(a, b)| a == b);
            if !is_healthy {
                self.dump_pod(namespace, pod).await;
            }
        }
    }

    /// Runs kubectl and prints its output to standard error.
    pub async fn print(&self, arguments: &[&str]) {
        match self.kubectl(&[arguments, &["--request-timeout=5s"]].concat()).await {
            Ok(answer) => eprintln!("--- kubectl {}\n{answer}", arguments.join(" ")),
            Err(error) => eprintln!("--- {error:#}"),
        }
    }

    /// Prints the end of a pod's logs, also of the containers' previous run.
    pub async fn dump_pod(&self, namespace: &str, pod: &str) {
        for previous in [false, true] {
            let flag = format!("--previous={previous}");
            let arguments = [
                "logs",
                "-n",
                namespace,
                pod,
                "--all-containers",
                "--prefix",
                "--tail=80",
                "--request-timeout=5s",
                &flag,
            ];
            match self.kubectl(&arguments).await {
                Ok(log) => eprintln!("--- logs of {namespace}/{pod} ({flag})\n{log}"),
                Err(error) if !previous => eprintln!("--- {error:#}"),
                // Most containers have no earlier run.
                Err(_) => {}
            }
        }
    }
}

/// A command with the administrator's kubeconfig, and without the user's own settings of Kubernetes and Helm.
pub(crate) fn with_kubeconfig(argv: &[String], binaries: &Binaries) -> Result<Command> {
    let (program, arguments) = argv.split_first().context("an empty command")?;
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", binaries.search_path());
    command.env("KUBECONFIG", pki_directory().join(format!("{ADMIN}.conf")));
    for name in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME", "KUBECACHEDIR"] {
        command.env(name, Path::new(crate::sandbox::SITE_DIRECTORY).join("home"));
    }
    Ok(command)
}

fn feed(command: &mut Command, input: &str) -> Result<Output> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    if let Some(mut to) = child.stdin.take() {
        // A program that does not read its input may have ended.
        let _ = to.write_all(input.as_bytes());
    }
    Ok(child.wait_with_output()?)
}

/// The last lines of a log.
pub(crate) fn tail(log: &Path) -> String {
    last_lines(&String::from_utf8_lossy(&fs::read(log).unwrap_or_default()))
}

fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL)..].join("\n")
}

fn copy_tree(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_tree(&entry.path(), &target)?
        } else {
            fs::copy(entry.path(), target).map(drop)?
        }
    }
    Ok(())
}
