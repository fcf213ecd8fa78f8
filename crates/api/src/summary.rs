//! Kind `SpeakerSummary`: the part of a Speaker that other speakers need (`docs/design/watches-and-writes.md`).

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::speaker::{
    MAX_ALTERNATIVE_NAMES, MAX_CAN_REACH, MAX_FAMILIES, MAX_GATEWAYS, MAX_INTERFACES, MAX_LISTED, MAX_MACS,
    MAX_ON_LINK_PREFIXES, MAX_PATHS, MAX_PREFIXES, MAX_SESSIONS, MAX_WITHHELD, cut, cut_prefixes, shrink,
};
use crate::{Asn, BlockedPath};

const MAX_OTHER_ADDRESSES: usize = ironlb_model::SpeakerReport::MAX_OTHER_ADDRESSES;

/// As many as a Speaker lists as owned and as draining.
const MAX_RECENTLY_OWNED: usize = 2 * MAX_LISTED;

/// A SpeakerSummary has only a status.
#[derive(CustomResource, Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "ironlb.io",
    version = "v1alpha1",
    kind = "SpeakerSummary",
    plural = "speakersummaries",
    singular = "speakersummary",
    no_spec,
    status = "SummaryStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "What other speakers need to know of a Speaker. It is internal to ironlb; read the Speaker instead."
)]
pub struct SpeakerSummarySpec {}

/// The summary of the speaker's report.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
// Otherwise `managedFields` would name each field, and add a third to each watch event.
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
pub struct SummaryStatus {
    /// True if the speaker has started and its report has not expired.
    pub ready: Option<bool>,
    /// The interfaces on which the speaker could answer.
    #[schemars(extend("maxItems" = MAX_INTERFACES))]
    pub interfaces: Option<Vec<SummaryInterface>>,
    /// The MAC addresses of these interfaces, and of the ports of bonds.
    #[schemars(extend("maxItems" = MAX_MACS))]
    pub macs: Option<Vec<String>>,
    /// The addresses on the other interfaces.
    #[schemars(extend("maxItems" = MAX_OTHER_ADDRESSES))]
    pub other_addresses: Option<Vec<String>>,
    /// True if kube-proxy on the node responds to health checks.
    pub kube_proxy_answers: Option<bool>,
    /// The families in which the node has lost kube-proxy's nftables table: `IPv4`, `IPv6`.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub missing_proxy_rules: Option<Vec<String>>,
    /// The families in which the node passes no packets to pods, because IP forwarding is off: `IPv4`, `IPv6`.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub ip_forwarding_disabled: Option<Vec<String>>,
    /// The Eips whose `spec.gateways` the node cannot use.
    #[schemars(extend("maxItems" = MAX_GATEWAYS))]
    pub unusable_gateways: Option<Vec<String>>,
    /// The ID of the newest key with which this speaker authenticates its hellos.
    #[schemars(length(max = 16))]
    pub key_id: Option<String>,
    /// The addresses that the node owns in Layer 2, or has owned recently.
    #[schemars(extend("maxItems" = MAX_RECENTLY_OWNED))]
    pub recently_owned: Option<Vec<String>>,
    /// The addresses of other nodes for which the probes of this node got no answer, several, or one from outside the cluster.
    #[schemars(extend("maxItems" = MAX_WITHHELD))]
    pub failed_probes: Option<Vec<String>>,
    /// The addresses whose only answer had the MAC address of a node other than the owner.
    #[schemars(extend("maxItems" = MAX_WITHHELD))]
    pub answered_by_other_node: Option<Vec<String>>,
    /// The families in which the node forwards packets of connections that it does not know: `IPv4`, `IPv6`.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub forwards: Option<Vec<String>>,
    /// The nodes whose forwarded packets did not reach this node in the last check.
    #[schemars(extend("maxItems" = MAX_PATHS))]
    pub blocked_paths: Option<Vec<BlockedPath>>,
    /// True if the node has just booted, and waits with its BGP routes.
    pub booting: Option<bool>,
    /// The BGP sessions that are or were established.
    #[schemars(extend("maxItems" = MAX_SESSIONS))]
    pub sessions: Option<Vec<SummarySession>>,
}

impl SummaryStatus {
    /// Cuts the lists as [`SpeakerStatus::within_limits`](crate::SpeakerStatus::within_limits) does.
    #[must_use]
    pub fn within_limits(mut self) -> Self {
        if let Some(interfaces) = self.interfaces.as_mut().filter(|all| all.len() > MAX_INTERFACES) {
            interfaces.sort_by_key(|interface| interface.sends_hellos.is_none());
        }
        shrink(self, Self::cut_lists)
    }

    fn cut_lists(&mut self, longest: usize) {
        cut(&mut self.interfaces, MAX_INTERFACES);
        for interface in self.interfaces.iter_mut().flatten() {
            cut_prefixes(&mut interface.prefixes, longest);
            cut(&mut interface.on_link_prefixes, MAX_ON_LINK_PREFIXES);
            cut(&mut interface.alternative_names, MAX_ALTERNATIVE_NAMES);
            cut(&mut interface.can_reach, MAX_CAN_REACH);
        }
        cut(&mut self.macs, MAX_MACS);
        cut(&mut self.other_addresses, MAX_OTHER_ADDRESSES);
        cut(&mut self.unusable_gateways, MAX_GATEWAYS);
        cut(&mut self.missing_proxy_rules, MAX_FAMILIES);
        cut(&mut self.ip_forwarding_disabled, MAX_FAMILIES);
        cut(&mut self.recently_owned, MAX_RECENTLY_OWNED.min(2 * longest));
        cut(&mut self.failed_probes, MAX_WITHHELD);
        cut(&mut self.answered_by_other_node, MAX_WITHHELD);
        cut(&mut self.blocked_paths, MAX_PATHS.min(longest));
        cut(&mut self.sessions, MAX_SESSIONS.min(longest));
    }
}

/// A network interface of the node.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SummaryInterface {
    /// The name of the interface.
    pub name: String,
    /// The alternative names of the interface.
    #[schemars(extend("maxItems" = MAX_ALTERNATIVE_NAMES))]
    pub alternative_names: Option<Vec<String>>,
    /// True if the interface is up and has a carrier.
    pub up: Option<bool>,
    /// The addresses of the interface with their prefix length.
    #[schemars(extend("maxItems" = MAX_PREFIXES))]
    pub prefixes: Option<Vec<String>>,
    /// The /32 and /128 addresses whose subnet only an on-link route defines, each with the length of that route.
    #[schemars(extend("maxItems" = MAX_ON_LINK_PREFIXES))]
    pub on_link_prefixes: Option<Vec<String>>,
    /// The `can_reach:` targets of Eips that the node reaches through this interface.
    #[schemars(extend("maxItems" = MAX_CAN_REACH))]
    pub can_reach: Option<Vec<String>>,
    /// True if the speaker sends hellos on the interface.
    pub sends_hellos: Option<bool>,
}

/// A BGP session of the node.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SummarySession {
    /// The name of the BgpPeer.
    pub peer: String,
    /// The negotiated families: `IPv4`, `IPv6`. Absent while the session is down.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub families: Option<Vec<String>>,
    /// The families whose routes the router keeps while the speaker restarts. Without `families`, it does so now.
    #[schemars(extend("maxItems" = MAX_FAMILIES))]
    pub kept_families: Option<Vec<String>>,
    /// The router's AS number in the current or most recent session.
    pub peer_as: Option<Asn>,
    /// The peer's router ID in the current or most recent session.
    pub peer_router_id: Option<String>,
}
