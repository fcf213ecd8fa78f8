//! Removes secrets from the files of a report.
//!
//! Each place that can have a secret is emptied: fields with passwords, foreign annotations, environment variables, and
//! the parts of a policy file that ironlb does not use. The passwords of BgpPeers and of the policy file are also
//! removed from all other texts. Sharing keys become numbers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ironlb_model::Request;
use serde_json::Value;

use crate::output::{escaped, json_text};

const REMOVED: &str = "(removed)";

/// The field of a BgpPeer with its password, in the spec and in OpenELB's status.
const PASSWORD: &str = "authPassword";

/// A shorter password is removed only from its field. Chosen: a text such as `bgp` or `123` is part of many words and
/// addresses, and the gaps would reveal it.
const MIN_SEARCHED: usize = 6;

/// The files of a report, by name.
pub(super) type Collected = Vec<(String, Content)>;

#[derive(Debug)]
pub(super) enum Content {
    Text(String),
    Json(Value),
    /// Objects of the API server.
    Objects(Vec<Object>),
    /// A policy file. It may be a whole configuration of GoBGP, with the passwords of its neighbors.
    Policy(String),
}

/// An object as compact JSON, because a [`Value`] needs ten times as much memory.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Object(Box<str>);

impl From<Value> for Object {
    fn from(value: Value) -> Self {
        Self(value.to_string().into())
    }
}

impl Object {
    fn parse(&self) -> Value {
        serde_json::from_str(&self.0).unwrap_or_default()
    }
}

/// The number of each sharing key so far.
type KeyNumbers = BTreeMap<String, usize>;

/// The text of each file, without secrets and without control characters. Only one text is in memory at a time.
pub(super) fn redact(collected: Collected) -> impl Iterator<Item = (String, String)> {
    let passwords = passwords(&collected);
    let mut numbers = KeyNumbers::new();
    collected.into_iter().map(move |(name, content)| (name, redact_content(content, &passwords, &mut numbers)))
}

/// Equal keys get equal numbers, in the order of their first use. A hash would let a reader test guesses.
fn number_sharing_keys(object: &mut Value, numbers: &mut KeyNumbers) {
    let Some(annotations) = object.pointer_mut("/metadata/annotations") else { return };
    for (_, name) in Request::SharingKey.annotations() {
        // The controller also ignores an empty key, and the spaces around a key.
        if let Some(Value::String(key)) = annotations.get_mut(name)
            && !key.trim().is_empty()
        {
            let next = numbers.len() + 1;
            *key = format!("key-{}", numbers.entry(key.trim().to_owned()).or_insert(next));
        }
    }
}

fn redact_content(content: Content, passwords: &[String], numbers: &mut KeyNumbers) -> String {
    match content {
        Content::Text(text) => redact_text(&text, passwords),
        Content::Json(value) => redact_json(value, passwords),
        Content::Objects(objects) => {
            let mut list = "[".to_owned();
            for (position, object) in objects.into_iter().enumerate() {
                let mut object = object.parse();
                number_sharing_keys(&mut object, numbers);
                clear_secret_fields(&mut object);
                clear_images(&mut object);
                list.push_str(if position == 0 { "" } else { "," });
                list.push_str(&redact_json(object, passwords));
            }
            list + "]\n"
        }
        Content::Policy(text) => match ironlb_translate::policy("", &text).0 {
            Some(policy) => redact_text(&format!("{policy:#?}"), passwords),
            None => "The policy is invalid. See the conditions of the BgpConf.\n".to_owned(),
        },
    }
}

fn redact_text(text: &str, passwords: &[String]) -> String {
    replace_passwords(text, passwords).lines().map(|line| escaped(line) + "\n").collect()
}

fn redact_json(mut value: Value, passwords: &[String]) -> String {
    replace_passwords_in_json(&mut value, passwords);
    json_text(&value)
}

/// The passwords in BgpPeers and in the policy file, also as JSON writes them. The longest is first, because it may
/// contain another.
///
/// Other objects are not searched, so that a tenant cannot choose which words a report loses.
fn passwords(collected: &Collected) -> Vec<String> {
    let mut found = Vec::new();
    for (_, content) in collected {
        match content {
            Content::Objects(objects) => {
                for peer in objects.iter().map(Object::parse).filter(|object| object["kind"] == "BgpPeer") {
                    find_passwords(&peer, &mut found);
                }
            }
            // By lines, because the file may be invalid.
            Content::Policy(text) => found.extend(text.lines().filter_map(password_in_line)),
            Content::Text(_) | Content::Json(_) => {}
        }
    }

    let in_json: Vec<String> = found.iter().filter_map(|password| escape_for_json(password)).collect();
    found.extend(in_json);
    found.retain(|password| password.len() >= MIN_SEARCHED);
    found.sort_by(|one, other| (Reverse(one.len()), one).cmp(&(Reverse(other.len()), other)));
    found.dedup();
    found
}

/// The value in a line such as `auth-password = "x"`, without its quotes.
fn password_in_line(line: &str) -> Option<String> {
    let (_, after_key) = line.split_once("password")?;
    let (_, value) = after_key.split_once(['=', ':'])?;
    let value = value.trim();
    let quoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.split(quote).next());
    Some(quoted.unwrap_or(value).to_owned())
}

fn escape_for_json(text: &str) -> Option<String> {
    let quoted = Value::from(text).to_string();
    Some(quoted.strip_prefix('"')?.strip_suffix('"')?.to_owned())
}

/// Finds the passwords in a BgpPeer, also in the manifests in its annotations.
fn find_passwords(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| find_passwords(item, found)),
        Value::Object(fields) => {
            match fields.get(PASSWORD) {
                None | Some(Value::Null) => {}
                Some(Value::String(password)) => found.push(password.clone()),
                Some(other) => found.push(other.to_string()),
            }
            fields.values().for_each(|field| find_passwords(field, found));
        }
        Value::String(text) if text.starts_with('{') => {
            find_passwords(&serde_json::from_str(text).unwrap_or_default(), found)
        }
        _ => {}
    }
}

/// Empties the places of an object that can have a secret.
fn clear_secret_fields(value: &mut Value) {
    if let Value::Array(items) = value {
        items.iter_mut().for_each(clear_secret_fields);
    }

    let Value::Object(fields) = value else { return };
    for (name, field) in fields {
        match name.as_str() {
            PASSWORD | "managedFields" => *field = REMOVED.into(),
            "annotations" => clear_foreign_annotations(field),
            "env" => clear_variables(field),
            "containers" | "initContainers" | "ephemeralContainers" => {
                clear_injected_containers(field);
                clear_secret_fields(field);
            }
            _ => clear_secret_fields(field),
        }
    }
}

/// The images of a Node show all software of the cluster, and no check needs them.
fn clear_images(object: &mut Value) {
    if let Some(images) = object.pointer_mut("/status/images") {
        *images = REMOVED.into();
    }
}

/// kubectl and other tools store whole manifests in their annotations.
fn clear_foreign_annotations(annotations: &mut Value) {
    let Value::Object(annotations) = annotations else { return };
    for (annotation, value) in annotations {
        if !is_ours(annotation) {
            *value = REMOVED.into();
        }
    }
}

fn clear_variables(variables: &mut Value) {
    let Value::Array(variables) = variables else { return };
    for value in variables.iter_mut().filter_map(|variable| variable.get_mut("value")) {
        *value = REMOVED.into();
    }
}

/// An injected container can have a token in its command line.
fn clear_injected_containers(containers: &mut Value) {
    let Value::Array(containers) = containers else { return };
    for container in containers.iter_mut().filter_map(Value::as_object_mut) {
        let is_own = container.get("name").is_some_and(|name| name == "controller" || name == "speaker");
        if !is_own {
            container.retain(|field, _| field == "name" || field == "image");
        }
    }
}

/// True if ironlb reads or writes this annotation, or others of its domain.
fn is_ours(annotation: &str) -> bool {
    let domain = annotation.split_once('/').map_or("", |(domain, _)| domain);
    ["ironlb.io", "lb.kubesphere.io"].contains(&domain)
        || domain.ends_with(".openelb.kubesphere.io")
        || Request::is_annotation(annotation)
}

fn replace_passwords_in_json(value: &mut Value, passwords: &[String]) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| replace_passwords_in_json(item, passwords)),
        Value::Object(fields) => fields.values_mut().for_each(|field| replace_passwords_in_json(field, passwords)),
        Value::String(text) => *text = replace_passwords(text, passwords),
        _ => {}
    }
}

fn replace_passwords(text: &str, passwords: &[String]) -> String {
    passwords.iter().fold(text.to_owned(), |text, password| text.replace(password, REMOVED))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn objects(values: Vec<Value>) -> Content {
        Content::Objects(values.into_iter().map(Object::from).collect())
    }

    #[test]
    fn no_place_keeps_its_secret_and_the_rest_stays() {
        let applied = json!({"spec": {"conf": {"authPassword": "SECRET-applied"}}}).to_string();
        let peer = json!({
            "kind": "BgpPeer",
            "metadata": {
                "name": "leaf", "managedFields": [{"fieldsV1": {"v:SECRET-managed": {}}}],
                "annotations": {"kubectl.kubernetes.io/last-applied-configuration": applied, "tool.example/yaml": "a: SECRET-tool"},
            },
            "spec": {"conf": {"authPassword": "SECRET\"spec", "peerAs": 65001, "description": "uses SECRET\"spec"}},
            "status": {"nodesPeerStatus": {
                "n1": {"peerState": {"authPassword": "SECRET-status"}}, "n2": {"peerState": {"authPassword": "SECR"}},
            }},
        });
        let pod = json!({"spec": {"containers": [
            {"name": "speaker", "args": ["--hello-interval=100ms"], "env": [{"name": "HTTPS_PROXY", "value": "u:SECRET-env@proxy"}]},
            {"name": "agent", "args": ["--token=SECRET-agent"]},
        ]}});
        // A tenant tries to remove the word `speaker` from the report.
        let annotations = json!({
            "ironlb.io/allocation": "192.0.2.7", "a": r#"{"authPassword": "speaker"}"#,
            "metallb.io/loadBalancerIPs": "192.0.2.8", "metallb.io/other": "SECRET-unread",
        });
        let service = json!({"metadata": {"annotations": annotations}});
        let policy = "[[neighbors]]\n[neighbors.config]\nauth-password = 'SECRET-policy' # SECRET-comment\n\
                      [global.apply-policy.config]\ndefault-export-policy = 'reject-route'\n";
        let log =
            format!("{} SECRET-applied SECRET-status SECRET-policy SECRET-broken \u{1b}[2J up", json!("SECRET\"spec"));

        let collected = [
            objects(vec![peer, pod, service]),
            Content::Policy(policy.to_owned()),
            Content::Policy("auth-password = \"SECRET-broken\n".to_owned()),
            Content::Text(log),
            Content::Json(json!({"message": "SECRET-policy"})),
        ];

        let files = redact(collected.map(|content| (String::new(), content)).into());
        let all: String = files.map(|(_, text)| text).collect();

        assert!(!all.contains("SECR") && !all.contains('\u{1b}'), "{all}");
        for kept in [
            "65001",
            "\"speaker\"",
            "--hello-interval=100ms",
            "HTTPS_PROXY",
            "192.0.2.7",
            "192.0.2.8",
            "Reject",
            "is invalid",
            " up\n",
        ] {
            assert!(all.contains(kept), "{kept} is missing in {all}");
        }
    }

    #[test]
    fn images_of_a_node_are_removed() {
        let node = json!({"status": {"images": [{"names": ["registry.example/payroll:1"]}]}});

        let files: Vec<_> = redact(vec![(String::new(), objects(vec![node]))]).collect();

        assert!(!files[0].1.contains("payroll"), "{files:?}");
    }

    #[test]
    fn equal_sharing_keys_get_equal_numbers() {
        let services = |keys: [&str; 5]| -> Vec<Value> {
            let annotations = Request::SharingKey.annotations().zip(keys);
            annotations.map(|((_, name), key)| json!({"metadata": {"annotations": {name: key}}})).collect()
        };
        let (_, text) =
            redact(vec![(String::new(), objects(services(["web", "dns", " web", "", "key-1"])))]).next().unwrap();
        assert_eq!(
            serde_json::from_str::<Vec<Value>>(&text).unwrap(),
            services(["key-1", "key-2", "key-1", "", "key-3"])
        );
    }
}
