//! Label selectors.

use ironlb_model::{Operator, Requirement, Selector};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};

use crate::quote::quoted;

/// Reads a selector. An invalid selector is an error, because a guess could select Services or nodes that the user
/// wanted to exclude.
pub(crate) fn read(given: &LabelSelector) -> Result<Selector, String> {
    let expressions = given.match_expressions.iter().flatten().map(requirement).collect::<Result<_, _>>()?;
    Ok(Selector { labels: given.match_labels.clone().unwrap_or_default(), expressions })
}

/// Fails for a key or a value that no label can have, such as an empty key or a value with a slash. The CRD accepts these.
///
/// The rules are those of "Syntax and character set" in the Kubernetes documentation of labels.
pub(crate) fn check_syntax(given: &LabelSelector) -> Result<(), String> {
    let labels = || given.match_labels.iter().flatten();
    let expressions = || given.match_expressions.iter().flatten();

    let mut keys = labels().map(|(key, _)| key).chain(expressions().map(|one| &one.key));
    if let Some(key) = keys.find(|key| !is_label_key(key)) {
        return Err(format!("{} is not a valid key of a label", quoted(key)));
    }
    let mut values = labels().map(|(_, value)| value).chain(expressions().flat_map(|one| one.values.iter().flatten()));
    match values.find(|value| !value.is_empty() && !is_label_name(value)) {
        Some(value) => Err(format!("{} is not a valid value of a label", quoted(value))),
        None => Ok(()),
    }
}

fn is_label_key(key: &str) -> bool {
    let Some((prefix, name)) = key.split_once('/') else { return is_label_name(key) };
    let is_subdomain = prefix.split('.').all(|part| is_word(part, "-")) && prefix == prefix.to_ascii_lowercase();
    is_subdomain && prefix.len() <= 253 && is_label_name(name)
}

/// True if the text is a DNS label (RFC 1123).
pub(crate) fn is_namespace_name(name: &str) -> bool {
    name.len() <= 63 && is_word(name, "-") && name == name.to_ascii_lowercase()
}

fn is_label_name(name: &str) -> bool {
    name.len() <= 63 && is_word(name, "-_.")
}

/// True if the text has letters and digits, and the `separators` only between them.
fn is_word(text: &str, separators: &str) -> bool {
    let is_alphanumeric = |character: char| character.is_ascii_alphanumeric();
    let is_allowed = |character: char| is_alphanumeric(character) || separators.contains(character);
    text.starts_with(is_alphanumeric) && text.ends_with(is_alphanumeric) && text.chars().all(is_allowed)
}

fn requirement(given: &LabelSelectorRequirement) -> Result<Requirement, String> {
    let values = given.values.iter().flatten().cloned().collect();
    let operator = match given.operator.as_str() {
        "In" => Operator::In,
        "NotIn" => Operator::NotIn,
        "Exists" => Operator::Exists,
        "DoesNotExist" => Operator::DoesNotExist,
        other => return Err(format!("invalid operator {}: expected In, NotIn, Exists or DoesNotExist", quoted(other))),
    };

    let needs_values = matches!(operator, Operator::In | Operator::NotIn);
    if needs_values && given.values.as_ref().is_none_or(Vec::is_empty) {
        return Err(format!("operator {} for key {} requires at least one value", given.operator, quoted(&given.key)));
    }
    Ok(Requirement { key: given.key.clone(), operator, values })
}
