//! Which nodes announce a vip, or why none does, as the speakers report.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_ipam::{Verdict, Vip};
use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{
    AnnouncedServices, Condition, ConditionStatus, Eip, InterfaceName, IpFamily, NodeFault, NodeName, Reason,
    ServiceId, Severity, ShortVec, Snapshot, SpeakerReport, Taken, WithheldVip, is_same_lan,
};

use crate::causes::{Causes, Found};
use crate::condition::condition;
use crate::obstacle::Protocol;
use crate::text::{MAX_NAMED, joined};

/// How the message of `Announced` begins if the Service has one address, and no node announces it.
pub const NOT_ANNOUNCED: &str = "no node announces the address";
/// It names no node or router. Otherwise each node that joins or leaves would rewrite all Services.
pub(crate) const ADVERTISED: &str = "advertised by at least one node";

/// The established sessions of a node, by BgpPeer, with the families that they carry.
type Sessions = BTreeMap<String, BTreeSet<IpFamily>>;

/// A node that answers for a vip on an interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Answering<'a> {
    vip: IpAddr,
    node: &'a NodeName,
    interface: &'a InterfaceName,
}

/// A node that reports why it does not announce a vip.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Withholding<'a> {
    pub(crate) node: &'a NodeName,
    pub(crate) why: &'a WithheldVip,
    has_any_session: bool,
}

impl Withholding<'_> {
    /// True if the node has no session for the vip.
    fn lacks_session(&self) -> bool {
        // A node without its policy keeps its sessions. One without an AS number has the same reason, and no session.
        let lacks_policy = self.why.reason == Reason::BgpNotConfigured && self.has_any_session;
        WithheldVip::is_of_bgp(&self.why.reason) && self.why.reason != Reason::RejectedByPolicy && !lacks_policy
    }

    fn text(&self) -> String {
        if self.why.reason == Reason::NoEndpoints {
            // All nodes have this cause, and the one that reports it changes with the set of nodes.
            return self.why.message.clone();
        }
        format!("{}: {}", self.node, self.why.message)
    }
}

/// The reports of all speakers, by vip.
#[derive(Debug)]
pub struct Announcers<'a> {
    answering: Vec<Answering<'a>>,
    /// The nodes that answer for a vip on an interface without a subnet that contains the vip.
    off_subnet: BTreeSet<(IpAddr, &'a NodeName)>,
    /// The reports that have not expired, by node.
    current: Vec<&'a SpeakerReport>,
    /// The vips that any node advertises in BGP.
    advertised: BTreeSet<IpAddr>,
    /// The nodes with current reports that have lost kube-proxy's rules of a family.
    without_proxy_rules: BTreeSet<(&'a NodeName, IpFamily)>,
    /// Sorted by vip, then node.
    withheld: Vec<Withholding<'a>>,
    /// The Services that an announced vip does not serve.
    unserved: BTreeMap<(IpAddr, &'a ServiceId), Vec<Withholding<'a>>>,
    /// True if a report does not list all its vips.
    is_truncated: bool,
    /// True if a list of owned vips was cut below its limit, because the Speaker was too large. That cut does not spare
    /// new vips.
    may_omit_new_vips: bool,
    /// True if a report does not list all vips that its node advertises.
    omits_advertised: bool,
    /// The vips that an expired report of a Ready node lists, with this node.
    expired: BTreeMap<IpAddr, &'a NodeName>,
    /// See [`Announcers::show_several_owners`].
    shown_with_several_owners: BTreeSet<IpAddr>,
    pub(crate) causes: Causes<'a>,
}

pub(crate) struct VipFinding<'a> {
    pub(crate) status: ConditionStatus,
    pub(crate) reason: &'a str,
    pub(crate) message: String,
}

impl VipFinding<'_> {
    /// The worst finding has the lowest rank. A problem says more than a wait.
    ///
    /// The status and the reason of the worst finding are stored, and [`Trusted`](ironlb_model::Trusted) takes facts from
    /// them. So another order changes how speakers announce the addresses of a deleted Eip.
    fn rank(&self) -> u8 {
        match self.status {
            // The user wants this state, so it hides no problem of another address.
            ConditionStatus::False if self.reason == Reason::AddressHidden => 4,
            ConditionStatus::False if self.reason != Reason::NotYetAnnounced => 1,
            ConditionStatus::False => 2,
            ConditionStatus::Unknown => 3,
            // If one of two addresses is external, the condition must record that.
            ConditionStatus::True if self.reason == Reason::External => 5,
            ConditionStatus::True => 6,
        }
    }
}

fn found(status: ConditionStatus, reason: Reason, message: String) -> VipFinding<'static> {
    VipFinding { status, reason: reason.name(), message }
}

impl<'a> Announcers<'a> {
    #[must_use]
    pub fn new(snapshot: &'a Snapshot) -> Self {
        Self::with_nodes(snapshot, true)
    }

    /// If the Nodes could not be read, the report of each Speaker counts.
    pub(crate) fn with_nodes(snapshot: &'a Snapshot, knows_nodes: bool) -> Self {
        let mut all = Self {
            answering: Vec::new(),
            off_subnet: BTreeSet::new(),
            current: Vec::new(),
            advertised: BTreeSet::new(),
            without_proxy_rules: BTreeSet::new(),
            withheld: Vec::new(),
            unserved: BTreeMap::new(),
            is_truncated: false,
            may_omit_new_vips: false,
            omits_advertised: false,
            expired: BTreeMap::new(),
            shown_with_several_owners: BTreeSet::new(),
            causes: Causes::new(snapshot),
        };

        for (node, report) in &snapshot.speakers {
            let known = snapshot.nodes.get(node);
            if knows_nodes && known.is_none() {
                continue;
            }
            if report.ready {
                all.add_current_report(node, report);
            } else if known.is_none_or(|known| snapshot.is_alive(known)) {
                let vips = report.owned.keys().chain(&report.bgp.advertised);
                all.expired.extend(vips.map(|vip| (*vip, node)));
            }
        }

        // A stable sort keeps the nodes in order.
        all.answering.sort_by_key(|owner| owner.vip);
        all.answering = without_replaced(&all.answering, snapshot);
        all.withheld.sort_by_key(|one| one.why.vip);
        all
    }

    fn add_current_report(&mut self, node: &'a NodeName, report: &'a SpeakerReport) {
        self.current.push(report);
        let lacks_rules = |family: &IpFamily| report.faults.contains(NodeFault::MissingProxyRules(*family));
        self.without_proxy_rules.extend(IpFamily::ALL.into_iter().filter(lacks_rules).map(|family| (node, family)));
        self.answering.extend(report.owned.iter().map(|(vip, interface)| Answering { vip: *vip, node, interface }));
        self.off_subnet.extend(off_subnet(report).map(|vip| (vip, node)));
        for why in &report.withheld {
            let withholding = Withholding { node, why, has_any_session: !report.bgp.established.is_empty() };
            match &why.service {
                Some(service) => self.unserved.entry((why.vip, service)).or_default().push(withholding),
                None => self.withheld.push(withholding),
            }
        }
        // Most nodes advertise the same vips, and a comparison is faster than the inserts.
        if self.advertised != report.bgp.advertised {
            self.advertised.extend(&report.bgp.advertised);
        }

        let omits_owned = report.unlisted() > 0;
        let omits_advertised =
            report.bgp.advertised_count > u64::try_from(report.bgp.advertised.len()).unwrap_or(u64::MAX);
        self.is_truncated |= omits_owned || omits_advertised;
        self.omits_advertised |= omits_advertised;
        if omits_owned && report.owned.len() < SpeakerReport::MAX_OWNED {
            self.may_omit_new_vips = true;
        }
    }

    /// The vips for which current reports show several owners in one subnet.
    pub fn vips_with_several_owners(&self) -> impl Iterator<Item = IpAddr> {
        let by_vip = self.answering.chunk_by(|one, other| one.vip == other.vip);
        by_vip.filter(|owners| self.share_a_subnet(owners)).filter_map(|owners| Some(owners.first()?.vip))
    }

    /// Reports these of [`Announcers::vips_with_several_owners`] as a problem.
    ///
    /// Reports are not written at the same time, so only the controller, which measures how long the state lasts, can begin
    /// to report it. Other callers report it while the Service does.
    pub fn show_several_owners(&mut self, vips: BTreeSet<IpAddr>) {
        self.shown_with_several_owners = vips;
    }

    fn share_a_subnet(&self, owners: &[Answering<'a>]) -> bool {
        let mut seen = BTreeSet::new();
        let mut subnets = owners.iter().flat_map(|owner| self.causes.subnets_of(owner.node, owner.interface));
        owners.len() > 1 && subnets.any(|subnet| !seen.insert(subnet))
    }

    /// The condition of a Service with these vips. `None` if it has no vip.
    pub(crate) fn condition(&self, service: &ServiceId, verdict: &Verdict) -> Option<Condition> {
        if let [vip] = verdict.vips.as_slice() {
            let VipFinding { status, reason, message } = self.finding_for(vip, service);
            return Some(condition(ANNOUNCED, status, reason, message));
        }

        let findings: Vec<(IpAddr, VipFinding<'_>)> =
            verdict.vips.iter().map(|vip| (vip.address, self.finding_for(vip, service))).collect();
        let (_, worst) = findings.iter().min_by_key(|(_, finding)| finding.rank())?;
        let text = joined(findings.iter().map(|(vip, finding)| format!("{vip}: {}", finding.message)), "; ");
        Some(condition(ANNOUNCED, worst.status, worst.reason, text))
    }

    /// True if a node announces this new vip, or if the reports cannot show it.
    #[must_use]
    pub fn may_be_announced(&self, vip: &Vip) -> bool {
        if self.is_answered(vip) || self.is_advertised(vip) {
            return true;
        }
        let finding = self.finding(vip);
        // Without an Eip the protocol is not known, so the reports must show that no node advertises the vip.
        let is_probed = self.causes.eip(vip).map_or(!self.omits_advertised, Eip::in_layer2);
        if finding.reason == Reason::StatusTruncated && is_probed {
            // An owner lists its new vips first. So this vip still waits for its conflict probe.
            return self.may_omit_new_vips;
        }
        finding.status != ConditionStatus::False
    }

    fn owners(&self, vip: IpAddr) -> &[Answering<'a>] {
        of_vip(&self.answering, vip, |owner| owner.vip)
    }

    pub(crate) fn is_answered(&self, vip: &Vip) -> bool {
        !self.owners(vip.address).is_empty()
    }

    fn is_advertised(&self, vip: &Vip) -> bool {
        self.advertised.contains(&vip.address)
    }

    pub(crate) fn answering(&self, vip: IpAddr) -> Vec<(NodeName, InterfaceName)> {
        self.owners(vip).iter().map(|owner| (owner.node.clone(), owner.interface.clone())).collect()
    }

    /// When and why this node took the vip, if it reports that.
    pub(crate) fn taken(&self, vip: IpAddr, node: &NodeName) -> Option<&'a Taken> {
        let report = self.current.binary_search_by_key(&node, |report| &report.node).ok()?;
        self.current.get(report)?.taken.get(&vip)
    }

    /// The nodes that advertise this vip in BGP, with the BgpPeers that may have the route.
    pub(crate) fn advertising(&self, vip: &Vip) -> Vec<(NodeName, BTreeSet<String>)> {
        let names = |peers| self.eligible_peers(vip, peers).map(str::to_owned).collect();
        self.advertisers(vip.address).map(|report| (report.node.clone(), names(&report.bgp.established))).collect()
    }

    /// The current reports of the nodes that advertise this vip in BGP.
    pub(crate) fn advertisers(&self, vip: IpAddr) -> impl Iterator<Item = &'a SpeakerReport> {
        self.current.iter().copied().filter(move |report| report.bgp.advertised.contains(&vip))
    }

    /// The BgpPeers of these sessions that carry the family of this vip, and to which its Eip is advertised.
    fn eligible_peers<'t>(&self, vip: &Vip, sessions: &'t Sessions) -> impl Iterator<Item = &'t str> {
        let limit = self.causes.routes(vip);
        let family = IpFamily::of(vip.address);
        let carrying = sessions.iter().filter(move |(_, families)| families.contains(&family));
        carrying.map(|(peer, _)| peer.as_str()).filter(move |peer| limit.is_none_or(|limit| limit.allows(peer)))
    }

    pub(crate) fn withheld(&self, vip: IpAddr) -> Vec<(NodeName, WithheldVip)> {
        let withheld = of_vip(&self.withheld, vip, |one| one.why.vip);
        withheld.iter().map(|one| (one.node.clone(), one.why.clone())).collect()
    }

    /// The reasons that nodes report for the vip in this protocol.
    pub(crate) fn reasons(&self, vip: &Vip, protocol: Protocol) -> impl Iterator<Item = Withholding<'a>> {
        let is_both = self.causes.eip(vip).is_some_and(Eip::in_both);
        let all = of_vip(&self.withheld, vip.address, |one| one.why.vip).iter().copied();
        all.filter(move |one| !is_both || WithheldVip::is_of_bgp(&one.why.reason) == (protocol == Protocol::Bgp))
    }

    /// What the condition of this Service says about the vip. A vip may be announced and still not serve this Service.
    pub(crate) fn finding_for(&self, vip: &Vip, service: &ServiceId) -> VipFinding<'a> {
        let of_vip = self.finding(vip);
        if of_vip.status == ConditionStatus::True
            && let Some(why) = self.why_unserved(vip, service)
        {
            return found(ConditionStatus::False, Reason::named(&why.reason), why.message.clone());
        }
        of_vip
    }

    /// What a node reports if the vip does not serve this Service.
    fn why_unserved(&self, vip: &Vip, service: &ServiceId) -> Option<&'a WithheldVip> {
        let reports = self.unserved.get(&(vip.address, service))?;
        // In Layer 2, only a present owner counts, because the report of a dead one expires only after 40 s.
        let is_owner = |node| self.owners(vip.address).iter().any(|owner| owner.node == node);
        reports.iter().find(|one| self.is_advertised(vip) || is_owner(one.node)).map(|one| one.why)
    }

    /// The state of the vip for all its Services.
    fn finding(&self, vip: &Vip) -> VipFinding<'a> {
        if let Some((node, is_alive)) = self.causes.node_with(vip) {
            return on_node(node, is_alive);
        }
        if self.causes.is_external(vip) {
            let message = "ironlb only allocates this address (spec.bgp.enabled: false); \
                           other software or a static route must announce it";
            return found(ConditionStatus::True, Reason::External, message.to_owned());
        }

        let eip = self.causes.eip(vip);
        if vip.is_hidden {
            return found(ConditionStatus::False, Reason::AddressHidden, why_hidden(eip));
        }

        // After the Eip was deleted, only the reports show its protocols.
        let is_both = eip.map_or_else(|| self.is_answered(vip) && self.is_advertised(vip), Eip::in_both);
        if is_both {
            return self.finding_for_both(vip);
        }
        let protocol = if eip.is_some_and(Eip::in_bgp) { Protocol::Bgp } else { Protocol::Layer2 };
        self.layer2_finding(vip)
            .or_else(|| self.bgp_finding(vip))
            .unwrap_or_else(|| self.why_unannounced(vip, protocol))
    }

    /// With both protocols, the status is `True` only if both work, because each has its own clients.
    fn finding_for_both(&self, vip: &Vip) -> VipFinding<'a> {
        let layer2 = self.layer2_finding(vip).unwrap_or_else(|| self.why_unannounced(vip, Protocol::Layer2));
        if !self.is_answered(vip) && !self.is_advertised(vip) && self.reasons(vip, Protocol::Bgp).next().is_none() {
            // Both protocols have this reason, or BGP waits for the probe of a new vip.
            return layer2;
        }

        let bgp = self.bgp_finding(vip).unwrap_or_else(|| self.why_unannounced(vip, Protocol::Bgp));
        let message = format!("Layer 2: {}; BGP: {}", layer2.message, bgp.message);
        if bgp.reason == Reason::AddressFamilyNotEnabled {
            // An Eip with both families is often routed only in IPv4.
            return VipFinding { message, ..layer2 };
        }

        let worst = std::cmp::min_by_key(layer2, bgp, VipFinding::rank);
        if worst.status == ConditionStatus::True {
            found(worst.status, Reason::Layer2AndBgp, message)
        } else {
            VipFinding { message, ..worst }
        }
    }

    /// `None` if no node answers for the vip in Layer 2.
    fn layer2_finding(&self, vip: &Vip) -> Option<VipFinding<'a>> {
        let address = vip.address;
        let answering = self.owners(address);
        let first = answering.first()?;

        // Clients reach only the owners on their own LAN.
        let reached: ShortVec<&Answering<'a>> =
            answering.iter().filter(|owner| self.on_other_lan(vip, owner).is_none()).collect();
        if reached.is_empty()
            && let Some((reason, cause)) = self.on_other_lan(vip, first)
        {
            let message = format!("{}, but the clients are on another LAN: {cause}", describe_owners(answering.iter()));
            return Some(found(ConditionStatus::False, self.reason_for_tenant(vip, reason), message));
        }

        let answers = describe_owners(reached.iter().copied());
        if let Some(finding) = self.find_missing_proxy_rules(vip, reached.iter().map(|owner| owner.node), &answers) {
            return Some(finding);
        }
        if let Some(Withholding { node, why: problem, .. }) = self.failed_probe(address, &reached) {
            let message = format!("{answers}, but node {node} reports: {}", problem.message);
            return Some(VipFinding { status: ConditionStatus::False, reason: &problem.reason, message });
        }

        if self.share_a_subnet(answering)
            && (self.shown_with_several_owners.contains(&address) || self.causes.shows_multiple_responders(address))
        {
            let message = format!(
                "several nodes in one subnet own the address, so clients may stay on a node that fails; their speakers \
                 probably do not hear each other, as with port isolation ({answers})"
            );
            return Some(found(ConditionStatus::False, Reason::MultipleResponders, message));
        }

        // An owner that has lost its route for `can_reach` answers until another node takes over.
        let mut own_reports = self.reasons(vip, Protocol::Layer2).filter(|one| one.node == first.node);
        if let Some(report) = own_reports.find(|one| one.why.reason == Reason::InterfaceNotFound) {
            let message = format!("{answers}, but only until its speaker stops: {}", report.why.message);
            return Some(found(ConditionStatus::True, Reason::InterfaceNotFound, message));
        }

        let are_all_off_subnet = reached.iter().all(|owner| self.off_subnet.contains(&(address, owner.node)));
        if are_all_off_subnet && !self.causes.eip(vip).is_some_and(|eip| eip.names_network_of(address)) {
            // No node can see whether clients reach the address.
            let hint = "the address is outside the subnets of this interface, which is fine if clients or \
                        their router look for the address on this LAN";
            return Some(found(ConditionStatus::True, Reason::AddressOutsideSubnet, format!("{answers}; {hint}")));
        }
        Some(found(ConditionStatus::True, Reason::Layer2, answers))
    }

    /// The cause if this owner answers on a LAN where clients do not look for the vip.
    fn on_other_lan(&self, vip: &Vip, owner: &Answering<'a>) -> Option<Found> {
        if !self.off_subnet.contains(&(vip.address, owner.node)) {
            return None;
        }
        self.causes.on_other_lan(vip, owner.node, owner.interface)
    }

    /// The first report of a failed probe that should have reached one of these owners.
    fn failed_probe(&self, vip: IpAddr, owners: &[&Answering<'a>]) -> Option<Withholding<'a>> {
        // The probes of a node whose hellos do not reach the owner do not reach it either.
        let is_heard = |prober| owners.iter().any(|owner| self.causes.may_hear(owner.node, owner.interface, prober));
        let reports = of_vip(&self.withheld, vip, |one| one.why.vip);
        reports.iter().find(|one| one.why.is_failed_probe() && is_heard(one.node)).copied()
    }

    /// `None` if no node advertises the vip by BGP.
    fn bgp_finding(&self, vip: &Vip) -> Option<VipFinding<'a>> {
        if !self.is_advertised(vip) {
            return None;
        }
        self.find_missing_proxy_rules(vip, self.advertisers(vip.address).map(|report| &report.node), ADVERTISED)
            .or_else(|| Some(found(ConditionStatus::True, Reason::Bgp, ADVERTISED.to_owned())))
    }

    /// The finding if all `announcing` nodes have lost kube-proxy's rules. Its message begins with `state`.
    fn find_missing_proxy_rules(
        &self,
        vip: &Vip,
        mut announcing: impl Iterator<Item = &'a NodeName>,
        state: &str,
    ) -> Option<VipFinding<'a>> {
        let lacking = &self.without_proxy_rules;
        if lacking.is_empty() || !announcing.all(|node| lacking.contains(&(node, IpFamily::of(vip.address)))) {
            return None;
        }
        let message = format!("{state}, but kube-proxy's nftables table is missing there; restart kube-proxy");
        Some(found(ConditionStatus::False, Reason::KubeProxyRulesMissing, message))
    }

    /// The reason for the condition. If other nodes could announce a vip, a `Local` Service only lacks an
    /// endpoint there. The reason of the nodes would fire a critical alert, although a tenant chooses where its pods
    /// run.
    fn reason_for_tenant(&self, vip: &Vip, reason: Reason) -> Reason {
        let is_misplaced = match reason {
            Reason::NodeNotOnSubnet | Reason::NodeNotSelected => true,
            Reason::InterfaceNotFound => self.causes.has_usable_interface(vip),
            _ => false,
        };
        if is_misplaced && self.causes.is_local(vip) { Reason::NoLocalEndpoint } else { reason }
    }

    /// Why no node announces the vip in this protocol. The first of these sources that has an answer is used: an owner
    /// without the API server, the BGP sessions, the objects of all nodes, the most frequent report.
    fn why_unannounced(&self, vip: &Vip, protocol: Protocol) -> VipFinding<'a> {
        // `PortConflict` names other Services that hold the vip. The owner of this Service must not read their names.
        let mut reports: Vec<Withholding<'a>> =
            self.reasons(vip, protocol).filter(|one| one.why.reason != Reason::PortConflict).collect();

        // An owner without the API server may still answer, so the state is not known.
        if let Some(heard) = reports.iter().find(|one| one.why.reason == Reason::ApiServerUnreachable) {
            let message = format!("node {} reports: {}", heard.node, heard.why.message);
            return found(ConditionStatus::Unknown, Reason::ApiServerUnreachable, message);
        }

        // A missing session on one node is not the cause while another node has a session.
        if self.has_session_elsewhere(vip, &reports) {
            if let Some(finding) = self.find_missing_local_endpoint(vip, &reports) {
                return finding;
            }
            reports.retain(|one| !one.lacks_session());
        }

        let reported = most_frequent(&reports);
        if let Some(finding) = self.finding_from_objects(vip, protocol, reported) {
            return finding;
        }
        match reported {
            Some(name) => self.finding_from_reports(vip, name, &reports),
            None => self.finding_without_report(vip.address),
        }
    }

    /// The cause that the objects of all nodes show, which can say more than one speaker. It needs no
    /// [`Self::reason_for_tenant`], because it does not depend on where the pods run.
    fn finding_from_objects(&self, vip: &Vip, protocol: Protocol, reported: Option<&str>) -> Option<VipFinding<'a>> {
        // Without any report, a node with a cut list may announce the vip.
        let is_certain = !self.current.is_empty() && (reported.is_some() || !self.is_truncated);
        if !is_certain {
            return None;
        }
        let (reason, cause) = self.causes.find_cause(vip, protocol, reported)?;
        Some(found(ConditionStatus::False, reason, format!("{NOT_ANNOUNCED} ({cause})")))
    }

    /// The finding for a `Local` Service whose endpoints are all on nodes without a BGP session.
    fn find_missing_local_endpoint(&self, vip: &Vip, reports: &[Withholding<'_>]) -> Option<VipFinding<'a>> {
        // A node with a truncated list may announce the vip.
        if self.is_truncated {
            return None;
        }
        if !reports.iter().all(Withholding::lacks_session) || !self.causes.is_local(vip) {
            return None;
        }

        let message = format!(
            "no node announces the address: externalTrafficPolicy is Local, and no node with a BGP session has an \
             endpoint ({})",
            joined(reports.iter().take(MAX_NAMED).map(Withholding::text), "; ")
        );
        Some(found(ConditionStatus::False, Reason::NoLocalEndpoint, message))
    }

    /// True if some of these nodes lack a session for the vip, and another node has one.
    fn has_session_elsewhere(&self, vip: &Vip, reports: &[Withholding<'_>]) -> bool {
        let lacking: BTreeSet<&NodeName> =
            reports.iter().filter(|one| one.lacks_session()).map(|one| one.node).collect();
        if lacking.is_empty() {
            return false;
        }
        let mut others = self.causes.speakers_of(vip).filter(|report| !lacking.contains(&report.node));
        others.any(|report| self.eligible_peers(vip, &report.bgp.established).next().is_some())
    }

    /// Quotes the nodes that report the reason with this name.
    fn finding_from_reports(&self, vip: &Vip, name: &'a str, reports: &[Withholding<'_>]) -> VipFinding<'a> {
        let mut message = format!("{NOT_ANNOUNCED} ({})", quote_reports(reports, name));
        let reason = self.reason_for_tenant(vip, Reason::named(name));
        if reason == Reason::NoLocalEndpoint {
            // The controller does not know the endpoints.
            message.push_str("; run `ironlb explain` to see which nodes have endpoints");
        }

        if reason == Reason::Unrecognized && is_condition_reason(name) {
            // A later version has reported this reason.
            return VipFinding { status: ConditionStatus::False, reason: name, message };
        }
        if reason == Reason::Unrecognized || reason.severity() != Severity::Error {
            // A reason that is harmless on one node does not explain why no node announces.
            return found(ConditionStatus::False, Reason::NotAnnounced, message);
        }
        found(ConditionStatus::False, reason, message)
    }

    /// The state of a vip that no current report mentions.
    fn finding_without_report(&self, vip: IpAddr) -> VipFinding<'a> {
        if self.is_truncated {
            // It names no node, or the drain of that node would rewrite all these Services.
            let message = "a node announces more addresses than its Speaker can list; test this one from a client";
            return found(ConditionStatus::Unknown, Reason::StatusTruncated, message.to_owned());
        }
        if let Some(node) = self.expired.get(&vip) {
            let message = format!(
                "no current report lists this address, and Speaker {node} has expired: \
                 its speaker has exited or cannot reach the API server; see the ironlb-speaker pods"
            );
            return found(ConditionStatus::Unknown, Reason::SpeakerNotReady, message);
        }
        if self.current.is_empty() {
            let message = "no speaker is reporting: check that the ironlb-speaker pods are running";
            return found(ConditionStatus::False, Reason::SpeakerNotReady, message.to_owned());
        }

        let message = "waiting for a node to announce this address";
        found(ConditionStatus::False, Reason::NotYetAnnounced, message.to_owned())
    }
}

/// The messages of the first nodes that report this reason.
fn quote_reports(reports: &[Withholding<'_>], reason: &str) -> String {
    let alike = reports.iter().filter(|one| one.why.reason == reason);
    let mut parts: Vec<String> = alike.take(MAX_NAMED).map(Withholding::text).collect();
    let has_more = reports.len() > parts.len();

    // The text of `NoEndpoints` names no node, so one copy stands for all.
    parts.dedup();
    if has_more && reason != Reason::NoEndpoints {
        // No count, because it would change with each node that joins or leaves.
        parts.push("and more nodes".to_owned());
    }
    parts.join("; ")
}

/// The finding for a vip that is an address of this node.
fn on_node(node: &NodeName, is_alive: bool) -> VipFinding<'static> {
    if is_alive {
        let message = format!("node {node} has this address itself, so there is no failover");
        found(ConditionStatus::True, Reason::OnNode, message)
    } else {
        let message = format!("node {node} has this address itself, and is not Ready");
        found(ConditionStatus::False, Reason::NodeNotReady, message)
    }
}

fn why_hidden(eip: Option<&Eip>) -> String {
    const FIELD: &str = "spec.announcedServiceSelectors";
    match eip {
        Some(eip) if eip.announced_services == AnnouncedServices::Unreadable => {
            format!("the address stays hidden until {FIELD} of Eip {} is corrected", eip.name)
        }
        Some(eip) => format!("the address is hidden until the labels of the Service match {FIELD} of Eip {}", eip.name),
        None => "the address stays hidden until it is in an Eip again".to_owned(),
    }
}

/// [`shown::owners`](crate::shown::owners) reads this text.
fn describe_owners<'t>(answering: impl Iterator<Item = &'t Answering<'t>>) -> String {
    joined(answering.map(|owner| format!("node {} answers on {}", owner.node, owner.interface)), ", ")
}

/// The owners without those that another owner has replaced. The report of a dead node expires only after 40 s.
fn without_replaced<'a>(answering: &[Answering<'a>], snapshot: &Snapshot) -> Vec<Answering<'a>> {
    let mut current = Vec::with_capacity(answering.len());
    for owners in answering.chunk_by(|one, other| one.vip == other.vip) {
        for owner in owners {
            if !owners.iter().any(|next| next != owner && has_replaced(next, owner, snapshot)) {
                current.push(*owner);
            }
        }
    }
    current
}

/// True if `next` has a newer claim than `old`, on the same LAN.
fn has_replaced(next: &Answering<'_>, old: &Answering<'_>, snapshot: &Snapshot) -> bool {
    let Some(next_report) = snapshot.speakers.get(next.node) else { return false };
    let Some(old_report) = snapshot.speakers.get(old.node) else { return false };
    let Some(epoch) = next_report.epochs.get(&next.vip) else { return false };
    let Some(lan) = old_report.lans.get(old.interface) else { return false };

    // Epochs are serial numbers (RFC 1982).
    let is_newer = old_report.epochs.get(&next.vip).is_none_or(|before| epoch.wrapping_sub(*before).cast_signed() > 0);

    // Each LAN, and each part of a divided LAN, has its own owner and counts its own epochs.
    let has_same_subnet = is_same_lan(old_report.prefixes_of(old.interface), next_report.prefixes_of(next.interface));
    let was_beside =
        if has_same_subnet { !lan.may_miss(&next_report.node) } else { lan.may_hear_unexpected(&next_report.node) };
    is_newer && was_beside
}

/// The vips for which this node answers on an interface without a subnet that contains the vip.
fn off_subnet(report: &SpeakerReport) -> impl Iterator<Item = IpAddr> {
    let is_off = |vip: &IpAddr, name: &InterfaceName| {
        let interface = report.interfaces.iter().find(|interface| interface.name == *name);
        interface.is_some_and(|interface| !interface.all_prefixes().any(|prefix| prefix.contains(vip)))
    };
    report.owned.iter().filter(move |(vip, name)| is_off(vip, name)).map(|(vip, _)| *vip)
}

/// The entries of one vip, in a list that is sorted by vip.
fn of_vip<T>(sorted: &[T], vip: IpAddr, key: impl Fn(&T) -> IpAddr) -> &[T] {
    let begin = sorted.partition_point(|entry| key(entry) < vip);
    let rest = sorted.get(begin..).unwrap_or_default();
    rest.get(..rest.iter().take_while(|entry| key(entry) == vip).count()).unwrap_or_default()
}

/// The reason that most nodes report. If two are equally frequent, the first by name.
fn most_frequent<'a>(reports: &[Withholding<'a>]) -> Option<&'a str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for report in reports {
        *counts.entry(&report.why.reason).or_default() += 1;
    }
    counts.into_iter().rev().max_by_key(|(_, count)| *count).map(|(reason, _)| reason)
}

/// True if the API accepts this text as the reason of a condition. A speaker of another version may report any text.
pub(crate) fn is_condition_reason(text: &str) -> bool {
    let inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | ',' | ':');
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.ends_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && text.len() <= 1024
        && text.chars().all(inner)
}

#[cfg(test)]
mod tests;
