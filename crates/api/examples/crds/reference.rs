//! The page `docs/reference.md`: the fields of every CRD, with the descriptions in its schema.

use std::fmt::Write as _;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

const HEAD: &str = "\
<!-- Generated from crates/api. Change the comments of the types there, and run `make generate`. -->
# API reference (CRDs)

[Eip](#eip), [BgpConf](#bgpconf), [BgpPeer](#bgppeer), [Speaker](#speaker). No object has a namespace. `kubectl explain` shows the
same texts, and also the nested fields of each status. [Concepts](concepts.md) has the annotations of Services and Nodes.

A `label selector` and `conditions` have the usual fields of Kubernetes. [Concepts](concepts.md#conditions) explains each condition.
";

/// The beginning of the description of a field that exists only for OpenELB's manifests.
const NO_EFFECT: &str = "Has no effect";

struct Field {
    path: String,
    kind: String,
    meaning: String,
}

pub(crate) fn page() -> Result<String> {
    let mut page = HEAD.to_owned();
    for crd in ironlb_api::crds() {
        let kind = &crd.spec.names.kind;
        let stored = crd.spec.versions.iter().find(|version| version.storage).context("no version is stored")?;
        let schema = &serde_json::to_value(&stored.schema)?["openAPIV3Schema"];
        write!(page, "\n## {kind}\n\n{} `apiVersion: {}/{}`\n", description(schema), crd.spec.group, stored.name)?;
        if kind == "SpeakerSummary" {
            // It is internal.
            continue;
        }

        let mut spec = Vec::new();
        let mut status = Vec::new();
        fields("spec", &schema["properties"]["spec"], &mut spec)?;
        fields("status", &schema["properties"]["status"], &mut status)?;
        // Users write no status, and its nested fields would be half of the page.
        status.retain(|field| field.path.matches('.').count() == 1);
        let (ignored, spec): (Vec<_>, Vec<_>) =
            spec.into_iter().partition(|field| field.meaning.starts_with(NO_EFFECT));
        let (old, spec): (Vec<_>, Vec<_>) = spec.into_iter().partition(|field| field.meaning.contains("v1alpha1"));
        for (part, fields) in [("spec", spec), ("status", status), ("fields for old manifests of OpenELB", old)] {
            if !fields.is_empty() {
                write!(page, "\n### {kind}: {part}\n\n")?;
            }
            // A table would show only the names on a phone.
            for Field { path, kind, meaning } in fields {
                writeln!(page, "- **`{path}`** ({kind}): {meaning}")?;
            }
        }
        if !ignored.is_empty() {
            let paths: Vec<_> = ignored.iter().map(|field| format!("`{}`", field.path)).collect();
            write!(page, "\n### {kind}: OpenELB's fields without effect\n\n{}\n", paths.join(", "))?;
        }
    }
    Ok(page)
}

/// Collects all fields below a schema. Fails if a field has no description.
fn fields(path: &str, schema: &Value, found: &mut Vec<Field>) -> Result<()> {
    if type_of_kubernetes(schema).is_some() {
        return Ok(());
    }
    if let Some(items) = schema.get("items") {
        return fields(&format!("{path}[]"), items, found);
    }
    if let Some(values) = schema.get("additionalProperties") {
        return fields(&format!("{path}.*"), values, found);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        let meaning = description(field);
        ensure!(!meaning.is_empty(), "{path} has no comment");
        let is_required = schema["required"].as_array().is_some_and(|names| names.iter().any(|one| one == name));
        let kind = type_of(field) + if is_required { ", required" } else { "" };
        found.push(Field { path: path.clone(), kind, meaning });
        fields(&path, field, found)?;
    }
    Ok(())
}

fn description(schema: &Value) -> String {
    schema["description"].as_str().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}

fn type_of_kubernetes(schema: &Value) -> Option<&'static str> {
    let is_selector = schema["properties"].get("matchExpressions").is_some();
    let is_conditions = schema["items"]["properties"].get("lastTransitionTime").is_some();
    is_selector.then_some("label selector").or(is_conditions.then_some("conditions"))
}

fn type_of(schema: &Value) -> String {
    if let Some(name) = type_of_kubernetes(schema) {
        name.to_owned()
    } else if let Some(items) = schema.get("items") {
        format!("list of {}s", type_of(items))
    } else if let Some(values) = schema.get("additionalProperties") {
        format!("map of {}s", values["type"].as_str().unwrap_or("value"))
    } else if let Some(choices) = schema["enum"].as_array() {
        choices.iter().filter_map(Value::as_str).map(|choice| format!("`{choice}`")).collect::<Vec<_>>().join(", ")
    } else if let Some((least, most)) = schema["minimum"].as_f64().zip(schema["maximum"].as_f64()) {
        format!("integer, {least} to {most}")
    } else if schema["format"] == "date-time" {
        "time".to_owned()
    } else {
        schema["type"].as_str().unwrap_or("any").to_owned()
    }
}
