//! The output for objects as the API server has them.

use std::sync::Arc;
use std::time::Duration;

use ironlb_diagnose::explain;
use ironlb_model::{Controller, Missing, Part, Settings, Snapshot};
use ironlb_testkit::ip;
use ironlb_translate as translate;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::*;

fn snapshot(manifests: &str) -> Snapshot {
    fn typed<T: DeserializeOwned>(object: Value) -> T {
        serde_json::from_value(object).unwrap_or_else(|error| panic!("{error}"))
    }
    let mut snapshot: Snapshot = Snapshot::default();
    for document in manifests.split("\n---\n") {
        let object: Value = serde_saphyr::from_str(document).unwrap_or_else(|error| panic!("{error}: {document}"));
        let mut issues = Vec::new();
        match object["kind"].as_str().unwrap_or_default() {
            "Service" => {
                let (service, problems) = translate::service(&typed(object));
                issues = problems;
                snapshot.services.insert(service.id.clone(), Arc::new(service));
            }
            "Eip" => {
                let (eip, problems) = translate::eip(&typed(object));
                issues = problems;
                snapshot.eips.insert(eip.name.clone(), Arc::new(eip));
            }
            "Namespace" => {
                let namespace = translate::namespace(&typed(object));
                snapshot.namespaces.insert(namespace.name.clone(), Arc::new(namespace));
            }
            "Node" => {
                let (node, _) = translate::node(&typed(object));
                snapshot.nodes.insert(node.name.clone(), Arc::new(node));
            }
            "Speaker" => {
                let (speaker, _) = translate::speaker(&typed(object));
                snapshot.speakers.insert(speaker.node.clone(), Arc::new(speaker));
            }
            "BgpPeer" => {
                let (peer, _) = translate::bgp_peer(&typed(object));
                snapshot.bgp_peers.insert(peer.name.clone(), Arc::new(peer));
            }
            "BgpConf" => {
                let (conf, _) = translate::bgp_conf(&typed(object));
                snapshot.bgp_confs.insert(conf.name.clone(), Arc::new(conf));
            }
            "EndpointSlice" => {
                let slice = translate::endpoint_slice(&typed(object)).expect("of a Service");
                let merged = translate::merge([&slice].into_iter());
                snapshot.endpoints.insert(slice.service, Arc::new(merged));
            }
            other => panic!("{other} is not used here"),
        }
        snapshot.issues.extend(issues);
    }
    snapshot
}

fn running() -> Running {
    Running {
        settings: Settings::default(),
        source: "from Deployment ironlb-system/ironlb-controller".to_owned(),
        controller: Some(Controller {
            deployment: "ironlb-system/ironlb-controller".to_owned(),
            arguments: Vec::new(),
            wanted: 2,
            ready: 2,
        }),
        missing: None,
    }
}

/// The page of Service shop/web among these objects.
fn page(snapshot: &Snapshot) -> String {
    page_with(snapshot, &running(), &[])
}

fn page_with(snapshot: &Snapshot, running: &Running, missing: &[Missing]) -> String {
    let explanation = explain(snapshot, &ServiceId::new("shop", "web")).expect("the Service is there");
    text::render(&Page { explanation: &explanation, running, leader: None, missing }).to_string()
}

/// Service shop/web with further metadata, spec and status, each in flow style.
fn web(annotations: &str, spec: &str, status: &str) -> String {
    service("shop", "web", annotations, spec, status)
}

fn service(namespace: &str, name: &str, annotations: &str, spec: &str, status: &str) -> String {
    let opt_in = "lb.kubesphere.io/v1alpha1: openelb";
    format!(
        "{{kind: Service, metadata: {{namespace: {namespace}, name: {name}, resourceVersion: '1', annotations: {{{opt_in}{annotations}}}}}, \
         spec: {{type: LoadBalancer, ipFamilies: [IPv4], ports: [{{port: 80}}]{spec}}}, status: {{{status}}}}}"
    )
}

fn eip(name: &str, address: &str, more: &str) -> String {
    format!(
        "{{kind: Eip, apiVersion: network.kubesphere.io/v1alpha2, metadata: {{name: {name}}}, spec: {{address: '{address}', protocol: layer2{more}}}}}"
    )
}

fn default_eip(name: &str, address: &str) -> String {
    format!(
        "{{kind: Eip, apiVersion: network.kubesphere.io/v1alpha2, metadata: {{name: {name}, annotations: \
         {{eip.openelb.kubesphere.io/is-default-eip: 'true'}}}}, spec: {{address: '{address}', protocol: layer2}}}}"
    )
}

fn node(name: &str) -> String {
    format!("{{kind: Node, metadata: {{name: {name}}}, status: {{conditions: [{{type: Ready, status: 'True'}}]}}}}")
}

fn speaker(node: &str, owned: &str, withheld: &str) -> String {
    format!(
        "{{kind: Speaker, apiVersion: ironlb.io/v1alpha1, metadata: {{name: {node}}}, spec: {{}}, status: {{ready: true, layer2: \
         {{ownedCount: 1, owned: [{owned}]}}, withheld: [{withheld}]}}}}"
    )
}

fn slice(endpoints: &str) -> String {
    format!(
        "{{kind: EndpointSlice, metadata: {{namespace: shop, name: web-1, labels: {{kubernetes.io/service-name: web}}}}, addressType: \
         IPv4, endpoints: [{endpoints}]}}"
    )
}

fn objects(objects: &[String]) -> Snapshot {
    snapshot(&objects.join("\n---\n"))
}

const HELD: &str = "loadBalancer: {ingress: [{ip: 10.0.0.1}]}, conditions: [{type: ironlb.io/AddressAssigned, status: 'True', reason: \
                    Assigned, message: 10.0.0.1 from Eip pool, lastTransitionTime: '2026-01-02T03:04:05Z'}]";

#[test]
fn served_and_announced() {
    let owned = "{vip: 10.0.0.1, interface: eth0, since: '2026-01-02T03:04:05Z', cause: node n3 stopped responding}";
    let answers = speaker("n1", owned, "");
    let elsewhere = "{vip: 10.0.0.1, reason: OtherNodePreferred, message: node n1 owns it}";
    let cluster = objects(&[
        web("", "", HELD),
        default_eip("pool", "10.0.0.1-10.0.0.9"),
        node("n1"),
        node("n2"),
        answers,
        speaker("n2", "", elsewhere),
        slice("{addresses: [172.16.0.7], nodeName: n2, conditions: {ready: true}}"),
    ]);
    insta::assert_snapshot!(page(&cluster));
}

#[test]
fn class_of_tailscale_is_not_offered_to_ironlb() {
    let page = page(&objects(&[web("", ", loadBalancerClass: tailscale", "")]));

    assert!(page.contains("Tailscale operator"), "{page}");
    assert!(!page.contains("to let ironlb serve it"), "{page}");
}

#[test]
fn service_that_the_leader_finds_no_free_address_for_shows_its_condition() {
    let status = "conditions: [{type: ironlb.io/AddressAssigned, status: 'False', reason: NoFreeAddress, \
                  message: from the leader, lastTransitionTime: '2026-01-02T03:04:05Z'}]";

    let page = page(&objects(&[web("", "", status), default_eip("pool", "10.0.0.1")]));

    assert!(page.contains("NoFreeAddress: from the leader"), "{page}");
    assert!(!page.contains("written"), "{page}");
}

#[test]
fn held_and_not_announced() {
    let why = "{vip: 10.0.0.1, reason: NoEndpoints, message: no endpoint of Service shop/web can take a connection; check that its pods \
               are ready}";
    let slice = slice("{addresses: [172.16.0.7], nodeName: n1, conditions: {ready: false}}");
    let cluster =
        objects(&[web("", "", HELD), default_eip("pool", "10.0.0.1"), node("n1"), speaker("n1", "", why), slice]);
    insta::assert_snapshot!(page(&cluster));
}

/// Three nodes and two leaves: one node advertises, one has lost its sessions, one has no endpoint of a Service with
/// policy Local.
fn with_bgp() -> Snapshot {
    const UP: &str = "state: ESTABLISHED, families: [{family: ipv4-unicast}]";
    let pool = eip("pool", "10.0.0.1-10.0.0.9", ", bgp: {peers: [leaf1, leaf2]}").replace("layer2", "bgp");
    let sessions =
        |leaf2: &str| format!("sessions: [{{peer: leaf1, {UP}}}, {{peer: leaf2, {leaf2}}}, {{peer: spare, {UP}}}]");
    let speaker = |node: &str, bgp: &str| {
        format!(
            "{{kind: Speaker, apiVersion: ironlb.io/v1alpha1, metadata: {{name: {node}}}, spec: {{}}, status: {{ready: true, bgp: {{{bgp}}}}}}}"
        )
    };
    let up = sessions(UP);
    let down = "sessions: [{peer: leaf1, state: ACTIVE, lastError: connection refused}, {peer: leaf2, state: CONNECT}]";
    objects(&[
        web(", eip.openelb.kubesphere.io/v1alpha2: pool", ", externalTrafficPolicy: Local", HELD),
        pool,
        node("n1"),
        node("n2"),
        node("n3"),
        node("n4"),
        speaker("n1", &format!("{up}, advertisedCount: 1, advertised: [10.0.0.1]")),
        speaker("n2", down),
        speaker("n3", &sessions("state: ACTIVE")),
        slice(
            "{addresses: [172.16.0.7], nodeName: n1, conditions: {ready: true}}, \
             {addresses: [172.16.0.8], nodeName: n2, conditions: {ready: true}}",
        ),
    ])
}

#[test]
fn advertised_by_some_nodes() {
    insta::assert_snapshot!(page(&with_bgp()));
}

#[test]
fn node_in_maintenance_that_still_announces_is_the_next_step() {
    let owner = speaker("n1", "{vip: 10.0.0.1, interface: eth0}", "");
    let layer2 = objects(&[
        web("", "", HELD),
        default_eip("pool", "10.0.0.1"),
        node("n1"),
        owner,
        node("n2"),
        speaker("n2", "", ""),
    ]);
    let annotate = "kubectl annotate node n1 ironlb.io/drain=true";
    for (mut cluster, name, drain, want) in [
        (layer2, "n1", None, Some(annotate)),
        (with_bgp(), "n1", None, Some(annotate)),
        (with_bgp(), "n1", Some(ironlb_model::DrainCause::Annotation), Some("so check on the router")),
        (with_bgp(), "n3", None, None),
    ] {
        let node = Arc::make_mut(cluster.nodes.get_mut(&name.into()).unwrap());
        (node.cordoned, node.drain) = (true, drain);
        let text = page(&cluster);
        assert_eq!(text.contains("RebootNotSafe: node "), want.is_some(), "{text}");
        assert!(want.is_none_or(|want| text.contains(want)), "{text}");
    }
}

#[test]
fn each_bgp_peer_has_its_result_and_a_missing_route_is_the_next_step() {
    const API: &str = "apiVersion: network.kubesphere.io/v1alpha2";
    let peer = |name: &str, more: &str| {
        format!(
            "{{kind: BgpPeer, {API}, metadata: {{name: {name}}}, spec: {{conf: {{peerAs: 1, neighborAddress: 192.0.2.1{more}}}}}}}"
        )
    };
    let up = |peer: &str, family: &str| {
        format!("{{peer: {peer}, state: ESTABLISHED, families: [{{family: {family}-unicast}}]}}")
    };
    let speaker = |node: &str, advertised: &str, sessions: &[String]| {
        format!(
            "{{kind: Speaker, apiVersion: ironlb.io/v1alpha1, metadata: {{name: {node}}}, spec: {{}}, status: {{ready: true, bgp: \
             {{advertised: [{advertised}], sessions: [{}]}}}}}}",
            sessions.join(", ")
        )
    };
    let pool =
        eip("pool", "10.0.0.1", ", bgp: {peers: [a, b, typo, disabled, down, six, idle]}").replace("layer2", "bgp");
    let mut all = vec![web("", "", HELD), pool, node("n1"), node("n2"), peer("disabled", ", adminDown: true")];
    all.extend(["a", "b", "unnamed", "down", "six", "idle"].map(|name| peer(name, "")));
    all.push(speaker("n1", "10.0.0.1", &[up("a", "ipv4"), up("b", "ipv4"), up("unnamed", "ipv4"), up("six", "ipv6")]));
    all.push(speaker("n2", "", &[up("a", "ipv4"), up("idle", "ipv4"), "{peer: down, state: ACTIVE}".to_owned()]));

    let text = page(&objects(&all));
    for line in [
        "to a, b: sent by n1\n",
        "to unnamed: not sent, because the Eip names only other peers",
        "to typo: not sent, because no BgpPeer has this name",
        "to disabled: not sent, because the BgpPeer has spec.conf.adminDown",
        "to down: not sent, because no node has a session with it",
        "to six: not sent, because no session carries IPv4",
        "to idle: not sent, because the nodes with a session do not advertise the address",
        "fix the causes under \"BGP peers\" to send the route to disabled, down, idle",
    ] {
        assert!(text.contains(line), "{line}\n{text}");
    }

    let aggregated: Vec<String> = all
        .iter()
        .map(|one| {
            one.replace(
                "10.0.0.1', protocol: bgp, bgp: {",
                "10.0.0.0/24', protocol: bgp, bgp: {aggregationLength: 24, ",
            )
        })
        .collect();
    let text = page(&objects(&aggregated));
    assert!(text.contains("to idle: not sent itself, but an aggregate may cover it"), "{text}");

    all.push(format!("{{kind: BgpConf, {API}, metadata: {{name: default}}, spec: {{as: 2, policy: p}}}}"));
    let text = page(&objects(&all));
    assert!(
        text.contains("sent by n1, unless the policy rejects the route; see `ironlb bgp routes 10.0.0.1`"),
        "{text}"
    );

    all.retain(|object| !object.contains("kind: BgpPeer"));
    assert!(!page(&objects(&all)).contains("BGP peers"), "a reader without access to BgpPeers");
}

#[test]
fn of_many_nodes_the_first_are_listed_and_the_rest_counted() {
    let mut cluster = with_bgp();
    for n in 0..25 {
        let name = format!("m{n:02}");
        let (like, report) = (&cluster.nodes[&"n1".into()], &cluster.speakers[&"n1".into()]);
        let (mut like, mut report) = ((**like).clone(), (**report).clone());
        (like.name, report.node) = (name.as_str().into(), name.as_str().into());
        if n >= 13 {
            report.bgp.advertised.clear();
            report.bgp.established.clear();
        }
        cluster.nodes.insert(like.name.clone(), Arc::new(like));
        cluster.speakers.insert(report.node.clone(), Arc::new(report));
    }

    let text = page(&cluster);

    assert!(
        text.contains(
            "10.0.0.1 announced by node m09, to BgpPeers leaf1, leaf2\n  10.0.0.1 announced by 4 more nodes\n"
        ),
        "{text}"
    );
    // Twelve without endpoints, and three of before.
    assert!(text.contains("10.0.0.1 not announced by 5 more nodes\n"), "{text}");
}

#[test]
fn no_eip_offers_itself() {
    let cluster = objects(&[
        web("", "", ""),
        eip("elsewhere", "10.0.0.0/24", ", namespaces: [other]"),
        eip("labeled", "10.0.1.0/24", ", serviceSelector: {matchLabels: {tier: edge}}"),
        eip("quiet", "10.0.3.0/24", ", autoAssign: false"),
    ]);
    insta::assert_snapshot!(page(&cluster));
}

#[test]
fn every_eip_in_question_refuses() {
    let other = service("shop", "older", "", "", "loadBalancer: {ingress: [{ip: 10.0.0.1}]}");
    let cluster = objects(&[
        web("", "", ""),
        other,
        eip("full", "10.0.0.1", ", namespaces: [shop]"),
        eip("paused", "10.0.1.0/24", ", namespaces: [shop], disable: true"),
        eip("six", "fd00::/120", ", namespaces: [shop]"),
        default_eip("spare", "10.0.9.0/24"),
    ]);
    insta::assert_snapshot!(page(&cluster));
}

#[test]
fn an_address_is_due() {
    let stopped = Running { controller: Some(Controller { ready: 0, ..running().controller.unwrap() }), ..running() };
    let cluster = objects(&[
        web("", "", ""),
        eip("bound", "10.0.1.0/24", ", namespaces: [shop]"),
        default_eip("pool", "10.0.0.0/24"),
    ]);
    insta::assert_snapshot!(page_with(&cluster, &stopped, &[]));
}

#[test]
fn the_named_eip_is_missing() {
    let named = ", eip.openelb.kubesphere.io/v1alpha2: typo";
    insta::assert_snapshot!(page(&objects(&[web(named, "", ""), default_eip("pool", "10.0.0.0/24")])));
}

#[test]
fn the_requested_address_is_taken() {
    let holder = service("shop", "holder", "", "", HELD);
    let requesting = web("", ", loadBalancerIP: 10.0.0.1", "");
    insta::assert_snapshot!(page(&objects(&[
        requesting,
        holder,
        eip("pool", "10.0.0.0/24", ""),
        eip("twice", "10.0.0.1", "")
    ])));
}

/// The condition does not name a Service of another namespace. A user of `explain` may read all Services, so `explain`
/// names it.
#[test]
fn the_holder_in_another_namespace_is_named_here() {
    let holder = service("elsewhere", "holder", "", "", HELD);
    let requesting = web("", ", loadBalancerIP: 10.0.0.1", "");
    let text = page(&objects(&[requesting, holder, eip("pool", "10.0.0.0/24", "")]));
    assert!(text.contains("(the other Service is elsewhere/holder)"), "{text}");
}

#[test]
fn port_of_a_clash_with_another_namespace_is_named_only_here() {
    let holder = service("elsewhere", "holder", ", ironlb.io/sharing-key: k", "", HELD);
    for (spec, status) in [(", loadBalancerIP: 10.0.0.1", ""), ("", ""), ("", HELD)] {
        let clashing = web(", ironlb.io/sharing-key: k", spec, status);
        let cluster = objects(&[clashing, holder.clone(), eip("pool", "10.0.0.1", ", sharing: Cluster")]);

        let text = page(&cluster);

        assert!(text.contains("(the other Service is elsewhere/holder, and both use port 80/TCP)"), "{text}");
        let conditions = explain(&cluster, &ServiceId::new("shop", "web")).unwrap().conditions;
        assert!(conditions.iter().all(|condition| !condition.message.contains("80/TCP")), "{conditions:?}");
    }
}

#[test]
fn the_old_address_stays_if_the_requested_one_is_not_given() {
    let requesting = web(", eip.openelb.kubesphere.io/v1alpha1: 192.0.2.1", "", HELD);
    insta::assert_snapshot!(page(&objects(&[requesting, default_eip("pool", "10.0.0.0/24")])));
}

#[test]
fn an_address_is_shared() {
    let first = service("shop", "dns", "", ", externalTrafficPolicy: Cluster, loadBalancerIP: 10.0.0.1", HELD);
    let second = web("", ", loadBalancerIP: 10.0.0.1, ports: [{port: 53}]", "").replace("ports: [{port: 80}], ", "");
    insta::assert_snapshot!(page(&objects(&[first, second, eip("pool", "10.0.0.0/24", "")])));
}

#[test]
fn the_second_family_is_missing() {
    let dual =
        web("", "", HELD).replace("ipFamilies: [IPv4]", "ipFamilies: [IPv4, IPv6], ipFamilyPolicy: PreferDualStack");
    insta::assert_snapshot!(page(&objects(&[dual, default_eip("pool", "10.0.0.0/24")])));
}

#[test]
fn it_is_of_another_class() {
    let other =
        web("", ", loadBalancerClass: cloud.example/lb", "loadBalancer: {ingress: [{hostname: lb.example.org}]}");
    insta::assert_snapshot!(page(&objects(&[other, default_eip("pool", "10.0.0.0/24")])));
}

#[test]
fn it_did_not_opt_in() {
    let plain = web("", "", "").replace("lb.kubesphere.io/v1alpha1: openelb", "");
    let mut cluster = objects(&[plain, default_eip("pool", "10.0.0.0/24")]);
    cluster.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
    let running = Running { settings: cluster.settings.clone(), ..running() };
    insta::assert_snapshot!(page_with(&cluster, &running, &[]));
}

#[test]
fn the_requested_address_and_an_eip_cannot_be_read() {
    let requesting = web("", ", loadBalancerIP: 10.0.0.300", "");
    insta::assert_snapshot!(page(&objects(&[requesting, default_eip("pool", "10.0.0.9-10.0.0.1")])));
}

#[test]
fn its_status_was_lost() {
    let lost = web(r#", ironlb.io/allocation: '{"addresses": [{"ip": "10.0.0.7"}]}'"#, "", "");
    insta::assert_snapshot!(page(&objects(&[lost, default_eip("pool", "10.0.0.0/24")])));
}

#[test]
fn another_host_claims_its_address() {
    let conflict = "{type: AddressConflict, status: 'True', reason: AddressConflict, message: '', lastTransitionTime: '1970-01-01T00:00:00Z'}";
    let pool = default_eip("pool", "10.0.0.0/24")
        .replace("layer2}", &format!("layer2}}, status: {{conditions: [{conflict}]}}"));
    let heard = "{vip: 10.0.0.1, mac: '02:00:00:00:00:ee', lastSeen: '1970-01-01T00:01:00Z'}";
    let speaker =
        speaker("n1", "{vip: 10.0.0.1, interface: eth0}", "").replace("withheld: []", &format!("conflicts: [{heard}]"));
    insta::assert_snapshot!(page(&objects(&[web("", "", HELD), pool, node("n1"), speaker])));
}

#[test]
fn openelb_still_runs() {
    let mut cluster = objects(&[web("", "", HELD), default_eip("pool", "10.0.0.0/24")]);
    cluster.openelb.push("Deployment openelb-system/openelb-controller".to_owned());
    insta::assert_snapshot!(page(&cluster));
}

fn condition(kind: &str, status: &str, reason: &str, message: &str) -> String {
    format!(
        "{{type: ironlb.io/{kind}, status: '{status}', reason: {reason}, message: '{message}', \
         lastTransitionTime: '2026-01-02T03:04:05Z'}}"
    )
}

/// The page for a user who may read only the objects of the namespace.
fn page_for_member(cluster: &Snapshot) -> String {
    let missing = |part: Part| Missing {
        part,
        error: "refused (403): forbidden".to_owned(),
        is_forbidden: true,
        is_not_found: false,
    };
    let own = Snapshot { services: cluster.services.clone(), ..Snapshot::default() };
    let running = Running { controller: None, missing: Some(missing(Part::Controller)), ..running() };
    let hidden = [Part::Services, Part::Eips, Part::Nodes, Part::Speakers, Part::Controller].map(missing);
    page_with(&own, &running, &hidden)
}

#[test]
fn parts_that_may_not_be_read_are_left_out() {
    let announced = condition("Announced", "True", "Layer2", "node n1 answers on eth0");
    let status = HELD.replace("conditions: [", &format!("conditions: [{announced}, "));
    insta::assert_snapshot!(page_for_member(&objects(&[web("", "", &status)])));
}

#[test]
fn next_step_of_a_member_is_in_the_conditions() {
    let refused = format!("conditions: [{}]", condition("AddressAssigned", "False", "QuotaExceeded", "delete one"));
    let silent = condition("Announced", "False", "NoEndpoints", "check the pods");
    let silent = HELD.replace("conditions: [", &format!("conditions: [{silent}, "));
    let half = HELD.replace("10.0.0.1 from Eip pool", "'10.0.0.1 from Eip pool; no IPv6 address: the pool is full'");
    for (spec, status, step) in [
        ("", refused.as_str(), "QuotaExceeded: delete one"),
        (", loadBalancerClass: set.in/the-chart", &refused, "QuotaExceeded: delete one"),
        ("", &silent, "NoEndpoints: check the pods"),
        (", loadBalancerClass: set.in/the-chart", &silent, "NoEndpoints: check the pods"),
        ("", &half, "no IPv6 address: the pool is full"),
        ("", "", "ironlb has written no condition"),
        (", loadBalancerClass: set.in/the-chart", "", "ironlb has written no condition"),
    ] {
        let text = page_for_member(&objects(&[web("", spec, status)]));

        assert!(text.contains(&format!("Next\n  {step}")), "{text}");
        assert_eq!(text.matches("permission").count(), 1, "{text}");
    }
}

fn parsed(line: &str) -> Result<Query, String> {
    use clap::Parser;
    let line = format!("ironlb explain {line}");
    let crate::Command::Explain(args) = crate::Cli::parse_from(line.split(' ')).command else {
        panic!("{line} is another command");
    };
    query(&args, "default").map_err(|error| error.to_string())
}

#[test]
fn address_is_an_ip_address_without_a_port() {
    assert_eq!(parsed("address FD00:0::1"), Ok(Query::Address(ip("fd00::1"))));
    for bare in ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.1 -o yaml"] {
        assert_eq!(parsed(bare), Ok(Query::Address(ip("10.0.0.1"))), "{bare}");
    }
    for wrong in ["address 10.0.0.1:80", "10.0.0.1:80", "10.0.0.1/32", "fd00::/64"] {
        assert!(parsed(wrong).unwrap_err().contains("without a port"), "{wrong}");
    }
}

#[test]
fn address_leads_to_each_of_its_services() {
    let found = services_with(ip("10.0.0.1"), &with_shared_address());

    assert_eq!(found, ["other", "web"].map(|name| ServiceId::new("shop", name)));
}

#[test]
fn address_in_no_status_leads_to_the_service_that_asks_for_it() {
    for field in [", loadBalancerIP: 10.0.0.1", ", externalIPs: [10.0.0.1]"] {
        let found = services_with(ip("10.0.0.1"), &objects(&[web("", field, "")]));

        assert_eq!(found, [ServiceId::new("shop", "web")], "{field}");
    }
}

#[test]
fn unused_address_leads_to_its_eip_or_to_none() {
    for (address, wanted) in [("10.0.0.2", "is in Eip pool"), ("10.0.0.3", "No Eip has 10.0.0.3")] {
        let text = unused_address(ip(address), &with_shared_address(), &[]).unwrap().to_string();

        assert!(text.contains(wanted), "{text}");
    }
}

#[test]
fn address_is_not_called_unused_if_a_list_is_missing() {
    for part in [Part::Services, Part::Eips] {
        let missing = Missing { part, error: String::new(), is_forbidden: true, is_not_found: false };

        assert!(unused_address(ip("10.0.0.1"), &Snapshot::default(), &[missing]).is_err(), "{part:?}");
    }
}

#[test]
fn the_namespace_is_in_the_name_or_in_a_flag() {
    let given = |line: &str| -> Result<String, String> {
        let Query::Service(id) = parsed(line)? else { panic!("{line} names no Service") };
        Ok(id.to_string())
    };

    assert_eq!(given("service shop/web"), Ok("shop/web".to_owned()));
    assert_eq!(given("svc/web"), Ok("default/web".to_owned()));
    assert_eq!(given("-n shop service/web"), Ok("shop/web".to_owned()));

    assert_eq!(given("web"), Ok("default/web".to_owned()));
    assert_eq!(given("web -n shop"), Ok("shop/web".to_owned()));
    assert_eq!(given("shop/web"), Ok("shop/web".to_owned()));
    assert_eq!(given("1st-team/web"), Ok("1st-team/web".to_owned()));

    for line in ["pod web", "svc", "svc/web other"] {
        assert!(given(line).is_err_and(|message| message.contains("svc/NAME")), "{line}");
    }

    assert_eq!(given("service web"), Ok("default/web".to_owned()));
    assert_eq!(given("service web -n shop"), Ok("shop/web".to_owned()));
    assert_eq!(given("service shop/web --namespace shop"), Ok("shop/web".to_owned()));

    assert!(given("service shop/web -n other").is_err_and(|message| message.contains("not in namespace other")));
    assert!(given("service shop/web/8080").is_err_and(|message| message.contains("NAMESPACE/NAME")));
}

#[test]
fn the_error_for_a_missing_service_names_similar_services() {
    let id = ServiceId::new("shop", "wbe");
    let message = nothing_to_explain(&id, &objects(&[web("", "", "")]), &[]);
    assert_eq!(message, "there is no Service shop/wbe; similar LoadBalancer Services: shop/web");
    let missing =
        |is_forbidden| Missing { part: Part::Services, error: "why".to_owned(), is_forbidden, is_not_found: false };
    let message = nothing_to_explain(&id, &Snapshot::default(), &[missing(true)]);
    assert!(message.contains("not allowed to get services in namespace shop"), "{message}");
}

#[test]
fn a_controller_with_a_current_lease_needs_no_deployment() {
    struct Row {
        renewed_ago: Option<u64>,
        is_missing: bool,
    }

    let explanation = explain(&objects(&[web("", "", "")]), &ServiceId::new("shop", "web")).unwrap();
    let running = Running { controller: None, ..running() };

    for Row { renewed_ago, is_missing } in [
        Row { renewed_ago: None, is_missing: true },
        Row { renewed_ago: Some(60), is_missing: true },
        Row { renewed_ago: Some(1), is_missing: false },
    ] {
        let leader = renewed_ago.map(|seconds| Leader {
            holder: "laptop".to_owned(),
            lasts: Duration::from_secs(15),
            renewed_ago: Some(Duration::from_secs(seconds)),
            clock_offset: 0,
        });

        let page = Page { explanation: &explanation, running: &running, leader: leader.as_ref(), missing: &[] };
        assert_eq!(text::render(&page).to_string().contains("no controller is installed"), is_missing, "{leader:?}");
    }
}

#[test]
fn text_has_no_internal_condition() {
    let internal = ["OptedIn", "RequestIgnored", "RequestedEip", "RouteRestrictions"];
    let conditions = internal.map(|kind| condition(kind, "True", "CopiedFromEip", "peers=")).join(", ");
    let cluster = objects(&[web("", "", &format!("conditions: [{conditions}]"))]);

    for text in [page(&cluster), page_for_member(&cluster)] {
        assert!(internal.iter().all(|kind| !text.contains(kind)) && !text.contains("peers="), "{text}");
    }
}

#[test]
fn node_ports_beside_an_allowlist_are_a_next_step() {
    for (ranges, port, is_bypassed) in [
        ("192.0.2.0/24", "{port: 80, nodePort: 30080}", true),
        ("192.0.2.0/24", "{port: 53, protocol: UDP, nodePort: 30053}", true),
        ("192.0.2.0/24", "{port: 80}", false),
        ("0.0.0.0/0", "{port: 80, nodePort: 30080}", false),
        ("", "{port: 80, nodePort: 30080}", false),
    ] {
        let service = web("", &format!(", loadBalancerSourceRanges: [{ranges}]"), HELD).replace("{port: 80}", port);
        let cluster = objects(&[service, default_eip("pool", "10.0.0.1")]);

        for text in [page(&cluster), page_for_member(&cluster)] {
            assert_eq!(text.contains("node ports bypass"), is_bypassed, "{text}");
            assert!(text.contains(&format!("loadBalancerSourceRanges: {ranges}")), "{text}");
        }
    }
}

/// The Services `web` and `other` have 10.0.0.1, and `web` has no pods.
fn with_shared_address() -> Snapshot {
    let request = ", loadBalancerIP: 10.0.0.1";
    let other = service("shop", "other", ", ironlb.io/sharing-kye: x", request, HELD).replace("port: 80", "port: 81");
    let owner = speaker("n1", "{vip: 10.0.0.1, interface: eth0}", "");
    objects(&[web("", request, HELD), other, default_eip("pool", "10.0.0.1-10.0.0.2"), node("n1"), owner, slice("")])
}

#[test]
fn missing_pods_of_a_sharer_are_the_next_step() {
    let text = page(&with_shared_address());

    assert!(text.contains("NoEndpoints: no pod is ready"), "{text}");
}

#[test]
fn address_with_several_services_has_one_page() {
    let cluster = with_shared_address();
    let services = services_with(ip("10.0.0.1"), &cluster);
    let (explanations, running) = (explain_without_searches(&cluster, &services, ExcludeLabel::default()), running());
    let page = |explanation| Page { explanation, running: &running, leader: None, missing: &[] };
    let pages: Vec<_> = explanations.iter().map(page).collect();

    insta::assert_snapshot!(shared::render(ip("10.0.0.1"), &pages).to_string());
    insta::assert_snapshot!("one_service_as_json", crate::output::json_text(&json::render(&pages[..1])));
}

#[test]
fn long_list_of_eips_is_cut_after_those_that_were_tried() {
    let mut all: Vec<_> = (1..=30).map(|n| default_eip(&format!("a{n}"), &format!("10.0.{n}.1"))).collect();
    all.extend([default_eip("z", "10.0.0.1"), web("", ", loadBalancerIP: 10.0.0.1", "")]);

    let text = page(&objects(&all));

    assert!(text.contains("allocates 10.0.0.1") && text.contains("and 11 more"), "{text}");
}
