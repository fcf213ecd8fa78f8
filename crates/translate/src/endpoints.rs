//! EndpointSlices. Several of them have the endpoints of one Service.

use std::sync::Arc;

use ironlb_api::names::label;
use ironlb_model::{Endpoint, Endpoints, IpFamily, PodAddress, PodKey, Port, PortName, ServiceId, SliceTargets};
use k8s_openapi::api::discovery::v1 as discovery;

use crate::service::{parse_stored, port_of};

/// The endpoints of a Service in one EndpointSlice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slice {
    pub service: ServiceId,
    /// Sorted.
    pub endpoints: Vec<Endpoint>,
    /// `None` if only kube-proxy can choose among these endpoints.
    pub targets: Option<Arc<SliceTargets>>,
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
    let targets = targets(object, &endpoints).map(Arc::new);
    endpoints.sort_unstable();
    Some(Slice { service: ServiceId::new(namespace, service), endpoints, targets })
}

/// `None` with topology hints, with another proxy, or with too many ports. `endpoints` has the order of the object.
fn targets(object: &discovery::EndpointSlice, endpoints: &[Endpoint]) -> Option<SliceTargets> {
    let has_hints = object.endpoints.iter().any(|given| given.hints.is_some());
    let has_other_proxy = object.metadata.labels.as_ref()?.contains_key(label::SERVICE_PROXY_NAME);
    let ports = object.ports.as_deref().unwrap_or_default();
    if has_hints || has_other_proxy || ports.len() > SliceTargets::MAX_PORTS {
        return None;
    }

    let pods = object.endpoints.iter().zip(endpoints).filter_map(|(given, read)| pod_address(given, read));
    Some(SliceTargets { ports: ports.iter().filter_map(named_port).collect(), pods: pods.collect() })
}

fn pod_address(given: &discovery::Endpoint, read: &Endpoint) -> Option<PodAddress> {
    let address = parse_stored(given.addresses.first()?).filter(|address| IpFamily::of(*address) == read.family)?;
    Some(PodAddress { address, node: read.node.clone(), ready: read.ready })
}

fn named_port(given: &discovery::EndpointPort) -> Option<(PortName, Port)> {
    Some((given.name.as_deref().unwrap_or_default().into(), port_of(given.protocol.as_deref(), given.port?)?))
}

/// If `ready` or `serving` is absent, kube-proxy reads it as true. But it asks `serving` only of a terminating endpoint,
/// and a mirrored endpoint that is not ready must not count as serving here.
///
/// The pod's uid identifies the endpoint. An endpoint without a pod is identified by its first address, the only one
/// that kube-proxy reads.
fn endpoint(given: &discovery::Endpoint, family: IpFamily) -> Endpoint {
    let uid = given.target_ref.as_ref().and_then(|target| target.uid.as_deref());
    let conditions = given.conditions.as_ref();
    let ready = conditions.and_then(|c| c.ready).unwrap_or(true);
    let terminating = conditions.and_then(|c| c.terminating).unwrap_or(false);
    Endpoint {
        node: given.node_name.as_deref().filter(|name| !name.is_empty()).map(Into::into),
        pod: PodKey::of(uid.or(given.addresses.first().map(String::as_str)).unwrap_or_default()),
        family,
        ready,
        serving: conditions.and_then(|c| c.serving).unwrap_or(ready || terminating),
        terminating,
    }
}

/// Merges the slices of one Service, in any order. Kubernetes may list an endpoint in two slices for a moment.
#[must_use]
pub fn merge<'a>(slices: impl Iterator<Item = &'a Slice> + Clone) -> Endpoints {
    let endpoints = Endpoints::new(slices.clone().flat_map(|slice| &slice.endpoints).cloned().collect());
    // The targets of only some slices would give all connections to these pods.
    let targets: Option<_> = slices.map(|slice| slice.targets.clone()).collect();
    endpoints.with_targets(targets.unwrap_or_default())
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
                {"addresses": ["10.0.0.5"], "nodeName": "n5", "conditions": {"ready": false, "terminating": true}},
            ]),
        ));

        let ready = |node: Option<&str>, address| Endpoint {
            node: node.map(Into::into),
            pod: PodKey::of(address),
            family: IpFamily::V4,
            ready: true,
            serving: true,
            terminating: false,
        };
        assert_eq!(
            read.unwrap().endpoints,
            [
                ready(None, "10.0.0.4"),
                ready(Some("n1"), "10.0.0.1"),
                Endpoint { ready: false, serving: false, ..ready(Some("n2"), "10.0.0.2") },
                Endpoint { ready: false, terminating: true, ..ready(Some("n3"), "10.0.0.3") },
                Endpoint { ready: false, terminating: true, ..ready(Some("n5"), "10.0.0.5") },
            ]
        );
    }

    #[test]
    fn slices_merge_in_any_order() {
        let a = slice(object("a", json!([{"addresses": ["10.0.0.1"], "nodeName": "n2"}]))).unwrap();
        let b = slice(object("b", json!([{"addresses": ["10.0.0.2"], "nodeName": "n1"}]))).unwrap();
        let merged = merge([&a, &b].into_iter());
        assert_eq!(merged, merge([&b, &a].into_iter()));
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

        let merged = merge([&four, &again, &six].into_iter());

        assert_eq!(merged.usable_pods(&"n1".into(), IpFamily::V4).count(), 2);
        assert_eq!(merged.usable_pods(&"n1".into(), IpFamily::V6).count(), 1);
        assert_eq!(merged.count_pods(), (2, 2));
    }

    #[test]
    fn a_service_has_targets_only_if_kube_proxy_chooses_at_random() {
        let mut plain = object("a", json!([{"addresses": ["10.0.0.1", "10.0.0.9"], "nodeName": "n1"}]));
        plain["ports"] = json!([{"name": "dns", "protocol": "UDP", "port": 5353}, {"name": "all"}, {"port": 70000}]);

        let read = slice(plain.clone()).unwrap();

        let expected = SliceTargets {
            ports: [("dns".into(), Port { transport: ironlb_model::Transport::Udp, number: 5353 })].into(),
            pods: [PodAddress { address: [10, 0, 0, 1].into(), node: Some("n1".into()), ready: true }].into(),
        };
        assert_eq!(merge([&read].into_iter()).targets(), [Arc::new(expected)]);

        let changes = [
            json!({"endpoints": [{"addresses": ["10.0.0.2"], "hints": {"forZones": [{"name": "a"}]}}]}),
            json!({"metadata": {"labels": {label::SERVICE_NAME: "web", label::SERVICE_PROXY_NAME: "other"}}}),
            json!({"ports": (1..100).map(|port| json!({"port": port})).collect::<Vec<_>>()}),
        ];
        for change in changes {
            let mut other = plain.clone();
            other.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            assert_eq!(merge([&read, &slice(other).unwrap()].into_iter()).targets(), [], "{change}");
        }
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
