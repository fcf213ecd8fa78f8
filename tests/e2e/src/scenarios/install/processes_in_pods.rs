//! All processes of ironlb on the nodes belong to pods that Helm installed.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use ironlb_lab::node::Container;
use ironlb_lab::realtime;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::Api;

use crate::namespace::TestNamespace;
use crate::release::{self, NAMESPACE, RELEASE, is_ironlb};
use crate::runner::Scenario;

/// Bits of capabilities (linux/capability.h).
const NET_BIND_SERVICE: u64 = 1 << 10;
const NET_ADMIN: u64 = 1 << 12;
const NET_RAW: u64 = 1 << 13;
const SYS_NICE: u64 = 1 << 23;

/// Compares the process table with the container runtime, and checks the permissions of each process.
pub const SCENARIO: Scenario = Scenario {
    name: "processes-in-pods",
    shows: "every ironlb process on the nodes is in a container of a pod whose owner Helm made, with only the permissions that it needs and a read-only root",
    first_address: 132,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let mut found = BTreeSet::new();
    for node in site.nodes() {
        let processes = node.processes()?;
        let containers = node.containers().await?;
        let ours: Vec<&Container> =
            containers.iter().filter(|c| c.namespace == NAMESPACE && c.name.is_some()).collect();
        for process in processes.iter().filter(|process| is_ironlb(process)) {
            // A process such as a probe may have ended.
            let Ok(groups) = fs::read_to_string(format!("/proc/{}/cgroup", process.lab_pid)) else { continue };
            let inside = ours.iter().any(|container| groups.contains(&container.id));
            ensure!(inside, "{} on {} is in none of the runtime's containers: {groups}", process.command, node.name());
            found.insert(process.lab_pid);
        }
        for container in &ours {
            ensure!(
                found.contains(&container.lab_pid),
                "the process table of {} lacks that of {container:?}",
                node.name()
            );
            let name = container.name.as_deref().unwrap_or_default();
            check_permissions(container.lab_pid, name).with_context(|| format!("{name} on {}", node.name()))?;
            if name == "speaker" {
                check_priority(container.lab_pid).with_context(|| format!("{name} on {}", node.name()))?;
            }
            made_by_helm(ns, &container.pod).await.with_context(|| format!("pod {}", container.pod))?;
        }
    }
    let pods =
        release::pods(ns.cluster(), "speaker").await?.len() + release::pods(ns.cluster(), "controller").await?.len();
    ensure!(found.len() >= pods && pods == site.nodes().len() + 2, "{} processes, {pods} pods", found.len());
    nothing_outside(&found)
}

/// Checks the permissions of a process in the kernel: user and capabilities, no new privileges, a filter for system
/// calls, and a read-only root.
fn check_permissions(pid: u32, container: &str) -> Result<()> {
    let (user, capabilities) = match container {
        "speaker" => (0, NET_ADMIN | NET_RAW | NET_BIND_SERVICE | SYS_NICE),
        "controller" => (65_532, 0),
        other => anyhow::bail!("unknown container {other:?}"),
    };
    let process = Path::new("/proc").join(pid.to_string());
    let status = fs::read_to_string(process.join("status"))?;
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        line.map(str::trim).with_context(|| format!("process {pid} has no {name} in its status"))
    };
    // Real, effective, saved and file system ids.
    for id in field("Uid")?.split_whitespace().chain(field("Gid")?.split_whitespace()) {
        ensure!(id.parse() == Ok(user), "it runs as user and group {} {}", field("Uid")?, field("Gid")?);
    }
    // Effective, permitted and bounding set.
    for set in ["CapEff", "CapPrm", "CapBnd"] {
        let found = u64::from_str_radix(field(set)?, 16)?;
        ensure!(found == capabilities, "{set} is {found:#x} instead of {capabilities:#x}");
    }
    ensure!(field("NoNewPrivs")? == "1", "its child processes could get more permissions");
    ensure!(field("Seccomp")? == "2", "its system calls are not filtered");
    let written = fs::write(process.join("root").join("written"), "");
    ensure!(
        written.as_ref().is_err_and(|error| error.kind() == ErrorKind::ReadOnlyFilesystem),
        "a write to its root: {written:?}"
    );
    Ok(())
}

/// Checks that a thread of a speaker has real-time priority, if this machine gives it to any program.
fn check_priority(pid: u32) -> Result<()> {
    let mut threads = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
    let is_realtime = threads.any(|thread| {
        let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        // Field 41 is the policy, and SCHED_FIFO is 1 (proc_pid_stat(5)). Field 3 follows the name.
        stat.rsplit(") ").next().and_then(|fields| fields.split(' ').nth(41 - 3)) == Some("1")
    });
    ensure!(is_realtime || !realtime::is_allowed(), "no thread has real-time priority");
    Ok(())
}

/// Checks that no process of ironlb runs outside the nodes.
fn nothing_outside(on_nodes: &BTreeSet<u32>) -> Result<()> {
    for entry in fs::read_dir("/proc")?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else { continue };
        let command = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let command = String::from_utf8_lossy(&command).replace('\0', " ");
        let program = command.split(' ').next().unwrap_or_default().rsplit('/').next().unwrap_or_default();
        // Probes are short. All other processes were found on a node.
        if program == "ironlb" && !command.contains(" probe ") {
            ensure!(on_nodes.contains(&pid), "process {pid} runs outside the nodes: {command}");
        }
    }
    Ok(())
}

/// Checks that the pod's owner has Helm's label and annotation.
async fn made_by_helm(ns: &TestNamespace<'_>, pod: &str) -> Result<()> {
    let client = ns.cluster().site.client();
    let pods: Api<Pod> = Api::namespaced(client.clone(), NAMESPACE);
    let owner = pods.get(pod).await?.owner_references().first().cloned().context("it has no owner")?;
    let (labels, annotations) = match owner.kind.as_str() {
        "DaemonSet" => {
            let set = Api::<DaemonSet>::namespaced(client, NAMESPACE).get(&owner.name).await?;
            (set.labels().clone(), set.annotations().clone())
        }
        "ReplicaSet" => {
            let set = Api::<ReplicaSet>::namespaced(client.clone(), NAMESPACE).get(&owner.name).await?;
            let owner = set.owner_references().first().cloned().context("its ReplicaSet has no owner")?;
            let deployment = Api::<Deployment>::namespaced(client, NAMESPACE).get(&owner.name).await?;
            (deployment.labels().clone(), deployment.annotations().clone())
        }
        other => anyhow::bail!("its owner is a {other}"),
    };
    ensure!(labels.get("app.kubernetes.io/managed-by").map(String::as_str) == Some("Helm"), "labels {labels:?}");
    ensure!(
        annotations.get("meta.helm.sh/release-name").map(String::as_str) == Some(RELEASE),
        "annotations {annotations:?}"
    );
    Ok(())
}
