//! New vips that a host outside the cluster uses: when they are probed again, and when they are free.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::MacAddr;

use crate::io::Output;
use crate::prober::{Prober, Purpose};
use crate::timing::AwakeTime;

/// A new conflict is probed each second for this long. Chosen: a user who moves an address from an old server stops
/// that server within minutes.
const URGENT_FOR: Duration = Duration::from_mins(10);

/// Only this many candidates probe each second, so a larger cluster sends no more broadcasts. Chosen: more than one,
/// because nodes can rank each other differently.
const URGENT_CANDIDATES: u32 = 3;

/// The time between all other probes, and between two reports of a conflict. Chosen: each report is a write.
const SLOW_PROBE_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy)]
struct Conflict {
    host: MacAddr,
    urgent_until: AwakeTime,
    reported_at: AwakeTime,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Conflicts {
    all: BTreeMap<IpAddr, Conflict>,
    /// Each vip with the time of its next series of probes. A vip stays at the front until that series ends.
    queue: BTreeSet<(AwakeTime, IpAddr)>,
}

impl Conflicts {
    /// Adds a vip for which `host` has just answered. `rank` is that of this node among the candidates.
    pub(crate) fn add(&mut self, vip: IpAddr, host: MacAddr, rank: u32, now: AwakeTime) {
        let urgent_until = if rank < URGENT_CANDIDATES { now + URGENT_FOR } else { now };
        let is_new = self.all.insert(vip, Conflict { host, urgent_until, reported_at: now }).is_none();
        if is_new {
            self.queue.insert((now, vip));
        }
    }

    pub(crate) fn hosts(&self) -> impl Iterator<Item = (IpAddr, MacAddr)> {
        self.all.iter().map(|(vip, conflict)| (*vip, conflict.host))
    }

    /// Forgets the vips for which `has_ended` is true, and returns them.
    pub(crate) fn remove_if(&mut self, prober: &mut Prober, has_ended: impl Fn(&IpAddr) -> bool) -> Vec<IpAddr> {
        self.queue.retain(|(_, vip)| !has_ended(vip));
        prober.retain(Purpose::Conflict, |vip| !has_ended(vip));
        self.all.extract_if(.., |vip, _| has_ended(vip)).map(|(vip, _)| vip).collect()
    }

    /// Continues the probes of the vips that have waited longest.
    ///
    /// The host of an `unrequested` vip may only be restarting. So that conflict stays, and is reported until the
    /// controller has replaced the vip.
    pub(crate) fn probe(
        &mut self,
        unrequested: &BTreeSet<IpAddr>,
        prober: &mut Prober,
        outputs: &mut VecDeque<Output>,
    ) {
        let now = prober.now();
        let due = self.queue.iter().take_while(|(due_at, _)| *due_at < now);
        let running: Vec<_> = due.take(prober.conflicts_at_once()).copied().collect();

        for (due_at, vip) in running {
            let Some(conflict) = self.all.get_mut(&vip) else { continue };
            let Some(is_used) = prober.run_conflict_series(vip, conflict.host) else { continue };
            self.queue.remove(&(due_at, vip));
            if !is_used && !unrequested.contains(&vip) {
                self.all.remove(&vip);
                outputs.push_back(Output::NoLongerUsed(vip));
                continue;
            }

            if now >= conflict.reported_at + SLOW_PROBE_INTERVAL {
                conflict.reported_at = now;
                outputs.push_back(Output::Used(vip, conflict.host));
            }
            let next_at = if now < conflict.urgent_until { now } else { now + SLOW_PROBE_INTERVAL };
            self.queue.insert((next_at, vip));
        }
    }
}
