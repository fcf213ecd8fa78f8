//! The API server, the watch, the leader and the user in one value.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_controller_core::{Action, ActionId, Memory, WriteState, step};
use ironlb_model::{
    Eip, ResourceVersion, Service, ServiceId, ServicePatch, Snapshot, Timestamp, WallTime, WriteOutcome,
};
use ironlb_testkit::{EipWith, ServiceWith, eip, patched, ready, service};

/// The limits of a search, and the fault in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limits {
    /// How often the user creates or deletes a Service.
    pub(super) edits: u8,
    /// The number of terms.
    pub(super) terms: u8,
    pub(super) fault: Fault,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// A leader may be stopped between the check of its term and the sending of one write, and may send the write at
    /// any later time.
    FrozenBeforeSending,
    /// A new leader begins while the server can still carry out writes of the earlier leader.
    NoWait,
    /// A new leader continues with the view that it had as a standby.
    NoList,
    /// An earlier leader does not check its term and sends its writes. No wait ends them.
    Unchecked,
}

mod digest;

/// The user's Services. All exist at the beginning.
const NAMES: [&str; 2] = ["a", "b"];

/// The time between two steps of the search. All time limits in [`Memory`] are shorter, so they have passed at the next
/// step.
const TIME_BETWEEN_STEPS: Duration = Duration::from_secs(3600);

/// A patch that `step` returned.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Request {
    id: ActionId,
    patch: ServicePatch,
    /// When the request was made. Its conditions have this time.
    made: WallTime,
    /// The server's answer, if the request has reached the server.
    outcome: Option<WriteOutcome>,
}

/// A patch that its sender gave up.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LateWrite {
    patch: ServicePatch,
    made: WallTime,
    /// True if the server can carry out the patch even after a new leader has waited: the sender is frozen, or does not
    /// check its term.
    outlives_wait: bool,
}

#[derive(Debug, Clone)]
struct Leader {
    view: BTreeMap<ServiceId, Arc<Service>>,
    /// The changes that the watch has not shown yet.
    unseen: Vec<(ServiceId, Option<Arc<Service>>)>,
    memory: Memory,
    requests: Vec<Request>,
    /// The requests that this leader gave up.
    late_writes: Vec<LateWrite>,
    may_freeze: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Cluster {
    limits: Limits,
    eip: Arc<Eip>,
    clock: u32,
    version: u64,
    services: BTreeMap<ServiceId, Arc<Service>>,
    leader: Option<Leader>,
    /// The view of a standby, for a leader that continues with that view.
    standby: BTreeMap<ServiceId, Arc<Service>>,
    /// The given-up requests of leaders whose term is over.
    late_writes: Vec<LateWrite>,
}

type Next = (String, Result<Cluster, String>);

impl Cluster {
    pub(super) fn new(limits: Limits) -> Self {
        let mut cluster = Self {
            limits,
            eip: Arc::new(eip("pool", "192.0.2.1").default_eip().with(|e| e.status.conditions = vec![ready()])),
            clock: 1,
            version: 1,
            services: BTreeMap::new(),
            leader: None,
            standby: BTreeMap::new(),
            late_writes: Vec::new(),
        };
        NAMES.into_iter().for_each(|name| cluster.create(name));
        cluster.standby = cluster.services.clone();
        cluster
    }

    /// Every possible next state, or the fault in it.
    pub(super) fn nexts(&self) -> Vec<Next> {
        let mut nexts: Vec<Next> = Vec::new();
        let mut add = |what: String, change: &dyn Fn(&mut Self) -> Result<bool, String>| {
            let mut next = self.clone();
            next.clock += 1;
            match change(&mut next) {
                Ok(true) => nexts.push((what, Ok(next))),
                Ok(false) => {}
                Err(fault) => nexts.push((what, Err(fault))),
            }
        };
        for name in NAMES {
            add(format!("the user creates or deletes {name}"), &|cluster| Ok(cluster.edit(name)));
        }
        for (which, write) in self.late_writes.iter().enumerate() {
            add(format!("the server carries out a given-up write: {:?}", write.patch.id), &|cluster| {
                let late_write = cluster.late_writes.remove(which);
                cluster.carry_out(&late_write.patch, late_write.made).map(|_| true)
            });
        }
        let Some(leader) = &self.leader else {
            add("a term begins".to_owned(), &|cluster| Ok(cluster.begin(false)));
            return nexts;
        };
        add("the leader decides".to_owned(), &|cluster| Ok(cluster.decide()));
        add("the watch shows a change".to_owned(), &|cluster| Ok(cluster.show()));
        add("the leader lists again".to_owned(), &|cluster| Ok(cluster.list()));
        add("the term expires".to_owned(), &|cluster| Ok(cluster.end()));
        add("the leader releases its Lease, and another term begins".to_owned(), &|cluster| Ok(cluster.hand_over()));
        for (which, request) in leader.requests.iter().enumerate() {
            let id = &request.patch.id;
            add(format!("the write of {id} reaches the server"), &|cluster| cluster.reach(which));
            add(format!("the answer on {id} arrives"), &|cluster| Ok(cluster.answer(which)));
            add(format!("the leader gives up on {id}"), &|cluster| Ok(cluster.give_up(which)));
            add(format!("the leader is frozen before it sends {id}"), &|cluster| Ok(cluster.freeze(which)));
        }
        for which in 0..leader.late_writes.len() {
            add(format!("the leader's own late write: {:?}", leader.late_writes[which].patch.id), &|cluster| {
                let Some(leader) = &mut cluster.leader else { return Ok(false) };
                let late_write = leader.late_writes.remove(which);
                cluster.carry_out(&late_write.patch, late_write.made).map(|_| true)
            });
        }
        nexts
    }

    // --- the user ---

    fn create(&mut self, name: &str) {
        // `step` serves a Service that requests the address first, even if the other one is older. Then `step` does not
        // write the other one. So its version stays the same, and a frozen write to the other one can succeed.
        let requests = self.limits.fault == Fault::FrozenBeforeSending && name == NAMES[0];
        let service = service(&format!("n/{name}")).created(i64::from(self.clock));
        self.store(if requests { service.requested(&["192.0.2.1"]) } else { service });
    }

    fn edit(&mut self, name: &str) -> bool {
        let is_unchanged = self.limits.fault == Fault::FrozenBeforeSending && name != NAMES[0];
        if self.limits.edits == 0 || is_unchanged {
            return false;
        }
        self.limits.edits -= 1;
        let id = ServiceId::new("n", name);
        if self.services.remove(&id).is_some() {
            self.version += 1;
            self.notify(&id, None);
        } else {
            self.create(name);
        }
        true
    }

    // --- the server ---

    fn store(&mut self, mut service: Service) -> ResourceVersion {
        self.version += 1;
        service.version = ResourceVersion(self.version);
        let (id, service) = (service.id.clone(), Arc::new(service));
        self.services.insert(id.clone(), Arc::clone(&service));
        self.notify(&id, Some(service));
        ResourceVersion(self.version)
    }

    fn notify(&mut self, id: &ServiceId, now: Option<Arc<Service>>) {
        if let Some(leader) = &mut self.leader {
            leader.unseen.push((id.clone(), now));
        }
    }

    /// The error is a broken guarantee.
    fn carry_out(&mut self, patch: &ServicePatch, made: WallTime) -> Result<WriteOutcome, String> {
        let Some(before) = self.services.get(&patch.id).cloned() else { return Ok(WriteOutcome::Gone) };
        if before.version != patch.version {
            return Ok(WriteOutcome::Conflict);
        }
        let after = patched(&before, patch, made);
        if after == *before {
            return Ok(WriteOutcome::Unchanged { version: before.version });
        }
        // Another Service may get the address of a late write before the new leader sees that write. The leader takes
        // the address back.
        let is_excused = self.limits.fault == Fault::FrozenBeforeSending;
        let other = |address: IpAddr| {
            self.services.values().find(|o| o.id != before.id && o.addresses().any(|held| held == address))
        };
        for new in after.addresses().filter(|a| before.addresses().all(|held| held != *a)) {
            if let Some(holder) = other(new).filter(|_| !is_excused) {
                return Err(format!("{new} is given to {} and held by {}", after.id, holder.id));
            }
        }
        for lost in before.addresses().filter(|a| after.addresses().all(|held| held != *a)) {
            if other(lost).is_none() {
                return Err(format!("{} lost {lost}", before.id));
            }
        }
        Ok(WriteOutcome::Written { version: self.store(after) })
    }

    /// True if two Services show one address.
    pub(super) fn has_double(&self) -> bool {
        let mut held = BTreeSet::new();
        !self.services.values().flat_map(|service| service.addresses()).all(|address| held.insert(address))
    }

    // --- the leader ---

    fn begin(&mut self, was_free: bool) -> bool {
        if self.limits.terms == 0 {
            return false;
        }
        self.limits.terms -= 1;
        if !was_free && self.limits.fault != Fault::NoWait {
            self.late_writes.retain(|late_write| late_write.outlives_wait);
        }
        let view = if self.limits.fault == Fault::NoList { self.standby.clone() } else { self.services.clone() };
        // The watch shows later what the standby has not seen yet.
        let mut unseen = Vec::new();
        for id in self.services.keys().chain(view.keys()).collect::<BTreeSet<_>>() {
            if self.services.get(id) != view.get(id) {
                unseen.push((id.clone(), self.services.get(id).cloned()));
            }
        }
        self.standby = self.services.clone();
        let may_freeze = self.limits.fault == Fault::FrozenBeforeSending;
        let memory = Memory::new(ironlb_controller_core::Limits {
            request_timeout: Duration::from_secs(4),
            conflict_counts: Duration::from_mins(5),
        });
        self.leader = Some(Leader { view, unseen, memory, requests: Vec::new(), late_writes: Vec::new(), may_freeze });
        true
    }

    fn decide(&mut self) -> bool {
        let Some(leader) = &mut self.leader else { return false };
        let now = Timestamp::ZERO + TIME_BETWEEN_STEPS * self.clock;
        let mut snapshot = Snapshot { services: leader.view.clone().into(), ..Snapshot::default() };
        snapshot.eips.insert(self.eip.name.clone(), Arc::clone(&self.eip));
        let mut has_decided = false;
        for planned in step(&snapshot, &mut leader.memory, now).actions {
            match planned.action {
                Action::PatchService(patch) => {
                    has_decided = true;
                    let made = WallTime(i64::from(self.clock));
                    leader.requests.push(Request { id: planned.id, patch, made, outcome: None });
                }
                // This test ignores Events. The Eip's status is no input after ironlb has written to it.
                _ => {
                    leader.memory.on_written(now, planned.id, not_sent());
                }
            }
        }
        has_decided
    }

    fn show(&mut self) -> bool {
        let Some(leader) = &mut self.leader else { return false };
        if leader.unseen.is_empty() {
            return false;
        }
        match leader.unseen.remove(0) {
            (id, Some(service)) => leader.view.insert(id, service),
            (id, None) => leader.view.remove(&id),
        };
        true
    }

    /// A list that begins one request time-out after the last given-up request.
    fn list(&mut self) -> bool {
        let Some(leader) = &mut self.leader else { return false };
        let is_wanted =
            leader.memory.in_flight().services().any(|(_, w)| matches!(w.state, WriteState::Unknown { .. }));
        if !is_wanted {
            return false;
        }
        leader.late_writes.clear();
        leader.unseen.clear();
        leader.view = self.services.clone();
        leader.memory.on_relisted(Timestamp::ZERO + TIME_BETWEEN_STEPS * self.clock);
        true
    }

    fn reach(&mut self, which: usize) -> Result<bool, String> {
        let Some(leader) = &self.leader else { return Ok(false) };
        let Request { patch, made, outcome, .. } = leader.requests[which].clone();
        if outcome.is_some() {
            return Ok(false);
        }
        let outcome = self.carry_out(&patch, made)?;
        if let Some(leader) = &mut self.leader {
            leader.requests[which].outcome = Some(outcome);
        }
        Ok(true)
    }

    fn answer(&mut self, which: usize) -> bool {
        let Some(leader) = &mut self.leader else { return false };
        if leader.requests[which].outcome.is_none() {
            return false;
        }
        let Request { id, outcome, .. } = leader.requests.remove(which);
        let now = Timestamp::ZERO + TIME_BETWEEN_STEPS * self.clock;
        leader.memory.on_written(now, id, outcome.unwrap_or(not_sent()));
        true
    }

    fn give_up(&mut self, which: usize) -> bool {
        if self.limits.fault == Fault::FrozenBeforeSending {
            // One fault at a time, because there would be too many states.
            return false;
        }
        let Some(leader) = &mut self.leader else { return false };
        let Request { id, patch, made, outcome } = leader.requests.remove(which);
        if outcome.is_none() {
            leader.late_writes.push(LateWrite { patch, made, outlives_wait: false });
        }
        leader.memory.on_written(
            Timestamp::ZERO + TIME_BETWEEN_STEPS * self.clock,
            id,
            WriteOutcome::Unknown { message: String::new() },
        );
        true
    }

    /// The process is stopped after it decided this write, and before it sends the write. Its term ends meanwhile. Its
    /// other requests may still succeed.
    fn freeze(&mut self, which: usize) -> bool {
        let Some(leader) = &mut self.leader else { return false };
        if !leader.may_freeze || leader.requests[which].outcome.is_some() {
            return false;
        }
        let Request { patch, made, .. } = leader.requests.remove(which);
        self.end();
        self.late_writes.push(LateWrite { patch, made, outlives_wait: true });
        true
    }

    fn end(&mut self) -> bool {
        let Some(leader) = self.leader.take() else { return false };
        let outlives_wait = self.limits.fault == Fault::Unchecked;
        for Request { patch, made, outcome, .. } in leader.requests {
            if outcome.is_none() {
                self.late_writes.push(LateWrite { patch, made, outlives_wait });
            }
        }
        self.late_writes.extend(leader.late_writes);
        true
    }

    fn hand_over(&mut self) -> bool {
        match &self.leader {
            Some(leader) if leader.requests.is_empty() && leader.late_writes.is_empty() => {
                self.leader = None;
                self.begin(true)
            }
            _ => false,
        }
    }

    // --- the search ---

    /// Lets a leader with a working connection act until no write is left. Then no two Services show one address.
    pub(super) fn settle(mut self) -> Result<(), String> {
        self.late_writes.clear();
        if self.leader.is_none() {
            self.limits.terms = 1;
            self.begin(false);
        }
        for _ in 0..20 {
            self.clock += 1;
            while self.leader.as_ref().is_some_and(|leader| !leader.requests.is_empty()) {
                self.reach(0)?;
                self.answer(0);
            }
            while self.show() {}
            self.list();
            self.decide();
        }
        if self.has_double() { Err(format!("two keep an address: {:#?}", self.services)) } else { Ok(()) }
    }
}

fn not_sent() -> WriteOutcome {
    WriteOutcome::Unreachable { message: String::new() }
}
