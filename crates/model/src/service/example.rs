//! The value from which tests and benchmarks build their Services. It is here, because the unit tests of this crate
//! cannot use `ironlb-testkit`.

use std::collections::BTreeSet;

use super::{FamilyPolicy, OptIn, Port, Service, ShortVec, TrafficPolicy, Transport};
use crate::{IpFamily, Labels, Past, ResourceVersion, ServiceId, WallTime};

impl Service {
    /// A new IPv4 Service with port 80/TCP that opts in to ironlb, and requests nothing.
    #[must_use]
    pub fn example(id: ServiceId) -> Self {
        Self {
            uid: format!("uid-{id}"),
            id,
            version: ResourceVersion(1),
            created: WallTime(1_700_000_000),
            deleting: false,
            is_load_balancer: true,
            load_balancer_class: None,
            opt_in: OptIn::Ours,
            has_openelb_request: false,
            wanted_eip: None,
            eip_source: None,
            wanted_protocol: None,
            requested: Vec::new(),
            request_source: None,
            overruled_request: None,
            requested_unreadable: None,
            details: None,
            past: Past::default(),
            cluster_addresses: Box::default(),
            external_ips: Vec::new(),
            families: [IpFamily::V4].into(),
            family_policy: FamilyPolicy::SingleStack,
            traffic_policy: TrafficPolicy::Cluster,
            health_check_node_port: None,
            is_always_announced: false,
            has_affinity: false,
            source_ranges: None,
            unrestricted_families: Box::default(),
            has_ranges_only_in_annotation: false,
            has_node_ports: false,
            ports: BTreeSet::from([Port { transport: Transport::Tcp, number: 80 }]),
            port_names: Box::default(),
            selector: Labels::default(),
            labels: Labels::default(),
            eip_label: None,
            has_openelb_finalizer: false,
            ingress: ShortVec::new(),
            proxied: None,
            status_writer: None,
        }
    }
}
