//! Prints facts about a failure.

use ironlb_lab::sandbox::SITE_DIRECTORY;

use crate::cluster::TestCluster;
use crate::release::NAMESPACE;

/// Prints the state of the site, the objects and logs of ironlb, and the objects in the scenario's namespace.
pub async fn print(cluster: &TestCluster, namespace: Option<&str>) {
    cluster.site.dump_logs().await;
    if cluster.site.check().is_err() {
        return;
    }
    cluster.site.print(&["get", "eips,speakers", "-o", "wide"]).await;
    if let Some(namespace) = namespace {
        cluster.site.print(&["get", "services", "-n", namespace, "-o", "yaml"]).await;
        cluster.site.print(&["get", "endpointslices", "-n", namespace]).await;
        cluster
            .site
            .print(&["get", "eips", "-l", &format!("{}={namespace}", crate::namespace::SCENARIO), "-o", "yaml"])
            .await;
    }
    cluster.site.print(&["get", "leases", "-n", NAMESPACE, "-o", "yaml"]).await;
    cluster.site.print(&["get", "speakers", "-o", "yaml"]).await;
    let pods = ["get", "pods", "-n", NAMESPACE, "-o", "name", "--request-timeout=5s"];
    for pod in cluster.site.kubectl(&pods).await.unwrap_or_default().lines() {
        cluster.site.dump_pod(NAMESPACE, pod).await;
    }
    for node in cluster.site.nodes() {
        let log = format!("{SITE_DIRECTORY}/logs/{}/kubelet.log", node.name());
        let text = std::fs::read(&log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        // klog marks errors with E at the start of the line.
        let errors: Vec<&str> = text.lines().filter(|line| line.starts_with('E')).collect();
        let last = errors.get(errors.len().saturating_sub(5)..).unwrap_or_default().join("\n");
        println!("--- errors of the kubelet of {}, the last\n{last}", node.name());
    }
    println!("--- measurements: {}", cluster.records().display());
}
