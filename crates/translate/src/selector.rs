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

/// Fails for a key or a value with a character that no label has, such as a space or a comma. The CRD accepts these.
pub(crate) fn check_syntax(given: &LabelSelector) -> Result<(), String> {
    let mut texts: Vec<&String> = given.match_labels.iter().flatten().flat_map(|(key, value)| [key, value]).collect();
    for expression in given.match_expressions.iter().flatten() {
        texts.push(&expression.key);
        texts.extend(expression.values.iter().flatten());
    }

    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-_./".contains(character);
    match texts.into_iter().find(|text| !text.chars().all(is_allowed)) {
        Some(text) => Err(format!("{} is not a valid key or value of a label", quoted(text))),
        None => Ok(()),
    }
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
