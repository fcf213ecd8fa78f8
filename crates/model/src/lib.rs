//! Values that all crates share: addresses, names, times, and the immutable [`Snapshot`] of a cluster.
//!
//! Every decision is a function of these values alone, for example which Service gets which vip and which node answers
//! for it. So tests, simulations and `explain` get the same result as the running cluster.
//!
//! This crate uses no Kubernetes type: crate `translate` makes these values from API objects. It reads no clock:
//! callers pass a [`Timestamp`]. It has only the rules that controller and speaker share, such as [`Pools`].
//!
//! Invariants:
//! - every collection is ordered, so two equal snapshots are processed in the same order;
//! - a value is always valid: an [`AddressRange`] has one family and `first <= last`; the ranges of a [`Pool`] are
//!   sorted and disjoint.
//!
//! Start reading at [`Snapshot`].

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]

mod address;
mod bgp;
mod departure;
mod eip;
mod election;
mod event;
mod hash;
mod hello_key;
mod installation;
mod issue;
mod labels;
mod mac;
mod memo;
mod names;
mod node;
mod other_load_balancer;
mod patch;
mod pools;
mod probe;
mod reason;
mod rules;
mod selector;
mod service;
mod settings;
mod shared_map;
mod snapshot;
mod speaker;
mod summary;
mod time;
pub mod well_known;

pub use address::{AddressRange, IpFamily, Pool, PoolSize, Prefix, is_subnet, predecessor, successor};
pub use bgp::peering::{
    Advertisement, AsPathSettings, Asn, BGP_PORT, BfdSettings, DefaultGateway, Distance, FamilySettings,
    GracefulRestart, LocalBgpConfig, Neighbor, Password, PeerAs, Peering, PrivateAs, RouteSettings, RouterIdentity,
    SessionTimers,
};
pub use bgp::policy::{
    Chain, Comparison, Disposition, MatchOption, Pattern, Policy, PrefixRange, RouteAction, RouteCondition, SetOption,
    Statement,
};
pub use bgp::route::{GRACEFUL_SHUTDOWN, NextHop, RouteAttributes, RouteKey, Routes, is_next_hop};
pub use bgp::sent::{SENT_ROUTES_PATH, SentAttributes, SentByNode, SentInSession, SentRoute};
pub use bgp::{BgpConf, BgpPeer, ConfNodes, NodeSession, PeerNodes, SessionError};
pub use departure::{Departure, DepartureCause};
pub use eip::{
    AnnouncedServices, Announcement, ConflictDetection, Eip, EipStatus, InterfaceChoice, Reservation, Reservee, Sharing,
};
pub use election::eligibility::{Choices, ExcludeLabel, Holders, NodeRank, Preference, Served};
pub use election::fault::{NodeFault, NodeFaults, Role};
pub use election::interface::{Nic, NicChoice};
pub use election::node_set::{NodeIndex, NodeSet};
pub use election::owner::{Candidacy, Carrier, Health, LinkQuality, LostHellos};
pub use election::rendezvous::{NodeKey, VipKey, compare_preference};
pub use election::topology::{is_link_local, is_same_lan, subnets};
pub use event::{Event, EventType};
pub use hash::{SplitMix64, fnv, seeded_fnv};
pub use hello_key::HelloKey;
pub use installation::{Controller, Leader, Missing, Part, PodState, ServiceDetails, SpeakerSet};
pub use issue::{Issue, IssueReason, ObjectRef};
pub use labels::Labels;
pub use mac::MacAddr;
pub use memo::{MapPair, Memo};
pub use names::{EipName, InterfaceName, NamespaceName, NodeName, ServiceId};
pub use node::{DrainCause, Namespace, Node};
pub use other_load_balancer::{OtherLoadBalancer, Product};
pub use patch::{
    Change, ConditionWrite, EipPatch, EipStatusText, ObjectPatch, ServicePatch, ShownNodes, TimedCondition,
    WriteOutcome,
};
pub use pools::{EipIndex, Overlap, Pools};
pub use probe::{FrameKind, HostFrame, NO_HOST_V4, NO_HOST_V6, Probe, ProbeKind};
pub use reason::{Reason, Severity};
pub use rules::{
    Closed, FailoverPort, Hop, NeighborEntry, Outage, PROBE_PORT, PathProbe, PodFailover, ProbeTag, Rejected, Replies,
    ReturnPath, RoutingNumbers, Rules,
};
pub use selector::{Operator, Requirement, Selector};
pub use service::endpoints::{Endpoint, Endpoints, PodAddress, PodKey, SliceTargets};
pub use service::past::{Past, Trusted, requested_eip_message};
pub use service::record::{Allocated, Record};
pub use service::reduced::{ReducedEndpoints, ReducedMap};
pub use service::request::{Request, RequestDetails, RequestSource};
pub use service::route_restrictions::{Marks, Restrictions};
pub use service::{
    Condition, ConditionStatus, FamilyPolicy, IngressAddress, OptIn, Port, PortName, Service, ShortVec, TrafficPolicy,
    Transport,
};
pub use settings::{SelectionRule, ServiceSelection, Settings};
pub use shared_map::{Difference, SharedMap, join};
pub use snapshot::{EndpointsMap, ServiceMap, Snapshot};
pub use speaker::{
    BgpReport, BlockedPath, CONFLICT_EXPIRY, Interface, Interfaces, LanReport, MAX_CONFLICTS, ReportedConflict,
    ReportedInterface, SpeakerReport, Taken, WithheldVip,
};
pub use summary::{BgpSummary, Reported, SpeakerSummary};
pub use time::{ResourceVersion, Timestamp, WallTime};
pub use well_known::condition::{ADDRESS_ASSIGNED, ANNOUNCED};

#[cfg(test)]
mod testing;
