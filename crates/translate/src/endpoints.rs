//! EndpointSlices. Several of them have the endpoints of one Service.

use ironlb_api::names::label;
use ironlb_model::{Endpoint, Endpoints, IpFamily, PodKey, ServiceId};
use k8s_openapi::api::discovery::v1 as discovery;

/// The endpoints of a Service in one EndpointSlice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slice {
    pub service: ServiceId,
    /// Sorted.
    pub endpoints: Vec<Endpoint>,
}

/// Reads one slice. `None` if it belongs to no Service or has host names (`FQDN`). kube-proxy ignores both, too.
#[must_use]
pub fn endpoint_slice(object: &discovery::EndpointSlice) -> Option<Slice> {
    let service = object.metadata.labels.as_ref()?.get(label::SERVICE_NAME).filter(|name| !name.is_empty())?;
    let family = match object.address_type.as_str() {
        "IPv4" => IpFamily::V4,
        "IPv6" => IpFamily::V6,
        _ => return None,
    };

    let namespace = object.metadata.namespace.as_deref().unwrap_or_default();
    let mut endpoints: Vec<Endpoint> = object.endpoints.iter().map(|given| endpoint(given, family)).collect();
    endpoints.sort_unstable();
    Some(Slice { service: ServiceId::new(namespace, service), endpoints })
}

/// If `ready` is absent, the endpoint is ready. If `serving` is absent, `ready` applies. These are the API's defaults.
///
/// The pod's uid identifies the endpoint. An endpoint without a pod is identified by its first address, the only one
/// that kube-proxy reads.
fn endpoint(given: &discovery::Endpoint, family: IpFamily) -> Endpoint {
    let uid = given.target_ref.as_ref().and_then(|target| target.uid.as_deref());
    let conditions = given.conditions.as_ref();
    let ready = conditions.and_then(|c| c.ready).unwrap_or(true);
    Endpoint {
        node: given.node_name.as_deref().filter(|name| !name.is_empty()).map(Into::into),
        pod: PodKey::of(uid.or(given.addresses.first().map(String::as_str)).unwrap_or_default()),
        family,
        ready,
        serving: conditions.and_then(|c| c.serving).unwrap_or(ready),
        terminating: conditions.and_then(|c| c.terminating).unwrap_or(false),
    }
}

/// Merges the slices of one Service, in any order. Kubernetes may list an endpoint in two slices for a moment.
#[must_use]
pub fn merge<'a>(slices: impl IntoIterator<Item = &'a [Endpoint]>) -> Endpoints {
    Endpoints::new(slices.into_iter().flatten().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn slice(value: Value) -> Option<Slice> {
        endpoint_slice(&serde_json::from_value(value).unwrap())
    }

    fn object(name: &str, endpoints: Value) -> Value {
        json!({"metadata": {"namespace": "default", "name": name, "labels": {"kubernetes.io/service-name": "web"}},
               "addressType": "IPv4", "endpoints": endpoints})
    }

    #[test]
    fn absent_conditions_mean_ready_and_serving() {
        let read = slice(object(
            "a",
            json!([
                {"addresses": ["10.0.0.1"], "nodeName": "n1"},
                {"addresses": ["10.0.0.2"], "nodeName": "n2", "conditions": {"ready": false}},
                {"addresses": ["10.0.0.3"], "nodeName": "n3", "conditions": {"ready": false, "serving": true, "terminating": true}},
                {"addresses": ["10.0.0.4"], "conditions": {"ready": true, "serving": null, "terminating": null}},
            ]),
        ));
        let want = |node: Option<&str>, address, ready, serving, terminating| Endpoint {
            node: node.map(Into::into),
            pod: PodKey::of(address),
            family: IpFamily::V4,
            ready,
            serving,
            terminating,
        };
        assert_eq!(
            read.unwrap().endpoints,
            [
                want(None, "10.0.0.4", true, true, false),
                want(Some("n1"), "10.0.0.1", true, true, false),
                want(Some("n2"), "10.0.0.2", false, false, false),
                want(Some("n3"), "10.0.0.3", false, true, true)
            ]
        );
    }

    #[test]
    fn slices_merge_in_any_order() {
        let a = slice(object("a", json!([{"addresses": ["10.0.0.1"], "nodeName": "n2"}]))).unwrap();
        let b = slice(object("b", json!([{"addresses": ["10.0.0.2"], "nodeName": "n1"}]))).unwrap();
        let merged = merge([&a.endpoints[..], &b.endpoints[..]]);
        assert_eq!(merged, merge([&b.endpoints[..], &a.endpoints[..]]));
        let usable: Vec<&str> = merged.usable_nodes(IpFamily::V4).map(|node| node.as_str()).collect();
        assert_eq!(usable, ["n1", "n2"]);
    }

    #[test]
    fn a_pod_in_several_slices_counts_once() {
        let on_n1 = |address: &str, uid: &str| json!({"addresses": [address], "nodeName": "n1", "targetRef": {"kind": "Pod", "uid": uid}});
        let four = slice(object("a", json!([on_n1("10.0.0.1", "one"), on_n1("10.0.0.2", "two")]))).unwrap();
        let again = slice(object("b", json!([on_n1("10.0.0.1", "one")]))).unwrap();
        let mut six = object("c", json!([on_n1("2001:db8::1", "one")]));
        six["addressType"] = json!("IPv6");
        let six = slice(six).unwrap();
        let merged = merge([&four.endpoints[..], &again.endpoints[..], &six.endpoints[..]]);
        assert_eq!([IpFamily::V4, IpFamily::V6].map(|family| merged.usable_pods(&"n1".into(), family).count()), [2, 1]);
        assert_eq!(merged.count_pods(), (2, 2));
    }

    #[test]
    fn slices_with_host_names_or_without_a_service_are_ignored() {
        let mut fqdn = object("a", json!([{"addresses": ["example.org"]}]));
        fqdn["addressType"] = json!("FQDN");
        assert_eq!(slice(fqdn), None);
        assert_eq!(slice(json!({"metadata": {"name": "a"}, "addressType": "IPv4", "endpoints": []})), None);
        assert_eq!(
            slice(
                json!({"metadata": {"name": "a", "labels": {"kubernetes.io/service-name": ""}}, "addressType": "IPv4"})
            ),
            None
        );
    }
}
