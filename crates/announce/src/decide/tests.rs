//! What one node announces in Layer 2, by subject.

mod addresses;
mod cordons;
mod election;
mod endpoints;
mod fixtures;
mod interface_choice;
mod lans;
mod properties;
mod reasons;

use std::collections::{BTreeMap, BTreeSet};

use ironlb_model::{
    ADDRESS_ASSIGNED, Announcement, Condition, ConditionStatus, DrainCause, Eip, Endpoint, Endpoints, IngressAddress,
    InterfaceChoice, IpFamily, NodeFaults, NodeName, OptIn, Selector, Service, ServiceId, TrafficPolicy, WallTime,
};

use self::fixtures::{NOW, decide_at, owners, reason_at, view, views};
use super::*;
use crate::site::{
    edit_eip, edit_node, edit_service, eip, endpoint, interface, ip, node_address, node_name, put_endpoints,
    put_service, reports, service, site, vip,
};
use crate::{ExcludeLabel, LocalView, Memory, Snapshot, WithholdCause};
