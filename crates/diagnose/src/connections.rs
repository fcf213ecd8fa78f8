//! The connection test of `doctor`: where it connects, and what a failure means.
//!
//! The reports of the speakers show only what ironlb does. A connection from outside the cluster shows what a client sees.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ironlb_ipam::{Vip, plan};
use ironlb_model::{ConditionStatus, EipName, ObjectRef, Prefix, Reason, ServiceId, Snapshot, is_subnet};

use crate::announcers::Announcers;
use crate::finding::{Finding, Findings, Installation};
use crate::service::visible_overlay;

/// An announced address, and a TCP port of one of its Services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub service: ServiceId,
    pub eip: Option<EipName>,
    pub address: SocketAddr,
    /// The node port on a node that announces the address. `None` if the Service has no node ports.
    pub node_port: Option<SocketAddr>,
}

/// The result for one [`Target`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    pub target: Target,
    /// Why the connection failed.
    pub error: Option<String>,
    /// True if the node port was tried after a failure, and failed too.
    pub node_port_failed: bool,
}

/// One target for each TCP port of each announced address, and the number of announced addresses without a TCP port.
///
/// The first targets cover all Eips, and then all addresses. So a Service with many ports cannot use up the limit of the test.
#[must_use]
pub fn connection_targets(snapshot: &Snapshot, ironlb: &Installation) -> (Vec<Target>, usize) {
    let announcers = Announcers::new(snapshot);
    let mut by_address: BTreeMap<IpAddr, Vec<Target>> = BTreeMap::new();
    for entry in plan(snapshot, &visible_overlay(snapshot)).services {
        let ports = ironlb.services.get(&entry.service.id).map_or(&[][..], |details| &details.tcp_ports);
        // Without a speaker the cause is known, and a failed connection would only add a wrong one.
        let is_announced = |vip: &&Vip| {
            let found = announcers.finding(vip);
            !vip.is_new && found.status != ConditionStatus::False && found.reason != Reason::SpeakerNotReady
        };
        for vip in entry.verdict.vips.iter().filter(is_announced) {
            let answering = announcers.answering(vip.address).into_iter().map(|(node, _)| node);
            let nodes = answering.chain(announcers.advertising(vip).into_iter().map(|(node, _)| node));
            let nodes = nodes.chain(announcers.causes.node_with(vip).map(|(node, _)| node.clone()));
            let node = nodes.filter_map(|node| snapshot.nodes.get(&node)).flat_map(|node| &node.addresses).copied();
            let node = node.into_iter().find(|own| own.is_ipv4() == vip.address.is_ipv4());
            let targets = ports.iter().map(|&(port, node_port)| Target {
                service: entry.service.id.clone(),
                eip: vip.eip.clone(),
                address: (vip.address, port).into(),
                node_port: node.zip(node_port).map(SocketAddr::from),
            });
            by_address.entry(vip.address).or_default().extend(targets);
        }
    }
    let without_tcp = by_address.values().filter(|targets| targets.is_empty()).count();
    let mut turns: BTreeMap<Option<EipName>, usize> = BTreeMap::new();
    let mut targets: Vec<(usize, Target)> = by_address.into_values().flat_map(|all| (0..).zip(all)).collect();
    targets.sort_by_key(|(position, _)| *position);
    targets.sort_by_cached_key(|(position, target)| {
        (*position, *turns.entry(target.eip.clone()).and_modify(|turn| *turn += 1).or_default())
    });
    (targets.into_iter().map(|(_, target)| target).collect(), without_tcp)
}

/// The findings for the failed attempts of a machine with these addresses.
///
/// The machine may have no route to an address. So a failure is an error only if the machine is on the subnet of the address, or reaches
/// another address of the same Eip and family, and if `loadBalancerSourceRanges` allows it.
#[must_use]
pub fn connection_findings(snapshot: &Snapshot, attempts: &[Attempt], own: &[Prefix]) -> Vec<Finding> {
    let mut found = Findings::default();
    for Attempt { target, error, node_port_failed } in attempts {
        let Some(error) = error else { continue };
        let vip = target.address.ip();
        let is_alike =
            |other: &Target| other.eip.is_some() && other.eip == target.eip && other.address.is_ipv4() == vip.is_ipv4();
        let has_route = own.iter().any(|subnet| is_subnet(subnet) && subnet.contains(&vip))
            || attempts.iter().any(|other| other.error.is_none() && is_alike(&other.target));
        let ranges = snapshot.services.get(&target.service).and_then(|service| service.source_ranges.as_deref());
        // Behind a router, the source may be any address of this machine, or that of a NAT gateway.
        let is_source = |own: &&Prefix| is_subnet(own) && own.contains(&vip);
        let is_allowed = ranges.is_none_or(|ranges| {
            own.iter().filter(is_source).any(|own| ranges.iter().any(|range| range.contains(&own.addr())))
        });
        let eip = target.eip.as_ref().and_then(|name| snapshot.eips.get(name));
        let needs_arp = eip.is_some_and(|eip| !eip.in_layer2()) && own.iter().any(|own| is_source(&own));
        let (reason, detail) = match target.node_port {
            _ if !is_allowed => (Reason::ConnectionNotVerified, "the Service has loadBalancerSourceRanges".to_owned()),
            _ if !has_route => (Reason::ConnectionNotVerified, "this machine reaches no address of its Eip".to_owned()),
            Some(port) if *node_port_failed => (Reason::ServiceUnreachable, format!("node port {port} fails too")),
            _ if needs_arp => (
                Reason::AddressUnreachable,
                "this machine is in the address's subnet and needs Layer 2, but the Eip uses only BGP".to_owned(),
            ),
            Some(port) => (Reason::AddressUnreachable, format!("node port {port} works")),
            None if attempts.iter().any(|other| other.error.is_none() && other.target.address.ip() == vip) => {
                (Reason::ServiceUnreachable, "another port of the address works".to_owned())
            }
            None => (
                Reason::AddressUnreachable,
                "no node port could be tried, so the cause may also be in the pods".to_owned(),
            ),
        };
        found.add(reason, ObjectRef::Service(target.service.clone()), format!("{}: {error}; {detail}", target.address));
    }
    found.0
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ironlb_model::ServiceDetails;

    use super::*;
    use crate::testing::*;

    /// Node n1 answers for all addresses but 10.0.0.4. Service `udp` has no TCP port.
    fn site() -> (Snapshot, Installation) {
        let held =
            [("a", "10.0.0.1"), ("b", "10.0.0.2"), ("udp", "10.0.0.3"), ("silent", "10.0.0.4"), ("far", "10.0.1.1")];
        let services = held.map(|(name, vip)| service(&format!("n/{name}")).holds(&[vip]));
        let mut site = snapshot(&[eip("lan", "10.0.0.0/28"), eip("other", "10.0.1.0/28")], &services);
        add_speaker(&mut site, "n1", &["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.1.1"].map(|vip| (vip, "eth0")), &[]);
        Arc::make_mut(site.nodes.values_mut().next().unwrap()).addresses = ips(&["fd00::1", "192.0.2.1"]);
        let details =
            Arc::new(ServiceDetails { tcp_ports: vec![(80, Some(30080)), (443, None)], ..ServiceDetails::default() });
        let services =
            site.services.keys().filter(|id| id.name != "udp").map(|id| (id.clone(), Arc::clone(&details))).collect();
        (site, Installation { services, ..Installation::default() })
    }

    #[test]
    fn each_tcp_port_is_a_target_and_the_first_targets_cover_all_eips_and_addresses() {
        let (site, ironlb) = site();
        let (targets, without_tcp) = connection_targets(&site, &ironlb);
        let addresses: Vec<String> = targets.iter().map(|target| target.address.to_string()).collect();
        assert_eq!(addresses.join(" "), "10.0.0.1:80 10.0.1.1:80 10.0.0.2:80 10.0.1.1:443 10.0.0.1:443 10.0.0.2:443");
        assert_eq!((targets[0].node_port, without_tcp), ("192.0.2.1:30080".parse().ok(), 1));
    }

    #[test]
    fn the_address_of_an_expired_speaker_is_no_target() {
        let (mut site, ironlb) = site();
        Arc::make_mut(site.speakers.values_mut().next().unwrap()).ready = false;
        assert_eq!(connection_targets(&site, &ironlb).0, []);
    }

    #[test]
    fn a_client_in_the_subnet_of_a_bgp_pool_gets_that_cause() {
        let (mut site, ironlb) = site();
        let target = connection_targets(&site, &ironlb).0.remove(0);
        Arc::make_mut(site.eips.values_mut().next().unwrap()).announcement = ironlb_model::Announcement::Bgp;
        let attempt = Attempt { target, error: Some("timed out".to_owned()), node_port_failed: false };
        let found = connection_findings(&site, &[attempt], &["10.0.0.9/24".parse().unwrap()]);
        assert!(format!("{found:?}").contains("uses only BGP"), "{found:?}");
    }

    #[test]
    fn a_working_port_shows_that_the_path_to_the_node_works() {
        let (site, ironlb) = site();
        let attempt = |target: Target| {
            let error = (target.address.to_string() == "10.0.0.1:443").then(|| "connection refused".to_owned());
            Attempt { target, error, node_port_failed: false }
        };
        let attempts: Vec<Attempt> = connection_targets(&site, &ironlb).0.into_iter().map(attempt).collect();
        let found = connection_findings(&site, &attempts, &[]);
        assert_eq!(found.iter().map(|one| one.reason).collect::<Vec<_>>(), [Reason::ServiceUnreachable]);
    }

    #[test]
    fn failure_is_an_error_only_if_this_machine_should_reach_the_address() {
        for (own, other_works, node_port_failed, ranges, wanted) in [
            ("10.0.0.9/24", false, false, None, Reason::AddressUnreachable),
            ("10.0.0.9/24", false, true, None, Reason::ServiceUnreachable),
            ("192.0.2.9/24", true, false, None, Reason::AddressUnreachable),
            ("192.0.2.9/24", false, true, None, Reason::ConnectionNotVerified),
            ("10.0.0.9/24", true, false, Some("10.0.0.128/25"), Reason::ConnectionNotVerified),
            ("10.0.0.9/24", true, false, Some("10.0.0.0/25"), Reason::AddressUnreachable),
            ("192.0.2.9/24", true, false, Some("192.0.2.0/24"), Reason::ConnectionNotVerified),
        ] {
            let (mut site, ironlb) = site();
            let ranges = ranges.map(|range| [range.parse().unwrap()].into());
            Arc::make_mut(site.services.values_mut().next().unwrap()).source_ranges = ranges;
            let attempt = |target: Target| {
                let works = target.service.name == "far" || target.service.name == "b" && other_works;
                Attempt { target, error: (!works).then(|| "timed out".to_owned()), node_port_failed }
            };
            let attempts: Vec<Attempt> = connection_targets(&site, &ironlb).0.into_iter().map(attempt).collect();
            let found = connection_findings(&site, &attempts, &[own.parse().unwrap()]);
            assert_eq!((found[0].object.as_str(), found[0].reason), ("Service n/a", wanted), "{own} {other_works}");
        }
    }
}
