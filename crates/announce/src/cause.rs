//! Why this node does not announce a vip.

use std::fmt;
use std::net::IpAddr;

use ironlb_model::{DrainCause, EipName, InterfaceName, IpFamily, MacAddr, NodeName, Port, Reason, ServiceId};

/// Why this node does not announce a vip.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WithholdCause {
    /// OpenELB still runs here, so ironlb only observes. A workload is named like "Deployment
    /// openelb-system/openelb-controller".
    OpenElbRunning { workload: String },
    /// No Eip holds or lists the address, and this speaker has never seen one that did.
    NoPool,
    /// A Node object has this address: that node uses the address itself.
    NodeAddress { node: NodeName },
    /// A host outside the cluster answered when the address was probed before its first use.
    InConflict { host: MacAddr },
    /// There is no BgpConf named `default` with an AS number for this node.
    BgpNotConfigured,
    /// The BgpConf names a policy file that this speaker cannot read.
    PolicyUnreadable { config_map: String },
    /// No BgpPeer that may have the Eip's routes selects this node.
    NoBgpPeer { eip: EipName },
    /// No session in which the vip would be advertised is established.
    NoSession { peers: Vec<String> },
    /// Sessions are established, and none carries routes of the vip's family.
    FamilyNotCarried { family: IpFamily, peers: Vec<String> },
    /// The policy of the BgpConf rejects the route to every router.
    RejectedByPolicy { peers: Vec<String> },
    /// This node is cordoned, NotReady, without network or excluded, and other nodes with a session are not.
    OthersPreferred,
    /// This node may not forward connections yet, and other nodes advertise the vip to its routers.
    NodeBooting,
    /// No endpoint in the vip's family can take a connection. Here and below, `service` is the Service that got the vip
    /// first.
    NoEndpoints { service: ServiceId, family: IpFamily },
    /// This speaker has no snapshot or no open sockets yet.
    SpeakerNotReady,
    /// There is no Node object for this node.
    NodeMissing,
    /// This node has the label that excludes nodes from load balancing, and `--exclude-label=strict` is set.
    ExcludedByLabel,
    /// The Eip's `nodeSelector` does not match this node.
    NodeNotSelected { eip: EipName },
    /// This node has no interface that the Eip names.
    InterfaceMissing { wanted: Vec<InterfaceName> },
    /// The interface is down or has no carrier.
    InterfaceDown { interface: InterfaceName },
    /// No ARP request arrives on the interface: it is the loopback, a tunnel, or a port of a bridge or bond.
    InterfaceUnsuitable { interface: InterfaceName },
    /// No network interface of this node leads to the address of the Eip's `can_reach`.
    CannotReach { target: IpAddr },
    /// The Eip names no interface, and no interface of this node has a subnet with the vip or the node's own address.
    NoSubnet,
    /// The policy is `Local` and no endpoint on this node can take a connection.
    NoLocalEndpoint { service: ServiceId },
    /// The policy is `Local`, and kube-proxy on this node has not said yet that it serves the Service.
    KubeProxyNotReady,
    /// The network of this node does not work, and another node can announce the vip.
    NetworkUnavailable,
    /// This node, or each node with an endpoint, has lost the carrier of its cluster interface, and another node can
    /// serve the vip.
    NoCarrier,
    /// Another node is on the subnet of the vip, and this node is not.
    NotOnSubnet,
    /// This node is drained, and another node can announce the vip.
    Draining { cause: DrainCause },
    /// Another node owns the vip.
    OwnedElsewhere { node: NodeName },
    /// Another node owns the vip by its hellos, and has no API server.
    OwnerCutOff { node: NodeName },
    /// No node owns the vip yet, and another node is elected.
    ElectedElsewhere { node: NodeName },
    /// Another node owns the vip, and no host answers for it.
    NotAnswered,
    /// Another node owns the vip, and these hosts answer for it.
    SeveralAnswer { hosts: Vec<MacAddr> },
    /// Another node owns the vip, and the only answer has a MAC address that is not the owner's. `node` has that address.
    WrongAnswer { host: MacAddr, node: Option<NodeName> },
    /// An older Service has the address, and a port in common with `service`.
    PortClash { service: ServiceId, older: ServiceId, port: Port },
    /// The vip is announced from a node without an endpoint of `service`. `others` are the first Services of its
    /// namespace that are served.
    SharedElsewhere { service: ServiceId, others: Vec<ServiceId> },
    /// This node answers for the vip, and has no serving pod of this `Local` Service.
    OwnerWithoutPod { service: ServiceId, has_pods_elsewhere: bool },
}

impl WithholdCause {
    /// True if all nodes have this reason.
    pub(crate) fn is_of_all_nodes(&self) -> bool {
        matches!(
            self,
            Self::OpenElbRunning { .. }
                | Self::NoPool
                | Self::NodeAddress { .. }
                | Self::BgpNotConfigured
                | Self::PolicyUnreadable { .. }
                | Self::NoEndpoints { .. }
        )
    }

    /// The Service that an announced vip does not serve. `None` if the cause applies to the whole vip.
    pub(crate) fn unserved_service(&self) -> Option<&ServiceId> {
        match self {
            Self::SharedElsewhere { service, .. } | Self::OwnerWithoutPod { service, .. } => Some(service),
            _ => None,
        }
    }

    /// The row of this case in the table of reasons.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Self::OpenElbRunning { .. } => Reason::OpenElbRunning,
            Self::NoPool => Reason::NoMatchingEip,
            Self::NodeAddress { .. } => Reason::InfrastructureAddress,
            Self::InConflict { .. } => Reason::AddressConflict,
            Self::BgpNotConfigured | Self::PolicyUnreadable { .. } => Reason::BgpNotConfigured,
            Self::NoBgpPeer { .. } => Reason::NoBgpPeer,
            Self::NoSession { .. } => Reason::BgpSessionDown,
            Self::FamilyNotCarried { .. } => Reason::AddressFamilyNotEnabled,
            Self::RejectedByPolicy { .. } => Reason::RejectedByPolicy,
            Self::OthersPreferred | Self::NodeBooting | Self::OwnedElsewhere { .. } | Self::ElectedElsewhere { .. } => {
                Reason::OtherNodePreferred
            }
            Self::NoEndpoints { .. } | Self::OwnerWithoutPod { has_pods_elsewhere: false, .. } => Reason::NoEndpoints,
            Self::SpeakerNotReady | Self::NodeMissing => Reason::SpeakerNotReady,
            Self::ExcludedByLabel | Self::NodeNotSelected { .. } => Reason::NodeNotSelected,
            Self::InterfaceMissing { .. }
            | Self::InterfaceUnsuitable { .. }
            | Self::CannotReach { .. }
            | Self::NoSubnet => Reason::InterfaceNotFound,
            Self::InterfaceDown { .. } | Self::NoCarrier => Reason::InterfaceDown,
            Self::NoLocalEndpoint { .. } | Self::SharedElsewhere { .. } | Self::OwnerWithoutPod { .. } => {
                Reason::NoLocalEndpoint
            }
            Self::KubeProxyNotReady => Reason::NotYetAnnounced,
            Self::NetworkUnavailable => Reason::NodeNotReady,
            Self::NotOnSubnet => Reason::NodeNotOnSubnet,
            Self::Draining { .. } => Reason::NodeDrained,
            Self::OwnerCutOff { .. } => Reason::ApiServerUnreachable,
            Self::NotAnswered => Reason::NoArpReply,
            Self::SeveralAnswer { .. } => Reason::MultipleResponders,
            Self::WrongAnswer { .. } => Reason::WrongResponder,
            Self::PortClash { .. } => Reason::PortConflict,
        }
    }
}

impl fmt::Display for WithholdCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OpenElbRunning { workload } => write!(
                f,
                "OpenELB is still running ({workload}), so ironlb only observes; remove OpenELB so that ironlb can \
                 take over its addresses"
            ),
            Self::NoPool => f.write_str("no Eip contains this address; create one that does"),
            Self::NodeAddress { node } => {
                write!(
                    f,
                    "this is the address of node {node}, and traffic for it must reach that node; request another \
                     address, or set spec.allowNodeAddresses of the Eip"
                )
            }
            Self::InConflict { host } => write!(
                f,
                "host {host} outside the cluster uses this address; change the host's address, or request another \
                 address for the Service"
            ),
            Self::BgpNotConfigured => f.write_str(
                "the Eip uses BGP, but no BgpConf named default gives this node an AS number; create one with spec.as \
                 or, for Layer 2, set spec.protocol: layer2 in the Eip",
            ),
            Self::PolicyUnreadable { config_map } => write!(
                f,
                "cannot read the BGP policy in ConfigMap {config_map}, so no routes are advertised; see kubectl \
                 describe bgpconf default"
            ),
            Self::NoBgpPeer { eip } => write!(
                f,
                "no BgpPeer allowed by Eip {eip} selects this node; check spec.nodeSelector of the BgpPeers and \
                 the peers in spec.bgp of the Eip"
            ),
            Self::NoSession { peers } => {
                write!(f, "no session is established with {}; run `ironlb bgp`", peers.join(", "))
            }
            Self::FamilyNotCarried { family, peers } => write!(
                f,
                "no session carries the {family} address (established: {}); list {family} in spec.afiSafis of the \
                 BgpPeer, enable {family} on the router, and give the node an {family} address",
                peers.join(", ")
            ),
            Self::RejectedByPolicy { peers } => write!(
                f,
                "the BGP policy (spec.policy of the BgpConf) rejects the route to {}; change the policy",
                peers.join(", ")
            ),
            Self::OthersPreferred => f.write_str(
                "this node is cordoned, NotReady, NetworkUnavailable or excluded from load balancing, and other nodes \
                 advertise this address",
            ),
            Self::NodeBooting => f.write_str(
                "this node has just booted or returned to service, and other nodes advertise this address; after a \
                 boot, it waits for the kube-proxy health check and speaker.bootDelay",
            ),
            // A condition of each Service with this address shows the message. One owner may not know the Services of
            // another: name none.
            Self::NoEndpoints { family, .. } => write!(
                f,
                "no {family} endpoint behind this address can accept connections; check that the selector matches \
                 pods, and that they are ready and have an {family} address"
            ),
            Self::SpeakerNotReady => f.write_str("the speaker on this node is not ready yet"),
            Self::NodeMissing => f.write_str("there is no Node object for this node"),
            Self::ExcludedByLabel => f.write_str(
                "the node has the label node.kubernetes.io/exclude-from-external-load-balancers, and --exclude-label \
                 is strict",
            ),
            Self::NodeNotSelected { eip } => write!(f, "the nodeSelector of Eip {eip} does not match this node"),
            Self::InterfaceMissing { wanted } => {
                let names: Vec<&str> = wanted.iter().map(InterfaceName::as_str).collect();
                write!(f, "this node has no interface {}", names.join(" or "))
            }
            Self::InterfaceDown { interface } => write!(f, "interface {interface} is down or has no carrier"),
            Self::InterfaceUnsuitable { interface } => write!(
                f,
                "interface {interface} is a loopback, a tunnel, or a port of a bridge or bond; specify the bridge or \
                 bond instead"
            ),
            Self::CannotReach { target } => write!(
                f,
                "no network interface on this node can reach {target}; correct the address in spec.interface, or \
                 remove spec.interface"
            ),
            Self::NoSubnet => f.write_str(
                "no interface on this node is in the subnet of this address or has the node's IP address; set \
                 spec.interface",
            ),
            Self::NoLocalEndpoint { .. } => {
                f.write_str("externalTrafficPolicy is Local, and no endpoint on this node can accept connections")
            }
            Self::KubeProxyNotReady => f.write_str(
                "waiting for kube-proxy on this node to serve the Service before announcing the address; this takes up \
                 to 2 s, or a minute while another node serves the address",
            ),
            Self::NetworkUnavailable => f.write_str(
                "the node has the NetworkUnavailable condition or taint, and another node can announce this address; \
                 check the network plugin's pod on the node",
            ),
            Self::NoCarrier => f.write_str(
                "the InternalIP interface has no carrier on this node, or on every node with an endpoint; check the \
                 cable",
            ),
            Self::NotOnSubnet => f.write_str(
                "only other nodes are on the subnet of this address; one of them must be running with its link up, and \
                 must have an endpoint if externalTrafficPolicy is Local",
            ),
            Self::Draining { cause } => {
                let cause = match cause {
                    DrainCause::Annotation => "annotation ironlb.io/drain",
                    DrainCause::OutOfService => "taint node.kubernetes.io/out-of-service",
                    DrainCause::ToBeDeleted => "taint ToBeDeletedByClusterAutoscaler",
                    DrainCause::Shutdown => "shutting down",
                };
                write!(f, "this node is drained ({cause}), and another node can announce this address")
            }
            Self::OwnedElsewhere { node } => write!(f, "node {node} owns this address"),
            Self::OwnerCutOff { node } => write!(
                f,
                "node {node} still answers for this address, but cannot reach the API server and may forward \
                 connections to stale endpoints; restore its connection"
            ),
            Self::ElectedElsewhere { node } => write!(f, "node {node} is elected to announce this address"),
            Self::NotAnswered => f.write_str(
                "no host answered the probes for the address from this node; common causes are Wi-Fi, anti-spoofing \
                 in a hypervisor or cloud, and ARP inspection or suppression on a switch",
            ),
            Self::SeveralAnswer { hosts } => {
                let hosts: Vec<String> = hosts.iter().map(MacAddr::to_string).collect();
                write!(
                    f,
                    "several hosts answer for the address ({}), so clients may reach the wrong one; identify the \
                     conflicting hosts by their MAC addresses",
                    hosts.join(", ")
                )
            }
            Self::WrongAnswer { host, node: Some(node) } => write!(
                f,
                "the only answer for the address has the MAC address {host} of node {node}, so clients may reach the \
                 wrong node; a switch with ARP or ND suppression may have an old entry"
            ),
            Self::WrongAnswer { host, node: None } => write!(
                f,
                "the only answer for the address has the MAC address {host}, which no node has, so clients may reach \
                 another host; identify that host by its MAC address"
            ),
            Self::PortClash { service, older, port } => write!(
                f,
                "not announced for Service {service}: Service {older} was assigned the address first, and both use \
                 port {}",
                port.number
            ),
            Self::OwnerWithoutPod { has_pods_elsewhere: false, .. } => f.write_str(
                "no endpoint of this Service can accept connections; check that the selector matches ready pods",
            ),
            Self::OwnerWithoutPod { .. } => f.write_str(
                "externalTrafficPolicy is Local, and the node that still answers for the address has no serving pod of \
                 this Service; if this persists, check the speaker, kube-proxy and the interface on the nodes with its pods",
            ),
            Self::SharedElsewhere { others, .. } => {
                let names: Vec<String> = others.iter().map(|other| format!("Service {other}")).collect();
                let others = if names.is_empty() { "another Service".to_owned() } else { names.join(", ") };
                write!(
                    f,
                    "externalTrafficPolicy is Local, and a node without a ready pod of this Service announces the \
                     address for {others}; use pod affinity to run the pods of these Services on the same nodes, \
                     and check that these nodes are not drained and have a good link"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::{Transport, WithheldVip};

    use super::*;

    /// Makes one cause of each kind. The match does not compile if a kind is missing.
    macro_rules! each_cause {
        ($($kind:ident $({ $($field:ident: $value:expr),* })?),* $(,)?) => {{
            let all = [$(WithholdCause::$kind $({ $($field: $value),* })?),*];
            match &all[0] {
                $(WithholdCause::$kind { .. } => {})*
            }
            all
        }};
    }

    #[test]
    fn only_the_causes_of_bgp_have_a_reason_of_bgp() {
        const OF_BGP: usize = 6;
        let (id, family) = (|| ServiceId::new("n", "s"), IpFamily::V4);
        let all = each_cause![
            BgpNotConfigured,
            PolicyUnreadable { config_map: "c".into() },
            NoBgpPeer { eip: "e".into() },
            NoSession { peers: Vec::new() },
            FamilyNotCarried { family: family, peers: Vec::new() },
            RejectedByPolicy { peers: Vec::new() },
            // Layer 2 has the reasons of all further causes too.
            OpenElbRunning { workload: "w".into() },
            NoPool,
            NodeAddress { node: "n".into() },
            InConflict { host: MacAddr::BROADCAST },
            OthersPreferred,
            NodeBooting,
            NoEndpoints { service: id(), family: family },
            SpeakerNotReady,
            NodeMissing,
            ExcludedByLabel,
            NodeNotSelected { eip: "e".into() },
            InterfaceMissing { wanted: Vec::new() },
            InterfaceDown { interface: "i".into() },
            InterfaceUnsuitable { interface: "i".into() },
            CannotReach { target: [0; 4].into() },
            NoSubnet,
            NoLocalEndpoint { service: id() },
            KubeProxyNotReady,
            NetworkUnavailable,
            NoCarrier,
            NotOnSubnet,
            Draining { cause: DrainCause::Annotation },
            OwnedElsewhere { node: "n".into() },
            OwnerCutOff { node: "n".into() },
            ElectedElsewhere { node: "n".into() },
            NotAnswered,
            SeveralAnswer { hosts: Vec::new() },
            WrongAnswer { host: MacAddr::BROADCAST, node: None },
            PortClash { service: id(), older: id(), port: Port { transport: Transport::Tcp, number: 80 } },
            SharedElsewhere { service: id(), others: Vec::new() },
            OwnerWithoutPod { service: id(), has_pods_elsewhere: true },
        ];

        for (position, cause) in all.iter().enumerate() {
            assert_eq!(WithheldVip::is_of_bgp(cause.reason().name()), position < OF_BGP, "{cause:?}");
        }
    }
}
