//! The condition `Announced` for the reports of the speakers, by subject.

mod bgp;
mod fixtures;
mod incomplete_reports;
mod layer2;
mod new_vips;
mod services;
mod unannounced;

use self::fixtures::{
    LanRow, Shown, advertise, announced, answer, check_on_two_lans, cut_power, holding, in_both, lan, may_be_announced,
    node, report, text, the_eip, withhold,
};
use super::*;
use crate::testing::*;
