//! The commands of docs/install.md that remove ironlb. They are the first part of `plain-manifest`, because that
//! scenario needs a cluster without ironlb's CRDs and namespace.

use anyhow::{Result, ensure};
use ironlb_api::names::annotation;
use kube::ResourceExt;
use serde_json::json;

use crate::namespace::{TestNamespace, addresses};
use crate::page::Page;

/// The texts before the commands that use kubectl, in the order of the page.
const STEPS: [&str; 6] = [
    "Wait until ironlb's pods are gone",
    "Release the addresses",
    "Remove ironlb's conditions",
    "Remove ironlb's other objects",
    "Delete the CRDs",
    "Delete the namespace",
];

/// A Service of another load balancer. Its label and its annotation look like ironlb's, as in a copied manifest.
const THEIRS: &str = "apiVersion: v1
kind: Service
metadata:
  name: theirs
  labels: {eip.openelb.kubesphere.io/v1alpha2: copied}
  annotations: {ironlb.io/allocation: '{}'}
spec: {type: LoadBalancer, loadBalancerClass: example.org/lb, ports: [{port: 80}]}
";

/// The type of a condition that another controller writes.
const FOREIGN_CONDITION: &str = "example.org/Ready";

/// Uninstalls the release, and runs the cleanup twice. Fails if anything of ironlb remains, or if the cleanup changes
/// what others wrote.
pub(crate) async fn remove_everything(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (page, directory) = (Page::read("docs/install.md")?, ns.directory()?);
    let vip = create_services(ns).await?;
    site.kubectl(&["annotate", "nodes", "--all", "--overwrite", "ironlb.io/drain=false"]).await?;

    site.shell(&directory, page.shell_after("## Uninstall")?).await?;
    site.shell(&directory, page.shell_after(STEPS[0])?).await?;
    let (ours, theirs) = (ns.get_service("ours").await?, ns.get_service("theirs").await?);
    ensure!(addresses(&ours) == [vip], "the Service lost its address before the step that releases it");

    // The second round finds nothing to remove.
    for _ in 0..2 {
        for step in STEPS {
            site.shell(&directory, page.shell_after(step)?).await?;
        }
    }
    let on_node = page.shell_after("On each node, delete")?;
    for node in site.nodes() {
        let files = node.exec(&["sh", "-ec", &format!("test -d /run/ironlb\n{on_node}\nls /run")]).await?;
        ensure!(!files.contains("ironlb"), "files remain on {}: {files}", node.name());
    }

    ensure!(ns.get_service("theirs").await? == theirs, "the cleanup changed a Service of another class");
    let cleaned = ns.get_service("ours").await?;
    let mut of_user = ours.annotations().clone();
    of_user.remove(annotation::ALLOCATION);
    ensure!(*cleaned.annotations() == of_user && cleaned.spec == ours.spec, "{ours:?} became {cleaned:?}");
    ensure!(addresses(&cleaned).is_empty() && cleaned.labels().is_empty(), "address or label remain: {cleaned:?}");
    for name in ["ours", "pending"] {
        let types = ns.kubectl(&["get", "service", name, "--output=jsonpath={.status.conditions[*].type}"]).await?;
        ensure!(types.trim() == FOREIGN_CONDITION, "{name} has the conditions {types:?}");
    }
    no_object_remains(ns).await?;
    ns.kubectl(&["delete", "services", "ours", "pending", "theirs"]).await.map(drop)
}

/// Creates the Services `ours`, `pending` and `theirs`, each with a foreign condition. Returns the address of `ours`.
async fn create_services(ns: &TestNamespace<'_>) -> Result<String> {
    ns.eip(1).await?;
    ns.service("ours").await?;
    let vip = ns.address_of("ours").await?;
    ns.service("pending").await?;
    ns.condition("pending", ironlb_api::names::condition::ADDRESS_ASSIGNED, "False").await?;
    ns.apply(THEIRS).await?;

    let conditions = json!([{
        "type": FOREIGN_CONDITION, "status": "True", "reason": "Ready", "message": "",
        "lastTransitionTime": "2020-01-01T00:00:00Z",
    }]);
    let condition = json!({"status": {"conditions": conditions}});
    let address = json!({"status": {"conditions": conditions, "loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}}});
    for (name, patch) in [("ours", &condition), ("pending", &condition), ("theirs", &address)] {
        ns.kubectl(&["patch", "service", name, "--subresource=status", "--patch", &patch.to_string()]).await?;
    }
    Ok(vip.to_string())
}

/// Checks the cluster-wide objects. Those of the namespace and of the CRDs cannot outlive them.
async fn no_object_remains(ns: &TestNamespace<'_>) -> Result<()> {
    let kinds = "crds,namespaces,clusterroles,clusterrolebindings,validatingadmissionpolicies,\
                 validatingadmissionpolicybindings";
    let names = ns.kubectl(&["get", kinds, "--output=name"]).await?;
    let is_ours = |name: &&str| name.contains("ironlb") || name.ends_with(".network.kubesphere.io");
    let left: Vec<&str> = names.lines().filter(is_ours).collect();
    ensure!(left.is_empty(), "objects remain: {left:?}");

    let annotations = ns.kubectl(&["get", "nodes", "--output=jsonpath={.items[*].metadata.annotations}"]).await?;
    ensure!(!annotations.contains("\"ironlb.io/"), "annotations remain on Nodes: {annotations}");
    Ok(())
}
