//! Input from files.

use super::*;

const LONG: &str = "# A pool.
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: p
spec:
  autoAssign: true
  addresses:
    - 10.0.0.0/24
    - 10.0.1.0/24
";

const OLD: &str = "kind: ConfigMap
data:
  config: |
    address-pools:
    - name: p
      protocol: layer3
      addresses: [10.0.0.0/24]
";

/// Converts a complete installation and one more file.
fn beside_complete(file: (&str, &str)) -> Converted {
    let rest = yaml(&["L2Advertisement l {}", &speaker("", "0.15.2", &[])]);
    of_files(&[("a.yaml", LONG), ("rest.yaml", &rest), file], None)
}

/// Asserts the level and the text of the most severe note.
fn assert_first(converted: &Converted, level: Level, text: &str) {
    let note = &converted.notes[0];
    assert!(note.level == level && note.to_string().contains(text), "wanted {text}, got {:#?}", converted.notes);
}

#[test]
fn an_error_has_file_and_line() {
    for (text, error) in [
        (LONG.replace("10.0.1.0/24", "10.0.1.0/33"), "a.yaml:3: IPAddressPool p spec.addresses[1]: "),
        (LONG.replace("true", "maybe"), "a.yaml:3: IPAddressPool p spec.autoAssign: must be true or false"),
        (LONG.replace("  addresses", "   addresses"), "a.yaml:9: invalid YAML"),
        (
            format!("{LONG}{}", LONG.replace("1.0", "2.0")),
            "a.yaml:14: IPAddressPool p: conflicts with another definition in a.yaml:3",
        ),
        (
            format!("{LONG}{}", LONG.replace("name: p", "name: q")),
            "a.yaml:14: IPAddressPool q spec.addresses: overlaps pool p",
        ),
        (OLD.to_owned(), "a.yaml:1: ConfigMap address-pools[0].protocol: must be layer2 or bgp"),
        (yaml(&[POOL, "BGPPeer r {myASN: 1, peerASN: 2}"]), "a.yaml:3: BGPPeer r spec.peerAddress: is missing"),
        (
            yaml(&[POOL, &PEER.replace("10.0.0.1", "router")]),
            "a.yaml:3: BGPPeer r spec: converts to BgpPeer r with an invalid",
        ),
        (yaml(&[POOL, "BGPAdvertisement b {communities: [mine]}"]), "a.yaml:3: BGPAdvertisement b spec.communities[0]"),
        (format!("{LONG}...\nkind: Service"), "a.yaml:12: expected --- between two documents"),
        ("kind: Service".to_owned(), "no MetalLB address pools"),
    ] {
        let converted = of_files(&[("a.yaml", &text)], None);

        assert_first(&converted, Level::Error, error);
    }
}

#[test]
fn other_objects_do_no_harm() {
    let alone = beside_complete(("b.yaml", ""));
    assert_eq!(spec(&alone, "Eip", "p")["sharing"], "Cluster", "files do not show all Services");

    for other in [
        "kind: Secret\ndata:\n  password: ENC[AES256_GCM,data:x]\nsops: {version: 3}",
        "{apiVersion: projectcalico.org/v3, kind: BGPPeer, metadata: {name: metallb}}",
        "{kind: HelmRelease, metadata: {name: shop}}",
        "{kind: PrometheusRule, metadata: {name: metallb}, spec: {summary: '{{ $labels.pod }}'}}",
        "kind: Service\n1: a\ntrue: b\nspec: {}\nspec: {kind: a, kind: b}",
        OLD,
        &speaker("", "0.15.2", &["--lb-class=c"]).replace("metallb", "radio"),
        &LONG.replace('\n', "\r\n"),
        &json!({"kind": "List", "items": [parsed(LONG)]}).to_string(),
        &format!("{}speaker: {{nodeSelector: {{a: x}}}}", render::HEADER),
    ] {
        let converted = beside_complete(("b.yaml", other));

        assert_eq!(converted.objects, alone.objects, "{other}");
        assert_eq!(converted.values, alone.values, "{other}");
        assert_notes(other, &converted, Level::Loss, &[]);
    }
}

#[test]
fn an_unrendered_file_is_refused() {
    let pool = |range| LONG.replace("name: p", "name: q").replace("10.0.0.", "10.0.9.").replace("10.0.1.0/24", range);

    for (path, text) in [
        ("my k/kustomization.yaml", "resources: [a.yaml]"),
        ("Kustomization", "resources: [a.yaml]"),
        ("-", "{apiVersion: kustomize.config.k8s.io/v1beta1, kind: Kustomization}"),
        ("c/Chart.yaml", "name: c"),
        ("c/templates/b.yaml", &pool("{{ .Values.range }}")),
        ("c/templates/b.yaml", &pool("'{{ .Values.range }}'")),
        ("b.yaml", "{kind: x, sops: {version: 3}}"),
        ("b.yaml", &pool("${RANGE}")),
        ("b.yaml", &in_namespace("$NS", PEER)),
        ("-", &yaml(&["BFDProfile f {minimumTtl: $TTL}"])),
        ("b.yaml", &speaker("", "0.15.2", &["--lb-class=$CLASS"])),
    ] {
        let converted = beside_complete((path, text));

        let is_kustomize = format!("{path}{text}").to_lowercase().contains("kustomization");
        assert_first(
            &converted,
            Level::Error,
            if is_kustomize { "`kubectl kustomize`" } else { "render or decrypt it first" },
        );
    }
}

#[test]
fn a_document_that_may_change_metallb_counts_as_lost() {
    let object = |kind, spec| format!("{{kind: {kind}, metadata: {{name: metallb, namespace: cd}}, spec: {{{spec}}}}}");

    for (text, loss) in [
        (object("HelmRelease", "values: {loadBalancerClass: c}"), "HelmRelease is not rendered"),
        (object("HelmChart", ""), "HelmChart is not rendered"),
        (object("Application", ""), "Application is not rendered"),
        (object("ApplicationSet", ""), "ApplicationSet is not rendered"),
        (object("Kustomization", "path: ./lb"), "Kustomization is not rendered"),
        (object("Policy", "objects: [apiVersion: metallb.io/v1beta1]"), "may contain MetalLB objects"),
        ("loadBalancerClass: c".to_owned(), "not a Kubernetes object"),
        ("{kind: BFDProfile, metadata: {name: f}}".to_owned(), "BFDProfile f apiVersion"),
        (speaker("", "0.15.2", &["--ignore-exclude-lb"]), "overrides speaker settings"),
    ] {
        let converted = beside_complete(("metallb/b.yaml", &text));

        assert_notes(&text, &converted, Level::Loss, &[loss]);
        assert_eq!(converted.class, None, "{text}");
    }
}

#[test]
fn nothing_is_lost_only_if_the_files_show_speakers_and_announcements() {
    const ROUTED: &str = "BGPAdvertisement b {}";
    let frr = speaker("frr", "0.15.2", &[]);
    let table: &[(&str, &[&str], &[&str])] = &[
        ("complete", &[&frr, ROUTED, PEER], &[]),
        ("the operator's defaults", &["MetalLB m {}", "L2Advertisement l {}"], &[]),
        ("no speakers", &["L2Advertisement l {}"], &["speakers were not found"]),
        ("two classes", &[&frr, "MetalLB m {loadBalancerClass: c}", ROUTED, PEER], &["overrides speaker settings"]),
        ("BGP without a DaemonSet", &["MetalLB m {}", ROUTED, PEER], &["mode and version"]),
        ("no advertisement", &[&frr], &["no advertisement names this pool"]),
        ("no peer", &[&frr, ROUTED], &["there is no BGP peer"]),
        ("unknown peer", &[&frr, "BGPAdvertisement b {peers: [s]}", PEER], &["there is no peer s"]),
        ("unknown pool", &[&frr, "L2Advertisement l {ipAddressPools: [p, q]}"], &["there is no pool q"]),
    ];

    for (row, lines, losses) in table {
        let text = yaml(&[&[POOL], *lines].concat());
        assert_notes(row, &of_files(&[("a.yaml", &text)], None), Level::Loss, losses);
    }
}

#[test]
fn a_single_address_may_be_on_a_node() {
    struct Row {
        range: &'static str,
        is_single: bool,
    }
    let rows = [
        Row { range: "192.0.2.1/32", is_single: true },
        Row { range: "fd00::1/128", is_single: true },
        Row { range: "fd00::/32", is_single: false },
    ];

    for Row { range, is_single } in rows {
        let converted = of_lines(&[&format!("IPAddressPool p {{addresses: ['{range}']}}"), "L2Advertisement l {}"]);

        assert_eq!(
            converted.notes.iter().any(|note| note.to_string().contains("allowNodeAddresses")),
            is_single,
            "{range}"
        );
    }
}

fn in_namespace(namespace: &str, line: &str) -> String {
    let mut object = parsed(&yaml(&[line]));
    object["metadata"]["namespace"] = namespace.into();
    object.to_string()
}

#[test]
fn objects_of_two_namespaces_are_not_mixed() {
    let own = in_namespace("lb", POOL);
    for other in [PEER, &speaker("", "0.15.2", &["--lb-class=c"])] {
        let converted = of_files(&[("a.yaml", &own), ("b.yaml", &in_namespace("shop", other))], None);
        assert_first(&converted, Level::Error, "is in namespace shop, but a.yaml:1 is in lb");
    }

    let text = yaml(&[&in_namespace("a", PEER), POOL]);
    let notes = Notes::default();
    let chosen = convert(&documents::of_namespace(objects(&[("a.yaml", &text)], &notes), "lb", &notes), None, &notes);
    assert_eq!(chosen.objects.len(), 1);
    assert_eq!(chosen.namespace.as_str(), "lb");
}

#[test]
fn directory_without_a_pool_gets_the_next_command() {
    let directories = [std::path::Path::new("my repo")];
    let advice = crate::how_to_find_pools(&of_files(&[("a.yaml", "kind: Service")], None), &directories).unwrap();
    assert!(advice.contains("address-pools' 'my repo'\n"), "{advice}");
    for file in [("a.yaml", LONG), ("kustomization.yaml", "resources: []")] {
        assert_eq!(crate::how_to_find_pools(&of_files(&[file], None), &directories), None, "{file:?}");
    }
}

/// MetalLB's own FRRConfigurations have such names, but they exist only in the cluster.
#[test]
fn an_frr_configuration_in_a_file_is_lost_even_if_it_is_named_after_metallb() {
    let text = "{apiVersion: frrk8s.metallb.io/v1beta1, kind: FRRConfiguration, metadata: {name: metallb-extra}}";

    let converted = beside_complete(("b.yaml", text));

    assert_notes(text, &converted, Level::Loss, &["keep frr-k8s for this object"]);
}

#[test]
fn a_syntax_error_quotes_no_character_of_a_password() {
    let converted = beside_complete(("b.yaml", "kind: BGPPeer\nspec:\n  password: @secret\n"));

    assert_eq!(converted.notes[0].text, "invalid YAML");
}

#[test]
fn two_objects_without_a_separator_are_refused() {
    let pool = LONG.replace("---\n", "");
    let indented: String = pool.lines().flat_map(|line| ["  ", line, "\n"]).collect();

    for (text, line) in [
        (pool.repeat(2), 12),
        (pool.repeat(2).replace('\n', "\r\n"), 12),
        (indented.repeat(2), 12),
        (format!("{pool}\"kind\": Service\n"), 11),
        ("kind: List\nitems: []\n".repeat(2), 3),
    ] {
        let converted = beside_complete(("b.yaml", &text));

        assert_first(&converted, Level::Error, &format!("b.yaml:{line}: expected --- between two documents"));
    }
}

#[test]
fn a_list_may_have_all_services_of_a_large_cluster() {
    let item = format!("- {{kind: Service, spec: [{}]}}\n", "a,".repeat(25));

    let converted = beside_complete(("b.yaml", &format!("kind: List\nitems:\n{}", item.repeat(10_000))));

    assert_notes("list", &converted, Level::Error, &[]);
}
