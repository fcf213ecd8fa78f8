//! The likeliest cause of one failed connection.

use std::net::IpAddr;

use ironlb_model::{Eip, IpFamily, Prefix, Reason, ReportedInterface, Snapshot, SpeakerReport, TrafficPolicy};

use super::{
    Attempt, Comparison, Outcome, has_working_sibling, is_allowed_source, is_on_link, other_default_interface,
    shared_subnet,
};
use crate::failed_nodes::unreachable_pods_on_failed_nodes;

const SECOND_NETWORK: &str = "docs/layer2.md#addresses-on-a-second-network";
const RETURN_PATH: &str = "docs/return-path.md";
const CLIENTS_BESIDE_NODES: &str = "docs/routers.md#clients-in-the-subnet-of-the-nodes";
const NODE_FIREWALL: &str = "check that the nodes' firewall allows forwarding";
const NODE_AS_GATEWAY: &str = "if a node is this machine's VPN gateway or router, it drops the packets unless it has a \
                               pod, so set externalTrafficPolicy to Cluster (docs/neighbors.md#tailscale)";
const FILTERS: &str = "look for a firewall rule that matches the address, or for a filter on the LAN: \
                       a hypervisor's anti-spoofing, Wi-Fi, or ARP inspection or suppression";

/// A failed attempt, and all evidence about it.
pub(super) struct Failure<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) attempt: &'a Attempt,
    /// All attempts of the test.
    pub(super) attempts: &'a [Attempt],
    /// All comparisons of the test.
    pub(super) comparisons: &'a [Comparison],
    /// The addresses of this machine.
    pub(super) own: &'a [Prefix],
}

impl Failure<'_> {
    /// The reason, and the causes for the message. The likeliest cause comes first.
    pub(super) fn diagnose(&self) -> (Reason, String) {
        if let Some(advice) = self.cause_in_comparison() {
            return (Reason::AddressUnreachable, advice);
        }
        match self.attempt.outcome {
            Outcome::NoRoute => (Reason::ConnectionNotVerified, "add a route to test this port".to_owned()),
            Outcome::Stalled => (Reason::AddressUnreachable, self.explain_stalled()),
            Outcome::Refused => self.cause_in_pods().unwrap_or_else(|| self.explain_refused()),
            _ => self.cause_in_pods().unwrap_or_else(|| self.explain_unanswered()),
        }
    }

    /// True if the pods refuse this port, and serve another one of the same Service and address. Charts list optional
    /// ports, and FTP opens its data ports on demand.
    pub(super) fn is_idle_port(&self) -> bool {
        self.attempt.outcome == Outcome::Refused
            && has_working_sibling(self.attempt, self.attempts)
            && !self.comparison().is_some_and(Comparison::reaches_a_pod)
    }

    /// The comparison of this port, or of another port of the Service that has failed alike on this address.
    fn comparison(&self) -> Option<&Comparison> {
        let comparison = self.comparison_of_service()?;
        let compared = &comparison.attempt;
        (compared.target.address.ip() == self.vip() && compared.outcome == self.attempt.outcome).then_some(comparison)
    }

    fn comparison_of_service(&self) -> Option<&Comparison> {
        self.comparisons.iter().find(|one| one.attempt.target.service == self.attempt.target.service)
    }

    fn announcers_work(&self) -> bool {
        self.comparison().is_some_and(Comparison::announcers_work)
    }

    /// The advice if the nodes differ, and that explains the failure. Such a fault mostly affects all ports and both
    /// families.
    pub(super) fn cause_in_comparison(&self) -> Option<String> {
        if matches!(self.attempt.outcome, Outcome::NoRoute | Outcome::Stalled) {
            return None;
        }
        self.comparison_of_service().filter(|comparison| !comparison.announcers_work())?.advice()
    }

    /// The cause if the pods are on failed nodes.
    fn cause_in_pods(&self) -> Option<(Reason, String)> {
        let service = &self.attempt.target.service;
        // A node can seem to be down only because its speaker is missing, so any other explanation comes first.
        let mut of_service = self.attempts.iter().filter(|other| other.target.service == *service);
        if of_service.any(|other| other.outcome == Outcome::Works)
            || self.comparison_of_service().is_some_and(Comparison::reaches_a_pod)
            || self.comparison_of_service().is_some_and(Comparison::has_answer_beside_a_pod)
            || !is_allowed_source(self.snapshot, &self.attempt.target, self.own)
        {
            return None;
        }
        Some((Reason::PodsOnFailedNodes, unreachable_pods_on_failed_nodes(self.snapshot, service)?))
    }

    fn explain_refused(&self) -> (Reason, String) {
        if self.announcers_work() {
            // The pods accept connections, so something else has refused this one.
            let cause = "look for a firewall that rejects the address, or for another host that uses it";
            return (Reason::AddressUnreachable, cause.to_owned());
        }
        if self.snapshot.services.get(&self.attempt.target.service).is_some_and(|service| service.is_always_announced) {
            // The snapshot may lack the endpoints, so it does not show whether the Service has pods.
            let cause = "the Service has ironlb.io/announce: Always, so it may have no ready pod; \
                         check that its pods or other software on the nodes accept connections";
            return (Reason::AddressUnreachable, cause.to_owned());
        }
        // A shared address stays announced for its other Services.
        let endpoints = self.snapshot.endpoints.get(&self.attempt.target.service);
        if endpoints.is_some_and(|all| !all.any_usable(IpFamily::of(self.vip()))) {
            return (Reason::NoEndpoints, "the Service has no ready pod".to_owned());
        }
        (
            Reason::ServiceUnreachable,
            "most likely nothing is listening on the targetPort, or a firewall rejects the port".to_owned(),
        )
    }

    /// A firewall that has not seen the SYN-ACK drops all later packets of the client.
    fn explain_stalled(&self) -> String {
        if self.is_routed_beside_node() && self.gateway().is_none() {
            return format!(
                "the router is probably a stateful firewall, and does not see the replies, \
                 because this machine is in the nodes' subnet; first turn off ICMP redirects on the router, \
                 then add the router to spec.gateways of the Eip ({CLIENTS_BESIDE_NODES})"
            );
        }
        if let Some(cause) = self.redirect_past_gateway() {
            return cause;
        }
        if let Some(cause) = self.replies_on_other_interface().or_else(|| self.replies_past_router()) {
            return cause;
        }
        "look for a stateful firewall that sees only one direction, or for an overloaded pod".to_owned()
    }

    fn explain_unanswered(&self) -> (Reason, String) {
        if !is_allowed_source(self.snapshot, &self.attempt.target, self.own) {
            return (
                Reason::ConnectionNotVerified,
                "check that loadBalancerSourceRanges allows this machine".to_owned(),
            );
        }
        if self.works_on_other_port() {
            // The announcement and the routes are the same for all ports.
            if self.announcers_work() {
                let cause = "another port of the address works, so look for a firewall rule for this port";
                return (Reason::AddressUnreachable, cause.to_owned());
            }
            return (Reason::ServiceUnreachable, "another port of the address works".to_owned());
        }

        let causes = self.list_likely_causes();
        if !self.has_route_to_cluster() {
            return (Reason::ConnectionNotVerified, format!("check the routes to the nodes and back; {causes}"));
        }
        (Reason::AddressUnreachable, causes)
    }

    /// What to check if no port of the address works, the likeliest cause first.
    ///
    /// | the node ports | the advice, in order |
    /// |---|---|
    /// | work on the announcing nodes | [`Self::list_path_causes`] |
    /// | answer otherwise | kube-proxy, [`Self::list_path_causes`] |
    /// | were not tried | the addresses that were compared, [`Self::list_path_causes`] |
    /// | are silent, or do not exist | [`Self::cause_on_path`], the nodes' firewall, NetworkPolicies |
    ///
    /// In each row, [`FILTERS`] is added if [`Self::cause_on_path`] finds nothing.
    fn list_likely_causes(&self) -> String {
        if self.announcers_work() {
            return format!(
                "the node port works, so the problem is on the path to the address: {}",
                self.list_path_causes()
            );
        }
        if self.comparison().is_some_and(Comparison::has_answer) {
            // A node without kube-proxy's rules refuses its node ports, as a firewall does.
            let causes = self.list_path_causes();
            return format!("if no firewall closes the node ports, check kube-proxy; otherwise {causes}");
        }

        if self.comparison().is_none() && self.attempt.target.node_port.is_some() {
            let causes = self.list_path_causes();
            return format!(
                "its node port was not tried, so start with the addresses that were compared; then {causes}"
            );
        }

        let causes = match self.cause_on_path() {
            Some(cause) => format!("{cause}; then {NODE_FIREWALL}"),
            // Only the nodes' firewall explains why both the address and the node port fail.
            None => format!("{NODE_FIREWALL}; then {FILTERS}"),
        };
        // Firewalls often close the node ports. So the pods are neither suspected first nor ruled out.
        format!("{causes}; then check NetworkPolicies")
    }

    /// What to check if this machine reaches the nodes, but not the address.
    fn list_path_causes(&self) -> String {
        let on_path = self.cause_on_path();
        let mut causes = Vec::from_iter(on_path.clone());
        if let Some((owner, _)) = self.owner().filter(|_| !self.uses_bgp()) {
            let cache = if self.vip().is_ipv4() { "ARP cache" } else { "neighbor cache" };
            let holder = if self.is_on_link() { "this machine's" } else { "the router's" };
            causes.push(format!("check that {holder} {cache} has the MAC address of node {}", owner.node));
        }
        if on_path.is_none() {
            causes.push(FILTERS.to_owned());
        }
        if self.comparison().is_some_and(|comparison| comparison.omits_announcers) {
            causes.push("try the node port on the nodes that were not compared".to_owned());
        }

        let causes = causes.join("; then ");
        if self.may_pass_a_node() { format!("{causes}; {NODE_AS_GATEWAY}") } else { causes }
    }

    /// Why packets may not reach the node, or replies may not come back. `None` if the objects show no cause.
    fn cause_on_path(&self) -> Option<String> {
        if let Some(node) = self.snapshot.node_with(self.vip(), self.eip(), false) {
            return Some(format!(
                "node {} has the address itself, so look for a firewall rule that matches it",
                node.name
            ));
        }
        if self.eip().is_some_and(Eip::is_external) {
            let cause =
                "ironlb only allocates this address, so check the software or the static route that announces it";
            let in_node_subnet = self
                .snapshot
                .speakers
                .values()
                .flat_map(|report| report.subnets())
                .any(|one| one.contains(&self.vip()));
            let layer2 = if in_node_subnet { "; if there is none, set spec.protocol: layer2 in the Eip" } else { "" };
            return Some(format!("{cause}{layer2}"));
        }
        if self.is_on_link() && self.eip().is_some_and(|eip| !eip.in_layer2()) {
            return Some(
                "this machine is in the address's subnet and needs Layer 2, but the Eip uses only BGP".to_owned(),
            );
        }

        if let Some(cause) = self.redirect_past_gateway() {
            return Some(cause);
        }
        if self.uses_bgp() {
            let cause = "check that the router has accepted the BGP route, that this machine uses that router, \
                         and that no firewall drops the address";
            return Some(self.replies_past_router().map_or(cause.to_owned(), |first| format!("{first}; then {cause}")));
        }

        if let Some((report, interface)) = self.owner()
            && !is_on_link(interface.all_prefixes(), self.vip())
            && !self.eip().is_some_and(|eip| eip.names_network_of(self.vip()))
        {
            return Some(format!(
                "the address is outside the subnets of {} on node {}; \
                 correct the Eip or add routes ({SECOND_NETWORK})",
                interface.name, report.node
            ));
        }
        self.replies_on_other_interface().or_else(|| self.owner_on_other_network())
    }

    /// The cause if this machine shares a subnet with the Layer 2 owner, but the address is on another interface.
    fn owner_on_other_network(&self) -> Option<String> {
        let (report, interface) = self.owner().filter(|_| !self.is_on_link())?;
        let shared = shared_subnet(report, self.own, self.vip())?;
        let subnet = interface.all_prefixes().find(|prefix| prefix.contains(&self.vip()))?.trunc();
        (!is_on_link(interface.all_prefixes(), shared.addr())).then(|| {
            format!(
                "node {} answers on {}, in {subnet}, but this machine is in {shared}; give the Eip addresses of {shared}, \
                 or add a route to {subnet}",
                report.node, interface.name
            )
        })
    }

    /// After an ICMP redirect, requests go straight to a node, and the gateway sees only the replies.
    fn redirect_past_gateway(&self) -> Option<String> {
        let gateway = self.gateway()?;
        if !self.is_routed_beside_node() || !is_on_link(self.own, gateway) {
            return None;
        }
        Some(format!(
            "turn off ICMP redirects on the router {gateway}, and flush the route cache of this machine \
             ({CLIENTS_BESIDE_NODES}); then check that the router has a route to the address"
        ))
    }

    /// True if this machine is in a subnet of the nodes, and needs a router to reach the address.
    fn is_routed_beside_node(&self) -> bool {
        let mut reports = self.snapshot.speakers.values();
        !self.is_on_link() && reports.any(|report| shared_subnet(report, self.own, self.vip()).is_some())
    }

    /// The cause if this machine is behind a router, and the Layer 2 owner has its default route on another interface.
    fn replies_on_other_interface(&self) -> Option<String> {
        if self.is_on_link() || self.uses_bgp() {
            return None;
        }
        if let Some(gateway) = self.gateway() {
            return Some(format!(
                "check that {gateway} in spec.gateways of the Eip is the router that leads to this machine, \
                 and that no eBPF proxy handles the Service"
            ));
        }

        let (report, interface) = self.owner()?;
        let other = other_default_interface(report, interface, self.vip())?;
        Some(format!(
            "node {} has the address on {} and its default route on {}, so replies probably take another path, \
             and a firewall or rp_filter drops the connection; set spec.gateways of the Eip ({SECOND_NETWORK})",
            report.node, interface.name, other.name
        ))
    }

    /// The cause if a node advertises the address only to routers on other interfaces than that of its default route.
    fn replies_past_router(&self) -> Option<String> {
        // A client beside the node gets its replies without the default route.
        if !self.uses_bgp() || self.gateway().is_some() || self.is_routed_beside_node() {
            return None;
        }
        let (eip, vip) = (self.eip()?, self.vip());
        let mut advertising =
            self.snapshot.speakers.values().filter(|one| one.ready && one.bgp.advertised.contains(&vip));
        advertising.find_map(|report| {
            let mut paths = Vec::new();
            for peer in report.bgp.established.keys().filter(|peer| eip.routes.allows(peer)) {
                let router = report.bgp.sessions.get(peer)?.neighbor.as_ref()?.parse().ok()?;
                let interface =
                    report.interfaces.iter().find(|interface| is_on_link(interface.all_prefixes(), router))?;
                paths.push((interface, other_default_interface(report, interface, vip)?));
            }
            let (interface, other) = paths.first()?;
            Some(format!(
                "node {} has its router on {} and its default route on {}, so replies probably take another path, \
                 and a firewall or rp_filter drops the connection; add the router to spec.gateways of the Eip \
                 ({RETURN_PATH})",
                report.node, interface.name, other.name
            ))
        })
    }

    /// True if this machine is on the subnet of the address, or got an answer in its family from a node or from another
    /// address of the Eip.
    fn has_route_to_cluster(&self) -> bool {
        let eip = &self.attempt.target.vip.eip;
        let has_same_family = |other: &Attempt| other.target.address.is_ipv4() == self.vip().is_ipv4();
        let mut of_eip = self.attempts.iter().filter(|other| eip.is_some() && other.target.vip.eip == *eip);
        self.is_on_link()
            || self.comparisons.iter().any(|other| has_same_family(&other.attempt) && other.has_answer())
            || of_eip.any(|other| has_same_family(other) && other.outcome.is_answer())
    }

    /// True if a node on the way would drop the packets: kube-proxy handles the address on each node that they pass.
    fn may_pass_a_node(&self) -> bool {
        let service = self.snapshot.services.get(&self.attempt.target.service);
        !self.is_on_link() && service.is_some_and(|service| service.traffic_policy == TrafficPolicy::Local)
    }

    fn works_on_other_port(&self) -> bool {
        self.attempts.iter().any(|other| other.outcome == Outcome::Works && other.target.address.ip() == self.vip())
    }

    /// True if the packets of this machine follow a BGP route.
    fn uses_bgp(&self) -> bool {
        !self.is_on_link() && self.eip().is_some_and(Eip::in_bgp)
    }

    fn is_on_link(&self) -> bool {
        is_on_link(self.own, self.vip())
    }

    /// The report of the Layer 2 owner, and the interface on which it answers.
    fn owner(&self) -> Option<(&SpeakerReport, &ReportedInterface)> {
        let report =
            self.snapshot.speakers.values().find(|report| report.ready && report.owned.contains_key(&self.vip()))?;
        let name = report.owned.get(&self.vip())?;
        Some((report, report.interfaces.iter().find(|interface| interface.name == *name)?))
    }

    fn gateway(&self) -> Option<IpAddr> {
        self.eip()?.gateway_for(self.vip())
    }

    fn eip(&self) -> Option<&Eip> {
        self.snapshot.eips.get(self.attempt.target.vip.eip.as_ref()?).map(AsRef::as_ref)
    }

    fn vip(&self) -> IpAddr {
        self.attempt.target.address.ip()
    }
}
