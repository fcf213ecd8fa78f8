//! How often a Service tries another address after other hosts have used its new ones.
//!
//! The leader keeps the count, because a tenant can edit the record on the Service. A new leader counts from zero.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Eip, IpFamily, Service, ServiceId, Snapshot, Timestamp};

use crate::overlay::Tries;
use crate::plan::Plan;
use crate::verdict::{Release, ReleaseCause, ServiceVerdict};

/// Chosen: a conflict is listed for five minutes, and a Service that waits for days costs two writes an hour.
const SHORTEST_PAUSE: Duration = Duration::from_mins(5);
const LONGEST_PAUSE: Duration = Duration::from_hours(1);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Entry {
    uid: String,
    tries: Tries,
    last_pause: Duration,
    paused_until: Option<Timestamp>,
}

/// The tries and pauses of all Services.
///
/// The controller calls [`Self::observe`] before a plan, for [`Overlay::tries`](crate::Overlay::tries), and
/// [`Self::count_failures`] after it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TryMemory {
    entries: BTreeMap<(ServiceId, IpFamily), Entry>,
    /// The Eips at the last call of [`Self::observe`].
    eips: Vec<Arc<Eip>>,
}

impl TryMemory {
    /// Ends pauses, and forgets the Services that are gone, have a working address, or failed in an edited Eip.
    pub fn observe(&mut self, snapshot: &Snapshot, now: Timestamp) -> BTreeMap<(ServiceId, IpFamily), Tries> {
        let mut edited = std::mem::replace(&mut self.eips, snapshot.eips.values().cloned().collect());
        edited.retain(|old| snapshot.eips.get(&old.name).is_none_or(|new| new.generation != old.generation));

        self.entries.retain(|(id, family), entry| {
            let Some(service) = snapshot.services.get(id) else { return false };
            entry.paused_until.take_if(|until| *until <= now);
            entry.tries.is_paused = entry.paused_until.is_some();

            let is_eip_edited = edited.iter().any(|eip| entry.tries.has_failed_in(&eip.pool));
            service.uid == entry.uid && !is_eip_edited && !is_announced(service, *family, snapshot)
        });
        self.entries.iter().map(|(key, entry)| (key.clone(), entry.tries.clone())).collect()
    }

    /// Records the addresses that have failed in this plan, and pauses each Service that has used up its tries or gets no
    /// other address. Returns the time at which the next pause ends.
    pub fn count_failures(&mut self, plan: &Plan, now: Timestamp) -> Option<Timestamp> {
        for ServiceVerdict { service, verdict } in &plan.services {
            for &Release { address, .. } in verdict.released.iter().filter(|one| one.cause == ReleaseCause::UsedByHost)
            {
                let family = IpFamily::of(address);
                let entry = self.entries.entry((service.id.clone(), family)).or_default();
                entry.uid.clone_from(&service.uid);
                entry.tries.add_failure(address);

                let has_replacement = verdict.addresses().any(|other| IpFamily::of(other) == family);
                if (entry.tries.is_paused || !has_replacement) && entry.paused_until.is_none() {
                    entry.last_pause = (entry.last_pause * 2).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
                    entry.paused_until = Some(now + entry.last_pause);
                    entry.tries.has_paused = true;
                }
            }
        }
        self.entries.values().filter_map(|entry| entry.paused_until).min()
    }
}

fn is_announced(service: &Service, family: IpFamily, snapshot: &Snapshot) -> bool {
    let Some(address) = service.addresses().find(|address| IpFamily::of(*address) == family) else { return false };
    snapshot
        .speakers
        .values()
        .any(|report| report.owned.contains_key(&address) || report.bgp.advertised.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;
    use crate::{Overlay, plan, reported_conflicts};

    const SECOND: &str = "10.0.0.2";

    #[test]
    fn failures_are_forgotten_when_the_next_address_is_announced_or_the_service_is_recreated() {
        struct Row {
            name: &'static str,
            change: fn(&mut Snapshot),
            is_forgotten: bool,
        }
        fn advertise(site: &mut Snapshot) {
            Arc::make_mut(site.speakers.values_mut().next().unwrap()).bgp.advertised.insert(ip(SECOND));
        }
        fn recreate(site: &mut Snapshot) {
            Arc::make_mut(site.services.values_mut().next().unwrap()).uid = "another".to_owned();
        }

        for Row { name, change, is_forgotten } in [
            Row { name: "not announced", change: |_| {}, is_forgotten: false },
            Row {
                name: "Layer 2",
                change: |site| add_speaker(site, "n1", &[(SECOND, "eth0")], &[]),
                is_forgotten: true,
            },
            Row { name: "BGP", change: advertise, is_forgotten: true },
            Row { name: "recreated", change: recreate, is_forgotten: true },
        ] {
            let failing = service("n/s").holds(&["10.0.0.1"]).with(mark_unannounced);
            let mut site = snapshot(&[eip("a", "10.0.0.1-10.0.0.2")], &[failing]);
            report_conflicts(&mut site, "n1", &[("10.0.0.1", 0xee, 0)]);
            let overlay = Overlay { conflicts: reported_conflicts(&site), ..Overlay::default() };
            let mut memory = TryMemory::default();
            memory.count_failures(&plan(&site, &overlay), seconds(0));
            site.services.insert(service("n/s").id, service("n/s").holds(&[SECOND]).into());

            change(&mut site);

            assert_eq!(memory.observe(&site, seconds(1)).is_empty(), is_forgotten, "{name}");
        }
    }
}
