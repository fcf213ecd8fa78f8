//! Finds MetalLB's objects in rendered YAML.
//!
//! Only Kustomize, Helm, Flux and Argo CD know what their sources become. So a source gets a note with the command that renders it.

use std::path::PathBuf;

use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

use crate::field::{Field, Level, Notes, OLD_CONFIG, Object, Place, VALUES};
use crate::installation::is_speaker;
use crate::render::HEADER;
use crate::shell::{USE_CLUSTER, parent, quoted, render_with, unrendered};

/// The kinds that count as MetalLB's also if `apiVersion` has no group.
const KINDS: [&str; 6] =
    ["IPAddressPool", "AddressPool", "L2Advertisement", "BGPAdvertisement", "BGPPeer", "BFDProfile"];

/// Top-level values of MetalLB's chart. A file with none of them belongs to another chart.
const VALUE_KEYS: [&str; 7] =
    ["speaker", "controller", "frrk8s", "loadBalancerClass", "configInline", "prometheus", "crds"];

#[derive(Debug, Clone)]
pub struct File {
    pub path: PathBuf,
    pub text: String,
}

/// The objects that concern MetalLB in these manifests, and in the values of its chart.
pub fn objects(files: &[File], values: Option<&File>, notes: &Notes) -> Vec<Object> {
    let mut search = Search { notes, found: Vec::new() };
    // A directory may also contain the values, and the results of an earlier run.
    let is_manifest =
        |file: &&File| !file.text.starts_with(HEADER) && values.is_none_or(|values| values.text != file.text);
    for file in files.iter().filter(is_manifest) {
        documents(file, notes).iter().for_each(|(place, value)| search.object(value, place));
    }
    if let Some(file) = values {
        documents(file, notes).iter().for_each(|(place, value)| search.values(value, place));
    }
    search.found
}

/// The objects that a MetalLB in this namespace reads.
pub fn of_namespace(mut objects: Vec<Object>, namespace: &str, notes: &Notes) -> Vec<Object> {
    objects.retain(|object| {
        let other = object.home().filter(|home| *home != namespace);
        if let Some(other) = other {
            Field::root(object, notes).remark(&format!("skipped, because it is in namespace {other}"));
        }
        other.is_none()
    });
    objects.into_iter().map(|object| Object { namespace: Some(namespace.to_owned()), ..object }).collect()
}

/// The objects among these objects of a cluster that concern MetalLB.
pub fn objects_of_cluster(values: &[Value], notes: &Notes) -> Vec<Object> {
    let mut search = Search { notes, found: Vec::new() };
    values.iter().for_each(|value| search.object(value, &None));
    search.found
}

/// The documents of a file. Each one that is not rendered YAML gets an error instead.
fn documents(file: &File, notes: &Notes) -> Vec<(Place, Value)> {
    let (name, mut all) = (file.path.display().to_string(), Vec::new());
    let error = |line, text| notes.add(Level::Error, Some((name.clone(), line)), text);
    let tool = match file.path.file_name().and_then(|name| name.to_str()) {
        Some("kustomization.yaml" | "kustomization.yml" | "Kustomization") => {
            Some(if file.text.contains("helmCharts") { "kubectl kustomize --enable-helm" } else { "kubectl kustomize" })
        }
        Some("Chart.yaml") => Some("helm template"),
        _ => None,
    };
    if let Some(tool) = tool {
        error(1, render_with(&format!("{tool} {}", parent(&file.path))));
        return all;
    }
    for (before, document) in split(file.text.trim_start_matches('\u{feff}')) {
        let first = (1..).zip(document.lines()).find(|(_, line)| is_content(line));
        let line = before + first.map_or(1, |(line, _)| line);
        match parse(&document) {
            // The conversion reads no Secret.
            Ok(value) if value["sops"].is_object() && value["kind"] != "Secret" => {
                error(line, render_with(&format!("sops -d {}", quoted(&name))));
            }
            Ok(value) => all.push((Some((name.clone(), line)), value)),
            Err(cause) => {
                let (line, text) = syntax_error(&name, &document, &cause);
                error(before + line, text);
            }
        }
    }
    all
}

struct Search<'a> {
    notes: &'a Notes,
    found: Vec<Object>,
}

impl Search<'_> {
    fn object(&mut self, value: &Value, place: &Place) {
        let (kind, namespace) = (value["kind"].as_str().unwrap_or_default(), value["metadata"]["namespace"].as_str());
        let group = value["apiVersion"].as_str().and_then(|text| Some(text.split_once('/')?.0));
        let lose = |text| self.notes.add(Level::Loss, place.clone(), text);
        if let Some(items) = value["items"].as_array() {
            items.iter().for_each(|item| self.object(item, place));
        } else if group.map_or(KINDS.contains(&kind), |group| group == "metallb.io")
            || kind == "FRRConfiguration"
            || is_speaker(value)
        {
            self.add(kind, value, place, namespace);
        } else if kind == "ConfigMap" && value["metadata"]["name"] == "bgpextras" {
            self.add("FRR configuration", value, place, namespace);
        } else if let Some(text) = value["data"]["config"].as_str().filter(|text| text.contains("address-pools")) {
            match parse(text) {
                Ok(config) => self.add(OLD_CONFIG, &config, place, namespace),
                Err(_) => {
                    self.notes.add(Level::Error, place.clone(), format!("{kind} data.config: this is not valid YAML"))
                }
            }
        } else if value.get("address-pools").is_some() {
            self.add(OLD_CONFIG, value, place, None);
        } else if group == Some("kustomize.config.k8s.io") {
            self.notes.add(Level::Error, place.clone(), render_with("kubectl kustomize DIRECTORY"));
        } else if let Some(command) = renderer(value) {
            lose(format!("{kind} {}", render_with(&command)));
        } else if kind.is_empty() && !value.is_null() {
            let file = quoted(place.as_ref().map_or("", |(file, _)| file));
            lose(format!(
                "skipped, because it is not a Kubernetes object. If it has the values of MetalLB's chart, add --values {file}"
            ));
        } else if !["CustomResourceDefinition", "ClusterServiceVersion"].contains(&kind) {
            self.lose_embedded(value, place);
        }
    }

    fn values(&mut self, value: &Value, place: &Place) {
        // A chart that depends on MetalLB's chart has its values under its name.
        let values = value.get("metallb").unwrap_or(value);
        // `helm get values -o yaml` prints null for a release with the defaults.
        let is_default = values.is_null() || values.as_object().is_some_and(serde_json::Map::is_empty);
        if !is_default && VALUE_KEYS.iter().all(|key| values.get(key).is_none()) {
            let text = "has no known value of MetalLB's chart: pass the output of `helm template` with -f instead";
            self.notes.add(Level::Error, place.clone(), text.to_owned());
        }
        self.add(VALUES, values, place, None);
        if values["configInline"].get("address-pools").is_some() {
            self.add(OLD_CONFIG, &values["configInline"], place, None);
        }
        self.lose_embedded(value, place);
    }

    fn lose_embedded(&self, value: &Value, place: &Place) {
        if value.to_string().contains("metallb.io/v1") {
            self.notes.add(Level::Loss, place.clone(), format!("may contain objects of MetalLB: {USE_CLUSTER}"));
        }
    }

    fn add(&mut self, kind: &str, value: &Value, place: &Place, namespace: Option<&str>) {
        let (kind, namespace) = (kind.to_owned(), namespace.map(str::to_owned));
        self.found.push(Object { kind, namespace, value: value.clone(), place: place.clone() });
    }
}

/// The command that prints the manifests of an object of Flux, k3s or Argo CD, if the object mentions MetalLB.
fn renderer(object: &Value) -> Option<String> {
    let (name, spec) = (object["metadata"]["name"].as_str()?, |key: &str| object["spec"][key].as_str());
    let namespace = |other: Option<&str>| {
        other.or(object["metadata"]["namespace"].as_str()).map_or_else(|| "NAMESPACE".to_owned(), quoted)
    };
    let helm = |release, key| format!("helm get manifest {} -n {}", quoted(release), namespace(spec(key)));
    let flux_release = spec("targetNamespace").map_or_else(|| name.to_owned(), |target| format!("{target}-{name}"));
    let command = match object["kind"].as_str()? {
        "HelmRelease" => helm(spec("releaseName").unwrap_or(&flux_release), "storageNamespace"),
        "HelmChart" => helm(name, "targetNamespace"),
        "Application" => format!("argocd app manifests {}", quoted(name)),
        "ApplicationSet" => "argocd app manifests APPLICATION".to_owned(),
        "Kustomization" => {
            let path = quoted(spec("path").unwrap_or("."));
            format!("flux build kustomization {} -n {} --path {path}", quoted(name), namespace(None))
        }
        _ => return None,
    };
    let text = object.to_string();
    KINDS.iter().chain(&["metallb"]).any(|word| text.contains(word)).then_some(command)
}

/// Parses as kubectl does: of two equal keys the last counts.
fn parse(text: &str) -> Result<Value, serde_saphyr::Error> {
    let options = serde_saphyr::options! { duplicate_keys: DuplicateKeyPolicy::LastWins, with_snippet: false };
    serde_saphyr::from_str_with_options(text, options)
}

/// The line and the message for a document that is not YAML.
fn syntax_error(file: &str, document: &str, error: &serde_saphyr::Error) -> (u64, String) {
    let mut lines = (1..).zip(document.lines()).filter(|(_, line)| is_content(line) && line.contains(['{', '%']));
    if let Some(found) = lines.find_map(|(number, line)| Some((number, unrendered(file, line)?))) {
        return found;
    }
    if let Some((line, _)) = (1..).zip(document.trim_end().lines()).find(|(_, line)| line.trim_end() == "...")
        && parse(document.split("\n...").next().unwrap_or_default()).is_ok()
    {
        return (line, "write --- between two documents".to_owned());
    }
    let line = error.location().map_or(1, |location| location.line());
    // The parser's message may quote the text.
    if document.to_lowercase().contains("password") {
        return (line, "this is not valid YAML".to_owned());
    }
    let message = error.to_string();
    (line, format!("this is not valid YAML: {}", message.split(" at line ").next().unwrap_or_default()))
}

fn is_content(line: &str) -> bool {
    !line.trim().is_empty() && !line.trim_start().starts_with('#')
}

/// The documents of a text, each with the number of lines before it.
fn split(text: &str) -> Vec<(u64, String)> {
    let (mut documents, mut current) = (Vec::new(), (0, String::new()));
    for (number, line) in (0..).zip(text.lines()) {
        let rest = line.strip_prefix("---").filter(|rest| rest.chars().next().is_none_or(char::is_whitespace));
        if rest.is_some() {
            documents.push(std::mem::replace(&mut current, (number, String::new())));
        }
        current.1.extend([rest.map_or(line, str::trim_start), "\n"]);
    }
    documents.push(current);
    documents.retain(|(_, document)| document.lines().any(is_content));
    documents
}
