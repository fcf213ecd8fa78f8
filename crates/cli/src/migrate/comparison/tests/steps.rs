//! `--check` at the steps of docs/migration-from-metallb.md.

use std::sync::Arc;

use clap::Parser;
use ironlb_k8s::read_once::Details;
use ironlb_migrate::check::Record;
use ironlb_model::well_known::label::RACK;
use ironlb_model::{Controller, Missing, ServiceSelection};
use ironlb_translate as translate;
use serde_json::json;

use super::*;
use crate::tests::client_that_lists;

const POOL: &str = "Eip routed {address: '198.51.100.0/24,fd00::/120', protocol: bgp}";
const LAYER2_POOL: &str = "Eip lan {address: 192.0.2.0/24, protocol: layer2, interface: e0}";
const CONF: &str = "BgpConf default {as: 1}";
const PEER: &str = "BgpPeer r {conf: {peerAs: 2, neighborAddress: 10.0.0.1}}";

/// MetalLB's objects. Its only peer has IPv4.
fn metallb(uri: &http::Uri) -> Option<Value> {
    let object = |name: &str, spec: Value| {
        let metadata = json!({"name": name, "namespace": "metallb-system"});
        json!({"apiVersion": "metallb.io/v1beta1", "metadata": metadata, "spec": spec})
    };
    Some(match uri.path().rsplit('/').next()? {
        "ipaddresspools" => json!([
            object("lan", json!({"addresses": ["192.0.2.0/24"]})),
            object("routed", json!({"addresses": ["198.51.100.0/24", "fd00::/120"]})),
        ]),
        "l2advertisements" => json!([object("l", json!({"ipAddressPools": ["lan"], "interfaces": ["e0"]}))]),
        "bgpadvertisements" => json!([object("b", json!({"ipAddressPools": ["routed"]}))]),
        "bgppeers" => json!([object("r", json!({"myASN": 1, "peerASN": 2, "peerAddress": "10.0.0.1"}))]),
        _ => return None,
    })
}

fn metallb_with_controller(uri: &http::Uri) -> Option<Value> {
    if uri.path() != "/apis/apps/v1/namespaces/metallb-system/deployments" {
        return metallb(uri);
    }
    Some(json!([{"metadata": {"name": "controller", "labels": {"app": "metallb"}}, "spec": {"replicas": 1}}]))
}

fn metallb_that_selects_services(uri: &http::Uri) -> Option<Value> {
    let mut list = metallb(uri)?;
    if uri.path().ends_with("l2advertisements") {
        // The first advertisement has no selector, so the Eip cannot have one.
        let mut second = list[0].clone();
        second["metadata"]["name"] = json!("public");
        second["spec"]["serviceSelectors"] = json!([{"matchLabels": {"is": "public"}}]);
        list.as_array_mut()?.push(second);
    }
    Some(list)
}

/// A cluster with the nodes `a` and `b`. The default is step 3, with one Service whose address uses BGP.
struct Site<'a> {
    /// `None` before ironlb is installed. Otherwise, the arguments of its controller.
    arguments: Option<&'a [&'a str]>,
    selection: ServiceSelection,
    has_metallb_controller: bool,
    /// MetalLB's objects while its controller is stopped.
    metallb: fn(&http::Uri) -> Option<Value>,
    /// Each address has a Service.
    addresses: &'a [&'a str],
    /// Lines of the form `KIND NAME SPEC`.
    applied: &'a [&'a str],
    forbidden: &'a [Part],
    /// Changes each Service.
    edit_service: fn(&mut Value),
    accepts_wider_exposure: bool,
}

impl Default for Site<'_> {
    fn default() -> Self {
        Self {
            arguments: Some(&[]),
            selection: ServiceSelection::All,
            has_metallb_controller: false,
            metallb,
            addresses: &["198.51.100.7"],
            applied: &[POOL, CONF, PEER],
            forbidden: &[],
            edit_service: |_| {},
            accepts_wider_exposure: true,
        }
    }
}

#[derive(Debug)]
struct Outcome {
    passes: bool,
    text: String,
}

fn read<O: serde::de::DeserializeOwned, T, I>(object: Value, translate: fn(&O) -> (T, I)) -> Arc<T> {
    Arc::new(translate(&serde_json::from_value(object).unwrap()).0)
}

impl Site<'_> {
    fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot::default();
        snapshot.settings.service_selection = self.selection;
        for name in ["a", "b"] {
            let node = json!({"metadata": {"name": name, "labels": {"is": name, RACK: name}}});
            snapshot.nodes.insert(name.into(), read(node, translate::node));
        }
        for (number, address) in self.addresses.iter().enumerate() {
            let family = if address.contains(':') { "IPv6" } else { "IPv4" };
            let mut service = json!({
                "metadata": {"namespace": "shop", "name": format!("web{number}")},
                "spec": {"type": "LoadBalancer", "ipFamilies": [family], "ports": [{"port": 80}]},
                "status": {"loadBalancer": {"ingress": [{"ip": address}]}},
            });
            (self.edit_service)(&mut service);
            let service = read(service, translate::service);
            snapshot.services.insert(service.id.clone(), service);
        }
        for line in self.applied {
            let [kind, name, spec] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let object = json!({"metadata": {"name": name}, "spec": serde_saphyr::from_str::<Value>(spec).unwrap()});
            match kind {
                "Eip" => _ = snapshot.eips.insert(name.into(), read(object, translate::eip)),
                "BgpConf" => _ = snapshot.bgp_confs.insert(name.into(), read(object, translate::bgp_conf)),
                _ => _ = snapshot.bgp_peers.insert(name.into(), read(object, translate::bgp_peer)),
            }
        }
        snapshot
    }

    fn facts(&self) -> ClusterFacts {
        let snapshot = self.snapshot();
        let controller = self.arguments.map(|arguments| Controller {
            deployment: "ironlb-system/ironlb-controller".to_owned(),
            arguments: arguments.iter().map(|argument| (*argument).to_owned()).collect(),
            wanted: 2,
            ready: 2,
        });
        let running = Running { settings: snapshot.settings.clone(), source: String::new(), controller, missing: None };
        let forbid =
            |part: &Part| Missing { part: *part, error: String::new(), is_forbidden: true, is_not_found: false };
        let missing = self.forbidden.iter().map(forbid).collect();
        ClusterFacts::new(running, snapshot, Details::default(), missing, jiff::Timestamp::UNIX_EPOCH)
    }

    async fn check(&self) -> anyhow::Result<Outcome> {
        #[derive(Parser)]
        struct Line {
            #[command(flatten)]
            args: Args,
        }
        let directory = tempfile::tempdir()?;
        let mut args = Line::parse_from(["metallb", "--check"]).args;
        args.accept_wider_exposure = self.accepts_wider_exposure;
        args.output_dir = directory.path().to_owned();
        let client =
            client_that_lists(if self.has_metallb_controller { metallb_with_controller } else { self.metallb });
        let speakers = [json!({
            "kind": "DaemonSet",
            "metadata": {"name": "speaker", "namespace": "metallb-system", "labels": {"app": "metallb"}},
            "spec": {"template": {"spec": {"containers": [{"name": "speaker", "image": "speaker:v0.15.2"}]}}},
        })];

        let mut screen = Screen::default();
        let passes = check(&args, &client, &speakers, self.facts(), &mut screen).await?;
        Ok(Outcome { passes, text: screen.to_string() })
    }
}

/// The peer with a further field.
fn peer_with(field: &str) -> String {
    format!("BgpPeer r {{conf: {{peerAs: 2, neighborAddress: 10.0.0.1}}, {field}}}")
}

#[tokio::test]
async fn objects_that_give_an_address_no_peer_fail_step_3_and_warn_before() {
    let invalid = peer_with("afiSafis: [{config: {family: {afi: ipv4, safi: unicast}}}]");
    let only_ipv6 = peer_with("afiSafis: [{config: {family: {afi: AFI_IP6}}}]");
    let mistyped = peer_with("nodeSelector: {matchLabels: {is: typo}}");
    let on_a = peer_with("nodeSelector: {matchLabels: {is: a}}");
    let second = PEER.replace("BgpPeer r", "BgpPeer s");
    let pool_with = |field: &str| POOL.replace("protocol: bgp", field);
    let table: &[(&str, &[&str])] = &[
        ("no peer", &[POOL, CONF]),
        ("invalid peer", &[POOL, CONF, &invalid]),
        ("another family", &[POOL, CONF, &only_ipv6]),
        ("a second peer for the same router", &[POOL, CONF, &only_ipv6, &second]),
        ("peer without nodes", &[POOL, CONF, &mistyped]),
        ("peer on other nodes", &[&pool_with("nodeSelector: {matchLabels: {is: b}}"), CONF, &on_a]),
        ("peer is shut down", &[POOL, CONF, &PEER.replace("peerAs", "adminDown: true, peerAs")]),
        ("Eip names another peer", &[&pool_with("bgp: {peers: [typo]}"), CONF, PEER]),
        ("Eip without BGP", &[&pool_with("bgp: {enabled: false}"), CONF, PEER]),
        ("no BgpConf", &[POOL, PEER]),
        ("BgpConf without an AS number", &[POOL, "BgpConf default {}", PEER]),
        ("AS number only for another rack", &[POOL, "BgpConf default {asPerRack: {c: 1}}", PEER]),
        ("BgpConf of another family", &[POOL, "BgpConf default {as: 1, families: [1]}", PEER]),
    ];

    for (row, applied) in table {
        let step_3 = Site { applied, ..Site::default() }.check().await.unwrap();
        let earlier = Site { applied, has_metallb_controller: true, ..Site::default() }.check().await.unwrap();

        assert!(!step_3.passes, "{row}: {step_3:?}");
        assert!(step_3.text.contains("no BgpPeer gets a route to 198.51.100.7"), "{row}: {step_3:?}");
        assert!(earlier.passes, "{row}: {earlier:?}");
        assert!(earlier.text.contains("no BgpPeer gets a route to 198.51.100.7"), "{row}: {earlier:?}");
    }
}

#[tokio::test]
async fn address_in_no_applied_eip_fails_step_3() {
    let table: [(&str, &[&str]); 2] = [("no Eip", &[]), ("only another Eip", &[POOL, CONF, PEER])];

    for (row, applied) in table {
        let outcome = Site { applied, addresses: &["192.0.2.7"], ..Site::default() }.check().await.unwrap();

        assert!(!outcome.passes, "{row}: {outcome:?}");
        assert!(outcome.text.contains("no applied Eip has 192.0.2.7"), "{row}: {outcome:?}");
    }
}

#[tokio::test]
async fn address_in_no_applied_eip_only_warns_before_step_3() {
    let earlier = || Site { has_metallb_controller: true, applied: &[], ..Site::default() };
    let pilot = || Site {
        selection: ServiceSelection::Annotated,
        applied: &["Eip pilot {address: 203.0.113.0/30, protocol: layer2, interface: e0}"],
        ..earlier()
    };
    let table = [
        ("a pilot", pilot()),
        ("step 1", Site { arguments: None, ..earlier() }),
        ("step 1 without MetalLB's controller", Site { arguments: None, has_metallb_controller: false, ..earlier() }),
        ("step 2", earlier()),
        ("only another Eip", Site { applied: &[LAYER2_POOL], ..earlier() }),
        ("ironlb does not see MetalLB", Site { arguments: Some(&["--other-load-balancer-namespaces=x"]), ..pilot() }),
    ];

    for (row, site) in table {
        let outcome = site.check().await.unwrap();

        assert!(outcome.passes, "{row}: {outcome:?}");
        assert!(outcome.text.contains("no applied Eip has 198.51.100.7"), "{row}: {outcome:?}");
    }
}

#[tokio::test]
async fn service_that_only_an_applied_eip_hides_fails_step_3() {
    struct Row {
        name: &'static str,
        site: Site<'static>,
        passes: bool,
    }
    const HIDING: &str = "Eip lan {address: 192.0.2.0/24, protocol: layer2, interface: e0, \
                        announcedServiceSelectors: [matchLabels: {is: private}]}";
    let site = || Site { applied: &[HIDING], addresses: &["192.0.2.7"], ..Site::default() };
    let widening = Site { metallb: metallb_that_selects_services, accepts_wider_exposure: true, ..site() };
    let rows = [
        Row { name: "step 3", site: site(), passes: false },
        Row { name: "the conversion widens exposure", site: widening, passes: false },
        Row { name: "step 2", site: Site { has_metallb_controller: true, ..site() }, passes: true },
    ];

    for Row { name, site, passes } in rows {
        let outcome = site.check().await.unwrap();

        assert_eq!(outcome.passes, passes, "{name}: {outcome:?}");
        assert!(outcome.text.contains("the applied Eips hide "), "{name}: {outcome:?}");
        assert!(outcome.text.contains("same, hidden by announcedServiceSelectors"), "{name}: {outcome:?}");
    }
}

#[tokio::test]
async fn installation_that_serves_no_service_of_metallb_fails_after_step_2() {
    let site = Site { has_metallb_controller: true, selection: ServiceSelection::Annotated, ..Site::default() };

    for applied in [&[], site.applied] {
        let outcome = Site { applied, ..site }.check().await.unwrap();

        assert!(!outcome.passes, "{outcome:?}");
    }
}

#[tokio::test]
async fn edits_that_keep_a_peer_pass_step_3_without_a_warning() {
    let both = peer_with("afiSafis: [{config: {family: {afi: AFI_IP}}}, {config: {family: {afi: AFI_IP6}}}]");
    let racks = "BgpConf default {asPerRack: {a: 1, b: 3}}";
    let renamed = PEER.replace("BgpPeer r", "BgpPeer s");
    let halves = ["Eip low {address: 198.51.100.0/25}", "Eip high {address: 198.51.100.128/25}", CONF, &renamed];
    let table = [
        ("no edit", Site::default()),
        ("both families", Site { applied: &[POOL, CONF, &both], addresses: &["fd00::7"], ..Site::default() }),
        ("an AS number for each rack", Site { applied: &[POOL, racks, PEER], ..Site::default() }),
        ("other names", Site { applied: &halves, addresses: &["198.51.100.7", "198.51.100.207"], ..Site::default() }),
        ("only Layer 2", Site { applied: &[LAYER2_POOL], addresses: &["192.0.2.7"], ..Site::default() }),
    ];

    for (row, site) in table {
        let outcome = site.check().await.unwrap();

        assert!(outcome.passes, "{row}: {outcome:?}");
        assert!(!outcome.text.contains("Applied objects"), "{row}: {outcome:?}");
    }
}

#[tokio::test]
async fn lost_node_warns_about_local_services() {
    let on_a = "nodeSelector: {matchLabels: {is: a}}";
    let limited = |eip: &str| eip.replace("protocol", &format!("{on_a}, protocol"));
    let table: &[(&str, &[&str])] = &[
        ("198.51.100.7", &[POOL, CONF, &peer_with(on_a)]),
        ("198.51.100.7", &[&limited(POOL), CONF, PEER]),
        ("198.51.100.7", &[POOL, "BgpConf default {asPerRack: {a: 1}}", PEER]),
        ("192.0.2.7", &[&limited(LAYER2_POOL)]),
    ];

    for (address, applied) in table {
        let outcome = Site { applied, addresses: &[*address], ..Site::default() }.check().await.unwrap();

        let text = outcome.text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(outcome.passes, "{applied:?}: {outcome:?}");
        assert!(text.contains("externalTrafficPolicy: Local"), "{applied:?}: {outcome:?}");
        assert!(text.contains("only on these nodes: b"), "{applied:?}: {outcome:?}");
    }
}

#[tokio::test]
async fn layer2_address_that_no_node_answers_for_fails_step_3_and_warns_before() {
    for field in ["", "protocol: layer2, nodeSelector: {matchLabels: {is: typo}}, "] {
        let eip = LAYER2_POOL.replace("protocol: layer2, ", field);
        let site = Site { applied: &[&eip, CONF, PEER], addresses: &["192.0.2.7"], ..Site::default() };

        let step_3 = site.check().await.unwrap();
        let earlier = Site { has_metallb_controller: true, ..site }.check().await.unwrap();

        assert!(!step_3.passes, "{eip}: {step_3:?}");
        assert!(step_3.text.contains("no node answers for 192.0.2.7"), "{eip}: {step_3:?}");
        assert!(earlier.passes, "{eip}: {earlier:?}");
    }
}

#[tokio::test]
async fn loss_of_layer2_only_warns_if_metallb_selects_services() {
    let applied = &["Eip private {address: 192.0.2.0/25, bgp: {enabled: false}}"];
    let site = Site { metallb: metallb_that_selects_services, applied, addresses: &["192.0.2.7"], ..Site::default() };

    let outcome = site.check().await.unwrap();

    assert!(outcome.passes, "{outcome:?}");
    assert!(outcome.text.contains("no node answers for 192.0.2.7"), "{outcome:?}");
}

#[tokio::test]
async fn address_that_metallb_sends_to_no_peer_only_warns() {
    let outcome = Site { addresses: &["fd00::7"], ..Site::default() }.check().await.unwrap();

    assert!(outcome.passes, "{outcome:?}");
    assert!(outcome.text.contains("no BgpPeer gets a route to fd00::7"), "{outcome:?}");
}

#[tokio::test]
async fn replaced_router_only_warns() {
    let other = PEER.replace("10.0.0.1", "10.0.0.2");

    let outcome = Site { applied: &[POOL, CONF, &other], ..Site::default() }.check().await.unwrap();

    assert!(outcome.passes, "{outcome:?}");
    assert!(outcome.text.contains("routers without a route to 198.51.100.7: 10.0.0.1"), "{outcome:?}");
}

#[tokio::test]
async fn only_an_eip_with_bgp_needs_the_permission_for_bgp_objects() {
    for part in [Part::BgpConfs, Part::BgpPeers] {
        let forbidden = &[part];
        let layer2 = Site { applied: &[LAYER2_POOL], addresses: &["192.0.2.7"], forbidden, ..Site::default() };
        let bgp = Site { applied: &[POOL], forbidden, ..Site::default() };

        assert!(layer2.check().await.unwrap().passes, "{part:?}");
        assert!(bgp.check().await.unwrap_err().to_string().contains(part.permission()), "{part:?}");
    }
}

#[tokio::test]
async fn check_of_no_service_passes_and_says_so() {
    let outcome = Site { addresses: &[], ..Site::default() }.check().await.unwrap();

    assert!(outcome.passes, "{outcome:?}");
    assert!(outcome.text.contains("No Service was checked"), "{outcome:?}");
    assert!(!outcome.text.contains("will not change"), "{outcome:?}");
}

fn prefer_dual_stack(service: &mut Value) {
    service["spec"]["ipFamilyPolicy"] = "PreferDualStack".into();
    service["spec"]["ipFamilies"] = json!(["IPv4", "IPv6"]);
}

/// Step 1 for a Service with an address of the IPv4 pool. Only the other pool has IPv6.
fn with_second_family() -> Site<'static> {
    Site {
        arguments: None,
        applied: &[],
        addresses: &["192.0.2.7"],
        edit_service: prefer_dual_stack,
        accepts_wider_exposure: false,
        ..Site::default()
    }
}

#[tokio::test]
async fn gain_of_an_address_from_any_pool_fails_the_check() {
    for (address, advice) in [("192.0.2.7", "service web0 ironlb.io/eip=lan"), ("198.51.100.7", "your firewall")] {
        let outcome = Site { addresses: &[address], ..with_second_family() }.check().await.unwrap();

        assert!(!outcome.passes, "{outcome:?}");
        let (_, section) = outcome.text.split_once("Wider exposure").unwrap();
        assert!(section.contains("from Eip routed"), "{section}");
        assert!(section.contains(advice), "{section}");
    }
}

#[tokio::test]
async fn accepted_gain_is_counted_in_the_last_line() {
    let outcome = Site { accepts_wider_exposure: true, ..with_second_family() }.check().await.unwrap();

    assert!(outcome.passes, "{outcome:?}");
    assert!(outcome.text.ends_with("no address is lost, and 1 Service will gain one.\n"), "{outcome:?}");
}

#[tokio::test]
async fn advised_annotation_prevents_the_gain() {
    let edit_service = |service: &mut Value| {
        prefer_dual_stack(service);
        service["metadata"]["annotations"] = json!({"ironlb.io/eip": "lan"});
    };

    let outcome = Site { edit_service, ..with_second_family() }.check().await.unwrap();

    assert!(outcome.text.ends_with("will not change.\n"), "{outcome:?}");
}

#[test]
fn gained_address_does_not_fail_the_check_after_the_migration() {
    use ironlb_testkit::*;
    let web = service("shop/web").dual(ironlb_model::FamilyPolicy::PreferDualStack).holds(&["192.0.2.7", "fd00::7"]);
    let mut site = snapshot(&[eip("lan", "192.0.2.7"), eip("public", "fd00::7")], &[with_reason(web, "Assigned", 1)]);
    add_speaker(&mut site, "a", &[("192.0.2.7", "e0"), ("fd00::7", "e0")], &[]);

    let rows = check::after(&Record::parse("shop/web 192.0.2.7").unwrap(), &site);

    assert_eq!(rows[0].severity, Severity::Info, "{rows:?}");
}
