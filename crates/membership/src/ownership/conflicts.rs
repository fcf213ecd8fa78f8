//! New vips that a host outside the cluster uses: when they are probed again, and when they are free.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::MacAddr;

use crate::io::Output;
use crate::prober::{CONFLICT_PROBE_INTERVAL, Prober, Purpose};
use crate::timing::AwakeTime;

/// A new conflict is probed each second for this long. Chosen: a user who moves an address from an old server stops
/// that server within minutes.
const URGENT_FOR: Duration = Duration::from_mins(10);

/// Only this many candidates probe each second, so a larger cluster sends no more broadcasts. Chosen: more than one,
/// because nodes can rank each other differently.
const URGENT_CANDIDATES: u32 = 3;

/// The time between all other probes, and between two reports of a conflict. Chosen: each report is a write.
const SLOW_PROBE_INTERVAL: Duration = Duration::from_mins(1);

/// A host that answers for none of its vips for this long has gone. Chosen: longer than a failover in another cluster,
/// whose nodes may have hundreds of vips.
const GONE_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy)]
struct Conflict {
    host: MacAddr,
    is_first_candidate: bool,
    urgent_until: AwakeTime,
    reported_at: AwakeTime,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Conflicts {
    all: BTreeMap<IpAddr, Conflict>,
    /// Each vip with the time of its next series of probes. A vip stays at the front until that series ends.
    queue: BTreeSet<(AwakeTime, IpAddr)>,
    /// For each host: the end of the first series that has failed since its last answer.
    silent_since: BTreeMap<MacAddr, AwakeTime>,
}

impl Conflicts {
    /// Adds a vip for which `host` has just answered. `rank` is that of this node among the candidates.
    pub(crate) fn add(&mut self, vip: IpAddr, host: MacAddr, rank: u32, now: AwakeTime) {
        let urgent_until = if rank < URGENT_CANDIDATES { now + URGENT_FOR } else { now };
        let conflict = Conflict { host, is_first_candidate: rank == 0, urgent_until, reported_at: now };
        self.silent_since.remove(&host);
        let is_new = self.all.insert(vip, conflict).is_none();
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
        let ended = self.all.extract_if(.., |vip, _| has_ended(vip)).map(|(vip, _)| vip).collect();
        self.silent_since.retain(|host, _| self.all.values().any(|conflict| conflict.host == *host));
        ended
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
            let host = conflict.host;
            let Some(answers) = prober.run_conflict_series(vip, host) else { continue };
            let is_used = answers.hosts.contains(&host);
            self.queue.remove(&(due_at, vip));
            self.queue.insert((now + conflict.pause(answers.had_confirmation, now), vip));

            if (is_used || unrequested.contains(&vip)) && now >= conflict.reported_at + SLOW_PROBE_INTERVAL {
                conflict.reported_at = now;
                outputs.push_back(Output::StillUsed(vip, host));
            }
            if is_used || prober.has_conflict_answer_of(host) {
                self.silent_since.remove(&host);
            }
            if !is_used {
                let mut ended = self.silent_vips(vip, host, now);
                ended.retain(|vip| !unrequested.contains(vip));
                let ended = self.remove_if(prober, |vip| ended.contains(vip));
                outputs.extend(ended.into_iter().map(Output::NoLongerUsed));
            }
        }
    }

    /// Records that the series for this vip has failed. Returns that vip, or all vips of a host that has gone. Their own
    /// series would take minutes, and each is probed again as a new vip before a node claims it.
    fn silent_vips(&mut self, vip: IpAddr, host: MacAddr, now: AwakeTime) -> BTreeSet<IpAddr> {
        if now < *self.silent_since.entry(host).or_insert(now) + GONE_AFTER {
            return [vip].into();
        }
        self.hosts().filter(|(_, other)| *other == host).map(|(vip, _)| vip).collect()
    }
}

impl Conflict {
    /// The time until the next series. A confirmation takes the place of one probe, except for the slow probes of the
    /// first candidate, which decide when the vip is announced.
    fn pause(&self, had_confirmation: bool, now: AwakeTime) -> Duration {
        if now < self.urgent_until {
            CONFLICT_PROBE_INTERVAL * u32::from(had_confirmation)
        } else if had_confirmation && !self.is_first_candidate {
            2 * SLOW_PROBE_INTERVAL
        } else {
            SLOW_PROBE_INTERVAL
        }
    }
}
