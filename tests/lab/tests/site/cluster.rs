//! The cluster of a site is real: pods answer through kube-proxy, and users have only their usual permissions.

use std::collections::BTreeSet;

use anyhow::{Context, Result, anyhow, ensure};
use ironlb_lab::{Node, PATIENCE, Site, wait_for};

/// Applies a Deployment with a dual-stack Service. Every node must reach both addresses.
pub(crate) async fn serves(site: &Site, replicas: usize) -> Result<()> {
    site.apply(&manifests(replicas)).await?;
    site.kubectl(&["rollout", "status", "deployment/web"]).await?;
    let addresses = site.kubectl(&["get", "service", "web", "-o", "jsonpath={.spec.clusterIPs[*]}"]).await?;
    let addresses: Vec<&str> = addresses.split_whitespace().collect();
    let addresses: [&str; 2] = addresses.try_into().map_err(|all| anyhow!("the Service has the addresses {all:?}"))?;
    let hosts =
        addresses.map(|address| if address.contains(':') { format!("[{address}]") } else { address.to_owned() });
    for (node, address) in site.nodes().iter().flat_map(|node| hosts.iter().map(move |host| (node, host))) {
        let what = format!("an answer of {address} at {}", node.name());
        let answer = wait_for(PATIENCE, &what, || async { ask(node, address).await.map(Some) });
        ensure!(answer.await?.contains("web-"), "no pod of the Deployment answered");
    }
    Ok(())
}

/// Sends an HTTP request from the node. `host` is an address as in a URL, with a port if it is not 80.
pub(crate) async fn ask(node: &Node, host: &str) -> Result<String> {
    node.netns().exec(&["curl", "-sS", "--fail", "--max-time", "1", &format!("http://{host}/")]).await
}

fn manifests(replicas: usize) -> String {
    format!(
        r#"
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web}}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: web}}}}
  template:
    metadata: {{labels: {{app: web}}}}
    spec:
      securityContext: {{runAsUser: 65532}}
      containers:
      - name: web
        image: localhost/ironlb/backend:1
        env:
        - {{name: POD_NAME, valueFrom: {{fieldRef: {{fieldPath: metadata.name}}}}}}
        - {{name: NODE_NAME, valueFrom: {{fieldRef: {{fieldPath: spec.nodeName}}}}}}
        readinessProbe: {{httpGet: {{path: /, port: 8080}}, periodSeconds: 1}}
      terminationGracePeriodSeconds: 5
---
apiVersion: v1
kind: Service
metadata: {{name: web}}
spec:
  selector: {{app: web}}
  ipFamilyPolicy: RequireDualStack
  ports: [{{port: 80, targetPort: 8080}}]
"#
    )
}

/// All checks, on a site with three nodes.
pub(crate) async fn is_real(site: &Site) -> Result<()> {
    serves(site, 3).await?;
    let pod = site.kubectl(&["get", "pods", "-o", "jsonpath={.items[0].metadata.name}"]).await?;
    let log = site.kubectl(&["logs", &pod]).await?;
    ensure!(log.contains("8080"), "kubectl logs gave {log:?}");
    let shown = site.kubectl(&["exec", &pod, "--", "/usr/local/bin/ironlb-backend"]).await;
    let shown = shown.err().map_or_default(|error| format!("{error:#}"));
    ensure!(shown.contains("Usage"), "kubectl exec gave {shown:?}");
    processes_are_known(site).await?;
    permissions_are_limited(site).await?;
    // The kubelet needs this setting. The machine keeps its own value.
    let settings = site.node(1).exec(&["cat", "/proc/sys/vm/overcommit_memory"]).await?;
    ensure!(settings.trim() == "1", "the kubelet does not see the kernel setting that it needs: {settings:?}");
    Ok(())
}

/// Every process of a node must be known: the first process, one of the lab's three programs, a container's shim, or a
/// container's process.
///
/// This check is repeated. The runtime starts and stops containers with short-lived processes (`runc`).
async fn processes_are_known(site: &Site) -> Result<()> {
    for node in site.nodes() {
        let what = format!("an owner for each process of {}", node.name());
        wait_for(PATIENCE, &what, || async { check_processes(node).await.map(Some) }).await?;
    }
    Ok(())
}

async fn check_processes(node: &Node) -> Result<()> {
    let containers = node.containers().await?;
    let names: BTreeSet<_> = containers.iter().filter_map(|container| container.name.as_deref()).collect();
    ensure!(names == BTreeSet::from(["web"]), "{} runs containers {names:?}", node.name());
    let of_containers: BTreeSet<u32> = containers.iter().map(|container| container.lab_pid).collect();
    let programs: BTreeSet<u32> = node.components().iter().filter_map(|daemon| daemon.pid()).collect();
    for process in node.processes()? {
        let known = process.pid == 1
            || programs.contains(&process.lab_pid)
            || of_containers.contains(&process.lab_pid)
            || process.command.contains("containerd-shim-runc-v2");
        ensure!(known, "unknown process {process:?} on {}", node.name());
    }
    Ok(())
}

/// Only the lab's own kubectl has all permissions.
async fn permissions_are_limited(site: &Site) -> Result<()> {
    let may = async |user: &str, action: &[&str]| -> Result<bool> {
        let config = format!("--kubeconfig=/run/lab/pki/{user}.conf");
        let asked = site.kubectl(&[&["auth", "can-i"], action, &[&config]].concat()).await;
        // For "no", kubectl returns exit code 1.
        Ok(asked.is_ok_and(|answer| answer.trim() == "yes"))
    };
    ensure!(may("admin", &["delete", "nodes"]).await?, "the lab's own kubectl may not delete nodes");
    ensure!(may("proxy", &["watch", "endpointslices.discovery.k8s.io"]).await?, "kube-proxy may not watch endpoints");
    for user in ["proxy", "scheduler", "n1"] {
        ensure!(!may(user, &["list", "secrets"]).await?, "{user} may read all secrets");
        ensure!(!may(user, &["delete", "nodes"]).await?, "{user} may delete nodes");
    }
    // Node authorizer and NodeRestriction: a kubelet can change only its own node.
    let label =
        |node: &'static str| ["label", "node", node, "example.org/tried=yes", "--kubeconfig=/run/lab/pki/n1.conf"];
    site.kubectl(&label("n1")).await.context("n1's kubelet may label its own node")?;
    ensure!(site.kubectl(&label("n2")).await.is_err(), "n1's kubelet may label n2");
    let anonymous = ["curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", "https://192.168.0.1:10250/pods"];
    let answer = site.netns("c1").exec(&anonymous).await?;
    ensure!(answer == "401", "the kubelet answered an unknown client with {answer}");
    Ok(())
}
