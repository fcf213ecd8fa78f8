//! What is known about a session that is down, and which fixes fit these facts.

use std::net::IpAddr;

use ironlb_model::{
    Asn, Distance, Neighbor, Peering, Reason, ReportedInterface, SessionError, Severity, Snapshot, SpeakerReport,
};

use crate::finding::SessionDetails;

pub(super) const RAISE_PREFIX_LIMIT: &str = "Raise the router's prefix limit for the node, or advertise fewer prefixes \
    with `spec.bgp.aggregationLength` of the Eip. Then reset the session on the router.";

const OTHER_RACK: &str = "The router is not in a subnet of the node. If the router is that of another rack, correct \
    the node's labels or `spec.nodeSelector` of the BgpPeer.";

const MULTIHOP: &str = "Check `spec.conf.neighborAddress`. If it is right, set `spec.ebgpMultihop` in the BgpPeer, and \
    multihop on the router.";

const OTHER_SOURCE: &str = "The source address is not an InternalIP of the node. If the router expects another \
    address, set `spec.sourceInterface` of the BgpPeer to the interface that has it.";

const ADD_NEIGHBOR: &str = "Check that the router has the node's source address as a neighbor, and that this neighbor \
    is enabled.";

const CHECK_ADDRESS: &str = "Check `spec.conf.neighborAddress` of the BgpPeer, and that the router is up.";

const PASSIVE: &str = "The node waits for the router to connect, but does not listen. Remove \
    `spec.transport.passiveMode` from the BgpPeer, or set `spec.listenPort` of the BgpConf.";

pub(super) struct DownSession<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) report: &'a SpeakerReport,
    pub(super) session: &'a SessionDetails,
    /// `None` if the BgpPeer could not be read.
    pub(super) peering: Option<&'a Peering>,
}

impl DownSession<'_> {
    /// The two addresses, and `why` the attempt ended.
    pub(super) fn facts(&self, why: &str) -> String {
        let path = match (self.session.source, self.session.router) {
            (Some(source), Some(router)) => format!("from {source} to {router}: "),
            (None, Some(router)) => format!("to {router}: "),
            (_, None) => String::new(),
        };
        match self.local_asn() {
            Some(asn) if self.session.error == SessionError::BadLocalAs => {
                format!("{path}{why}; the node has AS number {asn}")
            }
            _ => format!("{path}{why}"),
        }
    }

    /// True if BFD has ended the session, or the OPEN may wait for BFD. In all other cases, BFD is down only as a
    /// result, because most routers start it after the BGP session.
    pub(super) fn may_be_caused_by_bfd(&self) -> bool {
        let is_strict = self.peering.and_then(|peering| peering.bfd.as_ref()).is_some_and(|bfd| bfd.strict);
        match self.session.error {
            SessionError::BfdDown => true,
            SessionError::Other => is_strict && !self.waits_without_listener(),
            _ => false,
        }
    }

    /// The likeliest fix is first.
    pub(super) fn fixes(&self) -> Vec<&'static str> {
        if self.waits_without_listener() {
            return vec![PASSIVE];
        }
        let only = match self.session.error {
            SessionError::Unreachable | SessionError::Timeout => return self.fixes_for_silence(),
            SessionError::ConnectionRefused | SessionError::ConnectionClosed => return self.fixes_for_refusal(),
            SessionError::SpeakerExited => "Wait for the next speaker pod on this node.",
            SessionError::BadPeerAs => "Set `spec.conf.peerAs` of the BgpPeer to the AS number of the router.",
            SessionError::BadLocalAs => {
                "Configure the router to expect the AS number of the node, or correct `spec.as` of the BgpConf."
            }
            SessionError::BadRouterId => {
                "Give each node and the router its own router ID. If the BgpConf has `spec.routerId`, remove it. \
                 Otherwise, compare the router's ID with those in `kubectl get speakers -o wide`."
            }
            SessionError::HoldTimerExpired => {
                "Check the network between the node and the router, and the router's load."
            }
            SessionError::PrefixLimit => RAISE_PREFIX_LIMIT,
            // Some routers send the same NOTIFICATION when their daemon stops.
            SessionError::AdministrativeShutdown => {
                "The router has shut down the session. Enable the neighbor there again, or start BGP if it was stopped."
            }
            SessionError::OtherSession => {
                "The router has another session with the node's address. If this lasts longer than the hold time, look \
                 for another BGP daemon on the node, such as that of Calico, Cilium, kube-vip or frr-k8s. Give ironlb \
                 its own address or another router (docs/neighbors.md#calico-has-sessions-with-your-routers)."
            }
            SessionError::BfdDown => Reason::BfdDown.fix(),
            SessionError::Other => Reason::BgpSessionDown.fix(),
        };
        vec![only]
    }

    /// A warning if the router may be a standby, and the node does not need it. No fact tells a standby from a dead
    /// router, but all other errors show a fault.
    pub(super) fn severity(&self) -> Severity {
        use SessionError::*;
        let is_away = matches!(self.session.error, Unreachable | Timeout | ConnectionRefused | AdministrativeShutdown);
        let is_misconfigured = self.is_ttl_too_low() || self.waits_without_listener();
        if is_away && !is_misconfigured && self.is_redundant() { Severity::Warning } else { Severity::Error }
    }

    /// True if the node's established sessions carry each Eip and family that this one would carry.
    fn is_redundant(&self) -> bool {
        let (Some(peering), Some(node)) = (self.peering, self.snapshot.nodes.get(&self.report.node)) else {
            return false;
        };
        let established = &self.report.bgp.established;
        let eips = self.snapshot.eips.values();
        for eip in eips.filter(|eip| eip.in_bgp() && eip.selects(node) && eip.routes.allows(&self.session.peer)) {
            for family in peering.families.keys().filter(|family| eip.span.size_of(**family) > 0) {
                if !established.iter().any(|(peer, families)| eip.routes.allows(peer) && families.contains(family)) {
                    return false;
                }
            }
        }
        !established.is_empty()
    }

    fn fixes_for_silence(&self) -> Vec<&'static str> {
        if self.is_ttl_too_low() {
            return vec![OTHER_RACK, MULTIHOP];
        }
        let mut fixes = Vec::new();
        if self.may_be_in_other_rack() {
            fixes.push(OTHER_RACK);
        }
        if self.session.error == SessionError::Unreachable {
            if !self.router_serves_others() {
                fixes.push(CHECK_ADDRESS);
            }
            fixes.push("Check the node's link and its route to the router.");
            return fixes;
        }

        if self.has_unusual_source() {
            fixes.push(OTHER_SOURCE);
        }
        if !self.router_serves_others() {
            fixes.push(CHECK_ADDRESS);
        }
        if self.peering.is_some_and(|peering| peering.password.is_some()) {
            // A router has no key for an unknown neighbor, so it drops the SYN (RFC 2385 section 2).
            fixes.push("Check that the router has the node's source address as a neighbor, with the same password.");
        } else {
            fixes.push("If the router expects a password, give the BgpPeer one.");
        }
        fixes.push("Check the node's link, and that no firewall drops TCP to the router's port.");
        if !self.peering.is_some_and(|peering| matches!(peering.distance, Distance::Security(_))) {
            fixes.push("If the router has TTL security (GTSM), set `spec.ttlSecurity`.");
        }
        fixes
    }

    fn fixes_for_refusal(&self) -> Vec<&'static str> {
        let mut fixes = Vec::new();
        if self.session.error == SessionError::ConnectionRefused && !self.router_serves_others() {
            fixes.push("Start BGP on the router, or correct its address and port in the BgpPeer.");
        }
        if self.may_be_in_other_rack() {
            fixes.push(OTHER_RACK);
        }
        if self.has_unusual_source() {
            fixes.push(OTHER_SOURCE);
        }
        fixes.push(ADD_NEIGHBOR);
        if self.session.error == SessionError::ConnectionClosed {
            fixes.push(
                "If so, read the router's log: it may refuse the node for some minutes after an error, or while \
                 another BGP daemon on the node has the session.",
            );
        }
        fixes
    }

    /// True if the source is an address that the router's administrator may not know, such as one from SLAAC.
    fn has_unusual_source(&self) -> bool {
        let (Some(source), Some(node)) = (self.session.source, self.snapshot.nodes.get(&self.report.node)) else {
            return false;
        };
        let is_link_local = matches!(source, IpAddr::V6(address) if address.is_unicast_link_local());
        !is_link_local && !source.is_loopback() && !node.addresses.contains(&source)
    }

    /// True if another node has a session with the same address, so that address is right and BGP runs there.
    pub(super) fn router_serves_others(&self) -> bool {
        let peer = &self.session.peer;
        let is_one_router = self.peering.is_some_and(|peering| matches!(peering.neighbor, Neighbor::Address(_)));
        let mut reports = self.snapshot.speakers.values();
        is_one_router && reports.any(|report| report.ready && report.bgp.established.contains_key(peer))
    }

    /// True if the router is in another subnet, and the BgpPeer does not show that this is intended.
    fn may_be_in_other_rack(&self) -> bool {
        self.peering.is_some_and(|peering| {
            matches!(peering.distance, Distance::Default | Distance::Security(1))
                && is_behind_router(self.report, peering)
        })
    }

    fn waits_without_listener(&self) -> bool {
        let mut configs = self.snapshot.bgp_confs.values().filter_map(|conf| conf.local_config.as_ref()).peekable();
        let is_passive = self.peering.is_some_and(|peering| peering.passive);
        is_passive && configs.peek().is_some() && configs.all(|config| config.listen_port.is_none())
    }

    fn is_ttl_too_low(&self) -> bool {
        self.may_be_in_other_rack() && self.peering.is_some_and(|peering| self.has_ttl_of_one(peering))
    }

    /// True if the peer is external, and the BgpPeer sets no TTL.
    fn has_ttl_of_one(&self, peering: &Peering) -> bool {
        let is_internal = self.local_asn().is_some_and(|own| peering.asn.is_internal(own));
        peering.distance == Distance::Default && !is_internal
    }

    /// The node's AS number in this session. `localAs` and `asPerRack` override `spec.as` of the BgpConf.
    fn local_asn(&self) -> Option<Asn> {
        self.report.bgp.sessions.get(&self.session.peer)?.local_asn
    }
}

/// True if the peer is not on one of the node's links.
pub(super) fn is_behind_router(report: &SpeakerReport, peering: &Peering) -> bool {
    let Neighbor::Address(router) = peering.neighbor else { return false };
    let mut subnets = report.interfaces.iter().flat_map(ReportedInterface::all_prefixes);
    !(router.is_loopback() || report.gateways.contains(&router) || subnets.any(|subnet| subnet.contains(&router)))
}
