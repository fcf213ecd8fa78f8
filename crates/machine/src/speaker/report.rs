//! What the Speaker object shows.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::{Announcements, MAX_OWNED, drain};
use ironlb_model::{Carrier, InterfaceName, Snapshot, SpeakerReport, Timestamp};

use super::{Life, Speaker};
use crate::Report;

/// Hellos that are missing for a shorter time are not reported. Chosen: longer than a speaker needs for its restart.
pub(super) const MISSING_HELLOS_AFTER: Duration = Duration::from_secs(10);

/// The owned vips that fit into the report. New vips come first, because a vip stays new until the controller finds it in a report.
fn listed(mut owned: Vec<(&IpAddr, &InterfaceName)>, snapshot: &Snapshot) -> BTreeMap<IpAddr, InterfaceName> {
    if owned.len() > MAX_OWNED {
        let new: BTreeSet<&IpAddr> =
            snapshot.services.values().flat_map(|service| &service.record.unannounced).collect();
        owned.sort_by_key(|(vip, _)| !new.contains(vip));
        owned.truncate(MAX_OWNED);
    }
    owned.into_iter().map(|(vip, name)| (*vip, name.clone())).collect()
}

impl Speaker {
    /// Completes the report of a decision with what this node does on its LANs.
    pub(super) fn report(&self, snapshot: &Snapshot, decided: &mut Announcements) -> Report {
        let interface = |name| self.interfaces.by_name.get(name);
        let answering = || self.memory.answering.iter().filter(|(_, name)| interface(*name).is_some_and(|own| own.up));
        let owned = listed(answering().collect(), snapshot);
        // A LAN without a carrier stays in the last report. Otherwise the next speaker would answer for its vips on another LAN.
        let last = snapshot.speakers.get(&self.config.node).filter(|_| matches!(self.life, Life::Leaving { .. }));
        let down =
            last.into_iter().flat_map(|last| last.hears.keys()).filter(|name| self.down_since.contains_key(*name));
        let hears = self.lans.iter().map(|(name, lan)| (name.clone(), lan.members().heard().cloned().collect()));
        let shared = SpeakerReport {
            owned_count: u64::try_from(answering().count()).unwrap_or(u64::MAX),
            taken: owned.keys().filter_map(|vip| Some((*vip, self.taken.get(vip)?.clone()))).collect(),
            owned,
            hears: down.map(|name| (name.clone(), [].into())).chain(hears).collect(),
            key_id: self.keys.newest_id().map(str::to_owned),
            conflicts: self.conflicts.counted(),
            ..std::mem::take(&mut decided.report)
        };
        let mac = |name: &InterfaceName| Some((name.clone(), self.interfaces.by_name.get(name)?.mac?));
        let missing = self.missing_hellos.iter().filter(|(_, since)| **since + MISSING_HELLOS_AFTER <= self.now);
        let link = &self.cluster_link;
        let lost = link.interface.clone().filter(|_| link.carrier != Carrier::Up);
        Report {
            macs: shared.interfaces.iter().filter_map(|interface| mac(&interface.name)).collect(),
            members: self.members().map(|(node, _)| node).chain([&self.config.node]).cloned().collect(),
            services: shared
                .owned
                .keys()
                .filter_map(|vip| Some((*vip, decided.layer2.get(vip)?.service.clone())))
                .collect(),
            missing_hellos: missing.map(|(name, since)| (name.clone(), self.wall_time(*since))).collect(),
            cluster_link: lost.map(|interface| (interface, link.carrier, self.wall_time(link.since))),
            drain: drain(snapshot, &self.config.node, decided),
            staleness: self.staleness,
            shared,
        }
    }

    /// Finds the LANs on which no hello arrives, although the report of another speaker says that it sends hellos there.
    pub(super) fn find_missing_hellos(&mut self) {
        let has_sender = |name| self.snapshot.as_ref().is_some_and(|snapshot| self.has_sender_on(name, snapshot));
        let missing = self.lans.iter().filter(|(name, lan)| lan.members().are_hellos_dropped() && has_sender(*name));
        let since = |name: &InterfaceName| self.missing_hellos.get(name).copied().unwrap_or(self.now);
        let missing: BTreeMap<InterfaceName, Timestamp> =
            missing.map(|(name, _)| (name.clone(), since(name))).collect();
        if self.missing_hellos != missing {
            self.missing_hellos = missing;
            self.must_decide();
        }
    }
}
