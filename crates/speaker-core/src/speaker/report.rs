//! What the Speaker object shows.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::{Announcements, MAX_OWNED, Snapshot, drain};
use ironlb_model::{Carrier, InterfaceName, LanReport, NodeName, SpeakerReport, WallTime};

use super::Speaker;
use super::presence::Presence;
use crate::{MissingHellos, Report};

impl MissingHellos {
    /// Hellos that are missing for a shorter time are not reported.
    pub(super) fn reported_after(self) -> Duration {
        match self {
            // A dead speaker on a living node looks the same, until its report expires after at most 40 s.
            Self::All => Duration::from_secs(45),
            // Membership has already waited for several broadcasts.
            Self::Unicast => Duration::ZERO,
        }
    }
}

/// The owned vips that fit into the report. New vips come first, because a vip stays new until the controller finds it
/// in a report.
fn vips_to_list(mut owned: Vec<(&IpAddr, &InterfaceName)>, snapshot: &Snapshot) -> BTreeMap<IpAddr, InterfaceName> {
    if owned.len() > MAX_OWNED {
        let mut new = BTreeSet::new();
        for service in snapshot.services.values() {
            new.extend(service.addresses().filter(|address| service.past.marks(*address).is_unannounced));
        }
        owned.sort_by_key(|(vip, _)| !new.contains(*vip));
        owned.truncate(MAX_OWNED);
    }
    owned.into_iter().map(|(vip, name)| (*vip, name.clone())).collect()
}

impl Speaker {
    /// Completes the report of a decision with what this node does on its LANs.
    pub(super) fn report(
        &self,
        snapshot: &Snapshot,
        heard: &BTreeMap<InterfaceName, BTreeSet<NodeName>>,
        decided: &mut Announcements,
    ) -> Report {
        let answered = self.answered_with_carrier();
        let owned_count = u64::try_from(answered.len()).unwrap_or(u64::MAX);
        let owned = vips_to_list(answered, snapshot);

        let listed = owned.keys().take(SpeakerReport::MAX_LISTED);
        let taken = listed.clone().filter_map(|vip| Some((*vip, self.taken.get(vip)?.clone()))).collect();
        let services = listed.filter_map(|vip| Some((*vip, decided.layer2.get(vip)?.service.clone()))).collect();
        let claims = self.claims().claims;
        let epochs = owned.iter().filter_map(|(vip, name)| Some((*vip, claims.get(name)?.get(vip)?.0))).collect();
        let lans = heard.iter().map(|(name, heard)| (name.clone(), self.lan_report(name, heard, snapshot)));

        let shared = SpeakerReport {
            owned_count,
            taken,
            owned,
            epochs,
            lans: lans.collect(),
            key_id: self.keys.newest_id().map(str::to_owned),
            conflicts: self.conflicts_with_other_hosts(),
            ..std::mem::take(&mut decided.report)
        };

        let mut members: BTreeSet<NodeName> = self.members().map(|(node, _)| node.clone()).collect();
        members.insert(self.config.node.clone());
        Report {
            members,
            services,
            missing_hellos: self.long_missing_hellos(),
            lossy_links: self
                .lans
                .iter()
                .filter(|(_, lan)| lan.is_link_lossy())
                .map(|(name, _)| name.clone())
                .collect(),
            cluster_link: self.lost_cluster_link(),
            drain: drain(snapshot, &self.config.node, decided),
            staleness: self.objects.staleness(),
            shared,
        }
    }

    fn lan_report(&self, interface: &InterfaceName, heard: &BTreeSet<NodeName>, snapshot: &Snapshot) -> LanReport {
        let (mut by_subnet, mut by_subnet_or_name) = (BTreeSet::new(), BTreeSet::new());
        for (other, presence) in self.speakers_on(interface, snapshot).filter(|(other, _)| other.ready) {
            if presence.takes_part() {
                by_subnet.insert(other.node.clone());
            }
            if presence != Presence::OnlyInSubnet {
                by_subnet_or_name.insert(other.node.clone());
            }
        }
        // Without a subnet, all heard nodes stay unexpected: only that list shows the controller that they share a LAN.
        LanReport {
            unexpected: LanReport::new(heard, &by_subnet).unexpected,
            ..LanReport::new(heard, &by_subnet_or_name)
        }
    }

    /// The vips for which clients get an answer from this node.
    fn answered_with_carrier(&self) -> Vec<(&IpAddr, &InterfaceName)> {
        let mut answered = Vec::new();
        for (vip, name) in &self.memory.answering {
            if self.interfaces.get(name).is_some_and(|interface| interface.up) {
                answered.push((vip, name));
            }
        }
        answered
    }

    /// For each LAN: the nodes whose hellos arrive.
    pub(super) fn heard_nodes(&self, snapshot: &Snapshot) -> BTreeMap<InterfaceName, BTreeSet<NodeName>> {
        let mut hears = BTreeMap::new();
        // A LAN without a carrier stays in the last report. Otherwise the next speaker would answer for its vips on
        // another LAN.
        if self.lifecycle.is_leaving()
            && let Some(last) = snapshot.speakers.get(&self.config.node)
        {
            for name in &last.lans {
                if self.interfaces.is_down(name) {
                    hears.insert(name.clone(), BTreeSet::new());
                }
            }
        }

        for (name, lan) in &self.lans {
            // A LAN outlives its deleted interface while it has claims. Other nodes must not wait for hellos from
            // there.
            if self.interfaces.get(name).is_some() {
                hears.insert(name.clone(), lan.members().reachable().cloned().collect());
            }
        }
        hears
    }

    fn long_missing_hellos(&self) -> BTreeMap<InterfaceName, (MissingHellos, WallTime)> {
        let mut missing = BTreeMap::new();
        for (name, &(kind, since)) in &self.missing_hellos {
            if since + kind.reported_after() <= self.now {
                missing.insert(name.clone(), (kind, self.wall_time(since)));
            }
        }
        missing
    }

    /// See [`Report::cluster_link`].
    fn lost_cluster_link(&self) -> Option<(InterfaceName, Carrier, WallTime)> {
        let link = &self.cluster_link;
        if link.carrier == Carrier::Up {
            return None;
        }
        Some((link.interface.clone()?, link.carrier, self.wall_time(link.since)))
    }

    /// True if the report of another living speaker says that it sends hellos in a subnet of this interface.
    fn has_sender_on(&self, interface: &InterfaceName) -> bool {
        let Some(snapshot) = self.objects.snapshot() else { return false };
        let mut others = self.speakers_on(interface, snapshot);
        others.any(|(other, presence)| presence == Presence::Sending && snapshot.is_electable(&other.node))
    }

    /// Finds the LANs that drop hellos. If none arrives, the report of another speaker must say that it sends them.
    pub(super) fn find_missing_hellos(&mut self) {
        let mut missing = BTreeMap::new();
        for (name, lan) in &self.lans {
            let kind = if lan.members().are_unicast_hellos_dropped() {
                MissingHellos::Unicast
            } else if lan.members().hears_no_running_node() && self.has_sender_on(name) {
                MissingHellos::All
            } else {
                continue;
            };
            let known = self.missing_hellos.get(name).filter(|(known, _)| *known == kind);
            missing.insert(name.clone(), known.copied().unwrap_or((kind, self.now)));
        }

        if self.missing_hellos != missing {
            self.missing_hellos = missing;
            self.schedule_decision();
        }
    }
}
