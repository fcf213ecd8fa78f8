//! Tables of Services: the fields of each Service, and the expected result.
//!
//! A scenario applies all rows of a table at once and waits until every row is fulfilled. So a test of one rule takes
//! one line and little time.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use ironlb_api::names::{annotation, condition, label};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::{Event, Service};
use kube::ResourceExt;
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Map, Value, json};

use crate::cluster::PATIENCE;
use crate::namespace::{SCENARIO, TestNamespace, addresses, condition_of};

/// The name of the scenarios in `managedFields`.
pub const MANAGER: &str = "e2e";

/// The field selector for the Events of ironlb. The API server also writes Events about Services.
pub const EVENTS_OF_IRONLB: &str = "reportingComponent=ironlb-controller";

/// The expected result for a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Expected {
    /// These addresses in this order, with this reason.
    Addresses { addresses: Vec<String>, reason: String, texts: Vec<String> },
    /// Only these addresses, and the condition `AddressAssigned` is `False`.
    NotEnough { addresses: Vec<String>, reason: String, texts: Vec<String> },
    /// This address of another load balancer.
    OfOther { address: String },
    /// No label, annotation, condition or Event from ironlb, except the Event `NotServed`.
    Nothing,
    /// No label, annotation or condition from ironlb, and no address.
    Released,
}

/// A Service of type LoadBalancer, and the expected result.
#[derive(Debug, Clone)]
pub struct Row {
    name: String,
    namespace: Option<&'static str>,
    annotations: BTreeMap<&'static str, String>,
    labels: BTreeMap<&'static str, &'static str>,
    spec: Map<String, Value>,
    expected: Expected,
}

/// A Service for port 80 with OpenELB's annotation for opt-in.
#[must_use]
pub fn row(name: &str) -> Row {
    let mut spec = Map::new();
    spec.insert("type".to_owned(), json!("LoadBalancer"));
    spec.insert("selector".to_owned(), json!({"app": "web"}));
    let row = Row {
        name: name.to_owned(),
        namespace: None,
        annotations: BTreeMap::from([(annotation::OPT_IN, annotation::OPT_IN_VALUE.to_owned())]),
        labels: BTreeMap::new(),
        spec,
        expected: Expected::Nothing,
    };
    row.port("TCP", 80)
}

impl Row {
    /// Creates the Service in another namespace of the scenario, see [`TestNamespace::add_namespace`].
    #[must_use]
    pub fn in_namespace(mut self, namespace: &'static str) -> Self {
        self.namespace = Some(namespace);
        self
    }

    /// Replaces the value of the opt-in annotation. An empty value removes the annotation.
    #[must_use]
    pub fn opt_in(mut self, value: &str) -> Self {
        self.annotations.remove(annotation::OPT_IN);
        if value.is_empty() { self } else { self.annotated(annotation::OPT_IN, value) }
    }

    #[must_use]
    pub fn annotated(mut self, key: &'static str, value: &str) -> Self {
        self.annotations.insert(key, value.to_owned());
        self
    }

    /// Requests an Eip, or several.
    #[must_use]
    pub fn eip(self, name: &str) -> Self {
        self.annotated(annotation::WANTED_EIP, name)
    }

    /// Requests an address by annotation.
    #[must_use]
    pub fn requests(self, addresses: &str) -> Self {
        self.annotated(annotation::WANTED_ADDRESS, addresses)
    }

    #[must_use]
    pub fn labeled(mut self, key: &'static str, value: &'static str) -> Self {
        self.labels.insert(key, value);
        self
    }

    /// Sets a field of the spec.
    #[must_use]
    pub fn with(mut self, field: &str, value: Value) -> Self {
        self.spec.insert(field.to_owned(), value);
        self
    }

    /// Sets the IP family policy and the families.
    #[must_use]
    pub fn families(self, policy: &str, families: &[&str]) -> Self {
        let row = self.with("ipFamilyPolicy", json!(policy));
        if families.is_empty() { row } else { row.with("ipFamilies", json!(families)) }
    }

    /// Replaces the ports.
    #[must_use]
    pub fn port(self, transport: &str, number: u16) -> Self {
        self.with("ports", json!([{"name": "p", "protocol": transport, "port": number, "targetPort": 8080}]))
    }

    /// Expects these addresses (separated by commas) and the reason `Assigned`.
    #[must_use]
    pub fn gets(self, addresses: &str) -> Self {
        self.has(addresses, "Assigned", &[])
    }

    /// Expects these addresses, this reason, and a message that contains these texts.
    #[must_use]
    pub fn has(mut self, addresses: &str, reason: &str, texts: &[&str]) -> Self {
        self.expected =
            Expected::Addresses { addresses: split(addresses), reason: reason.to_owned(), texts: owned(texts) };
        self
    }

    /// Expects no address, this reason, and a message that contains these texts.
    #[must_use]
    pub fn waits(self, reason: &str, texts: &[&str]) -> Self {
        self.has_only("", reason, texts)
    }

    /// Expects only these addresses, `AddressAssigned=False`, this reason, and a message that contains these texts.
    #[must_use]
    pub fn has_only(mut self, addresses: &str, reason: &str, texts: &[&str]) -> Self {
        self.expected =
            Expected::NotEnough { addresses: split(addresses), reason: reason.to_owned(), texts: owned(texts) };
        self
    }

    /// Expects this address of another load balancer, and a condition about it.
    #[must_use]
    pub fn is_held_by_other(mut self, address: &str) -> Self {
        self.expected = Expected::OfOther { address: address.to_owned() };
        self
    }

    /// Expects that ironlb changes nothing.
    #[must_use]
    pub fn is_unchanged(mut self) -> Self {
        self.expected = Expected::Nothing;
        self
    }

    /// Expects that ironlb removes the address and all its data.
    #[must_use]
    pub fn is_released(mut self) -> Self {
        self.expected = Expected::Released;
        self
    }

    fn manifest(&self, namespace: &str) -> Value {
        json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {
                "name": self.name, "namespace": namespace, "annotations": self.annotations, "labels": self.labels,
            },
            "spec": self.spec,
        })
    }

    fn namespace(&self, ns: &TestNamespace<'_>) -> String {
        self.namespace.map_or_else(|| ns.name().to_owned(), |name| ns.prefixed(name))
    }

    /// Fails if the Service differs from the expected result.
    fn check(&self, service: &Service) -> Result<()> {
        let has = addresses(service);
        let condition = condition_of(service, condition::ADDRESS_ASSIGNED);
        let label = service.labels().get(label::EIP);
        let remembered = recorded(service);
        let (wanted, status, reason, texts) = match &self.expected {
            Expected::OfOther { address } => {
                let condition = condition.with_context(|| format!("{} has no condition yet", self.name))?;
                let is_reported = condition.status == "False"
                    && condition.reason == "OtherLoadBalancer"
                    && has.first().is_some_and(|first| condition.message.contains(first));
                ensure!(has == split(address) && is_reported, "{} has {has:?} and {condition:?}", self.name);
                return Ok(());
            }
            Expected::Nothing | Expected::Released => {
                let untouched = condition.is_none() && label.is_none() && remembered.is_none();
                ensure!(untouched, "{} was changed: {label:?} {remembered:?} {condition:?}", self.name);
                ensure!(self.expected == Expected::Nothing || has.is_empty(), "{} still has {has:?}", self.name);
                return Ok(());
            }
            Expected::Addresses { addresses, reason, texts } => (addresses, "True", reason, texts),
            Expected::NotEnough { addresses, reason, texts } => (addresses, "False", reason, texts),
        };
        let condition = condition.with_context(|| format!("{} has no condition yet", self.name))?;
        let shown = format!("{}={}: {}", condition.reason, condition.status, condition.message);
        ensure!(has == *wanted, "{} has {has:?} instead of {wanted:?} ({shown})", self.name);
        let is_expected = condition.status == status && condition.reason == *reason;
        ensure!(is_expected, "{} should have {reason}={status}: {shown}", self.name);
        for text in texts {
            ensure!(condition.message.contains(text), "{} should mention {text:?}: {shown}", self.name);
        }
        if !wanted.is_empty() {
            ensure!(label.is_some(), "{} has no label", self.name);
            ensure!(remembered == Some(wanted.join(",")), "{} has the annotation {remembered:?}", self.name);
        }
        Ok(())
    }
}

/// The annotation `ironlb.io/allocation` of a Service with these addresses.
pub fn record(addresses: &[&str]) -> String {
    json!({"addresses": addresses.iter().map(|ip| json!({"ip": ip})).collect::<Vec<_>>()}).to_string()
}

/// The addresses in the annotation `ironlb.io/allocation`, with commas. `None` without the annotation.
pub fn recorded(service: &Service) -> Option<String> {
    let record: Value = serde_json::from_str(service.annotations().get(annotation::ALLOCATION)?).unwrap_or_default();
    let addresses = record["addresses"].as_array().into_iter().flatten().filter_map(|entry| entry["ip"].as_str());
    Some(addresses.collect::<Vec<_>>().join(","))
}

fn split(addresses: &str) -> Vec<String> {
    addresses.split(',').filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|&text| text.to_owned()).collect()
}

/// Applies the Services. Existing Services are changed.
pub async fn apply(ns: &TestNamespace<'_>, rows: &[Row]) -> Result<()> {
    for row in rows {
        let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), &row.namespace(ns));
        let manifest = row.manifest(&row.namespace(ns));
        let params = PatchParams::apply(MANAGER).force().validation_strict();
        api.patch(&row.name, &params, &Patch::Apply(&manifest)).await.with_context(|| row.name.clone())?;
    }
    Ok(())
}

/// Runs `kubectl replace`, which removes the annotations that ironlb has added.
pub async fn replace(ns: &TestNamespace<'_>, row: &Row) -> Result<()> {
    let manifest = row.manifest(&row.namespace(ns)).to_string();
    ns.cluster().site.kubectl_with(&["replace", "-f", "-"], &manifest).await.map(drop)
}

/// Waits until every row is fulfilled.
pub async fn check(ns: &TestNamespace<'_>, rows: &[Row]) -> Result<()> {
    wait_for(PATIENCE, &format!("{} Services to match their rows", rows.len()), || async {
        let mismatches = mismatches(ns, rows).await?;
        ensure!(mismatches.is_empty(), "{} do not match:\n      {}", mismatches.len(), mismatches.join("\n      "));
        Ok(Some(()))
    })
    .await?;
    for row in rows.iter().filter(|row| row.expected == Expected::Nothing) {
        let api: Api<Event> = Api::namespaced(ns.cluster().site.client(), &row.namespace(ns));
        let about = ListParams::default().fields(&format!("{EVENTS_OF_IRONLB},involvedObject.name={}", row.name));
        let mut events = api.list(&about).await?.items;
        events.retain(|event| event.reason.as_deref() != Some("NotServed"));
        ensure!(events.is_empty(), "Events about {}, which did not opt in: {events:?}", row.name);
    }
    Ok(())
}

/// Waits until all rows of one alternative are fulfilled.
pub async fn check_any(ns: &TestNamespace<'_>, alternatives: &[Vec<Row>]) -> Result<()> {
    wait_for(PATIENCE, "Services to match one set of rows", || async {
        let mut all = Vec::new();
        for rows in alternatives {
            let mismatches = mismatches(ns, rows).await?;
            if mismatches.is_empty() {
                return Ok(Some(()));
            }
            all.push(mismatches.join("\n      "));
        }
        bail!("they do not match:\n      {}", all.join("\n    nor:\n      "))
    })
    .await
}

/// Applies the rows and waits until every row is fulfilled.
pub async fn apply_and_check(ns: &TestNamespace<'_>, rows: &[Row]) -> Result<()> {
    apply(ns, rows).await?;
    check(ns, rows).await
}

/// The rows that are not fulfilled.
async fn mismatches(ns: &TestNamespace<'_>, rows: &[Row]) -> Result<Vec<String>> {
    let mut by_namespace: BTreeMap<String, Vec<&Row>> = BTreeMap::new();
    for row in rows {
        by_namespace.entry(row.namespace(ns)).or_default().push(row);
    }
    let mut mismatches = Vec::new();
    for (namespace, rows) in by_namespace {
        let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), &namespace);
        let list = api.list(&ListParams::default()).await?;
        for row in rows {
            let found = list.iter().find(|service| service.metadata.name.as_deref() == Some(&row.name));
            let result = found.context("no such Service").and_then(|service| row.check(service));
            mismatches.extend(result.err().map(|error| format!("{error:#}")));
        }
    }
    Ok(mismatches)
}

/// Creates a Layer 2 Eip, or replaces it. Its name begins with the scenario's name.
pub async fn eip(ns: &TestNamespace<'_>, name: &str, spec: Value) -> Result<()> {
    annotated_eip(ns, name, json!({}), spec).await
}

/// [`eip`] with annotations.
pub async fn annotated_eip(ns: &TestNamespace<'_>, name: &str, annotations: Value, spec: Value) -> Result<()> {
    let mut full = json!({"protocol": "layer2", "interface": "eth0"});
    if let (Value::Object(full), Value::Object(given)) = (&mut full, spec) {
        full.extend(given);
    }
    let name = ns.prefixed(name);
    let manifest = json!({
        "apiVersion": "network.kubesphere.io/v1alpha2",
        "kind": "Eip",
        "metadata": {"name": name, "labels": {SCENARIO: ns.name()}, "annotations": annotations},
        "spec": full,
    });
    // A dynamic type: the API server must refuse unknown fields, and a typed object would lose them here.
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("network.kubesphere.io", "v1alpha2", "Eip"));
    let api: Api<DynamicObject> = Api::all_with(ns.cluster().site.client(), &kind);
    let params = PatchParams::apply(MANAGER).force().validation_strict();
    api.patch(&name, &params, &Patch::Apply(&manifest)).await.with_context(|| format!("Eip {name}"))?;
    // Otherwise a later Service may get the address of an earlier one, which ironlb tries again after a pause.
    ns.wait_for_pool_size(&name).await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(addresses: &[&str], status: &str, reason: &str) -> Service {
        serde_json::from_value(json!({
            "metadata": {
                "labels": {label::EIP: "pool"}, "annotations": {annotation::ALLOCATION: record(addresses)},
            },
            "status": {
                "loadBalancer": {"ingress": addresses.iter().map(|ip| json!({"ip": ip})).collect::<Vec<_>>()},
                "conditions": [{
                    "type": condition::ADDRESS_ASSIGNED, "status": status, "reason": reason, "message": "from Eip pool",
                    "lastTransitionTime": "2026-01-01T00:00:00Z",
                }],
            },
        }))
        .unwrap()
    }

    #[test]
    fn a_row_is_fulfilled_only_completely() {
        struct Case<'a> {
            name: &'static str,
            expected: Row,
            service: &'a Service,
            is_fulfilled: bool,
        }

        let (one, other) = ("192.0.2.1", "192.0.2.2");
        let bare: Service = serde_json::from_value(json!({"metadata": {}})).unwrap();
        let served = shown(&[one], "True", "Assigned");
        let taken: Service =
            serde_json::from_value(json!({"status": {"loadBalancer": {"ingress": [{"ip": other}]}}})).unwrap();
        let mut unlabeled = served.clone();
        unlabeled.metadata.labels = None;
        let mut unannotated = served.clone();
        unannotated.metadata.annotations = None;

        for Case { name, expected, service, is_fulfilled } in [
            Case { name: "served", expected: row("a").gets(one), service: &served, is_fulfilled: true },
            Case { name: "other address", expected: row("a").gets(other), service: &served, is_fulfilled: false },
            Case {
                name: "too few",
                expected: row("a").gets("192.0.2.1,192.0.2.2"),
                service: &served,
                is_fulfilled: false,
            },
            Case { name: "no status", expected: row("a").gets(one), service: &bare, is_fulfilled: false },
            Case { name: "no label", expected: row("a").gets(one), service: &unlabeled, is_fulfilled: false },
            Case { name: "no record", expected: row("a").gets(one), service: &unannotated, is_fulfilled: false },
            Case {
                name: "other reason",
                expected: row("a").gets(one),
                service: &shown(&[one], "True", "AddressNotInEip"),
                is_fulfilled: false,
            },
            Case {
                name: "kept",
                expected: row("a").has(one, "AddressNotInEip", &["Eip pool"]),
                service: &shown(&[one], "True", "AddressNotInEip"),
                is_fulfilled: true,
            },
            Case {
                name: "other Eip",
                expected: row("a").has(one, "AddressNotInEip", &["Eip other"]),
                service: &shown(&[one], "True", "AddressNotInEip"),
                is_fulfilled: false,
            },
            Case {
                name: "waits",
                expected: row("a").waits("NoFreeAddress", &[]),
                service: &shown(&[], "False", "NoFreeAddress"),
                is_fulfilled: true,
            },
            Case {
                name: "condition true",
                expected: row("a").waits("NoFreeAddress", &[]),
                service: &shown(&[], "True", "NoFreeAddress"),
                is_fulfilled: false,
            },
            Case {
                name: "has an address",
                expected: row("a").waits("NoFreeAddress", &[]),
                service: &shown(&[one], "False", "NoFreeAddress"),
                is_fulfilled: false,
            },
            Case {
                name: "one family",
                expected: row("a").has_only(one, "NoFreeAddress", &[]),
                service: &shown(&[one], "False", "NoFreeAddress"),
                is_fulfilled: true,
            },
            Case {
                name: "unnamed address",
                expected: row("a").is_held_by_other(one),
                service: &shown(&[one], "False", "OtherLoadBalancer"),
                is_fulfilled: false,
            },
            Case {
                name: "foreign",
                expected: row("a").is_held_by_other("Eip pool"),
                service: &shown(&["Eip pool"], "False", "OtherLoadBalancer"),
                is_fulfilled: true,
            },
            Case {
                name: "foreign, but true",
                expected: row("a").is_held_by_other("Eip pool"),
                service: &shown(&["Eip pool"], "True", "OtherLoadBalancer"),
                is_fulfilled: false,
            },
            Case { name: "untouched", expected: row("a").is_unchanged(), service: &bare, is_fulfilled: true },
            Case { name: "touched", expected: row("a").is_unchanged(), service: &served, is_fulfilled: false },
            Case { name: "taken", expected: row("a").is_unchanged(), service: &taken, is_fulfilled: true },
            Case { name: "released", expected: row("a").is_released(), service: &bare, is_fulfilled: true },
            Case { name: "not released", expected: row("a").is_released(), service: &taken, is_fulfilled: false },
        ] {
            assert_eq!(expected.check(service).is_ok(), is_fulfilled, "{name}: {expected:?}");
        }
    }
}
