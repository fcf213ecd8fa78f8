//! Tests of [`Peer`], and the functions that they share. Most tests quote the sentence of the RFC that they test.

mod advertising;
mod collision;
mod connecting;
mod ending;
mod hold_time;
mod liveness;
mod opening;
mod properties;
mod receiving;
mod simulation;
pub(crate) mod test_peer;

use std::time::Duration;

use self::test_peer::{asn, id};
use super::*;
use crate::RestartConfig;

const SECOND: Duration = Duration::from_secs(1);

fn restart(notification: bool) -> Option<RestartConfig> {
    RestartConfig::new(30, notification)
}

fn restarting_open(notification: bool) -> crate::codec::Open {
    let config = Config { graceful_restart: restart(notification), ..Config::new(asn(64_513), asn(64_512), id(1)) };
    config.open(false)
}
