//! The roles and admission policies of the chart, tested with the real token of a speaker's pod.

use std::collections::BTreeMap;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::header::WARNING;
use ironlb_api as api;
use ironlb_k8s::{Clients, Holder, Outcome, Scope, SpeakerLease, Stores, Writer};
use ironlb_model::{NodeName, ObjectPatch, ObjectRef, ResourceVersion, Settings, ShownNodes};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Pod, Secret, Service, ServiceAccount};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::client::Body;
use kube::{Api, Resource};
use serde_json::json;
use tokio::task::JoinSet;

use crate::{clients, create, eventually, shared};

/// No other test uses this namespace.
const NAMESPACE: &str = "chart";
const GROUP: &str = "network.kubesphere.io/v1alpha2";
/// The speaker under test runs on this node. It tries to write objects of the other node.
const OWN: &str = "chart-1";
const OTHER: &str = "chart-2";

/// Clients with the token that a speaker's pod on `node` has.
async fn speaker(admin: &Clients, node: &str) -> Result<Clients> {
    let pod = json!({"metadata": {"name": node},
                     "spec": {"nodeName": node, "serviceAccountName": "ironlb-speaker",
                              "containers": [{"name": "speaker", "image": "none"}]}});
    create(&Api::<Pod>::namespaced(admin.ordinary.clone(), NAMESPACE), pod).await?;
    token(&["--bound-object-kind=Pod", &format!("--bound-object-name={node}")]).await
}

/// Clients with a token of the speakers' ServiceAccount.
async fn token(more: &[&str]) -> Result<Clients> {
    let server = shared().await?;
    let command = [["--namespace", NAMESPACE, "create", "token", "ironlb-speaker"].as_slice(), more].concat();
    server.clients_of(server.kubeconfig_with_token(server.kubectl(&command)?.trim())?).await
}

/// The answer of the API server. Repeats the request if a busy server does not answer in time.
pub(crate) async fn answer(mut request: impl AsyncFnMut() -> Outcome) -> Outcome {
    loop {
        match request().await {
            Outcome::Unknown { .. } | Outcome::Unreachable { .. } => {}
            outcome => return outcome,
        }
    }
}

/// The message of the refusal. The error contains any other outcome.
async fn refusal(request: impl AsyncFnMut() -> Outcome) -> Result<String> {
    match answer(request).await {
        Outcome::Refused { code: 403, message } => Ok(message),
        other => anyhow::bail!("not refused: {other:?}"),
    }
}

#[tokio::test]
async fn speaker_writes_only_its_own_node_and_reads_the_secrets_for_bgp() -> Result<()> {
    let (server, admin) = (shared().await?, clients().await?);
    let client = &admin.ordinary;
    create(&Api::<Namespace>::all(client.clone()), json!({"metadata": {"name": NAMESPACE}})).await?;
    let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), NAMESPACE);
    create(&accounts, json!({"metadata": {"name": "ironlb-speaker"}})).await?;
    server.apply_chart(NAMESPACE, &["templates/speaker-rbac.yaml", "templates/speaker-own-node.yaml"])?;

    let speaker = speaker(&admin, OWN).await?;
    let writer = Writer::new(speaker.ordinary.clone());
    let (own, other): (NodeName, NodeName) = (OWN.into(), OTHER.into());

    // A new policy takes effect after a moment.
    let nothing = api::SpeakerStatus::default();
    let in_force = async {
        while !matches!(writer.apply_speaker(&other, &nothing).await, Outcome::Refused { .. }) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(crate::PATIENCE, in_force).await.context("the policy never takes effect")?;

    // The usual writes of a speaker.
    for outcome in [
        answer(async || writer.apply_speaker(&own, &nothing).await).await,
        answer(async || writer.apply_summary(&own, &Default::default()).await).await,
    ] {
        ensure!(!matches!(outcome, Outcome::Refused { .. } | Outcome::Gone), "{outcome:?}");
    }

    // The same writes for another node, and those that only the controller makes.
    let mut refusals = vec![
        (
            refusal(async || writer.apply_speaker(&other, &nothing).await).await?,
            format!("may only write Speaker {OWN}"),
        ),
        (
            refusal(async || writer.apply_summary(&other, &Default::default()).await).await?,
            format!("may only write SpeakerSummary {OWN}"),
        ),
    ];
    for (object, nodes) in [
        (ObjectRef::BgpConf(NAMESPACE.to_owned()), ShownNodes::Conf(Default::default())),
        (ObjectRef::BgpPeer(NAMESPACE.to_owned()), ShownNodes::Peer(Default::default())),
    ] {
        let patch = ObjectPatch { object, version: ResourceVersion(1), generation: 1, conditions: vec![], nodes };
        refusals.push((refusal(async || writer.patch_bgp_object(&patch).await).await?, "cannot patch".to_owned()));
    }
    // The real speaker does not correct metadata. An administrator may write it.
    let speakers: Api<api::Speaker> = Api::all(speaker.ordinary.clone());
    let owner = json!({"apiVersion": "v1", "kind": "Node", "name": "gone", "uid": "1"});
    for metadata in [
        json!({"labels": {"a": "b"}}),
        json!({"annotations": {"a": "b"}}),
        json!({"finalizers": ["example.org/a"]}),
        json!({"ownerReferences": [owner]}),
    ] {
        let patched = speakers.patch(OWN, &PatchParams::default(), &Patch::Merge(json!({"metadata": metadata}))).await;
        refusals.push((patched.err().context("a speaker writes metadata")?.to_string(), "only the status".to_owned()));
    }
    let label = Patch::Merge(json!({"metadata": {"labels": {"a": "b"}}}));
    Api::<api::Speaker>::all(client.clone()).patch(OWN, &PatchParams::default(), &label).await?;
    let outcome = answer(async || writer.apply_speaker(&own, &nothing).await).await;
    ensure!(matches!(outcome, Outcome::Written { .. }), "{outcome:?}");
    // The controllers' Lease is in the same namespace.
    let admins: Api<Lease> = Api::namespaced(client.clone(), NAMESPACE);
    let mut leader = create(&admins, json!({"metadata": {"name": "ironlb-controller"}, "spec": {}})).await?;
    leader.spec.get_or_insert_default().holder_identity = Some("a speaker".to_owned());
    let taken = Api::<Lease>::namespaced(speaker.ordinary.clone(), NAMESPACE)
        .replace("ironlb-controller", &kube::api::PostParams::default(), &leader)
        .await;
    let no_permission = "cannot update resource \"leases\"".to_owned();
    refusals.push((taken.err().context("a speaker takes the controllers' Lease")?.to_string(), no_permission));
    own_lease(&admin, &speaker).await?;
    let leases: Api<Lease> = Api::namespaced(speaker.ordinary.clone(), NAMESPACE);
    let only_lease = format!("may only write Lease ironlb-speaker-{OWN}");
    for (name, finalizers, want) in [
        ("ironlb-controller".to_owned(), None, only_lease.as_str()),
        (format!("ironlb-speaker-{OTHER}"), None, &only_lease),
        (format!("ironlb-speaker-{OWN}"), Some(["example.org/a"]), "may not have finalizers"),
    ] {
        let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "spec": {"holderIdentity": "x"},
                           "metadata": {"name": name, "finalizers": finalizers}});
        let applied = leases.patch(&name, &PatchParams::apply("test").force(), &Patch::Apply(lease)).await;
        refusals
            .push((applied.err().with_context(|| format!("a speaker writes {name}"))?.to_string(), want.to_owned()));
    }
    let generated = create(&leases, json!({"metadata": {"generateName": format!("ironlb-speaker-{OWN}")}})).await;
    refusals.push((format!("{:#}", generated.err().context("a speaker creates more Leases")?), only_lease));
    // A token without a pod has no node name.
    let unbound = Writer::new(token(&[]).await?.ordinary);
    let message = refusal(async || unbound.apply_speaker(&own, &nothing).await).await?;
    refusals.push((message, "use the token of a speaker's pod".to_owned()));
    for (said, want) in refusals {
        ensure!(said.contains(&want), "{said:?} does not say {want:?}");
    }

    secrets(&admin, &speaker).await
}

/// A speaker creates its Lease, and the speaker of the next pod takes it over.
async fn own_lease(admin: &Clients, speaker: &Clients) -> Result<()> {
    let leases: Api<Lease> = Api::namespaced(admin.ordinary.clone(), NAMESPACE);
    for pod in ["old", "new"] {
        let (namespace, owner) = (NAMESPACE.to_owned(), Some((pod.to_owned(), format!("uid-{pod}"))));
        let holder = Holder { namespace, node: OWN.into(), incarnation: pod.to_owned(), pod: owner };
        let mut tasks = JoinSet::new();
        let lease = SpeakerLease::start(speaker.ordinary.clone(), holder, || true, &mut tasks);
        lease.hold(true);
        let owned = async {
            loop {
                let lease = leases.get_opt(&format!("ironlb-speaker-{OWN}")).await?;
                let owners = lease.and_then(|lease| lease.metadata.owner_references).unwrap_or_default();
                if owners.iter().map(|owner| owner.name.as_str()).eq([pod]) {
                    return anyhow::Ok(());
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(crate::PATIENCE, owned).await.with_context(|| format!("pod {pod} has no Lease"))??;
    }
    Ok(())
}

/// A speaker reads only the Secret that the chart lists. The condition of a BgpPeer with another Secret names the chart
/// value to change.
async fn secrets(admin: &Clients, speaker: &Clients) -> Result<()> {
    let all: Api<Secret> = Api::namespaced(admin.ordinary.clone(), NAMESPACE);
    let readable: Api<Secret> = Api::namespaced(speaker.ordinary.clone(), NAMESPACE);
    for name in ["ironlb-bgp", "sh.helm.release.v1.ironlb.v1"] {
        create(&all, json!({"metadata": {"name": name}, "stringData": {"password": "one"}})).await?;
        ensure!(readable.get(name).await.is_ok() == (name == "ironlb-bgp"), "{name}");
    }
    ensure!(readable.list(&ListParams::default()).await.is_err(), "a speaker lists Secrets");

    let peers: Api<api::BgpPeer> = Api::all(admin.ordinary.clone());
    for name in ["ironlb-bgp", "mine"] {
        let spec =
            json!({"conf": {"neighborAddress": "192.0.2.1", "peerAs": 65001}, "passwordSecretRef": {"name": name}});
        let peer = json!({"apiVersion": GROUP, "kind": "BgpPeer", "metadata": {"name": format!("chart-{name}")}, "spec": spec});
        create(&peers, peer).await?;
    }
    let (mut tasks, settings) = (JoinSet::new(), Settings::default());
    let stores = Stores::start(speaker, NAMESPACE, Scope::speaker(), &mut tasks);
    eventually("a first snapshot", || stores.snapshot(&settings).is_some()).await?;
    eventually("the password", || stores.password("ironlb-bgp", "password").is_ok()).await?;
    let message = || stores.password("mine", "password").err().map_or_default(|error| error.to_string());
    eventually("the advice for the other Secret", || {
        message().contains("add mine to the chart value speaker.passwordSecrets")
    })
    .await?;
    for name in ["chart-ironlb-bgp", "chart-mine"] {
        peers.delete(name, &DeleteParams::default()).await?;
    }
    Ok(())
}

#[tokio::test]
async fn deletion_of_an_eip_in_use_succeeds_with_a_warning() -> Result<()> {
    let (server, admin) = (shared().await?, clients().await?);
    server.apply_chart("default", &["templates/eip-in-use.yaml"])?;
    let eips: Api<api::Eip> = Api::all(admin.ordinary.clone());

    let delete = async |used: &[&str]| -> Result<String> {
        let spec = json!({"address": "192.0.2.0/24"});
        create(&eips, json!({"apiVersion": GROUP, "kind": "Eip", "metadata": {"name": "in-use"}, "spec": spec}))
            .await?;
        let names: BTreeMap<&str, &str> = used.iter().map(|address| (*address, "default/web")).collect();
        let status = Patch::Merge(json!({"status": {"used": names, "usage": used.len()}}));
        eips.patch_status("in-use", &PatchParams::default(), &status).await?;
        // `Api` keeps no headers.
        let request = kube::core::Request::new(api::Eip::url_path(&(), None));
        let request = request.delete("in-use", &DeleteParams::default())?;
        let answer = admin.ordinary.send(request.map(Body::from)).await?;
        ensure!(answer.status().is_success(), "refused: {}", answer.status());
        Ok(answer.headers().get(WARNING).map_or("", |text| text.to_str().unwrap_or_default()).to_owned())
    };

    // A new policy takes effect after a moment.
    let mut one = String::new();
    for _ in 0..600 {
        one = delete(&["192.0.2.7"]).await?;
        if !one.is_empty() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    ensure!(one.ends_with("Services still use addresses from this Eip: 192.0.2.7\""), "{one}");

    let many = delete(&["192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4", "192.0.2.5"]).await?;
    ensure!(many.matches("192.0.2.").count() == 3 && many.ends_with(" and 2 more\""), "{many}");

    ensure!(delete(&[]).await?.is_empty(), "a warning for an Eip that no Service uses");
    Ok(())
}

/// The policy reads the Eips of all tests on the server, so no other test may use 198.18.0.0/16 or 2001:db8:18::/48.
#[tokio::test]
async fn new_external_ip_is_refused_only_if_an_eip_has_given_it_solely_to_other_namespaces() -> Result<()> {
    let (server, client) = (shared().await?, clients().await?.ordinary);
    for name in ["holder", "hold", "lister", "exempt"] {
        create(&Api::<Namespace>::all(client.clone()), json!({"metadata": {"name": name}})).await?;
    }
    let eips: Api<api::Eip> = Api::all(client.clone());
    let holders = json!({"198.18.2.10": "holder/a", "2001:db8:18::a": "holder/a",
                         "198.18.2.2": "holder/a;lister/b", "198.18.2.3": ""});
    for (name, spec, used) in [
        ("listed-plain", json!({"address": "198.18.2.0/24"}), holders),
        ("listed-shared", json!({"address": "198.18.3.1", "sharing": "Cluster"}), json!({"198.18.3.1": "holder/a"})),
        (
            "listed-node",
            json!({"address": "198.18.3.2", "allowNodeAddresses": true}),
            json!({"198.18.3.2": "holder/a"}),
        ),
        ("listed-unused", json!({"address": "198.18.3.3"}), json!(null)),
    ] {
        create(&eips, json!({"apiVersion": GROUP, "kind": "Eip", "metadata": {"name": name}, "spec": spec})).await?;
        eips.patch_status(name, &PatchParams::default(), &Patch::Merge(json!({"status": {"used": used}}))).await?;
    }
    let services = |namespace: &str| Api::<Service>::namespaced(client.clone(), namespace);
    let service = |name: &str, entries: &[&str]| {
        let spec = json!({"ports": [{"port": 80}], "externalIPs": entries});
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec})
    };
    create(&services("lister"), service("old", &["198.18.2.10"])).await?;
    // The message of the refusal, if there is one.
    let apply = async |namespace: &str, name: &str, entries: &[&str]| {
        let (options, object) = (PatchParams::apply("test").force().dry_run(), Patch::Apply(service(name, entries)));
        services(namespace).patch(name, &options, &object).await.err().map(|error| error.to_string())
    };

    server.apply_chart_with(
        "lister",
        &["templates/used-addresses.yaml"],
        &["externalIPsPolicy.namespaces={exempt}"],
    )?;
    let in_force = async {
        while apply("lister", "new", &["198.18.2.10"]).await.is_none() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(crate::PATIENCE, in_force).await.context("the policy never takes effect")?;

    for (namespace, name, entries) in [
        ("lister", "new", &["198.18.4.1", "198.18.2.10"][..]),
        ("lister", "new", &["2001:DB8:18:0::000A"]),
        ("lister", "old", &["198.18.2.10", "2001:db8:18::a"]),
        ("hold", "new", &["198.18.2.2"]),
    ] {
        let message = apply(namespace, name, entries).await.with_context(|| format!("{entries:?} is accepted"))?;
        ensure!(message.contains("annotation ironlb.io/addresses"), "{entries:?}: {message}");
    }
    // Newer API servers reject these spellings themselves.
    for entry in ["198.018.02.010", "::ffff:198.18.2.10", "0:0::FFFF:c612:20a", "2001:db8:18::0000a"] {
        ensure!(apply("lister", "new", &[entry]).await.is_some(), "{entry} is accepted");
    }
    for (why, namespace, name, entries) in [
        ("no entry", "lister", "new", &[][..]),
        ("the holder's namespace", "holder", "new", &["198.18.2.10", "2001:db8:18::a"]),
        ("one of the holders' namespaces", "lister", "new", &["198.18.2.2"]),
        ("an exempt namespace", "exempt", "new", &["198.18.2.10"]),
        ("free addresses", "lister", "new", &["198.18.2.100", "198.18.2.3", "2001:db8:18::a0", "198.18.3.3"]),
        ("sharing: Cluster", "lister", "new", &["198.18.3.1"]),
        ("allowNodeAddresses", "lister", "new", &["198.18.3.2"]),
        ("an existing entry, and one outside all Eips", "lister", "old", &["198.18.4.1", "198.18.2.10"]),
    ] {
        assert_eq!(apply(namespace, name, entries).await, None, "{why}");
    }
    Ok(())
}
