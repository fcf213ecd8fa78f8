//! Fields that every object has: version, age, finalizers, conditions.

use std::collections::BTreeMap;

use ironlb_model::{Condition, ConditionStatus, Labels, ResourceVersion, WallTime};
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;

/// The `resourceVersion` as a number. 0 if it is absent; no API server sends 0.
pub(crate) fn version(metadata: &meta::ObjectMeta) -> ResourceVersion {
    parse_version(metadata.resource_version.as_deref().unwrap_or_default())
}

/// Reads a `resourceVersion`. 0 if the text is not a number.
#[must_use]
pub fn parse_version(text: &str) -> ResourceVersion {
    ResourceVersion(text.parse().unwrap_or(0))
}

pub(crate) fn created(metadata: &meta::ObjectMeta) -> WallTime {
    WallTime(metadata.creation_timestamp.as_ref().map_or(0, |time| time.0.as_second()))
}

/// True if the object has this finalizer.
pub(crate) fn has_finalizer(metadata: &meta::ObjectMeta, name: &str) -> bool {
    metadata.finalizers.iter().flatten().any(|f| f == name)
}

pub(crate) fn labels(metadata: &meta::ObjectMeta) -> Labels {
    pairs(metadata.labels.as_ref())
}

/// The pairs of a map that may be absent.
pub(crate) fn pairs(given: Option<&BTreeMap<String, String>>) -> Labels {
    given.into_iter().flatten().map(|(key, value)| (key.as_str(), value.as_str())).collect()
}

pub(crate) fn annotation<'a>(metadata: &'a meta::ObjectMeta, name: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(name).map(String::as_str)
}

/// The path of an annotation, for messages.
pub(crate) fn annotation_path(name: &str) -> String {
    format!("metadata.annotations[{name}]")
}

/// The conditions whose type passes `wanted`, without their times, in their order.
pub(crate) fn conditions(given: Option<&[meta::Condition]>, wanted: impl Fn(&str) -> bool) -> Vec<Condition> {
    let mut all: Vec<_> = given.unwrap_or_default().iter().filter(|c| wanted(&c.type_)).map(condition).collect();
    // `collect` reserves room for four, and a Service has two. Measured: 1.4 MiB with 10,000 Services.
    all.shrink_to_fit();
    all
}

/// When each condition last changed its status, by type.
pub(crate) fn condition_times(given: Option<&[meta::Condition]>) -> BTreeMap<String, WallTime> {
    let time = |c: &meta::Condition| (c.type_.clone(), WallTime(c.last_transition_time.0.as_second()));
    given.unwrap_or_default().iter().map(time).collect()
}

/// True if the spec has changed since the controller wrote these conditions.
pub(crate) fn are_outdated(given: Option<&[meta::Condition]>, metadata: &meta::ObjectMeta) -> bool {
    let ready = given.unwrap_or_default().iter().find(|one| one.type_ == ironlb_api::names::condition::READY);
    ready.is_some_and(|ready| ready.observed_generation != metadata.generation)
}

fn condition(given: &meta::Condition) -> Condition {
    Condition {
        kind: given.type_.as_str().into(),
        status: match given.status.as_str() {
            "True" => ConditionStatus::True,
            "False" => ConditionStatus::False,
            _ => ConditionStatus::Unknown,
        },
        reason: given.reason.as_str().into(),
        message: given.message.clone(),
    }
}
