//! Objects of tenants, and OpenELB after the take-over. The tests run alone, because webhook configurations and
//! policies apply to a whole server.

use std::assert_matches;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use ironlb_k8s::read_once::{self, EndpointsOf};
use ironlb_k8s::{Outcome, Scope, Stores, TrustedNamespaces, Writer};
use ironlb_model::{ServicePatch, Settings, Snapshot};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::{Server, alone, eventually, with_crds};

fn apply(server: &Server, object: &Value) -> Result<()> {
    let file = server.directory().join("tenants.json");
    std::fs::write(&file, object.to_string())?;
    server.kubectl(&["create", "-f", file.to_str().context("a path that is not text")?]).map(drop)
}

/// A workload without pods that has the label of MetalLB.
fn workload(kind: &str, namespace: &str, name: &str) -> Value {
    let labels = json!({"app": "metallb"});
    let pod = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"namespace": namespace, "name": name, "labels": labels},
           "spec": {"selector": {"matchLabels": labels}, "template": pod}})
}

/// The first snapshot of a process that starts now in this namespace, and trusts no other.
async fn first_snapshot(server: &Server, namespace: &str, scope: Scope) -> Result<Snapshot> {
    let mut tasks = JoinSet::new();
    let stores = Stores::start(&server.clients().await?, namespace, scope, &mut tasks);
    let snapshot = || stores.snapshot(&Settings::default());
    eventually("a snapshot", || snapshot().is_some()).await.with_context(|| format!("{:?}", stores.awaited()))?;
    snapshot().context("a snapshot")
}

/// The snapshots of a new speaker, of the command line, and of a new controller.
async fn all_snapshots(server: &Server, namespace: &str) -> Result<[Snapshot; 3]> {
    let trusted = TrustedNamespaces { own: namespace.to_owned(), others: Vec::new() };
    let client = server.clients().await?.ordinary;
    let speaker = first_snapshot(server, namespace, Scope::speaker()).await?;
    let view = read_once::read_cluster(&client, &Settings::default(), &trusted, EndpointsOf::None).await;
    assert_eq!(view.missing, []);
    Ok([speaker, view.snapshot, first_snapshot(server, namespace, Scope::controller()).await?])
}

#[tokio::test]
async fn objects_of_a_tenant_are_no_sign_of_a_load_balancer() -> Result<()> {
    let server = alone().await?;
    with_crds(&server.clients().await?.ordinary).await?;
    for namespace in ["a-tenant", "with-tenants"] {
        server.kubectl(&["create", "namespace", namespace])?;
    }
    for (kind, names) in [
        ("Deployment", &["openelb-controller", "openelb-manager", "ironlb-controller"][..]),
        ("DaemonSet", &["openelb-speaker", "openelb-keepalive-vip", "speaker", "metallb-speaker", "lbnodeagent"]),
    ] {
        names.iter().try_for_each(|name| apply(&server, &workload(kind, "a-tenant", name)))?;
    }
    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
                       "metadata": {"namespace": "a-tenant", "name": "plndr-svcs-lock"},
                       "spec": {"renewTime": "2999-01-01T00:00:00.000000Z"}});
    apply(&server, &lease)?;
    // The API server accepts this time, and `ObjectMeta` does not.
    let entry = json!({"manager": "m", "operation": "Update", "apiVersion": "apps/v1", "time": "9999-12-31T23:59:59Z",
                       "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {"f:selector": {}}}});
    let patch = json!({"metadata": {"managedFields": [entry]}}).to_string();
    for object in ["daemonset/openelb-speaker", "daemonset/speaker", "deployment/ironlb-controller"] {
        let flags = ["--type=merge", "--output=json", "--show-managed-fields", "--patch", &patch];
        let stored = server.kubectl(&[["--namespace=a-tenant", "patch", object].as_slice(), &flags].concat())?;
        assert!(stored.contains("9999-12-31"), "{stored}");
    }
    for snapshot in all_snapshots(&server, "with-tenants").await? {
        assert!(snapshot.openelb.is_empty(), "{:?}", snapshot.openelb);
        assert!(snapshot.late_openelb.is_empty(), "{:?}", snapshot.late_openelb);
        assert!(snapshot.other_load_balancers.is_empty(), "{:?}", snapshot.other_load_balancers);
    }
    assert!(read_once::controller(&server.clients().await?.ordinary, None).await.is_ok_and(|found| found.is_none()));

    // The tenant's objects do not hide the real ones of the same name.
    apply(&server, &workload("DaemonSet", "with-tenants", "speaker"))?;
    let found = first_snapshot(&server, "with-tenants", Scope::controller()).await?.other_load_balancers;
    assert_eq!(found.iter().map(|other| other.object.as_str()).collect::<Vec<_>>(), ["DaemonSet with-tenants/speaker"]);
    apply(&server, &workload("Deployment", "with-tenants", "ironlb-controller"))?;
    server.apply_chart("with-tenants", &["templates/controller-rbac.yaml"])?;
    let controller =
        read_once::controller(&server.clients().await?.ordinary, None).await.map_err(|e| anyhow!(e.error))?;
    assert_eq!(controller.context("a controller")?.deployment, "with-tenants/ironlb-controller");
    Ok(())
}

/// The API server returns the bytes of `fieldsV1` as a tenant wrote them.
#[tokio::test]
async fn managed_fields_of_a_tenant_hide_no_object() -> Result<()> {
    let server = alone().await?;
    let client = server.clients().await?.ordinary;
    with_crds(&client).await?;
    server.kubectl(&["create", "namespace", "fields"])?;
    let deep = format!("{}{{}}{}", r#"{"f:a":"#.repeat(200), "}".repeat(200));
    let cases = [
        ("not-utf-8", &b"{\"f:\xff\xfe\":{}}"[..], "2026"),
        ("deep", deep.as_bytes(), "2026"),
        ("late", b"{\"f:a\":{}}", "9999"),
    ];
    let post = async |path: &str, mut object: Value, fields: &[u8], year: &str| {
        object["metadata"]["managedFields"] = json!([{
            "manager": "m", "operation": "Update", "apiVersion": object["apiVersion"], "subresource": "status",
            "time": format!("{year}-12-31T23:59:59Z"), "fieldsType": "FieldsV1", "fieldsV1": "HERE",
        }]);
        let text = object.to_string();
        let (before, after) = text.split_once("\"HERE\"").context("the place of the fields")?;
        let request = http::Request::post(path).header("Content-Type", "application/json");
        let answer = client.send(request.body([before.as_bytes(), fields, after.as_bytes()].concat().into())?).await?;
        anyhow::ensure!(answer.status().is_success(), "{path}: {}", answer.status());
        Ok(())
    };
    let mut tasks = JoinSet::new();
    let watching = Stores::start(&server.clients().await?, "none", Scope::controller(), &mut tasks);
    eventually("a snapshot", || watching.snapshot(&Settings::default()).is_some()).await?;
    for (name, fields, year) in cases {
        let service =
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"clusterIP": "None"}});
        post("/api/v1/namespaces/fields/services", service, fields, year).await?;
    }
    let openelb = workload("Deployment", "fields", "openelb-controller");
    post("/apis/apps/v1/namespaces/fields/deployments", openelb, cases[0].1, "2026").await?;

    let count = |snapshot: &Snapshot| snapshot.services.keys().filter(|id| id.namespace.as_str() == "fields").count();
    let [_, view, listed] = all_snapshots(&server, "none").await?;
    assert_eq!(count(&view), 3);
    assert_eq!(count(&listed), 3);
    eventually("the watch", || watching.snapshot(&Settings::default()).is_some_and(|seen| count(&seen) == 3)).await?;
    for service in listed.services.values().filter(|service| service.id.namespace.as_str() == "fields") {
        let patch = ServicePatch { id: service.id.clone(), ..crate::writes::nothing("", service.version) };
        let outcome = Writer::new(client.clone()).patch_service(&patch).await;
        assert_matches!(outcome, Outcome::Written { .. } | Outcome::Unchanged { .. }, "{}: {outcome:?}", service.id);
    }
    server.kubectl(&["--namespace=fields", "delete", "services,deployments", "--all"]).map(drop)
}

#[tokio::test]
async fn take_over_holds_for_new_processes_and_ends_with_the_installation() -> Result<()> {
    const NAMESPACE: &str = "take-over";
    let server = alone().await?;
    with_crds(&server.clients().await?.ordinary).await?;
    server.kubectl(&["create", "namespace", NAMESPACE])?;
    let install = || server.apply_chart(NAMESPACE, &["templates/take-over.yaml"]);
    let delete = |object| server.kubectl(&["--namespace", NAMESPACE, "delete", object]);
    let openelb = workload("Deployment", NAMESPACE, "openelb-controller");
    // For speaker, command line and controller: the number of objects that ironlb waits for, and that it only reports.
    let found =
        async || anyhow::Ok(all_snapshots(&server, NAMESPACE).await?.map(|s| (s.openelb.len(), s.late_openelb.len())));
    apply(&server, &openelb)?;
    install()?;
    assert_eq!(found().await?, [(1, 0); 3]);
    delete("deployment/openelb-controller")?;
    assert_eq!(found().await?, [(0, 0); 3]);

    apply(&server, &openelb)?;
    assert_eq!(found().await?, [(0, 0), (0, 1), (0, 1)]);
    install()?;
    assert_eq!(found().await?, [(0, 0), (0, 1), (0, 1)], "after an upgrade");

    delete("configmap/ironlb-take-over")?;
    install()?;
    assert_eq!(found().await?, [(1, 0); 3], "after the way back and a new installation");
    Ok(())
}

#[tokio::test]
async fn policy_refuses_new_external_ips_outside_the_listed_namespaces() -> Result<()> {
    let server = alone().await?;
    let create = |namespace: &str, name: &str, entries: Value| {
        let spec = json!({"ports": [{"port": 80}], "externalIPs": entries});
        let metadata = json!({"namespace": namespace, "name": name});
        apply(&server, &json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}))
    };
    let change = |name: &str, spec: Value| {
        let patch = json!({"spec": spec}).to_string();
        server.kubectl(&["--namespace=refused", "patch", "service", name, "--dry-run=server", "--patch", &patch])
    };
    for namespace in ["allowed", "refused"] {
        server.kubectl(&["create", "namespace", namespace])?;
    }
    create("refused", "old", json!(["192.0.2.1", "192.0.2.2"]))?;
    let values = ["externalIPsPolicy.enabled=true", "externalIPsPolicy.namespaces={allowed}"];
    server.apply_chart_with("default", &["templates/external-ips.yaml"], &values)?;
    let one_more = json!({"externalIPs": ["192.0.2.1", "192.0.2.3"]});
    eventually("the policy takes effect", || change("old", one_more.clone()).is_err()).await?;

    create("allowed", "new", json!(["192.0.2.3"]))?;
    create("refused", "plain", Value::Null)?;
    for spec in [json!({"selector": {"a": "b"}}), json!({"externalIPs": ["192.0.2.2"]}), json!({"externalIPs": null})] {
        change("old", spec)?;
    }
    for refused in [
        create("refused", "new", json!(["192.0.2.3"])).err(),
        change("old", one_more.clone()).err(),
        change("plain", one_more).err(),
    ] {
        let message = format!("{:#}", refused.context("not refused")?);
        assert!(message.contains("externalIPsPolicy.namespaces"), "{message}");
    }
    server.kubectl(&["delete", "validatingadmissionpolicybinding", "external-ips.ironlb.io"]).map(drop)
}

#[tokio::test]
async fn without_a_leader_the_command_line_finds_silent_speakers_itself() -> Result<()> {
    const NAMESPACE: &str = "with-leases";
    let server = alone().await?;
    let client = server.clients().await?.ordinary;
    with_crds(&client).await?;
    server.kubectl(&["create", "namespace", NAMESPACE])?;

    // The holder's clock is far behind. Only the time at which the API server stored the Lease counts.
    let lease = |name: &str, seconds: u16| {
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"namespace": NAMESPACE, "name": name},
               "spec": {"holderIdentity": "a", "leaseDurationSeconds": seconds, "renewTime": "2000-01-01T00:00:00.000000Z"}})
    };
    let nodes = ["lease-new", "lease-none", "lease-old"];
    for node in nodes {
        apply(&server, &json!({"apiVersion": "ironlb.io/v1alpha1", "kind": "Speaker", "metadata": {"name": node}}))?;
        let ready = r#"{"status": {"ready": true}}"#;
        server.kubectl(&["patch", "speaker", node, "--subresource=status", "--type=merge", "--patch", ready])?;
    }
    apply(&server, &lease("ironlb-speaker-lease-new", 3600))?;
    apply(&server, &lease("ironlb-speaker-lease-old", 1))?;
    // The server's times have whole seconds.
    tokio::time::sleep(Duration::from_secs(3)).await;

    let trusted = TrustedNamespaces { own: NAMESPACE.to_owned(), others: Vec::new() };
    let ready = async || {
        let view = read_once::read_cluster(&client, &Settings::default(), &trusted, EndpointsOf::None).await;
        nodes.map(|node| view.snapshot.has_speaker(&node.into()))
    };

    assert_eq!(ready().await, [true, false, false]);

    apply(&server, &lease("ironlb-controller", 3600))?;
    assert_eq!(ready().await, [true; 3], "the leader decides");

    server.kubectl(&[&["delete", "speaker"], &nodes[..]].concat()).map(drop)
}
