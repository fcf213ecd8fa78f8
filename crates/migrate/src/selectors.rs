//! MetalLB has lists of label selectors, of which one must match. ironlb has one selector.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_model::{Labels, Operator, Requirement, Selector};
use serde_json::{Value, json};

use crate::field::Field;

pub(crate) fn read(list: &Field<'_>) -> Vec<Selector> {
    list.items().iter().map(read_one).collect()
}

/// Each label becomes a requirement, so that two selectors can be compared.
pub(crate) fn read_one(selector: &Field<'_>) -> Selector {
    let mut expressions = Vec::new();
    for (key, value) in selector.get("matchLabels").entries() {
        expressions.push(Requirement {
            key,
            operator: Operator::In,
            values: [value.text().unwrap_or_default()].into(),
        });
    }
    expressions.extend(selector.get("matchExpressions").items().iter().filter_map(requirement));
    expressions.sort();
    Selector { labels: BTreeMap::new(), expressions }
}

/// False only if both selectors require different values of one label.
pub(crate) fn may_overlap(first: &Selector, second: &Selector) -> bool {
    for one in first.expressions.iter().filter(|one| one.operator == Operator::In) {
        let mut of_same_label =
            second.expressions.iter().filter(|other| other.operator == Operator::In && other.key == one.key);
        if of_same_label.any(|other| other.values.is_disjoint(&one.values)) {
            return false;
        }
    }
    true
}

fn requirement(item: &Field<'_>) -> Option<Requirement> {
    // All fields are read before the first return, so that none is reported as unknown.
    let key = item.get("key").required().text();
    let operator = item.get("operator").required();
    let values = item.get("values").items().iter().map(|value| value.text().unwrap_or_default()).collect();

    let operator = match operator.text()?.to_lowercase().as_str() {
        "in" => Operator::In,
        "notin" => Operator::NotIn,
        "exists" => Operator::Exists,
        "doesnotexist" => Operator::DoesNotExist,
        _ => {
            operator.expected("In, NotIn, Exists or DoesNotExist");
            return None;
        }
    };
    Some(Requirement { key: key?, operator, values })
}

/// One selector for all that these select. `None` if there is none. An empty list selects everything.
pub(crate) fn union(selectors: &[Selector]) -> Option<Selector> {
    if selectors.is_empty() || selectors.contains(&Selector::default()) {
        return Some(Selector::default());
    }
    let (first, rest) = selectors.split_first()?;
    rest.iter().try_fold(first.clone(), merge)
}

/// `None` unless both selectors are equal, or differ only in the values of one `In` requirement.
fn merge(mut selector: Selector, other: &Selector) -> Option<Selector> {
    if selector.expressions.len() != other.expressions.len() {
        return None;
    }
    let pairs = selector.expressions.iter_mut().zip(&other.expressions);
    let mut differences: Vec<_> = pairs.filter(|(a, b)| a != b).collect();
    match differences.as_mut_slice() {
        [] => {}
        [(a, b)] if a.key == b.key && a.operator == Operator::In && b.operator == Operator::In => {
            a.values.extend(b.values.iter().cloned());
        }
        _ => return None,
    }
    Some(selector)
}

/// The names of the objects that one of the selectors selects.
pub(crate) fn names(selectors: &[Selector], objects: &BTreeMap<String, Labels>) -> BTreeSet<String> {
    let selected = objects.iter().filter(|(_, labels)| selectors.iter().any(|selector| selector.matches(labels)));
    selected.map(|(name, _)| name.clone()).collect()
}

/// The `nodeSelector` for these selectors, or null for all nodes. `nodes` is empty if the cluster was not read.
pub(crate) fn for_nodes(selectors: &[Selector], nodes: &BTreeMap<String, Labels>, field: &Field<'_>) -> Value {
    if let Some(union) = union(selectors) {
        return to_json_unless_empty(&union);
    }
    if let Some(by_hostname) = select_by_hostname(selectors, nodes) {
        field.report_loss(
            "ironlb supports a single nodeSelector: it now lists the current nodes, and you must add new nodes to it",
        );
        return to_json(&by_hostname);
    }
    field.report_loss(
        "ironlb supports a single nodeSelector: only nodes that match the first one announce; give all these nodes a \
         common label",
    );
    selectors.first().map_or(Value::Null, to_json)
}

/// A selector that lists the selected nodes. `None` if there are none, or if one lacks the label.
fn select_by_hostname(selectors: &[Selector], nodes: &BTreeMap<String, Labels>) -> Option<Selector> {
    const HOSTNAME: &str = "kubernetes.io/hostname";
    let mut values = BTreeSet::new();
    for name in names(selectors, nodes) {
        values.insert(nodes.get(&name)?.get(HOSTNAME)?.to_owned());
    }
    if values.is_empty() {
        return None;
    }
    let expressions = vec![Requirement { key: HOSTNAME.to_owned(), operator: Operator::In, values }];
    Some(Selector { labels: BTreeMap::new(), expressions })
}

/// The label that a requirement asks for, if it asks for exactly one.
pub(crate) fn label(requirement: &Requirement) -> Option<(&String, &String)> {
    if requirement.operator != Operator::In || requirement.values.len() != 1 {
        return None;
    }
    Some((&requirement.key, requirement.values.first()?))
}

/// Null for the selector that selects everything.
pub(crate) fn to_json_unless_empty(selector: &Selector) -> Value {
    if *selector == Selector::default() { Value::Null } else { to_json(selector) }
}

pub(crate) fn to_json(selector: &Selector) -> Value {
    let mut all = json!({});
    let mut expressions = Vec::new();
    for requirement in &selector.expressions {
        let Requirement { key, operator, values } = requirement;
        match label(requirement) {
            Some((key, value)) if all["matchLabels"][key].is_null() => all["matchLabels"][key] = json!(value),
            _ if values.is_empty() => expressions.push(json!({"key": key, "operator": operator})),
            _ => expressions.push(json!({"key": key, "operator": operator, "values": values})),
        }
    }
    if !expressions.is_empty() {
        all["matchExpressions"] = expressions.into();
    }
    all
}
