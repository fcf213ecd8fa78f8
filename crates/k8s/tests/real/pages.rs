//! Gives each manifest of the documentation to the API server, and each block of chart values to Helm.
//!
//! YAML without a `kind` counts as chart values, so Helm refuses a part of a manifest. This file names each exception.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ironlb_apiserver::ApiServer;
use ironlb_translate::{POLICY_KEY, policy};
use serde_json::{Value, json};

use crate::{alone, with_crds};

const PLACES: [&str; 4] = ["README.md", "charts", "docs", "examples"];

/// This YAML has no `kind`, and no chart values either.
const K3S_CONFIGURATION: &str = "disable:\n  - servicelb";

/// Collects the Markdown files at or below a path.
fn pages(path: PathBuf, found: &mut Vec<PathBuf>) -> Result<()> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            pages(entry?.path(), found)?;
        }
    } else if path.extension().is_some_and(|extension| extension == "md") {
        found.push(path);
    }
    Ok(())
}

/// The YAML documents in the code blocks and here-documents of a page. Fails if the page has a manifest in another
/// form.
fn documents(page: &str) -> Result<Vec<&str>> {
    let mut found = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        if let Some(yaml) = block.strip_prefix("yaml\n") {
            found.extend(yaml.split("\n---\n"));
        }
        for rest in block.split("<<").skip(1) {
            let rest = rest.strip_prefix("EOF\n").context("begin a here-document with <<EOF")?;
            let (yaml, _) = rest.split_once("\nEOF\n").context("a here-document has no end")?;
            found.extend(yaml.split("\n---\n"));
        }
    }
    ensure!(manifest_lines(&found.join("\n")) == manifest_lines(page), "a manifest is outside a yaml block");
    Ok(found)
}

/// The number of lines that only a manifest or chart values have.
fn manifest_lines(text: &str) -> usize {
    text.lines().map(str::trim_start).filter(|line| line.starts_with("kind:") || line.starts_with("spec:")).count()
}

fn check_document(server: &ApiServer, yaml: &str) -> Result<()> {
    if yaml.trim() == K3S_CONFIGURATION {
        return Ok(());
    }
    let document: Value = serde_saphyr::from_str(yaml)?;
    // The API server does not look into a BGP policy.
    if let Some(text) = document["data"][POLICY_KEY].as_str() {
        let (_, issues) = policy("example", text);
        ensure!(issues.is_empty(), "{issues:?}");
    }
    match document["kind"].as_str() {
        // The Chart.yaml and the values of a wrapper chart, and a kustomization.yaml.
        None if document["dependencies"].is_array() => Ok(()),
        None if document["ironlb"].is_object() => check_values(server, &document["ironlb"]),
        None if document["helmCharts"].is_array() => check_values(server, &document["helmCharts"][0]["valuesInline"]),
        None => check_values(server, &document),
        // The server lacks the CRDs of Argo CD, cert-manager, Flux, Gateway API and Kyverno, so only our values are
        // checked.
        Some("Application") => check_values(server, &document["spec"]["source"]["helm"]["valuesObject"]),
        Some("HelmRelease") => check_values(server, &document["spec"]["values"]),
        Some("Certificate" | "GitRepository" | "Gateway" | "PolicyException") => Ok(()),
        // The configuration file of kind. The weekly workflow uses it.
        Some("Cluster") => Ok(()),
        Some(_) => check_manifest(server, yaml),
    }
}

fn check_values(server: &ApiServer, values: &Value) -> Result<()> {
    ensure!(values.is_object(), "there are no chart values");
    ApiServer::render_chart(&["--values", &write_file(server, &values.to_string())?])?;

    // Helm does not validate the objects that the chart's hook applies.
    for (key, kind) in [("eips", "Eip"), ("bgpPeers", "BgpPeer")] {
        for (name, entry) in values[key].as_object().into_iter().flatten() {
            check_manifest(server, &manifest(kind, name, &entry["spec"]))?;
        }
    }
    if let Some(entry) = values.get("bgpConf") {
        check_manifest(server, &manifest("BgpConf", "default", &entry["spec"]))?;
    }
    Ok(())
}

fn manifest(kind: &str, name: &str, spec: &Value) -> String {
    json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": kind, "metadata": {"name": name}, "spec": spec})
        .to_string()
}

fn check_manifest(server: &ApiServer, text: &str) -> Result<()> {
    server.kubectl(&["apply", "--dry-run=server", "--validate=strict", "-f", &write_file(server, text)?]).map(drop)
}

/// Returns the path of the file.
fn write_file(server: &ApiServer, text: &str) -> Result<String> {
    let file = server.directory().join("page.yaml");
    fs::write(&file, text)?;
    Ok(file.display().to_string())
}

#[tokio::test]
async fn manifests_and_values_of_all_pages_are_valid() -> Result<()> {
    let server = alone().await?;
    with_crds(&server.clients().await?.ordinary).await?;
    let namespace = "apiVersion: v1\nkind: Namespace\nmetadata: {name: ironlb-system}";
    server.kubectl(&["apply", "-f", &write_file(&server, namespace)?])?;

    // The check must find a wrong field in a manifest, in values, and in an object of the values.
    let eip = manifest("Eip", "pool", &json!({"address": "10.0.0.1", "misspelt": 1}));
    for wrong in [&eip, "misspelt: 1", "bgpConf: {spec: {misspelt: 1}}"] {
        let error = check_document(&server, wrong).err().with_context(|| format!("accepted: {wrong}"))?;
        ensure!(error.to_string().contains("misspelt"), "{error}");
    }

    let mut files = Vec::new();
    for place in PLACES {
        pages(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(place), &mut files)?;
    }
    let mut checked = 0;
    for file in files {
        let page = fs::read_to_string(&file)?;
        for yaml in documents(&page).with_context(|| file.display().to_string())? {
            check_document(&server, yaml).with_context(|| format!("{}:\n{yaml}", file.display()))?;
            checked += 1;
        }
    }
    ensure!(checked > 40, "only {checked} documents were found");
    Ok(())
}

#[test]
fn manifest_in_an_unknown_form_is_an_error() {
    for page in ["```yml\nkind: Eip\n```", "```text\nspec: {}\n```", "```sh\ncat <<END\na: 1\nEND\n```"] {
        assert!(documents(page).is_err(), "{page}");
    }
}
