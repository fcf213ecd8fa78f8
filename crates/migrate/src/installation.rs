//! How MetalLB is installed: by its DaemonSet, the values of its chart, or the object of its operator.

use ironlb_translate::other_load_balancer::daemon_set;
use serde_json::{Value, json};

use crate::field::{Field, OLD_CONFIG, VALUES};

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

pub(crate) fn read(objects: &[Field<'_>]) -> Installation {
    let of_kind = |kind: &'static str| objects.iter().filter(move |root| root.object.kind == kind);
    let mut all = Installation::default();
    for root in of_kind(VALUES) {
        let (values, speaker) = (root.value, &root.value["speaker"]);
        let mode = match (values["frrk8s"]["enabled"].as_bool(), speaker["frr"]["enabled"].as_bool()) {
            (Some(true), _) => Some(Mode::FrrK8s),
            _ if values["frrk8s"]["external"] == true => Some(Mode::FrrK8s),
            (_, Some(true)) => Some(Mode::Frr),
            (Some(false), Some(false)) => Some(Mode::Native),
            // The chart's default depends on its version.
            _ => None,
        };
        if speaker["enabled"] == false || speaker["extraArgs"].as_array().is_some_and(|all| !all.is_empty()) {
            root.lose("speaker.enabled and speaker.extraArgs are not read: pass the output of `helm template` with -f instead");
        }
        all.add(root, values["loadBalancerClass"].as_str(), mode, speaker, speaker["ignoreExcludeLB"] == true);
    }
    for root in of_kind("MetalLB") {
        let spec = &root.value["spec"];
        let pod = json!({"nodeSelector": spec["nodeSelector"], "affinity": spec["speakerConfig"]["affinity"]});
        all.add(root, spec["loadBalancerClass"].as_str(), spec["bgpBackend"].as_str().map(mode), &pod, false);
    }
    for root in of_kind("DaemonSet") {
        let Some(speaker) = container(root.value) else { continue };
        let list = |key: &str| speaker[key].as_array().into_iter().flatten();
        let words = list("command").chain(list("args")).filter_map(Value::as_str);
        let words: Vec<&str> = words.flat_map(|word| word.trim_start_matches('-').splitn(2, '=')).collect();
        let after = |flag: &str| words.iter().position(|word| *word == flag).map(|at| words.get(at + 1).copied());
        let kind = list("env").find(|variable| variable["name"] == "METALLB_BGP_TYPE");
        let mode = mode(kind.and_then(|kind| kind["value"].as_str()).unwrap_or_default());
        let ignores_label = after("ignore-exclude-lb").is_some_and(|next| next != Some("false"));
        all.add(root, after("lb-class").flatten(), Some(mode), &root.value["spec"]["template"]["spec"], ignores_label);
        all.version = speaker["image"].as_str().and_then(version);
        if serde_json::from_value(root.value.clone()).is_ok_and(|object| daemon_set(&object).is_none()) {
            root.remark("ironlb does not recognise this name and will not wait: stop MetalLB's controller before you apply the Eips");
        }
    }
    if of_kind(OLD_CONFIG).next().is_some() {
        all.mode = all.mode.or(Some(Mode::Native));
    }
    all
}

impl Installation {
    fn add(&mut self, root: &Field<'_>, class: Option<&str>, mode: Option<Mode>, pod: &Value, ignores_label: bool) {
        let (class, mut speaker) = (class.filter(|class| !class.is_empty()).map(str::to_owned), Value::Null);
        for key in ["nodeSelector", "affinity"] {
            if pod[key].as_object().is_some_and(|map| map.keys().any(|key| !key.ends_with("kubernetes.io/os"))) {
                speaker[key] = pod[key].clone();
            }
        }
        if ignores_label {
            speaker["excludeLabel"] = "ignore".into();
        }
        root.is_rendered(&json!([class, speaker]).to_string());
        if self.is_seen && (&class, &speaker) != (&self.class, &self.speaker) {
            root.lose("overrides other settings of the speakers: check the class and the nodes in values.yaml");
        }
        *self = Self { is_seen: true, class, mode: mode.or(self.mode), version: self.version, speaker };
    }
}

fn mode(name: &str) -> Mode {
    match name {
        "frr" => Mode::Frr,
        "frr-k8s" | "frr-k8s-external" => Mode::FrrK8s,
        _ => Mode::Native,
    }
}

fn version(image: &str) -> Option<(u32, u32)> {
    let tag = image.split('@').next()?.rsplit(':').next()?;
    let mut numbers = tag.trim_start_matches('v').strip_prefix("0.")?.split(['.', '-']);
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
