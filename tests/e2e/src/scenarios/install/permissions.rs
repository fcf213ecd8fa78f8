//! The permissions of ironlb's ServiceAccounts.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::cluster::TestCluster;
use crate::namespace::TestNamespace;
use crate::release::{self, NAMESPACE};
use crate::runner::Scenario;

/// Checked by the API server for a named account, and with the token of a speaker's pod.
pub const SCENARIO: Scenario = Scenario {
    name: "permissions",
    shows: "the controller's and the speakers' accounts have exactly the permissions in the table: no wildcard, no list of Secrets, no write of a Service by a speaker; a speaker's token writes only what belongs to its node, and the controller's token makes only the controller's changes",
    first_address: 199,
    run: |ns| Box::pin(run(ns)),
};

/// API group, resources, verbs, and names. Without names, the permission applies to all objects.
type Permission = (&'static str, &'static str, &'static str, &'static str);

const OURS: &str = "network.kubesphere.io";

/// Both detect a running OpenELB.
const BOTH: [Permission; 3] = [
    ("apps", "deployments", "get list watch", "openelb-controller openelb-manager"),
    ("apps", "daemonsets", "get list watch", "openelb-speaker openelb-keepalive-vip"),
    (
        "admissionregistration.k8s.io",
        "validatingwebhookconfigurations mutatingwebhookconfigurations",
        "get list",
        "openelb-admission",
    ),
];

const CONTROLLER: [Permission; 12] = [
    ("", "services namespaces nodes", "get list watch", ""),
    ("", "services/status", "patch", ""),
    (OURS, "eips bgpconfs bgppeers", "get list watch patch", ""),
    (OURS, "eips/status bgpconfs/status bgppeers/status", "patch", ""),
    ("ironlb.io", "speakers speakersummaries", "get list watch delete", ""),
    ("ironlb.io", "speakers/status speakersummaries/status", "patch", ""),
    ("events.k8s.io", "events", "create list", ""),
    // To detect other load balancers.
    ("apps", "daemonsets", "list", "speaker metallb-speaker kube-vip-ds kube-vip lbnodeagent cilium"),
    ("coordination.k8s.io", "leases", "list", "plndr-svcs-lock"),
    ("", "configmaps", "get", "cilium-config"),
    ("cilium.io", "ciliumloadbalancerippools", "list", ""),
    // For the commands by `kubectl exec`.
    ("discovery.k8s.io", "endpointslices", "list", ""),
];

const CONTROLLER_IN_ITS_NAMESPACE: [Permission; 8] = [
    ("", "secrets", "get create patch", "ironlb-hello-key"),
    ("", "configmaps", "patch", "ironlb-take-over"),
    ("coordination.k8s.io", "leases", "get watch update", "ironlb-controller"),
    ("coordination.k8s.io", "leases", "create list", ""),
    ("", "configmaps", "get", ""),
    // For the commands by `kubectl exec`.
    ("apps", "deployments", "get", "ironlb-controller"),
    ("apps", "daemonsets", "get", "ironlb-speaker"),
    ("", "pods", "list", ""),
];

const SPEAKER: [Permission; 5] = [
    ("", "services nodes", "get list watch", ""),
    ("discovery.k8s.io", "endpointslices", "get list watch", ""),
    (OURS, "eips bgpconfs bgppeers", "get list watch", ""),
    ("ironlb.io", "speakers speakersummaries", "get list watch create patch", ""),
    ("ironlb.io", "speakers/status speakersummaries/status", "patch", ""),
];

const SPEAKER_IN_ITS_NAMESPACE: [Permission; 3] = [
    ("coordination.k8s.io", "leases", "list create patch", ""),
    ("", "configmaps", "get", ""),
    ("", "secrets", "get", "ironlb-bgp ironlb-hello-key"),
];

/// The most important permissions, also checked with kubectl: component, namespace, verb, resource, and the expected
/// answer.
const QUESTIONS: [(&str, &str, &str, &str, bool); 10] = [
    ("controller", NAMESPACE, "patch", "services/status", true),
    ("controller", "default", "update", "services", false),
    ("controller", NAMESPACE, "get", "secrets", false),
    ("controller", NAMESPACE, "*", "*", false),
    ("speaker", "default", "patch", "services/status", false),
    ("speaker", "default", "patch", "services", false),
    ("speaker", NAMESPACE, "get", "secrets", false),
    ("speaker", NAMESPACE, "list", "secrets", false),
    ("speaker", "default", "get", "secrets", false),
    ("speaker", NAMESPACE, "*", "*", false),
];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    for (component, everywhere, at_home) in [
        ("controller", CONTROLLER.as_slice(), CONTROLLER_IN_ITS_NAMESPACE.as_slice()),
        ("speaker", SPEAKER.as_slice(), SPEAKER_IN_ITS_NAMESPACE.as_slice()),
    ] {
        for namespace in ["default", NAMESPACE] {
            let home = if namespace == NAMESPACE { at_home } else { &[] };
            let mut wanted: BTreeSet<String> =
                everywhere.iter().chain(&BOTH).chain(home).flat_map(|permission| each(*permission)).collect();
            // Every account of the cluster has these permissions.
            wanted.extend(permissions(cluster, &account("default", "default"), namespace).await?);
            let found = permissions(cluster, &account(NAMESPACE, &format!("ironlb-{component}")), namespace).await?;
            let (more, less) = (&found - &wanted, &wanted - &found);
            ensure!(
                more.is_empty() && less.is_empty(),
                "in {namespace} the {component} has the additional permissions {more:?} and lacks {less:?}"
            );
        }
    }
    for (component, namespace, verb, resource, may) in QUESTIONS {
        let user = format!("--as={}", account(NAMESPACE, &format!("ironlb-{component}")));
        let (kind, below) = resource.split_once('/').unwrap_or((resource, ""));
        let subresource = format!("--subresource={below}");
        // kubectl fails if the answer is no.
        let asked = ["--namespace", namespace, "auth", "can-i", verb, kind, &subresource, &user];
        let answer = cluster.site.kubectl(&asked).await;
        ensure!(answer.is_ok() == may, "may the {component} {verb} {resource} in {namespace}? {answer:?}");
    }
    controller_token_is_limited(cluster).await?;
    speaker_token_is_limited(ns).await
}

/// The installed release has the policy, whose rules `crates/k8s/tests/real/controller_token.rs` tests. All requests
/// are dry runs.
async fn controller_token_is_limited(cluster: &TestCluster) -> Result<()> {
    let user = format!("--as={}", account(NAMESPACE, "ironlb-controller"));
    // The garbage collector would delete an object with this owner.
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "1"});
    let patch = format!("--patch={}", json!({"metadata": {"ownerReferences": [owner]}}));
    for object in ["secret/ironlb-hello-key", "configmap/ironlb-take-over"] {
        let command = ["--namespace", NAMESPACE, &user, "patch", "--dry-run=server", "--type=merge", object, &patch];
        let answer = cluster.site.kubectl(&command).await.unwrap_or_else(|error| format!("{error:#}"));
        ensure!(answer.contains("denied request: the controller may"), "{object}: {answer}");
    }
    Ok(())
}

/// Tries to write objects of the speaker's own node and of another node. All requests are dry runs.
async fn speaker_token_is_limited(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let speaker = release::speaker_on(site.node(1)).await?;
    let token = format!("/proc/{}/root/var/run/secrets/kubernetes.io/serviceaccount/token", speaker.lab_pid);
    let token = fs::read_to_string(&token).with_context(|| token.clone())?;
    let config = ns.directory()?.join("speaker.json");
    fs::write(&config, ns.kubeconfig_of(&token).await?)?;
    let config_flag = format!("--kubeconfig={}", config.display());
    let ask = async |arguments: &[&str]| -> String {
        let command = [&[config_flag.as_str(), "--namespace", NAMESPACE], arguments].concat();
        site.kubectl(&command).await.unwrap_or_else(|error| format!("{error:#}"))
    };

    for (node, may) in [(site.node(1).name(), true), (site.node(2).name(), false)] {
        // A speaker may change no metadata.
        let label = json!({"metadata": {"labels": {"e2e.ironlb.io/tried": null}}}).to_string();
        for kind in ["speaker", "speakersummary"] {
            let answer = ask(&["patch", "--dry-run=server", "--type=merge", kind, node, "--patch", &label]).await;
            let want = if may { "patched" } else { "may only write" };
            ensure!(answer.contains(want), "of node {node}: {answer:?} lacks {want:?}");
        }
    }
    let helm = format!("sh.helm.release.v1.{}.v1", release::RELEASE);
    for (answer, want) in [
        (ask(&["get", "lease", release::LEADER]).await, "Forbidden"),
        (ask(&["get", "secret", &helm]).await, "Forbidden"),
        (ask(&["get", "secret", "ironlb-bgp"]).await, "not found"),
    ] {
        ensure!(answer.contains(want), "{answer:?} lacks {want:?}");
    }
    Ok(())
}

fn account(namespace: &str, name: &str) -> String {
    format!("system:serviceaccount:{namespace}:{name}")
}

/// Splits a row of the table into single permissions.
fn each((group, resources, verbs, names): Permission) -> Vec<String> {
    let words = |text: &str| -> Vec<String> { text.split(' ').map(str::to_owned).collect() };
    expand(&[group.to_owned()], &words(resources), &words(verbs), &words(names))
}

fn expand(groups: &[String], resources: &[String], verbs: &[String], names: &[String]) -> Vec<String> {
    let mut all = Vec::new();
    for (group, resource) in groups.iter().flat_map(|group| resources.iter().map(move |resource| (group, resource))) {
        for (verb, name) in verbs.iter().flat_map(|verb| names.iter().map(move |name| (verb, name))) {
            all.push([verb, group, resource, name].map(String::as_str).join(" "));
        }
    }
    all
}

/// All permissions of an account in a namespace, as the API server lists them for the account.
async fn permissions(cluster: &TestCluster, account: &str, namespace: &str) -> Result<BTreeSet<String>> {
    let review = json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview",
                        "spec": {"namespace": namespace}});
    let request = http::Request::post("/apis/authorization.k8s.io/v1/selfsubjectrulesreviews")
        .header("Content-Type", "application/json")
        .header("Impersonate-User", account)
        .body(serde_json::to_vec(&review)?)?;
    let answer: Value =
        cluster.site.client().request(request).await.with_context(|| format!("the permissions of {account}"))?;
    let rules = answer["status"]["resourceRules"].as_array().context("an answer without rules")?;
    let words = |rule: &Value, field: &str| -> Vec<String> {
        let list = rule[field].as_array().into_iter().flatten();
        list.filter_map(|word| word.as_str().map(str::to_owned)).collect()
    };
    let one = |rule: &Value| {
        let names = words(rule, "resourceNames");
        let names = if names.is_empty() { vec![String::new()] } else { names };
        expand(&words(rule, "apiGroups"), &words(rule, "resources"), &words(rule, "verbs"), &names)
    };
    Ok(rules.iter().flat_map(one).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_the_table_is_taken_apart() {
        assert_eq!(each(("", "a b/c", "get", "")), ["get  a ", "get  b/c "]);
        assert_eq!(each(("g", "a", "get list", "x y")), ["get g a x", "get g a y", "list g a x", "list g a y"]);
    }
}
