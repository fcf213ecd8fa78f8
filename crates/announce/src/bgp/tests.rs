//! What one node does in BGP, by subject.

mod advertisements;
mod aggregation;
mod attributes;
mod backup;
mod boot;
mod eligibility;
mod fixtures;
mod low_preference;
mod next_hops;
mod policies;
mod properties;
mod proxy_wait;
mod racks;
mod reports;
mod rollout;
mod router_ids;
mod sharing;
mod take_over;
mod with_layer2;
mod withdrawal;

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_model::{
    AddressRange, Announcement, AsPathSettings, Asn, Chain, Disposition, DrainCause, Eip, Endpoint, Endpoints,
    FamilySettings, GRACEFUL_SHUTDOWN, IpFamily, LocalBgpConfig, Neighbor, NextHop, NodeName, Peering, Pool, Port,
    Prefix, PrivateAs, RouteAction, RouteAttributes, Selector, ServiceId, Statement, TrafficPolicy, Transport,
};
use proptest::prelude::*;

use self::fixtures::{
    advertisers, at, bgp_site, conf, decide_for, end_of_wait, establish, local_config, make_local, peering, prefixes,
    put_peer, reason, routes_for_leaf, up, view,
};
use super::*;
use crate::bgp::identity::router_id;
use crate::kube_proxy::KUBE_PROXY_WAIT;
use crate::site::{
    edit_eip, edit_node, edit_service, endpoint, ip, node_name, put_endpoints, put_service, router, service, vip,
};
use crate::{Announcements, Established, LocalView, Memory, ProxyAnswer, full_step};
