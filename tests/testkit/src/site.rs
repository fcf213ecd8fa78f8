//! Values for tests of speakers: nodes `n0`, `n1`, ... on one LAN, one Eip, and Services with its addresses.
//! Unimportant fields have defaults.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use ironlb_model::{
    ADDRESS_ASSIGNED, AddressRange, Announcement, Asn, Condition, ConditionStatus, Eip, EipName, Endpoint, Endpoints,
    EndpointsMap, IngressAddress, Interface, Interfaces, IpFamily, Labels, MacAddr, Node, NodeName, Past, PodKey, Pool,
    Prefix, Record, ReportedInterface, ResourceVersion, RouterIdentity, Service, ServiceId, ServiceMap, SpeakerSummary,
    WallTime,
};

use crate::ServiceWith;

type Snapshot<E = EndpointsMap> = ironlb_model::Snapshot<SpeakerSummary, E>;

pub fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

/// The `n`th vip of the site. The first is 10.0.0.0.
pub fn vip(n: u32) -> IpAddr {
    IpAddr::V4(Ipv4Addr::from(0x0a00_0000 + n))
}

/// The name of the variant of an enum. Several causes have one reason, and tests tell them apart.
pub fn variant(value: &impl std::fmt::Debug) -> &'static str {
    format!("{value:?}").leak().split([' ', '(']).next().unwrap_or_default()
}

pub fn node_name(n: u32) -> NodeName {
    NodeName::from(format!("n{n}"))
}

/// A Service of ours that holds these addresses, TCP port 80, policy Cluster.
pub fn service(name: &str, vips: &[IpAddr]) -> Service {
    Service {
        uid: format!("uid-{name}"),
        past: Past { record: Record::of(vips.iter().copied()), ..Past::default() },
        ingress: vips.iter().map(|vip| IngressAddress::Ip(*vip)).collect(),
        ..Service::example(ServiceId::new("default", name))
    }
}

/// An Eip with protocol layer2 and no interface.
pub fn eip(name: &str, prefix: &str) -> Eip {
    let pool = Pool::new(&[AddressRange::prefix(prefix.parse().unwrap())], &[]);
    Eip {
        name: EipName::from(name),
        uid: format!("uid-{name}"),
        created: WallTime(1_700_000_000),
        address_text: prefix.to_owned(),
        span: pool.clone(),
        pool,
        announcement: Announcement::Layer2,
        auto_assign: true,
        ..Eip::default()
    }
}

pub fn node(n: u32) -> Node {
    Node {
        name: node_name(n),
        labels: Labels::default(),
        addresses: vec![node_address(n)],
        external_addresses: Vec::new(),
        ready: true,
        cordoned: false,
        excluded: false,
        network_unavailable: false,
        drain: None,
        runs_service_lb: false,
        layer2_interface: None,
        takes: BTreeSet::new(),
    }
}

/// The node's own address, on a subnet that holds every vip of the site.
pub fn node_address(n: u32) -> IpAddr {
    IpAddr::V4(Ipv4Addr::from(0x0aff_0001 + n))
}

pub fn interface(name: &str, prefixes: &[&str]) -> Interface {
    Interface {
        name: name.into(),
        alternative_names: Vec::new(),
        index: 2,
        mac: Some(MacAddr([2, 0, 0, 0, 0, 1])),
        up: true,
        prefixes: prefixes.iter().map(|p| p.parse().unwrap()).collect(),
        controller: None,
        loopback: false,
        no_arp: false,
        secondary: Vec::new(),
        bridge: false,
        veth: false,
    }
}

/// The interfaces of the `n`th node: `eth0` on the LAN, and a bridge for its pods.
pub fn interfaces(n: u32) -> Interfaces {
    let mut all = [
        interface("cni0", &[&format!("172.20.{}.1/24", n % 250)]),
        interface("eth0", &[&format!("{}/8", node_address(n))]),
        Interface { loopback: true, ..interface("lo", &["127.0.0.1/8"]) },
    ];
    if let Some(mac) = &mut all[1].mac {
        mac.0[4..].copy_from_slice(&u16::try_from(0x100 + n).unwrap().to_be_bytes());
    }
    Interfaces { by_name: all.into_iter().map(|i| (i.name.clone(), i)).collect() }
}

/// What the speaker of the `n`th node reports about them.
pub fn report(n: u32) -> SpeakerSummary {
    let nics = interfaces(n);
    let suitable: Vec<&Interface> = nics.by_name.values().filter(|i| !i.loopback).collect();
    SpeakerSummary {
        node: node_name(n),
        ready: true,
        macs: suitable.iter().filter_map(|i| i.mac).collect(),
        interfaces: suitable
            .iter()
            .map(|i| ReportedInterface {
                name: i.name.clone(),
                alternative_names: i.alternative_names.clone(),
                up: i.up,
                prefixes: i.prefixes.clone(),
                on_link_prefixes: Vec::new(),
            })
            .collect(),
        ..SpeakerSummary::default()
    }
}

pub fn reports(n: u32, interfaces: &[(&str, bool, &[&str])]) -> SpeakerSummary {
    let prefix = |text: &&str| -> Prefix { text.parse().unwrap() };
    SpeakerSummary {
        interfaces: interfaces
            .iter()
            .map(|(name, up, prefixes)| ReportedInterface {
                name: (*name).into(),
                alternative_names: Vec::new(),
                up: *up,
                prefixes: prefixes.iter().map(prefix).collect(),
                on_link_prefixes: Vec::new(),
            })
            .collect(),
        ..report(n)
    }
}

/// A ready IPv4 endpoint of this pod on this node.
pub fn endpoint(pod: usize, node: u32) -> Endpoint {
    Endpoint {
        node: Some(node_name(node)),
        pod: PodKey::of(&format!("pod-{pod}")),
        family: IpFamily::V4,
        ready: true,
        serving: true,
        terminating: false,
    }
}

/// Ready endpoints on these nodes, each with its own pod.
pub fn endpoints(nodes: &[u32]) -> Endpoints {
    let mut endpoints: Vec<Endpoint> = nodes.iter().enumerate().map(|(pod, node)| endpoint(pod, *node)).collect();
    endpoints.sort_unstable();
    Endpoints::new(endpoints)
}

/// A site with `nodes` nodes and `services` Services. Each Service has its own vip and three endpoints.
pub fn site(nodes: u32, services: u32) -> Snapshot {
    let mut site: Snapshot = Snapshot::default();
    for n in 0..nodes {
        site.nodes.insert(node_name(n), Arc::new(node(n)));
        site.speakers.insert(node_name(n), Arc::new(report(n)));
    }
    site.eips.insert("pool".into(), Arc::new(eip("pool", "10.0.0.0/12")));
    for n in 0..services {
        put_service(&mut site, service(&format!("s{n}"), &[vip(n)]));
        put_endpoints(&mut site, &format!("s{n}"), &[n, n + 1, n + 2].map(|n| n % nodes.max(1)));
    }
    site
}

/// A copy with a value in each field that only the controller reads, and the same copy as speakers keep it.
pub fn filled_and_trimmed<E: Clone>(site: &Snapshot<E>) -> [Snapshot<E>; 2] {
    let mut filled = site.clone();
    for service in filled.services.values_mut().map(Arc::make_mut) {
        let labels: Labels = [("app".to_owned(), "web".to_owned())].into();
        let condition = |kind: &str| Condition {
            kind: kind.into(),
            status: ConditionStatus::True,
            reason: "AddressNotInEip".into(),
            message: "no Eip has this address".to_owned(),
        };
        (service.selector, service.labels) = (labels.clone(), labels);
        (service.uid, service.version) = ("uid".to_owned(), ResourceVersion(7));
        service.wanted_eip = Some("pool".into());
        service.requested_unreadable = Some("any".to_owned());
        service.requested = service.addresses().collect();
        service.cluster_addresses = [ip("10.96.0.1")].into();
        service.families = [IpFamily::V6].into();
        service.status_writer = Some("kubectl".to_owned());
        service.set_conditions(vec![condition(ADDRESS_ASSIGNED), condition("Announced")]);
    }
    let mut trimmed = filled.clone();
    let services = filled.services.values().filter_map(|service| Service::clone(service).trimmed());
    trimmed.services = services.map(|service| (service.id.clone(), Arc::new(service))).collect();
    [filled, trimmed]
}

pub fn put_service<E>(site: &mut Snapshot<E>, service: Service) {
    site.services.insert(service.id.clone(), Arc::new(service));
}

pub fn put_endpoints<V: From<Endpoints>>(site: &mut Snapshot<ServiceMap<V>>, name: &str, nodes: &[u32]) {
    site.endpoints.insert(ServiceId::new("default", name), Arc::new(endpoints(nodes).into()));
}

/// Removes ironlb's marks from the Service, as if another load balancer had written its address.
pub fn make_foreign<E>(site: &mut Snapshot<E>, name: &str) {
    edit_service(site, name, |service| service.past = Default::default());
}

/// Gives the Service ready pods on some nodes, and on others terminating pods that still serve.
pub fn put_rollout<V: From<Endpoints>>(
    site: &mut Snapshot<ServiceMap<V>>,
    id: &str,
    ready: &[u32],
    terminating: &[u32],
) {
    let mut all = endpoints(ready).all().to_vec();
    for node in terminating {
        all.push(Endpoint { ready: false, terminating: true, ..endpoint(all.len(), *node) });
    }
    site.endpoints.insert(ServiceId::parse(id).unwrap(), Arc::new(Endpoints::new(all).into()));
}

pub fn edit_service<E>(site: &mut Snapshot<E>, name: &str, change: impl FnOnce(&mut Service)) {
    change(Arc::make_mut(site.services.get_mut(&ServiceId::new("default", name)).unwrap()));
}

pub fn edit_node<R, E>(site: &mut ironlb_model::Snapshot<R, E>, n: u32, change: impl FnOnce(&mut Node)) {
    change(Arc::make_mut(site.nodes.get_mut(&node_name(n)).unwrap()));
}

pub fn edit_eip<R, E>(site: &mut ironlb_model::Snapshot<R, E>, change: impl FnOnce(&mut Eip)) {
    change(Arc::make_mut(site.eips.get_mut(&EipName::from("pool")).unwrap()));
}

/// Lets the Eip prefer these groups of nodes, best first.
pub fn prefer<R, E>(site: &mut ironlb_model::Snapshot<R, E>, groups: &[&[u32]]) {
    for (rank, nodes) in groups.iter().enumerate() {
        let rank = rank.to_string();
        for node in *nodes {
            edit_node(site, *node, |node| node.labels = [("rank", rank.as_str())].into());
        }
        edit_eip(site, |eip| {
            eip.preferred_nodes.push(ironlb_model::Selector::labels([("rank".to_owned(), rank)].into()))
        });
    }
}

pub fn router(n: u8) -> RouterIdentity {
    RouterIdentity { asn: Asn::new(65001).unwrap(), id: [192, 0, 2, n].into() }
}
