//! How MetalLB is installed: by its DaemonSet, or by the object of its operator.

use ironlb_translate::other_load_balancer::daemon_set;
use serde_json::{Value, json};

use crate::field::Field;

/// MetalLB's implementation of BGP. The defaults differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Native,
    Frr,
    FrrK8s,
}

/// Each field is empty if the input does not show it.
#[derive(Debug, Default)]
pub(crate) struct Installation {
    pub(crate) is_seen: bool,
    pub(crate) class: Option<String>,
    pub(crate) mode: Option<Mode>,
    /// The minor and the patch number of version 0.
    pub(crate) version: Option<(u32, u32)>,
    /// The values of ironlb's chart under `speaker`.
    pub(crate) speaker: Value,
}

/// True if the object is the DaemonSet of MetalLB's speakers.
pub fn is_speaker(object: &Value) -> bool {
    object["kind"] == "DaemonSet" && is_metallb(object) && container(object).is_some()
}

/// True if this Deployment is MetalLB's controller, and is not scaled to zero.
pub fn is_running_controller(deployment: &Value) -> bool {
    let is_controller = deployment["metadata"]["name"].as_str().is_some_and(|name| name.ends_with("controller"));
    is_metallb(deployment) && is_controller && deployment["spec"]["replicas"] != 0
}

fn is_metallb(object: &Value) -> bool {
    let labels = &object["metadata"]["labels"];
    labels["app"] == "metallb" || labels["app.kubernetes.io/name"] == "metallb"
}

fn container(daemon_set: &Value) -> Option<&Value> {
    let containers = daemon_set["spec"]["template"]["spec"]["containers"].as_array()?;
    containers.iter().find(|container| container["name"].as_str().is_some_and(|name| name.ends_with("speaker")))
}

/// A later source overrides an earlier one.
pub(crate) fn read(objects: &[Field<'_>]) -> Installation {
    let of_kind = |kind: &'static str| objects.iter().filter(move |root| root.object.kind == kind);
    let mut installation = Installation::default();
    for root in of_kind("MetalLB") {
        installation.read_operator_object(root);
    }
    for root in of_kind("DaemonSet") {
        installation.read_daemon_set(root);
    }
    installation
}

impl Installation {
    fn read_operator_object(&mut self, root: &Field<'_>) {
        let spec = &root.value["spec"];
        let pod = json!({"nodeSelector": spec["nodeSelector"], "affinity": spec["speakerConfig"]["affinity"]});
        self.set_speakers(root, spec["loadBalancerClass"].as_str(), speaker_values(&pod, false));
        self.mode = spec["bgpBackend"].as_str().map(parse_mode).or(self.mode);
    }

    fn read_daemon_set(&mut self, root: &Field<'_>) {
        let Some(speaker) = container(root.value) else { return };
        let words = command_line_words(speaker);
        let class = word_after("lb-class", &words);
        let ignores_label =
            words.contains(&"ignore-exclude-lb") && word_after("ignore-exclude-lb", &words) != Some("false");
        let pod = &root.value["spec"]["template"]["spec"];
        self.set_speakers(root, class, speaker_values(pod, ignores_label));

        let bgp_type = items(&speaker["env"]).find(|variable| variable["name"] == "METALLB_BGP_TYPE");
        self.mode = Some(parse_mode(bgp_type.and_then(|variable| variable["value"].as_str()).unwrap_or_default()));
        self.version = speaker["image"].as_str().and_then(version_of_image);

        // ironlb's controller finds MetalLB with the same function.
        if serde_json::from_value(root.value.clone()).is_ok_and(|object| daemon_set(&object).is_none()) {
            root.report_info(
                "ironlb does not recognize this name and will not wait for MetalLB: stop both controllers before you \
                 apply the Eips (docs/migration-from-metallb.md#a-daemonset-with-another-name)",
            );
        }
    }

    fn set_speakers(&mut self, root: &Field<'_>, class: Option<&str>, speaker: Value) {
        let class = class.filter(|class| !class.is_empty()).map(str::to_owned);
        root.require_rendered(&json!([class, speaker]).to_string());
        if self.is_seen && (class != self.class || speaker != self.speaker) {
            root.report_loss(
                "overrides speaker settings from another source: check the class and the node selection \
                in values.yaml",
            );
        }

        self.is_seen = true;
        self.class = class;
        self.speaker = speaker;
    }
}

/// The values of ironlb's chart that select the same nodes as this pod spec. A selector for only the OS is left out.
fn speaker_values(pod: &Value, ignores_exclude_label: bool) -> Value {
    let mut speaker = Value::Null;
    for key in ["nodeSelector", "affinity"] {
        if pod[key].as_object().is_some_and(|map| map.keys().any(|key| !key.ends_with("kubernetes.io/os"))) {
            speaker[key] = pod[key].clone();
        }
    }
    if ignores_exclude_label {
        speaker["excludeLabel"] = "ignore".into();
    }
    speaker
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Flags lose their dashes, and a flag with `=` becomes two words.
fn command_line_words(container: &Value) -> Vec<&str> {
    let arguments = items(&container["command"]).chain(items(&container["args"])).filter_map(Value::as_str);
    arguments.flat_map(|argument| argument.trim_start_matches('-').splitn(2, '=')).collect()
}

fn word_after<'a>(flag: &str, words: &[&'a str]) -> Option<&'a str> {
    let position = words.iter().position(|word| *word == flag)?;
    words.get(position + 1).copied()
}

fn parse_mode(name: &str) -> Mode {
    match name {
        "frr" => Mode::Frr,
        "frr-k8s" | "frr-k8s-external" => Mode::FrrK8s,
        _ => Mode::Native,
    }
}

fn version_of_image(image: &str) -> Option<(u32, u32)> {
    let tag = image.split('@').next()?.rsplit(':').next()?;
    let mut numbers = tag.trim_start_matches('v').strip_prefix("0.")?.split(['.', '-']);
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
