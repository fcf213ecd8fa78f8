//! Tables for the conversion. Each input is written here, in YAML's short form.

mod check;
mod files;
mod installation;

use std::assert_matches;

use serde_json::{Value, json};

use crate::convert::{Converted, convert};
use crate::documents::{self, File};
use crate::field::{Level, Notes, Object};
use crate::pools::Cluster;
use crate::render;

const POOL: &str = "IPAddressPool p {addresses: [192.0.2.0/24]}";
const PEER: &str = "BGPPeer r {myASN: 1, peerASN: 2, peerAddress: 10.0.0.1}";

/// Makes an object of each line `KIND NAME SPEC`. Other lines stay.
fn yaml(lines: &[&str]) -> String {
    let object = |line: &&str| match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
        [kind, name, spec] if !line.starts_with('{') => {
            format!(
                "{{apiVersion: metallb.io/v1beta1, kind: {kind}, metadata: {{name: {name}, labels: {{is: {name}}}}}, spec: {spec}}}"
            )
        }
        _ => (*line).to_owned(),
    };
    lines.iter().map(object).collect::<Vec<_>>().join("\n---\n")
}

fn speaker(mode: &str, version: &str, arguments: &[&str]) -> String {
    let container = json!({"name": "speaker", "image": format!("speaker:v{version}"), "args": arguments,
                           "env": [{"name": "METALLB_BGP_TYPE", "value": mode}]});
    let spec = json!({"selector": {}, "template": {"spec": {"containers": [container]}}});
    json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "speaker", "labels": {"app": "metallb"}}, "spec": spec})
        .to_string()
}

fn objects(files: &[(&str, &str)], notes: &Notes) -> Vec<Object> {
    let files: Vec<_> = files.iter().map(|(path, text)| File { path: path.into(), text: (*text).to_owned() }).collect();
    documents::objects(&files, notes)
}

fn of_files(files: &[(&str, &str)], cluster: Option<&Cluster>) -> Converted {
    let notes = Notes::default();
    convert(&objects(files, &notes), cluster, &notes)
}

/// Converts in a cluster without Services, where node and namespace `a` have the label `a=1`, and so on.
fn of_lines(lines: &[&str]) -> Converted {
    let labeled = |name: &str| (name.to_owned(), [(name, "1"), ("kubernetes.io/hostname", name)].into_iter().collect());
    let all = || ["a", "b", "c"].map(labeled).into();
    let (notes, text) = (Notes::default(), yaml(lines));
    let native = if text.contains("DaemonSet") { String::new() } else { speaker("", "0.15.2", &[]) };
    let mut objects = objects(&[("f.yaml", &text), ("speaker.yaml", &native)], &notes);
    objects.iter_mut().for_each(|object| object.place = None);
    convert(&objects, Some(&Cluster { nodes: all(), namespaces: all(), services: Some(Vec::new()) }), &notes)
}

fn parsed(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// The spec of an object, as it is read from the written file.
fn spec(converted: &Converted, kind: &str, name: &str) -> Value {
    let objects: Vec<Value> = serde_saphyr::from_multiple(&render::files(converted).unwrap()[1].1).unwrap();
    let found = objects.into_iter().find(|object| object["kind"] == kind && object["metadata"]["name"] == name);
    found.unwrap_or_else(|| panic!("no {kind} {name}: {converted:?}"))["spec"].clone()
}

/// Asserts that each error and loss contains its text, and that there is no other.
fn assert_notes(name: &str, converted: &Converted, level: Level, wanted: &[&str]) {
    let notes: Vec<_> = converted.notes.iter().filter(|note| note.level != Level::Info).collect();
    let fit = notes.iter().zip(wanted).all(|(note, text)| note.level == level && note.to_string().contains(text));
    assert!(fit && notes.len() == wanted.len(), "{name}: wanted {level:?} {wanted:?}, got {notes:#?}");
}

#[test]
fn a_cidr_with_host_bits_becomes_its_network() {
    let converted = of_lines(&["IPAddressPool p {addresses: [192.0.2.10/24, 'fd00::1/120']}"]);
    assert_notes("host bits", &converted, Level::Loss, &[]);
    assert_eq!(spec(&converted, "Eip", "p")["address"], "192.0.2.0/24,fd00::/120");
}

#[test]
fn advertisements_become_fields_of_the_eip() {
    let table: &[(&str, &[&str], &str, &[&str])] = &[
        ("Layer 2", &["L2Advertisement l null"], "protocol: layer2", &[]),
        ("no advertisement", &[], "protocol: bgp, bgp: {enabled: false}", &[]),
        (
            "another pool by name",
            &["L2Advertisement l {ipAddressPools: [other]}"],
            "protocol: bgp, bgp: {enabled: false}",
            &[],
        ),
        (
            "another pool by label",
            &["L2Advertisement l {ipAddressPoolSelectors: [{matchLabels: {is: q}}]}"],
            "protocol: bgp, bgp: {enabled: false}",
            &[],
        ),
        (
            "this pool by label",
            &["L2Advertisement l {ipAddressPoolSelectors: [{matchLabels: {is: p}}]}"],
            "protocol: layer2",
            &[],
        ),
        ("both protocols without a peer", &["L2Advertisement l {}", "BGPAdvertisement b {}"], "protocol: layer2", &[]),
        (
            "both protocols",
            &["L2Advertisement l {}", "BGPAdvertisement b {}", PEER],
            "protocol: layer2, bgp: {enabled: true}",
            &[],
        ),
        (
            "one advertisement allows all interfaces",
            &["L2Advertisement l {interfaces: [e0]}", "L2Advertisement m {}"],
            "protocol: layer2",
            &[],
        ),
        (
            "node selectors with one label",
            &["L2Advertisement l {interfaces: [e0], nodeSelectors: [{matchLabels: {r: x}}, {matchLabels: {r: z}}]}"],
            "protocol: layer2, layer2: {interfaces: [e0]}, nodeSelector: {matchExpressions: [{key: r, operator: In, values: [x, z]}]}",
            &[],
        ),
        (
            "a node selector that excludes one value",
            &["L2Advertisement l {nodeSelectors: [matchExpressions: [{key: r, operator: NotIn, values: [x]}]]}"],
            "protocol: layer2, nodeSelector: {matchExpressions: [{key: r, operator: NotIn, values: [x]}]}",
            &[],
        ),
        (
            "node selectors with two labels",
            &["L2Advertisement l {nodeSelectors: [{matchLabels: {a: '1'}}, {matchLabels: {b: '1'}}]}"],
            "protocol: layer2, nodeSelector: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [a, b]}]}",
            &["spec.nodeSelectors: ironlb supports a single"],
        ),
        (
            "different interfaces",
            &[
                "L2Advertisement l {interfaces: [e0], nodeSelectors: [{matchLabels: {a: x}}]}",
                "L2Advertisement m {interfaces: [e1]}",
            ],
            "protocol: layer2, layer2: {interfaces: [e0, e1]}",
            &["m spec.interfaces", "may also answer on e0"],
        ),
        (
            "different nodes for BGP",
            &["L2Advertisement l {}", "BGPAdvertisement b {nodeSelectors: [{matchLabels: {a: x}}]}", PEER],
            "protocol: layer2, bgp: {enabled: true}",
            &["b spec.nodeSelectors"],
        ),
        (
            "Service selectors",
            &["L2Advertisement l {serviceSelectors: [{matchLabels: {a: x}}]}"],
            "protocol: layer2, announcedServiceSelectors: [{matchLabels: {a: x}}]",
            &[],
        ),
        (
            "different Service selectors",
            &[
                "L2Advertisement l {serviceSelectors: [{matchLabels: {a: x}}]}",
                "BGPAdvertisement b {serviceSelectors: [{matchLabels: {b: x}}, {matchLabels: {a: x}}]}",
                PEER,
            ],
            "protocol: layer2, bgp: {enabled: true}, \
             announcedServiceSelectors: [{matchLabels: {a: x}}, {matchLabels: {b: x}}]",
            &["l spec.serviceSelectors"],
        ),
        (
            "an advertisement for all Services",
            &["L2Advertisement l {}", "BGPAdvertisement b {serviceSelectors: [{matchLabels: {a: x}}]}", PEER],
            "protocol: layer2, bgp: {enabled: true}",
            &["b spec.serviceSelectors"],
        ),
        (
            "disjoint preferences",
            &["L2Advertisement l {preferredNodeSelectors: [{weight: 1, preference: {matchLabels: {a: x}}}, \
               {weight: 9, preference: {matchLabels: {a: z}}}]}"],
            "protocol: layer2, layer2: {preferredNodeSelectors: [{matchLabels: {a: z}}, {matchLabels: {a: x}}]}",
            &[],
        ),
        (
            "overlapping preferences",
            &["L2Advertisement l {preferredNodeSelectors: [{weight: 9, preference: {matchLabels: {a: x}}}, \
               {weight: 1, preference: {matchLabels: {b: x}}}]}"],
            "protocol: layer2, layer2: {preferredNodeSelectors: [{matchLabels: {a: x}}, {matchLabels: {b: x}}]}",
            &["spec.preferredNodeSelectors"],
        ),
        (
            "all route attributes",
            &[
                "BGPAdvertisement b {aggregationLength: 25, aggregationLengthV6: 128, localPref: 7, communities: [big, '1:2'], peers: [r]}",
                "Community c {communities: [{name: big, value: 'large:1:2:3'}]}",
            ],
            "protocol: bgp, bgp: {aggregationLength: 25, localPref: 7, communities: ['1:2'], largeCommunities: ['1:2:3'], peers: [r]}",
            &[],
        ),
        (
            "peers are merged",
            &["BGPAdvertisement b {peers: [r]}", "BGPAdvertisement c {peers: [s]}"],
            "protocol: bgp, bgp: {peers: [r, s]}",
            &[],
        ),
        (
            "communities are merged",
            &["BGPAdvertisement b {communities: ['1:1']}", "BGPAdvertisement c {communities: ['2:2']}"],
            "protocol: bgp, bgp: {communities: ['1:1', '2:2']}",
            &[],
        ),
        (
            "localPref differs by peer",
            &["BGPAdvertisement b {peers: [r], localPref: 1}", "BGPAdvertisement c {peers: [s], localPref: 2}"],
            "protocol: bgp, bgp: {advertisements: [{peers: [r], localPref: 1}, {peers: [s], localPref: 2}]}",
            &[],
        ),
        (
            "a prepended AS path",
            &["BGPAdvertisement b {asPathPrepend: 10}"],
            "protocol: bgp, bgp: {asPathPrepend: 10}",
            &[],
        ),
        (
            "one asPathPrepend for both peers",
            &["BGPAdvertisement b {peers: [r], asPathPrepend: 2}", "BGPAdvertisement c {peers: [s], asPathPrepend: 2}"],
            "protocol: bgp, bgp: {peers: [r, s], asPathPrepend: 2}",
            &[],
        ),
        (
            "asPathPrepend differs by peer",
            &["BGPAdvertisement b {peers: [r], asPathPrepend: 1}", "BGPAdvertisement c {peers: [s], asPathPrepend: 2}"],
            "protocol: bgp, bgp: {advertisements: [{peers: [r], asPathPrepend: 1}, {peers: [s], asPathPrepend: 2}]}",
            &[],
        ),
        (
            "asPathPrepend for one of two peers",
            &["BGPAdvertisement b {peers: [r]}", "BGPAdvertisement c {peers: [s], asPathPrepend: 2}"],
            "protocol: bgp, bgp: {advertisements: [{peers: [r]}, {peers: [s], asPathPrepend: 2}]}",
            &[],
        ),
        (
            "asPathPrepend differs by node",
            &[
                "BGPAdvertisement b {asPathPrepend: 1, nodeSelectors: [matchLabels: {a: x}]}",
                "BGPAdvertisement c {asPathPrepend: 2, nodeSelectors: [matchLabels: {a: z}]}",
            ],
            "protocol: bgp, bgp: {advertisements: [{asPathPrepend: 1}, {asPathPrepend: 2}]}, \
             nodeSelector: {matchExpressions: [{key: a, operator: In, values: [x, z]}]}",
            &["b spec.nodeSelectors", "c spec.nodeSelectors"],
        ),
        (
            "an empty list means all peers",
            &["BGPAdvertisement b {peers: [r]}", "BGPAdvertisement c {peers: []}"],
            "protocol: bgp",
            &[],
        ),
        (
            "all peers, then one of them",
            &["BGPAdvertisement b {}", "BGPAdvertisement c {peers: [r]}"],
            "protocol: bgp",
            &[],
        ),
        (
            "no-export for one peer",
            &["BGPAdvertisement b {}", "BGPAdvertisement c {peers: [r], communities: ['65535:65281']}"],
            "protocol: bgp, bgp: {advertisements: [{}, {peers: [r], communities: ['65535:65281']}]}",
            &[],
        ),
        (
            "the native mode's preference 0 hides no other",
            &[
                "BGPAdvertisement b {}",
                "BGPAdvertisement c {peers: [r], localPref: 7}",
                "BGPPeer r {myASN: 1, peerASN: 1, peerAddress: 10.0.0.1}",
            ],
            "protocol: bgp, bgp: {advertisements: [{peers: [r], localPref: 7}, {localPref: 0}]}",
            &[],
        ),
        (
            "host routes beside an aggregate",
            &["BGPAdvertisement b {communities: ['65535:65282']}", "BGPAdvertisement c {aggregationLength: 24}"],
            "protocol: bgp, bgp: {advertisements: [{communities: ['65535:65282']}, {aggregationLength: 24}]}",
            &[],
        ),
        (
            "aggregate larger than the pool",
            &["BGPAdvertisement b {aggregationLength: 23}"],
            "protocol: bgp, bgp: {aggregationLength: 23}",
            &["outside the pool"],
        ),
    ];

    for (row, lines, fields, losses) in table {
        let converted = of_lines(&[&[POOL], *lines].concat());

        assert_eq!(spec(&converted, "Eip", "p"), parsed(&format!("{{address: 192.0.2.0/24, {fields}}}")), "{row}");
        assert_notes(row, &converted, Level::Loss, losses);
    }
}

#[test]
fn a_merge_of_advertisements_names_each_change() {
    let table: &[(&str, &str, &[&str], &[&str])] = &[
        ("two interfaces in one list", "L2", &["interfaces: [e0, e1]"], &["only one of e0, e1"]),
        ("one interface listed twice", "L2", &["interfaces: [e0, e0]"], &[]),
        ("two lists of interfaces", "L2", &["interfaces: [e0]", "interfaces: [e1]"], &["only one of e0, e1"]),
        ("one interface on all nodes", "L2", &["interfaces: [e0], X", "interfaces: [e0], Z"], &[]),
        ("other nodes allow all interfaces", "L2", &["interfaces: [e0], X", "Z"], &["any interface"]),
        (
            "some nodes have fewer peers",
            "BGP",
            &["peers: [r], X", "peers: [s], X", "peers: [r], Z"],
            &["a2 spec.peers"],
        ),
        ("all nodes have both peers", "BGP", &["peers: [r], X", "peers: [s], X", "peers: [r, s], Z"], &[]),
        ("some nodes have all peers", "BGP", &["peers: [r]", "X"], &["a0 spec.peers"]),
        ("some nodes have an aggregate", "BGP", &["", "aggregationLength: 24, X"], &["routes of a1"]),
        ("some nodes have a community", "BGP", &["X", "communities: ['1:1'], Z"], &["a0 spec.nodeSelectors"]),
        ("some nodes have a preference", "BGP", &["localPref: 7, X", "Z"], &["a1 spec.nodeSelectors"]),
        ("some nodes prepend", "BGP", &["asPathPrepend: 2, X", "Z"], &["localPref and asPathPrepend"]),
        ("all nodes prepend equally", "BGP", &["asPathPrepend: 2, X", "asPathPrepend: 2, Z"], &[]),
        ("all nodes have all peers", "BGP", &["peers: [r], X", ""], &[]),
    ];

    for (row, kind, specs, losses) in table {
        let line = |(number, spec): (usize, &&str)| {
            let spec = spec.replace('X', "nodeSelectors: [matchLabels: {a: x}]");
            format!("{kind}Advertisement a{number} {{{}}}", spec.replace('Z', "nodeSelectors: [matchLabels: {a: z}]"))
        };
        let lines: Vec<String> = specs.iter().enumerate().map(line).collect();
        let lines: Vec<&str> = lines.iter().map(String::as_str).chain([POOL]).collect();

        assert_notes(row, &of_lines(&lines), Level::Loss, losses);
    }
}

#[test]
fn as_path_prepend_that_an_eip_would_refuse_is_an_error() {
    for count in ["33", "256", "-1", "twice"] {
        let line = format!("BGPAdvertisement b {{asPathPrepend: {count}}}");

        assert_notes(&line, &of_lines(&[POOL, PEER, &line]), Level::Error, &["asPathPrepend"]);
    }
}

#[test]
fn bfd_to_an_internal_peer_that_may_be_distant_is_named() {
    for (given, loss) in [
        ("peerASN: 1, peerAddress: 10.0.0.1, bfdProfile: f", Some("bfd.multihop")),
        ("dynamicASN: internal, peerAddress: 10.0.0.1, bfdProfile: f", Some("bfd.multihop")),
        ("peerASN: 1, interface: e0, bfdProfile: f", None),
        ("peerASN: 2, peerAddress: 10.0.0.1, bfdProfile: f", None),
        ("peerASN: 1, peerAddress: 10.0.0.1", None),
    ] {
        let (peer, frr) = (format!("BGPPeer r {{myASN: 1, {given}}}"), speaker("frr", "0.15.2", &[]));
        assert_notes(given, &of_lines(&[POOL, "BFDProfile f {}", &peer, &frr]), Level::Loss, loss.as_slice());
    }
}

#[test]
fn without_the_version_no_peer_gets_a_second_family_by_a_guess() {
    let table: &[(&str, &str, &[&str])] = &[
        ("unknown version", "", &["r spec: this peer gets only", "mode and version"]),
        (
            "another peer proves the version",
            "BGPPeer s {myASN: 1, peerASN: 2, peerAddress: 10.0.0.2, dualStackAddressFamily: true}",
            &["mode and version"],
        ),
    ];

    for (row, other, losses) in table {
        let pool = "IPAddressPool p {addresses: [192.0.2.0/24, 'fd00::/120']}";
        let converted = of_lines(&[pool, "BGPAdvertisement b {}", PEER, other, &speaker("frr", "main", &[])]);

        assert_eq!(spec(&converted, "BgpPeer", "r")["afiSafis"], Value::Null, "{row}");
        assert_notes(row, &converted, Level::Loss, losses);
    }
}

#[test]
fn restrictions_of_a_pool_also_hold_for_requests() {
    const BOUND: &str = "enforceSelectors: true, priority: 1";
    let table: &[(&str, String, &[&str])] = &[
        ("autoAssign: true, avoidBuggyIPs: false", String::new(), &[]),
        ("autoAssign: false, avoidBuggyIPs: true", "autoAssign: false, avoidBuggyIPs: true".into(), &[]),
        ("serviceAllocation: {priority: 5}", "priority: 5".into(), &[]),
        ("serviceAllocation: {}", "priority: 1".into(), &[]),
        ("serviceAllocation: {serviceSelectors: [{}]}", "priority: 1".into(), &[]),
        ("serviceAllocation: {serviceSelectors: [matchLabels: {a: x}, matchLabels: {}]}", "priority: 1".into(), &[]),
        ("serviceAllocation: {namespaces: [a], serviceSelectors: [{}]}", format!("{BOUND}, namespaces: [a]"), &[]),
        ("serviceAllocation: {namespaces: [a], namespaceSelectors: [{}]}", "priority: 1".into(), &[]),
        (
            "serviceAllocation: {namespaces: [a], namespaceSelectors: [{matchLabels: {t: x}}], serviceSelectors: [{matchLabels: {s: z}}]}",
            format!(
                "{BOUND}, namespaces: [a], namespaceSelector: {{t: x}}, serviceSelector: {{matchLabels: {{s: z}}}}"
            ),
            &[],
        ),
        (
            "serviceAllocation: {namespaceSelectors: [{matchLabels: {kubernetes.io/metadata.name: b}}]}",
            format!("{BOUND}, namespaces: [b]"),
            &[],
        ),
        (
            "serviceAllocation: {namespaceSelectors: [{matchExpressions: [{key: a, operator: DoesNotExist}]}]}",
            format!("{BOUND}, namespaces: [b, c]"),
            &["the current namespaces"],
        ),
        (
            "serviceAllocation: {namespaceSelectors: [{matchExpressions: [{key: z, operator: Exists}]}]}",
            "disable: true, priority: 1".into(),
            &["does not allocate"],
        ),
        (
            "serviceAllocation: {namespaceSelectors: [{matchLabels: {a: '1'}}, {matchLabels: {b: '1'}}]}",
            format!("{BOUND}, namespaceSelector: {{a: '1'}}, namespaces: [b]"),
            &["the current namespaces"],
        ),
        (
            "serviceAllocation: {serviceSelectors: [{matchLabels: {a: x}}, {matchLabels: {b: x}}]}",
            format!("{BOUND}, serviceSelector: {{matchLabels: {{a: x}}}}"),
            &["spec.serviceAllocation.serviceSelectors"],
        ),
    ];

    for (given, fields, losses) in table {
        let pool = format!("IPAddressPool p {{addresses: [10.0.0.1 - 10.0.0.9, 'fd00::/120'], {given}}}");

        let converted = of_lines(&[&pool, "L2Advertisement l {}"]);

        let wanted = format!("{{address: '10.0.0.1-10.0.0.9,fd00::/120', protocol: layer2, {fields}}}");
        assert_eq!(spec(&converted, "Eip", "p"), parsed(&wanted), "{given}");
        assert_notes(given, &converted, Level::Loss, losses);
    }
}

#[test]
fn each_pool_that_only_metallb_would_choose_is_named() {
    const BOUND: &str = "serviceAllocation: {namespaces: [a], priority: 5}";
    const BY_LABEL: &str = "serviceAllocation: {serviceSelectors: [matchLabels: {a: x}]}";
    const FIRST: &str = "serviceAllocation: {priority: 1}";
    const CONTINUES: &str = "p0 spec.serviceAllocation: MetalLB continues with p1 if";
    const PREFERS: &str = "p0 spec.serviceAllocation: wider exposure: MetalLB can prefer p1 to";
    let table: &[(&str, &[&str], &[&str])] = &[
        ("no selectors", &[FIRST, "serviceAllocation: {}", ""], &[]),
        ("only selectors", &[BOUND, BY_LABEL], &[]),
        ("the pool for all serves on request", &[BOUND, "autoAssign: false"], &[]),
        ("the bound pool serves on request", &[&format!("{BOUND}, autoAssign: false"), FIRST, ""], &[]),
        ("bound by namespace", &[BOUND, ""], &[CONTINUES]),
        ("bound by label", &[BY_LABEL, ""], &[CONTINUES]),
        ("two pools for all", &[BOUND, "", ""], &["continues with p1, p2 if"]),
        ("a later priority", &[BOUND, "serviceAllocation: {priority: 6}"], &[CONTINUES]),
        ("an empty selector", &[BOUND, "serviceAllocation: {serviceSelectors: [{}]}"], &[CONTINUES]),
        ("an earlier priority", &[BOUND, FIRST], &[PREFERS]),
        ("the same priority", &[BOUND, "serviceAllocation: {priority: 5}"], &[PREFERS]),
        ("any priority precedes none", &[BY_LABEL, "serviceAllocation: {priority: 99}"], &[PREFERS]),
        ("pools before and after", &[BOUND, FIRST, ""], &["continues with p2 if", PREFERS]),
        (
            "a pool that waits for its namespaces is not for all",
            &[BOUND, "serviceAllocation: {namespaceSelectors: [matchExpressions: [{key: z, operator: Exists}]]}"],
            &["does not allocate"],
        ),
    ];

    for (row, specs, losses) in table {
        let line = |(number, spec)| format!("IPAddressPool p{number} {{addresses: [10.0.{number}.0/24], {spec}}}");
        let lines: Vec<String> = specs.iter().enumerate().map(line).collect();

        let converted = of_lines(&lines.iter().map(String::as_str).collect::<Vec<_>>());

        assert_notes(row, &converted, Level::Loss, losses);
        assert!(converted.objects.iter().all(|eip| eip["spec"]["serviceSelector"] != json!({})), "{row}");
    }
}

#[test]
fn peers_keep_the_defaults_of_their_mode() {
    const BOTH: &str = "afiSafis: [{config: {family: {afi: AFI_IP, safi: SAFI_UNICAST}}}, {config: {family: {afi: AFI_IP6, safi: SAFI_UNICAST}}}]";
    type Texts = &'static [&'static str];
    // MetalLB's mode and version, the fields of its BGPPeer, the expected fields of the BgpPeer, the expected losses.
    let table: &[(&str, &str, &str, Texts, Texts)] = &[
        ("native", "0.15.2", "peerPort: 179, holdTime: 0s", &["ebgpMultihop: {enabled: true}"], &[]),
        ("frr", "0.15.2", "", &[], &[]),
        ("frr", "0.14.8", "", &[BOTH], &[]),
        ("frr", "0.14.9", "disableMP: true", &[], &[]),
        ("frr", "0.15.2", "dualStackAddressFamily: true", &[BOTH], &[]),
        ("frr", "0.15.2", "keepaliveTime: 10s", &["timers: {config: {holdTime: '30', keepaliveInterval: '10'}}"], &[]),
        (
            "frr",
            "0.15.2",
            "holdTime: 1m30s, connectTime: 2s",
            &["timers: {config: {holdTime: '90', connectRetry: '2'}}"],
            &[],
        ),
        ("frr", "0.15.2", "enableGracefulRestart: true", &["gracefulRestart: {enabled: true, restartTime: 120}"], &[]),
        (
            "frr",
            "0.15.2",
            "peerPort: 1179, sourceAddress: 10.0.0.2",
            &["transport: {remotePort: 1179}, sourceAddress: 10.0.0.2"],
            &[],
        ),
        ("frr-k8s", "0.16.0", "sourceAddress: 10.0.0.2, localASN: 9", &[], &[]),
        ("frr", "0.15.2", "nodeSelectors: [{matchLabels: {a: x}}]", &["nodeSelector: {matchLabels: {a: x}}"], &[]),
        (
            "frr",
            "0.15.2",
            "bfdProfile: f, ebgpMultiHop: true",
            &[
                "ebgpMultihop: {enabled: true}, bfd: {enabled: true, multihop: true, receiveIntervalMilliseconds: 50, minimumTtl: 250}",
            ],
            &[],
        ),
        ("frr", "0.15.2", "bfdProfile: gone", &["bfd: {enabled: true}"], &["no such BFDProfile"]),
        ("frr", "0.15.2", "routerID: 1.1.1.1", &[], &["spec.routerID"]),
    ];

    for (mode, version, given, fields, losses) in table {
        let converted = of_lines(&[
            "IPAddressPool p {addresses: [192.0.2.0/24, 'fd00::/120']}",
            "BGPAdvertisement b {}",
            "BFDProfile f {receiveInterval: 50, minimumTtl: 250, echoMode: false, echoInterval: 50}",
            &format!("BGPPeer r {{myASN: 1, peerASN: 2, peerAddress: 10.0.0.1, {given}}}"),
            &speaker(mode, version, &[]),
        ]);

        let wanted = format!("{{conf: {{neighborAddress: 10.0.0.1, peerAs: 2}}, {}}}", fields.join(", "));
        assert_eq!(spec(&converted, "BgpPeer", "r"), parsed(&wanted), "{mode} {version} {given}");
        assert_eq!(spec(&converted, "BgpConf", "default"), json!({"as": 1, "listenPort": -1}));
        assert_notes(&format!("{mode} {version} {given}"), &converted, Level::Loss, losses);
        let names_steps = converted.notes.iter().any(|note| note.to_string().contains("With frr-k8s"));
        assert_eq!(names_steps, *mode == "frr-k8s", "{mode}");
    }
}

#[test]
fn a_peer_gets_no_session_that_metallb_did_not_have() {
    let table: &[(&str, &str, &[&str])] = &[
        ("myASN: 4200000000, peerASN: 2, interface: e1", "neighborInterface: e1, peerAs: 2, localAs: 4200000000", &[]),
        ("myASN: 1, dynamicASN: internal, interface: e1", "neighborInterface: e1, peerAs: 1", &[]),
        ("myASN: 1, dynamicASN: external, interface: e1", "neighborInterface: e1, dynamicAs: External", &[]),
        (
            "myASN: 1, peerASN: 2, interface: e1, vrf: red",
            "neighborInterface: e1, peerAs: 2, adminDown: true",
            &["spec.vrf"],
        ),
    ];

    for (given, conf, losses) in table {
        let converted = of_lines(&[POOL, PEER, &format!("BGPPeer s {{{given}}}")]);

        assert_eq!(spec(&converted, "BgpPeer", "s")["conf"], parsed(&format!("{{{conf}}}")), "{given}");
        assert_notes(given, &converted, Level::Loss, losses);
    }
}

#[test]
fn a_peer_is_validated_with_each_kind_of_as_number() {
    for asn in ["peerASN: 2", "dynamicASN: internal", "dynamicASN: external"] {
        let peer = format!("BGPPeer r {{myASN: 1, {asn}, peerAddress: 10.0.0.300}}");

        assert_notes(asn, &of_lines(&[POOL, &peer]), Level::Error, &["10.0.0.300"]);
    }
}

#[test]
fn two_peers_with_one_neighbor_need_different_nodes() {
    let on = |node: &str| format!(", nodeSelectors: [{{matchLabels: {{{node}: '1'}}}}]}}");
    let table: &[(&str, &str, &str, &[&str])] = &[
        ("only the port differs", "}", ", peerPort: 1790}", &["BGPPeer s spec: r has the same neighbor"]),
        ("one selects all nodes", &on("a"), "}", &["same neighbor"]),
        ("the first selects all nodes", "}", &on("a"), &["same neighbor"]),
        ("same nodes", &on("a"), &on("a"), &["same neighbor"]),
        ("different nodes", &on("a"), &on("b"), &[]),
    ];
    for (row, first, second, losses) in table {
        let second = PEER.replace(" r ", " s ").replace('}', second);
        assert_notes(row, &of_lines(&[POOL, &PEER.replace('}', first), &second]), Level::Loss, losses);
    }
}

#[test]
fn a_preference_of_zero_gets_a_note() {
    struct Row {
        peer: &'static str,
        advertisement: &'static str,
        wanted_notes: usize,
    }
    let internal = "BGPPeer r {myASN: 1, peerASN: 1, peerAddress: 10.0.0.1}";
    let rows = [
        Row { peer: internal, advertisement: "BGPAdvertisement b {}", wanted_notes: 1 },
        Row { peer: internal, advertisement: "BGPAdvertisement b {localPref: 7}", wanted_notes: 0 },
        Row { peer: internal, advertisement: "L2Advertisement l {}", wanted_notes: 0 },
        Row { peer: PEER, advertisement: "BGPAdvertisement b {}", wanted_notes: 0 },
    ];

    for Row { peer, advertisement, wanted_notes } in rows {
        let converted = of_lines(&[POOL, peer, advertisement]);

        let notes = converted.notes.iter().filter(|note| note.text.contains("`localPref: 0`"));
        assert_eq!(notes.count(), wanted_notes, "{peer} {advertisement}");
    }
}

#[test]
fn an_unknown_peer_of_an_advertisement_gets_a_note() {
    let converted = of_lines(&[POOL, PEER, "BGPAdvertisement b {peers: [r, typo]}"]);
    let notes = converted.notes.iter().map(ToString::to_string).filter(|note| note.contains("there is no peer"));
    assert_matches!(&notes.collect::<Vec<_>>()[..], [note] if note.ends_with("typo"), "{:#?}", converted.notes);
}

#[test]
fn nothing_is_dropped_silently() {
    for (line, loss) in [
        ("L2Advertisement l {new: 1}", "L2Advertisement l spec.new: this version"),
        ("L2Advertisement l {nodeSelectors: [{app: x}]}", "spec.nodeSelectors[0].app"),
        ("IPAddressPool q {addresses: [10.0.0.0/24], serviceAllocation: {new: {}}}", "spec.serviceAllocation.new"),
        ("BFDProfile f {echoMode: true}", "spec.echoMode"),
        ("BFDProfile f {passiveMode: true}", "spec.passiveMode"),
        (&PEER.replace('}', ", holdTime: 500ms}"), "spec.holdTime: ironlb supports only whole seconds"),
        ("Novelty n {}", "does not recognize the kind"),
        ("FRRConfiguration own {}", "does not run FRR"),
        ("{kind: ConfigMap, metadata: {name: bgpextras}, data: {extras: metallb}}", "does not run FRR"),
        ("{apiVersion: metallb.io/v2, kind: Community, metadata: {name: c}}", "apiVersion"),
        (
            "{apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: l}, interfaces: [e0]}",
            "l interfaces",
        ),
    ] {
        let converted = of_lines(&[POOL, line]);

        assert_notes(line, &converted, Level::Loss, &[loss]);
    }
}

#[test]
fn only_the_frr_configuration_of_a_node_is_one_of_metallb() {
    let table: [(&str, &[&str]); 2] = [("metallb-a", &[]), ("metallb-receive-routes", &["keep frr-k8s"])];

    for (name, losses) in table {
        let converted = of_lines(&[POOL, &format!("FRRConfiguration {name} {{}}")]);

        assert_notes(name, &converted, Level::Loss, losses);
    }
}

#[test]
fn single_address_in_any_notation_gets_the_note_about_nodes() {
    for (addresses, is_single) in [
        ("192.0.2.1/32, 192.0.2.2/32", true),
        ("'fd00::1/128'", true),
        ("192.0.2.1-192.0.2.1", true),
        ("192.0.2.1-192.0.2.2", false),
        ("'fd00::/32'", false),
    ] {
        let converted = of_lines(&[&format!("IPAddressPool p {{addresses: [{addresses}]}}")]);

        let has_note = converted.notes.iter().any(|note| note.text.contains("allowNodeAddresses"));
        assert_eq!(has_note, is_single, "{addresses}");
    }
}

#[test]
fn cluster_without_speakers_gets_advice_that_needs_no_file() {
    let converted = of_files(&[("f.yaml", &yaml(&[POOL, "L2Advertisement l {}"]))], Some(&Cluster::default()));

    assert_notes("no speakers", &converted, Level::Loss, &["in values.yaml by hand"]);
}

#[test]
fn an_empty_list_item_is_an_error() {
    for template in [
        "IPAddressPool q {addresses: [ITEM]}",
        "IPAddressPool q {addresses: [10.0.0.0/24], serviceAllocation: {namespaces: [ITEM]}}",
        "L2Advertisement l {ipAddressPools: [ITEM]}",
        "L2Advertisement l {interfaces: [ITEM]}",
        "BGPAdvertisement b {peers: [ITEM]}",
        "BGPAdvertisement b {communities: [ITEM]}",
    ] {
        for item in ["null", "''", "' '"] {
            let line = template.replace("ITEM", item);

            assert_notes(&line, &of_lines(&[POOL, &line]), Level::Error, &["[0]: is empty"]);
        }
    }
}

#[test]
fn a_selector_may_have_an_empty_value() {
    let line = "L2Advertisement l {nodeSelectors: [matchExpressions: [{key: a, operator: In, values: ['']}]]}";

    assert_notes(line, &of_lines(&[POOL, line]), Level::Error, &[]);
}

#[test]
fn the_older_forms_give_the_same_objects() {
    let new = of_lines(&[
        "IPAddressPool lan {addresses: [10.0.1.0/24], autoAssign: false, avoidBuggyIPs: true}",
        "IPAddressPool routed {addresses: [10.0.2.0/24]}",
        "L2Advertisement l {ipAddressPools: [lan]}",
        "BGPAdvertisement b {ipAddressPools: [routed], aggregationLength: 24, localPref: 7, communities: ['1:2']}",
        "BGPPeer peer1 {myASN: 1, peerASN: 2, peerAddress: 10.0.0.1, holdTime: 9s, nodeSelectors: [{matchLabels: {a-B: x}}]}",
    ]);
    let config = "peers:
- {my-asn: 1, peer-asn: 2, peer-address: 10.0.0.1, hold-time: 9s, node-selectors: [match-labels: {a-B: x}]}
bgp-communities: {mine: '1:2'}
address-pools:
- {name: lan, protocol: layer2, addresses: [10.0.1.0/24], auto-assign: false, avoid-buggy-ips: true}
- {name: routed, protocol: bgp, addresses: [10.0.2.0/24], bgp-advertisements: [{aggregation-length: 24, localpref: 7, communities: [mine]}]}";

    let config_map = json!({"kind": "ConfigMap", "data": {"config": config}}).to_string();
    let cluster = Cluster { services: Some(Vec::new()), ..Cluster::default() };
    let old = of_files(&[("a.yaml", &config_map), ("b.yaml", &speaker("", "0.12.1", &[]))], Some(&cluster));
    assert_eq!(old.objects, new.objects);
    assert_notes("ConfigMap", &old, Level::Loss, &[]);

    let old = of_lines(&[
        "AddressPool lan {protocol: layer2, addresses: [10.0.1.0/24], autoAssign: false, avoidBuggyIPs: true}",
    ]);
    assert_eq!(old.objects, new.objects[..1]);

    let renamed = of_lines(&["{address-pools: [{name: My_Pool, protocol: bgp, addresses: [10.0.1.0/24]}]}"]);
    assert_eq!(spec(&renamed, "Eip", "my-pool"), json!({"address": "10.0.1.0/24", "protocol": "bgp"}));
    assert_notes("invalid name", &renamed, Level::Loss, &["it is now my-pool"]);
}

#[test]
fn the_older_configuration_implies_the_native_mode_unless_it_has_bfd() {
    let table: &[(&str, Value, &[&str])] = &[
        ("", json!({"enabled": true}), &["speakers were not found"]),
        ("bfd-profile: f", Value::Null, &["mode and version", "speakers were not found"]),
    ];
    for (bfd, multihop, losses) in table {
        let config = format!(
            "address-pools: [{{name: p, protocol: bgp, addresses: [10.0.1.0/24]}}]\n\
             bfd-profiles: [{{name: f}}]\n\
             peers: [{{my-asn: 1, peer-asn: 2, peer-address: 10.0.0.1, {bfd}}}]"
        );
        let config_map = json!({"kind": "ConfigMap", "data": {"config": config}});

        let converted = of_files(&[("a.yaml", &config_map.to_string())], None);

        assert_eq!(spec(&converted, "BgpPeer", "peer1")["ebgpMultihop"], *multihop, "{bfd}");
        assert_notes(bfd, &converted, Level::Loss, losses);
    }
}

#[test]
fn values_select_the_services_and_nodes_of_metallb() {
    for (line, wanted) in [
        (speaker("", "0.15.2", &["--ignore-exclude-lb=false"]).as_str(), "{}"),
        (speaker("", "0.15.2", &["--lb-class="]).as_str(), "{}"),
        (
            &speaker("", "0.15.2", &["--lb-class", "c", "--ignore-exclude-lb"]),
            "{loadBalancerClass: [ironlb.io/ironlb, c], serviceSelection: annotated, speaker: {excludeLabel: ignore}}",
        ),
    ] {
        let mut values = of_lines(&[POOL, line]).values;
        assert_eq!(values.as_object_mut().unwrap().remove("otherLoadBalancerNamespaces").unwrap()[0], "metallb-system");
        assert_eq!(values, parsed(wanted), "{line}");
    }
}

#[test]
fn no_password_is_written_or_shown() {
    const START: &str = "BGPPeer r {myASN: 1, peerASN: 2, peerAddress: 10.0.0.1";
    let old = "{address-pools: [{name: p, protocol: bgp, addresses: [10.0.1.0/24]}],
                peers: [{my-asn: 1, peer-asn: 2, peer-address: 10.0.0.1, password: 7357}]}";

    for (lines, secret) in [
        ([POOL, &format!("{START}, password: s7357}}")], Some("ironlb-bgp-r")),
        ([POOL, &format!("{START}, password: [7357]}}")], Some("ironlb-bgp-r")),
        ([POOL, &format!("{START}, passwordSecret: {{name: mine, namespace: x}}}}")], Some("mine")),
        (["", old], Some("ironlb-bgp-peer1")),
        ([POOL, &format!("{START}, password:s7357}}")], None),
        ([POOL, &format!("{START}, password: *s7357}}")], None),
        ([POOL, &format!("{START}, passwordSecret: s7357}}")], None),
        ([POOL, &format!("{START}, password: a,s7357}}")], None),
    ] {
        let converted = of_lines(&lines);
        let files = render::files(&converted).unwrap();

        assert!(!format!("{files:?} {:?}", converted.notes).contains("7357"), "{converted:?}");
        let Some(secret) = secret else {
            assert!(converted.notes.iter().any(|note| note.level != Level::Info), "{lines:?}");
            continue;
        };
        assert_eq!(converted.objects[2]["spec"]["passwordSecretRef"], json!({"name": secret}));
        assert_eq!(converted.values["speaker"]["passwordSecrets"], json!(["ironlb-bgp", secret]));
        assert!(files[2].1.ends_with(&format!("| store '{secret}'\n")), "{}", files[2].1);
    }
}

#[test]
fn a_field_with_foreign_text_is_refused_and_not_quoted() {
    for (given, error) in [
        ("interface: e1\n password s7357", "spec.interface: appears to include"),
        ("interface: e1, passwordSecret: {name: 'a\", \"b'}", "spec.passwordSecret.name: must be"),
    ] {
        let converted = of_lines(&[POOL, &format!("BGPPeer r {{myASN: 1, peerASN: 2, {given}}}")]);
        assert!(converted.notes.iter().any(|note| note.level == Level::Error && note.text.contains(error)), "{given}");
        assert!(!format!("{:?}", converted.notes).contains("7357"), "{given}");
    }
}

#[test]
fn the_script_asks_for_a_password_of_the_older_configuration() {
    let old = "{address-pools: [{name: p, protocol: bgp, addresses: [10.0.1.0/24]}],
        peers: [{my-asn: 1, peer-asn: 2, peer-address: 10.0.0.1, password: secret}]}";

    let files = render::files(&of_lines(&[old])).unwrap();

    let (_, script) = &files[2];
    assert!(script.contains("Password for the router 10.0.0.1"), "{script}");
}

#[test]
fn an_empty_required_field_is_an_error() {
    for (line, error) in [
        ("BGPPeer r {myASN: 1, peerASN: 2, peerAddress: ''}", "spec.peerAddress: is missing"),
        ("BGPPeer r {myASN: 0, peerASN: 2, peerAddress: 10.0.0.1}", "spec.myASN: is missing"),
        ("BGPPeer r {myASN: 1, peerASN: 0, peerAddress: 10.0.0.1}", "spec.peerASN: is missing"),
        ("IPAddressPool q {addresses: []}", "spec.addresses: is missing"),
    ] {
        let converted = of_lines(&[POOL, line]);

        assert_notes(line, &converted, Level::Error, &[error]);
    }
}

#[test]
fn two_pools_with_one_name_are_an_error() {
    let older = "AddressPool p {protocol: layer2, addresses: [10.0.1.0/24]}";

    let converted = of_lines(&[POOL, older]);

    assert_notes(older, &converted, Level::Error, &["another pool has the same name"]);
}

#[test]
fn a_namespace_that_is_excluded_by_name_stays_excluded() {
    let selector = "matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [guest]}]";
    let pool = POOL.replace('}', &format!(", serviceAllocation: {{namespaceSelectors: [{selector}]}}}}"));
    let named = |name: &str| (name.to_owned(), [("kubernetes.io/metadata.name", name)].into_iter().collect());
    let cluster = Cluster { namespaces: ["guest", "shop"].map(named).into(), ..Cluster::default() };

    let converted = of_files(&[("a.yaml", &yaml(&[&pool]))], Some(&cluster));

    assert_eq!(spec(&converted, "Eip", "p")["namespaces"], json!(["shop"]));
}

#[test]
fn node_selectors_that_cannot_be_merged_become_a_list_of_their_nodes() {
    const ONLY_A: &str = "matchLabels: {kubernetes.io/hostname: a}";
    const NOT_B: &str = "matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [b]}]";
    const NOT_B_IN_A_RACK: &str = "matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [b]}, {key: rack, operator: Exists}]";

    for (first, second) in [(NOT_B_IN_A_RACK, NOT_B), (ONLY_A, NOT_B), (NOT_B, ONLY_A)] {
        let line = format!("L2Advertisement l {{nodeSelectors: [{first}, {second}]}}");

        let converted = of_lines(&[POOL, &line]);

        let listed =
            json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["a", "c"]}]});
        assert_eq!(spec(&converted, "Eip", "p")["nodeSelector"], listed, "{line}");
        assert_notes(&line, &converted, Level::Loss, &["lists the current nodes"]);
    }
}
