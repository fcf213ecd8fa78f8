//! The findings for objects as the API server has them. Each row changes one thing in a healthy cluster.

mod agreement;
mod bgp;
mod eips;
mod failover;
mod fixtures;
mod installation;
mod interfaces_and_ports;
mod maintenance;
mod migration;
mod nodes;
mod printing;
mod services;
mod unreadable;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Missing, OtherLoadBalancer, Part, PodState, Product, ServiceDetails, SpeakerSet};
use ironlb_translate as translate;
use serde_json::{Value, json};

use self::fixtures::{
    announced, assert_rows, assigned, condition, facts, healthy, merge, missing, names, service, typed,
    with_conditions, with_session,
};
use super::*;
use crate::status::ServiceLists;
use crate::status::wait::wait;
