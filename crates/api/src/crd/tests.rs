use std::assert_matches;

use serde_json::{Value, json};

use super::*;

/// Calls `visit` with every schema below `schema` and its path.
fn walk(schema: &Value, path: &str, visit: &mut impl FnMut(&str, &Value)) {
    visit(path, schema);
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        walk(property, &format!("{path}.{name}"), visit);
    }
    for (below, mark) in [("items", "[]"), ("additionalProperties", "{}")] {
        if schema[below].is_object() {
            walk(&schema[below], &format!("{path}{mark}"), visit);
        }
    }
}

/// Every schema: `Kind/version`, path, schema.
fn schemas() -> Vec<(String, String, Value)> {
    let mut all = Vec::new();
    for crd in crds() {
        for version in &crd.spec.versions {
            let root = version.schema.as_ref().and_then(|schema| schema.open_api_v3_schema.as_ref()).expect("a schema");
            let root = serde_json::to_value(root).expect("a schema is JSON");
            let name = format!("{}/{}", crd.spec.names.kind, version.name);
            walk(&root, "", &mut |path, schema| all.push((name.clone(), path.to_owned(), schema.clone())));
        }
    }
    all
}

#[test]
fn no_schema_is_nullable_or_has_a_format_kubectl_does_not_know() {
    for (version, path, schema) in schemas() {
        assert_eq!(schema.get("nullable"), None, "{version} {path}");
        let format = schema.get("format").and_then(Value::as_str);
        assert_matches!(format, None | Some("int64" | "date-time"), "{version} {path} has format {format:?}");
        assert!(schema.get("type").is_some(), "{version} {path} has no type");
        // In a structural schema, an alternative only restricts values.
        let alternatives = ["anyOf", "oneOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
        for alternative in alternatives {
            assert!(alternative["nullable"].is_null() && alternative["type"].is_null(), "{version} {path}");
        }
    }
}

#[test]
fn every_field_of_a_spec_says_what_it_is() {
    for (version, path, schema) in schemas() {
        let own = !path.ends_with("[]") && !path.ends_with("{}") && path != ".metadata" && !path.is_empty();
        assert!(!own || schema["description"].is_string(), "{version} {path} has no description");
    }
}

#[test]
fn both_versions_have_one_schema_but_for_the_interface_rules() {
    for crd in crds().iter().filter(|crd| crd.spec.group == "network.kubesphere.io") {
        let [old, stored] = &crd.spec.versions[..] else { panic!("two versions of {}", crd.spec.names.kind) };

        assert_eq!(old.name.as_str(), OLD_VERSION);
        assert!(old.served);
        assert!(!old.storage);
        assert_eq!(stored.name.as_str(), STORED_VERSION);
        assert!(stored.served);
        assert!(stored.storage);

        assert_eq!(old.additional_printer_columns, stored.additional_printer_columns);
        for version in [old, stored] {
            assert!(version.subresources.as_ref().is_some_and(|sub| sub.status.is_some()), "{}", version.name);
        }

        let mut without_rules = [old, stored].map(|version| serde_json::to_value(&version.schema).expect("JSON"));
        for schema in &mut without_rules {
            let spec = &mut schema["openAPIV3Schema"]["properties"]["spec"];
            spec.as_object_mut().expect("a spec").remove("x-kubernetes-validations");
        }
        assert_eq!(without_rules[0], without_rules[1]);
    }
}

/// KubeSphere's console offers the provider "OpenELB" only if it can list
/// `/apis/network.kubesphere.io/v1alpha1/bgpconfs`. `docs/versions.md` promises that.
#[test]
fn console_of_kubesphere_can_list_bgpconfs_in_v1alpha1() {
    let all = crds();
    let crd = all.iter().find(|crd| crd.metadata.name.as_deref() == Some("bgpconfs.network.kubesphere.io")).unwrap();
    assert_eq!(crd.spec.scope, "Cluster");
    assert!(crd.spec.versions.iter().any(|version| version.name == "v1alpha1" && version.served));
}

#[test]
fn every_rule_stands_where_it_says() {
    for rule in RULES {
        for version in [OLD_VERSION, STORED_VERSION] {
            let (name, path) = (format!("{}/{version}", rule.kind), format!(".{}", rule.path.join(".")));
            let found = schemas().into_iter().any(|(kind, at, schema)| {
                let rules = schema["x-kubernetes-validations"].as_array();
                kind == name
                    && at == path
                    && rules.is_some_and(|list| {
                        list.iter().any(|one| one["rule"].as_str().is_some_and(|text| text.contains(rule.rule)))
                    })
            });
            assert_eq!(found, version == STORED_VERSION || rule.versions == Versions::All, "{name} {path}");
        }
    }
}

#[test]
fn as_numbers_take_four_bytes() {
    let mut seen = 0;
    for (version, path, schema) in schemas() {
        let field = path.rsplit('.').next().unwrap_or_default();
        if matches!(field, "as" | "peerAs" | "localAs" | "asPerRack{}") {
            seen += 1;
            assert_eq!(schema["format"], "int64", "{version} {path}");
            assert_eq!(schema["minimum"], 0.0, "{version} {path}");
            assert_eq!(schema["maximum"], f64::from(u32::MAX), "{version} {path}");
        }
    }
    // BgpConf: spec.as, spec.asPerRack, status; BgpPeer: conf twice, config, status twice; in two versions. Speaker:
    // three. Its summary: one.
    assert_eq!(seen, 20);
}

#[test]
fn names_and_columns_are_those_scripts_know() {
    let eip = &crds()[0];

    assert_eq!(eip.metadata.name.as_deref(), Some("eips.network.kubesphere.io"));
    assert_eq!(eip.spec.scope, "Cluster");
    assert_eq!(eip.spec.names.list_kind.as_deref(), Some("EipList"));
    assert_eq!(eip.spec.names.categories, Some(vec!["networking".to_owned()]));
    assert_eq!(eip.spec.names.short_names, None);

    let columns = eip.spec.versions[0].additional_printer_columns.as_deref().expect("columns");
    let shown: Vec<_> = columns.iter().map(|c| (c.name.as_str(), c.type_.as_str(), c.json_path.as_str())).collect();
    assert_eq!(
        &shown[..3],
        &[
            ("cidr", "string", ".spec.address"),
            ("usage", "integer", ".status.usage"),
            ("total", "integer", ".status.poolSize"),
        ]
    );

    for crd in crds() {
        assert_eq!(crd.spec.scope, "Cluster");
        let columns = crd.spec.versions[0].additional_printer_columns.as_deref().expect("columns");
        let has = |name: &str| columns.iter().any(|column| column.name == name);
        assert!(has("ready") && has("age"), "{:?}", crd.spec.names);
    }
}

#[test]
fn a_newer_crd_is_told_from_an_older_one_and_from_openelbs() {
    struct Row {
        text: &'static str,
        version: Option<u32>,
        newer: bool,
    }

    let mut crd = Eip::crd();
    assert_eq!(crd_version(&crd), None);
    assert!(!is_newer_than_ours(&crd));

    for Row { text, version, newer } in [
        Row { text: "1", version: Some(1), newer: CRD_VERSION < 1 },
        Row { text: "4000000000", version: Some(4_000_000_000), newer: true },
        Row { text: "x", version: None, newer: false },
    ] {
        crd.metadata.annotations.get_or_insert_default().insert(annotation::CRD_VERSION.to_owned(), text.to_owned());
        assert_eq!(crd_version(&crd), version, "{text}");
        assert_eq!(is_newer_than_ours(&crd), newer, "{text}");
    }

    assert!(crds().iter().all(|crd| crd_version(crd) == Some(CRD_VERSION)));
}

#[test]
fn a_speaker_has_no_spec() {
    let speaker = Speaker::new("n1", crate::SpeakerSpec {});
    let value = serde_json::to_value(&speaker).expect("JSON");
    assert_eq!(value, json!({"apiVersion": "ironlb.io/v1alpha1", "kind": "Speaker", "metadata": {"name": "n1"}}));
    assert_eq!(serde_json::from_value::<Speaker>(value).expect("a Speaker"), speaker);
}

#[test]
fn the_limits_of_an_address_are_those_of_its_schema() {
    let found = schemas().into_iter().find(|(kind, path, _)| kind == "Eip/v1alpha2" && path == ".spec.address");
    let (_, _, schema) = found.expect("spec.address");
    assert_eq!(schema["maxLength"], crate::rules::MAX_ADDRESS_CHARACTERS);
    let rule = schema["x-kubernetes-validations"][0]["rule"].as_str().expect("a rule");
    assert!(rule.contains(&format!("split(',', {})", crate::rules::MAX_ADDRESS_PARTS)), "{rule}");
}

#[test]
fn every_list_of_a_speaker_has_a_limit_that_its_writer_keeps() {
    /// A value in which the list at `long` has one entry too many, and each other list has one entry.
    fn sample(schema: &Value, path: &str, long: &str) -> Value {
        match schema["type"].as_str() {
            Some("object") => {
                let fields = schema["properties"].as_object().into_iter().flatten();
                fields.map(|(name, field)| (name.clone(), sample(field, &format!("{path}.{name}"), long))).collect()
            }
            Some("array") => {
                let limit = schema["maxItems"].as_u64().unwrap_or_else(|| panic!("{path} has no limit"));
                let entry = sample(&schema["items"], &format!("{path}[]"), long);
                (0..if path == long { limit + 1 } else { 1 }).map(|_| entry.clone()).collect()
            }
            Some("integer") => json!(1),
            Some("boolean") => json!(true),
            _ => json!("2026-01-01T00:00:00Z"),
        }
    }

    let all: Vec<_> = schemas().into_iter().filter(|(kind, ..)| kind.starts_with("Speaker/")).collect();
    let (.., root) = all.iter().find(|(_, path, _)| path == ".status").expect("a status");

    for (_, path, list) in all.iter().filter(|(.., schema)| schema["type"] == "array") {
        let status: crate::SpeakerStatus = serde_json::from_value(sample(root, ".status", path)).expect("a status");

        let written = json!({"status": status.within_limits()});

        let entries = written.pointer(&path.replace("[]", ".0").replace('.', "/")).and_then(Value::as_array);
        assert_eq!(json!(entries.expect("a list").len()), list["maxItems"], "{path}");
    }
}

#[test]
fn status_of_a_huge_node_fits_into_etcd_and_keeps_the_subnet_of_its_lan() {
    let names = |count: usize, length: usize| Some(vec!["n".repeat(length); count]);
    let interface = |n: usize| {
        let hosts = std::iter::repeat_n("2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff/128".to_owned(), 300);
        crate::SpeakerInterface {
            name: format!("vlan{n}"),
            alternative_names: names(10, 127),
            prefixes: Some(hosts.chain(["192.0.2.1/24".to_owned()]).collect()),
            hellos: (n >= 290).then(|| crate::SpeakerHellos { missing: names(1000, 253), ..Default::default() }),
            ..Default::default()
        }
    };
    let interfaces = Some((0..300).map(interface).collect());
    let status = crate::SpeakerStatus { interfaces, ..Default::default() }.within_limits();
    assert!(serde_json::to_vec(&status).expect("JSON").len() <= 1024 * 1024);
    let last = status.interfaces.iter().flatten().find(|interface| interface.name == "vlan299").expect("it has a LAN");
    assert!(last.prefixes.iter().flatten().any(|prefix| prefix == "192.0.2.1/24"));
}

#[test]
fn rules_are_left_out_only_before_kubernetes_1_31() {
    for old in ["v1.23.6", "v1.30.14+k3s1"] {
        assert!(!json!(crds_for(old)).to_string().contains("x-kubernetes-validations"), "{old}");
    }
    for other in ["v1.31.0-rc.1", "v1.100.0", "v2.0.0", "v0.0.0-master", ""] {
        assert!(crds_for(other) == crds(), "{other}");
    }
}

#[test]
fn only_an_object_without_any_status_gets_the_observed_generation_minus_one() {
    for mut crd in crds().into_iter().filter(|crd| crd.spec.group == "network.kubesphere.io") {
        for root in crd.spec.versions.iter_mut().filter_map(root_schema) {
            let status = property_at(root, &["status"]).unwrap();

            assert_eq!(status.default, Some(JSON(serde_json::json!({"observedGeneration": -1}))));
            assert_eq!(property_at(status, &["observedGeneration"]).unwrap().default, None);
        }
    }
}
