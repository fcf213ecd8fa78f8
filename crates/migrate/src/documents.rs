//! Finds MetalLB's objects in rendered YAML.
//!
//! Only Kustomize, Helm, Flux and Argo CD know what their sources become. So a source gets a note that asks the user
//! to render it.

use std::path::PathBuf;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

use crate::field::{Field, Level, NOT_RENDERED, Notes, OLD_CONFIG, Object, Place, has_placeholder};
use crate::installation::is_speaker;
use crate::render::HEADER;

/// The kinds that count as MetalLB's also if `apiVersion` has no group.
const KINDS: [&str; 6] =
    ["IPAddressPool", "AddressPool", "L2Advertisement", "BGPAdvertisement", "BGPPeer", "BFDProfile"];

/// The files that mark the directory of a kustomization or a chart.
const SOURCE_FILES: [(&str, &str); 4] = [
    ("kustomization.yaml", FOR_KUSTOMIZE),
    ("kustomization.yml", FOR_KUSTOMIZE),
    ("Kustomization", FOR_KUSTOMIZE),
    ("Chart.yaml", NOT_RENDERED),
];

const FOR_KUSTOMIZE: &str = "is not rendered: render the folder that has the pools with `kubectl kustomize`, pass \
    only the files with MetalLB's objects, or omit -f to read from the cluster";

/// The kinds from which Flux, k3s and Argo CD render manifests.
const SOURCE_KINDS: [&str; 5] = ["HelmRelease", "Kustomization", "HelmChart", "Application", "ApplicationSet"];

const NO_SEPARATOR: &str = "expected --- between two documents";

/// The most keys and values in one document. The parser's default is too low for a `List` of 10,000 Services. Chosen:
/// 500 for each of them.
const MAX_NODES: usize = 5_000_000;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// An input of the conversion that the caller has already read, because this crate does no IO.
#[derive(Debug, Clone)]
pub struct File {
    pub path: PathBuf,
    pub text: String,
}

/// The objects that concern MetalLB in these manifests.
pub fn objects(files: &[File], notes: &Notes) -> Vec<Object> {
    let mut search = Search { notes, found: Vec::new() };
    for file in files {
        // A directory may also contain the results of an earlier run.
        if file.text.starts_with(HEADER) {
            continue;
        }
        for (place, value) in parse_documents(file, notes) {
            search.visit_manifest(&value, &place);
        }
    }
    search.found
}

/// The objects that a MetalLB in this namespace reads.
pub fn of_namespace(objects: Vec<Object>, namespace: &str, notes: &Notes) -> Vec<Object> {
    let mut kept = Vec::new();
    for object in objects {
        if let Some(other) = object.home().filter(|home| *home != namespace) {
            Field::root(&object, notes).report_info(&format!("skipped, because it is in namespace {other}"));
        } else {
            kept.push(Object { namespace: Some(namespace.to_owned()), ..object });
        }
    }
    kept
}

/// The objects among these objects of a cluster that concern MetalLB.
pub fn objects_of_cluster(values: &[Value], notes: &Notes) -> Vec<Object> {
    let mut search = Search { notes, found: Vec::new() };
    for value in values {
        search.visit_manifest(value, &None);
    }
    search.found
}

/// The documents of a file. Each one that is not rendered YAML gets an error instead.
fn parse_documents(file: &File, notes: &Notes) -> Vec<(Place, Value)> {
    let name = file.path.display().to_string();
    if let Some((_, text)) = SOURCE_FILES.iter().find(|(source, _)| file.path.ends_with(source)) {
        notes.add(Level::Error, Some((name, 1)), (*text).to_owned());
        return Vec::new();
    }

    let mut documents = Vec::new();
    for (lines_before, document) in split_documents(file.text.trim_start_matches(BYTE_ORDER_MARK)) {
        let first_content = (1..).zip(document.lines()).find(|(_, line)| is_content(line));
        let place = Some((name.clone(), lines_before + first_content.map_or(1, |(number, _)| number)));
        match parse(&document) {
            // The conversion reads no Secret, so a Secret may stay encrypted.
            Ok(value) if value["sops"].is_object() && value["kind"] != "Secret" => {
                notes.add(Level::Error, place, NOT_RENDERED.to_owned());
            }
            Ok(value) => match value.get("kind").and_then(|_| line_of_second_object(&document)) {
                Some(line) => {
                    notes.add(Level::Error, Some((name.clone(), lines_before + line)), NO_SEPARATOR.to_owned())
                }
                None => documents.push((place, value)),
            },
            Err(cause) => {
                let (line, text) = syntax_error(&document, &cause);
                notes.add(Level::Error, Some((name.clone(), lines_before + line)), text);
            }
        }
    }
    documents
}

struct Search<'a> {
    notes: &'a Notes,
    found: Vec<Object>,
}

impl Search<'_> {
    fn visit_manifest(&mut self, value: &Value, place: &Place) {
        if let Some(items) = value["items"].as_array() {
            for item in items {
                self.visit_manifest(item, place);
            }
            return;
        }

        let kind = value["kind"].as_str().unwrap_or_default();
        let namespace = value["metadata"]["namespace"].as_str();
        let is_of_metallb = api_group(value).map_or(KINDS.contains(&kind), |group| group == "metallb.io");

        if is_of_metallb || kind == "FRRConfiguration" || is_speaker(value) {
            self.add(kind, value, place, namespace);
        } else if kind == "ConfigMap" && value["metadata"]["name"] == "bgpextras" {
            self.add("FRR configuration", value, place, namespace);
        } else if let Some(text) = value["data"]["config"].as_str().filter(|text| text.contains("address-pools")) {
            match parse(text) {
                Ok(config) => self.add(OLD_CONFIG, &config, place, namespace),
                Err(_) => self.notes.add(Level::Error, place.clone(), format!("{kind} data.config: invalid YAML")),
            }
        } else if value.get("address-pools").is_some() {
            self.add(OLD_CONFIG, value, place, None);
        } else {
            self.report_hidden_objects(kind, value, place);
        }
    }

    /// Reports a document that is not an object of MetalLB, but may produce or contain some.
    fn report_hidden_objects(&self, kind: &str, value: &Value, place: &Place) {
        let report = |level, text| self.notes.add(level, place.clone(), text);
        if api_group(value) == Some("kustomize.config.k8s.io") {
            report(Level::Error, FOR_KUSTOMIZE.to_owned());
        } else if SOURCE_KINDS.contains(&kind) && mentions_metallb(value) {
            report(Level::Loss, format!("{kind} {NOT_RENDERED}"));
        } else if kind.is_empty() && !value.is_null() {
            let text = "skipped, because it is not a Kubernetes object";
            report(Level::Loss, format!("{text}. If it configures MetalLB, it {NOT_RENDERED}"));
        } else if !["CustomResourceDefinition", "ClusterServiceVersion"].contains(&kind)
            && value.to_string().contains("metallb.io/v1")
        {
            report(Level::Loss, format!("may contain MetalLB objects. If so, it {NOT_RENDERED}"));
        }
    }

    fn add(&mut self, kind: &str, value: &Value, place: &Place, namespace: Option<&str>) {
        let namespace = namespace.map(str::to_owned);
        self.found.push(Object { kind: kind.to_owned(), namespace, value: value.clone(), place: place.clone() });
    }
}

fn api_group(object: &Value) -> Option<&str> {
    let (group, _) = object["apiVersion"].as_str()?.split_once('/')?;
    Some(group)
}

fn mentions_metallb(object: &Value) -> bool {
    let text = object.to_string();
    KINDS.iter().chain(&["metallb"]).any(|word| text.contains(word))
}

/// Parses as kubectl does: of two equal keys the last wins.
fn parse(text: &str) -> Result<Value, serde_saphyr::Error> {
    serde_saphyr::from_str_with_options(text, options(DuplicateKeyPolicy::LastWins))
}

/// Two objects without `---` between them are one valid document, in which the second overwrites the first.
fn line_of_second_object(document: &str) -> Option<u64> {
    #[derive(Deserialize)]
    struct OneKind {
        #[serde(rename = "kind")]
        _kind: IgnoredAny,
    }

    serde_saphyr::from_str_with_options::<OneKind>(document, options(DuplicateKeyPolicy::PassThrough)).err()?;
    // Only this error has a line: that of the first repeated key.
    let error = serde_saphyr::from_str_with_options::<Value>(document, options(DuplicateKeyPolicy::Error)).err()?;
    Some(error.location().map_or(1, |location| location.line()))
}

fn options(duplicate_keys: DuplicateKeyPolicy) -> serde_saphyr::Options {
    // A list or a map is two events.
    let budget = serde_saphyr::budget! { max_nodes: MAX_NODES, max_events: 2 * MAX_NODES };
    serde_saphyr::options! { duplicate_keys: duplicate_keys, budget: budget, with_snippet: false }
}

/// The line and the message for a document that is not YAML.
fn syntax_error(document: &str, error: &serde_saphyr::Error) -> (u64, String) {
    // A template is rarely valid YAML, and needs other advice.
    for (number, line) in (1..).zip(document.lines()) {
        if is_content(line) && line.contains(['{', '%']) && has_placeholder(line) {
            return (number, NOT_RENDERED.to_owned());
        }
    }

    // `...` ends a document. If the text before it is valid, the error is that a second document follows.
    if let Some((line, _)) = (1..).zip(document.trim_end().lines()).find(|(_, line)| line.trim_end() == "...")
        && parse(document.split("\n...").next().unwrap_or_default()).is_ok()
    {
        return (line, NO_SEPARATOR.to_owned());
    }

    let line = error.location().map_or(1, |location| location.line());
    // The parser's message may quote the text.
    if document.to_lowercase().contains("password") {
        return (line, "invalid YAML".to_owned());
    }
    let message = error.to_string();
    (line, format!("invalid YAML: {}", message.split(" at line ").next().unwrap_or_default()))
}

fn is_content(line: &str) -> bool {
    !line.trim().is_empty() && !line.trim_start().starts_with('#')
}

/// The documents of a text, each with the number of lines before it.
fn split_documents(text: &str) -> Vec<(u64, String)> {
    let mut documents = Vec::new();
    let mut lines_before = 0;
    let mut current = String::new();
    for (number, line) in (0..).zip(text.lines()) {
        if let Some(rest) = line.strip_prefix("---")
            && rest.chars().next().is_none_or(char::is_whitespace)
        {
            documents.push((lines_before, current));
            lines_before = number;
            // A document may begin on the line of its separator.
            current = rest.trim_start().to_owned();
        } else {
            current.push_str(line);
        }
        current.push('\n');
    }
    documents.push((lines_before, current));

    documents.retain(|(_, document)| document.lines().any(is_content));
    documents
}
