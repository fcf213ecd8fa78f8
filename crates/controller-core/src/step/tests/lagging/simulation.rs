//! The API server, the watch, the controller and the user in one value.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{
    ConditionStatus, Eip, EipName, EipPatch, OptIn, Pool, ResourceVersion, Service, ServiceId, ServicePatch, Snapshot,
    Timestamp, WallTime, WriteOutcome,
};

use super::{Fate, Op, Rules};
use crate::testing::*;
use crate::{Action, ActionId, Limits, Memory, Planned, step};
use ironlb_model::ADDRESS_ASSIGNED;

const TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Debug, Clone)]
enum Change {
    Service(ServiceId, Option<Arc<Service>>),
    Eip(EipName, Option<Arc<Eip>>),
}

/// The whole simulation.
pub(super) struct Simulation {
    rules: Rules,
    now: Timestamp,
    version: u64,
    pub(super) services: BTreeMap<ServiceId, Arc<Service>>,
    eips: BTreeMap<EipName, Arc<Eip>>,
    log: Vec<Change>,
    view: Snapshot,
    seen: usize,
    memory: Memory,
    outbox: VecDeque<Planned>,
    answers: VecDeque<(ActionId, WriteOutcome)>,
    given_up: Vec<(Timestamp, Action)>,
    /// How often each address was allocated to each Service, and how many Events reported that.
    given: BTreeMap<(ServiceId, IpAddr), usize>,
    reported: BTreeMap<(ServiceId, IpAddr), usize>,
    /// The addresses that each Service has ever requested. The controller may act on a request that the user removed a
    /// moment ago.
    ever_requested: BTreeSet<(ServiceId, IpAddr)>,
    /// The addresses of Services whose status was lost. An entry ends when another event may keep the Service from
    /// getting them back.
    lost: BTreeMap<ServiceId, Vec<IpAddr>>,
    /// The Services that have ever lost their status.
    statusless: BTreeSet<ServiceId>,
}

pub(super) fn id(index: u8) -> ServiceId {
    ServiceId::new("n", &format!("s{index}"))
}

fn address(n: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, n])
}

fn pool() -> Eip {
    eip("a", "10.0.0.1-10.0.0.3").default_eip()
}

impl Simulation {
    pub(super) fn new(rules: Rules) -> Self {
        let mut simulation = Self {
            rules,
            now: seconds(1000),
            version: 1,
            services: BTreeMap::new(),
            eips: BTreeMap::new(),
            log: Vec::new(),
            view: snapshot(&[], &[]),
            seen: 0,
            memory: Memory::new(Limits { request_timeout: TIMEOUT, conflict_counts: TIMEOUT }),
            outbox: VecDeque::new(),
            answers: VecDeque::new(),
            given_up: Vec::new(),
            given: BTreeMap::new(),
            reported: BTreeMap::new(),
            ever_requested: BTreeSet::new(),
            lost: BTreeMap::new(),
            statusless: BTreeSet::new(),
        };
        simulation.store_eip(pool());
        simulation.deliver(usize::MAX);
        simulation
    }

    // --- the server ---

    pub(super) fn store(&mut self, mut service: Service) -> ResourceVersion {
        self.ever_requested.extend(service.requested.iter().map(|requested| (service.id.clone(), *requested)));
        self.version += 1;
        service.version = ResourceVersion(self.version);
        let service = Arc::new(service);
        self.services.insert(service.id.clone(), Arc::clone(&service));
        self.log.push(Change::Service(service.id.clone(), Some(service)));
        ResourceVersion(self.version)
    }

    fn store_eip(&mut self, mut eip: Eip) -> ResourceVersion {
        self.version += 1;
        eip.version = ResourceVersion(self.version);
        let eip = Arc::new(eip);
        self.eips.insert(eip.name.clone(), Arc::clone(&eip));
        self.log.push(Change::Eip(eip.name.clone(), Some(eip)));
        ResourceVersion(self.version)
    }

    fn remove(&mut self, id: &ServiceId) {
        self.version += 1;
        if self.services.remove(id).is_some() {
            self.log.push(Change::Service(id.clone(), None));
        }
    }

    /// Carries out a request. The error is a broken invariant.
    fn carry_out(&mut self, action: &Action) -> Result<WriteOutcome, String> {
        match action {
            Action::PatchService(patch) => self.patch_service(patch),
            Action::PatchEip(patch) => Ok(self.patch_eip(patch)),
            Action::RemoveFinalizer { .. } | Action::PatchObject(_) | Action::DeleteSpeaker(_) => {
                Err(format!("unexpected action: {action:?}"))
            }
            Action::Emit(event) => {
                if let Some(text) = event.message.strip_prefix("assigned address ") {
                    let ironlb_model::ObjectRef::Service(id) = &event.object else { return Err(format!("{event:?}")) };
                    let key = (id.clone(), ip(text));
                    *self.reported.entry(key.clone()).or_default() += 1;
                    if self.reported.get(&key) > self.given.get(&key) {
                        return Err(format!("more Events than writes: {event:?}"));
                    }
                }
                Ok(WriteOutcome::Unchanged { version: ResourceVersion(0) })
            }
        }
    }

    fn patch_service(&mut self, patch: &ServicePatch) -> Result<WriteOutcome, String> {
        let Some(before) = self.services.get(&patch.id).cloned() else { return Ok(WriteOutcome::Gone) };
        if before.version != patch.version {
            return Ok(WriteOutcome::Conflict);
        }
        let after = patched(&before, patch, WallTime(i64::try_from(self.now.as_nanos() / 1_000_000_000).unwrap()));
        if after == *before {
            return Ok(WriteOutcome::Unchanged { version: before.version });
        }
        for new in after.addresses().filter(|a| before.addresses().all(|held| held != *a)) {
            *self.given.entry((after.id.clone(), new)).or_default() += 1;
            for other in self.services.values().filter(|o| o.id != after.id && o.addresses().any(|held| held == new)) {
                let ever_requested =
                    [&after.id, &other.id].into_iter().all(|id| self.ever_requested.contains(&(id.clone(), new)));
                if !ever_requested || !after.ports.is_disjoint(&other.ports) {
                    return Err(format!("{new} is given to {} and held by {}", after.id, other.id));
                }
            }
        }
        for lost in before.addresses().filter(|a| after.addresses().all(|held| held != *a)) {
            let left = before.opt_in != OptIn::OpenElb || before.deleting;
            let moved = before
                .requested
                .iter()
                .any(|requested| *requested != lost && after.addresses().any(|held| held == *requested));
            if !left && !moved {
                return Err(format!("{} lost {lost} without a change by the user", before.id));
            }
        }
        let is_gone = after.deleting && !after.has_openelb_finalizer;
        let version = self.store(after);
        if is_gone {
            self.remove(&patch.id);
        }
        Ok(WriteOutcome::Written { version })
    }

    fn patch_eip(&mut self, patch: &EipPatch) -> WriteOutcome {
        let Some(before) = self.eips.get(&patch.eip).cloned() else { return WriteOutcome::Gone };
        if before.version != patch.version {
            return WriteOutcome::Conflict;
        }
        let after = patched_eip(&before, patch);
        if after == *before {
            return WriteOutcome::Unchanged { version: before.version };
        }
        WriteOutcome::Written { version: self.store_eip(after) }
    }

    // --- the watch ---

    fn deliver(&mut self, count: usize) {
        for change in self.log.iter().skip(self.seen).take(count) {
            self.seen += 1;
            match change.clone() {
                Change::Service(id, Some(service)) => {
                    self.view.services.insert(id, service);
                }
                Change::Service(id, None) => {
                    self.view.services.remove(&id);
                }
                Change::Eip(name, Some(eip)) => {
                    self.view.eips.insert(name, eip);
                }
                Change::Eip(name, None) => {
                    self.view.eips.remove(&name);
                }
            }
        }
    }

    fn relist(&mut self) {
        self.deliver(usize::MAX);
        self.memory.on_relisted(self.now);
    }

    // --- the controller ---

    fn step(&mut self) -> Option<Timestamp> {
        if self.rules == Rules::Forgetful {
            self.memory = Memory::new(Limits { request_timeout: TIMEOUT, conflict_counts: TIMEOUT });
        }
        let view = self.view_for_the_rules();
        let step = step(&view, &mut self.memory, self.now);
        self.outbox.extend(step.actions);
        [step.next_wake, step.relist_after].into_iter().flatten().min()
    }

    /// The view of a controller with broken rules that ignore a part of it.
    fn view_for_the_rules(&self) -> Snapshot {
        let mut view = self.view.clone();
        for service in view.services.values_mut().map(Arc::make_mut) {
            match self.rules {
                Rules::NothingRemembered if service.ingress.is_empty() => service.past.record.addresses.clear(),
                Rules::OnlyWithAnEip if service.opt_in == OptIn::OpenElb && view.eips.is_empty() => {
                    service.opt_in = OptIn::Other
                }
                _ => {}
            }
        }
        view
    }

    fn send(&mut self, fate: Fate) -> Result<(), String> {
        let Some(Planned { id, action }) = self.outbox.pop_front() else { return Ok(()) };
        let unknown = match self.rules {
            Rules::NoAnswerIsNo => refused("no answer"),
            Rules::Real
            | Rules::Forgetful
            | Rules::WithoutListing
            | Rules::NothingRemembered
            | Rules::OnlyWithAnEip => no_answer(),
        };
        let outcome = match fate {
            Fate::Answered => self.carry_out(&action)?,
            Fate::AnsweredLate => {
                let outcome = self.carry_out(&action)?;
                self.answers.push_back((id, outcome));
                return Ok(());
            }
            Fate::Refused => refused("a policy says no"),
            Fate::AnswerLost => {
                self.carry_out(&action)?;
                unknown
            }
            Fate::GivenUp => {
                if !matches!(action, Action::Emit(_)) {
                    self.given_up.push((self.now + TIMEOUT, action));
                }
                unknown
            }
        };
        self.memory.on_written(self.now, id, outcome);
        Ok(())
    }

    fn answer(&mut self) {
        if let Some((id, outcome)) = self.answers.pop_front() {
            self.memory.on_written(self.now, id, outcome);
        }
    }

    fn arrive_late(&mut self) -> Result<(), String> {
        if self.given_up.is_empty() {
            return Ok(());
        }
        let (_, action) = self.given_up.remove(0);
        self.carry_out(&action).map(|_| ())
    }

    fn wait(&mut self, time: Duration) {
        self.now = self.now + time;
        let now = self.now;
        self.given_up.retain(|(deadline, _)| *deadline > now);
    }

    fn take_over(&mut self) {
        self.outbox.clear();
        self.answers.clear();
        if self.rules != Rules::WithoutListing {
            self.wait(TIMEOUT);
            self.deliver(usize::MAX);
        }
        self.memory = Memory::new(Limits { request_timeout: TIMEOUT, conflict_counts: TIMEOUT });
    }

    // --- the user ---

    fn change(&mut self, index: u8, change: impl FnOnce(&mut Service)) {
        if let Some(before) = self.services.get(&id(index)) {
            let mut after = (**before).clone();
            change(&mut after);
            if after != **before {
                self.store(after);
            }
        }
    }

    /// Removes entries of `lost` if this event may keep a Service from getting its address back.
    fn update_lost(&mut self, op: &Op) {
        match op {
            Op::Create { index, .. } if self.services.contains_key(&id(*index)) => {}
            Op::Create { requested, .. } | Op::Request { requested: requested @ Some(_), .. } => {
                // Another Service may request the address, and a request comes before a lost address.
                let requested = requested.map(address);
                self.lost.retain(|_, held| held.iter().all(|held| Some(*held) != requested));
            }
            Op::Eip { .. } | Op::EipGone { .. } | Op::BetterEip { .. } => self.lost.clear(),
            _ => {}
        }
        if let Op::Delete { index } | Op::Request { index, .. } | Op::OptIn { index, .. } = op {
            self.lost.remove(&id(*index));
        }
    }

    pub(super) fn perform(&mut self, op: &Op) -> Result<(), String> {
        self.update_lost(op);
        match op {
            Op::Create { index, requested, port } if !self.services.contains_key(&id(*index)) => {
                let created = WallTime(i64::try_from(self.version).unwrap() / 3);
                self.store(service(&id(*index).to_string()).ports(&[*port]).with(|s| {
                    s.requested.extend(requested.map(address));
                    s.created = created;
                    // Some Services have OpenELB's finalizer, so that their deletion needs a patch of the controller.
                    s.has_openelb_finalizer = *index == 0;
                }));
            }
            Op::Arrive { index } if self.log.len() == 1 => {
                self.store(service(&id(*index).to_string()).holds(&["10.0.0.1", "10.0.0.2"]));
                // The first write takes the addresses over. Until then, they belong to the other load balancer.
                self.settle()?;
            }
            Op::Create { .. } | Op::Arrive { .. } => {}
            Op::Delete { index } => {
                if self.services.get(&id(*index)).is_some_and(|s| s.has_openelb_finalizer) {
                    self.change(*index, |s| s.deleting = true);
                } else {
                    self.remove(&id(*index));
                }
            }
            Op::Request { index, requested } => {
                self.change(*index, |s| s.requested = requested.map(address).into_iter().collect())
            }
            Op::OptIn { index, is_in } => {
                self.change(*index, |s| s.opt_in = if *is_in { OptIn::OpenElb } else { OptIn::Absent });
            }
            Op::LoseStatus { index } => {
                self.statusless.insert(id(*index));
                self.lose_status(&id(*index));
            }
            Op::LoseEipStatus => {
                if let Some(eip) = self.eips.get(&EipName::from("a")) {
                    let status = ironlb_model::EipStatus::default();
                    self.store_eip(Eip { status, ..(**eip).clone() });
                }
            }
            Op::RemoveMarks { index } => {
                self.change(*index, |s| (s.eip_label, s.has_openelb_finalizer) = (None, false))
            }
            Op::BetterEip { is_there } => {
                self.have_eip(eip("better", "10.0.0.1-10.0.0.2").default_eip().with(|e| e.priority = -5), *is_there);
            }
            Op::EipGone { is_gone } => self.have_eip(pool(), !is_gone),
            Op::Eip { disabled, shrunk } => {
                let Some(eip) = self.eips.get(&EipName::from("a")) else { return Ok(()) };
                let mut eip = (**eip).clone();
                eip.disabled = *disabled;
                eip.span = if *shrunk { Pool::new(&ranges("10.0.0.1"), &[]) } else { pool().span };
                eip.pool = eip.span.clone();
                self.store_eip(eip);
            }
            Op::Deliver { count } => self.deliver(usize::from(*count)),
            Op::Step => {
                self.step();
            }
            Op::Send { fate } => self.send(*fate)?,
            Op::Answer => self.answer(),
            Op::ArriveLate => self.arrive_late()?,
            Op::Wait { seconds } => self.wait(Duration::from_secs(u64::from(*seconds))),
            Op::Relist => self.relist(),
            Op::TakeOver => self.take_over(),
        }
        Ok(())
    }

    fn have_eip(&mut self, eip: Eip, is_there: bool) {
        match (is_there, self.eips.contains_key(&eip.name)) {
            (true, false) => {
                self.store_eip(eip);
            }
            (false, true) => {
                self.version += 1;
                self.eips.remove(&eip.name);
                self.log.push(Change::Eip(eip.name, None));
            }
            _ => {}
        }
    }

    fn lose_status(&mut self, id: &ServiceId) {
        let Some(before) = self.services.get(id).cloned() else { return };
        let held: Vec<IpAddr> = before.addresses().collect();
        let mut after = (*before).clone();
        (after.ingress, after.past.trusted) = Default::default();
        if after == *before {
            return;
        }
        // A Service certainly gets its address back only if an enabled Eip has the address, no other Service has or
        // requests it, and the annotation records it.
        let others = || self.services.values().filter(|o| o.id != *id);
        let is_clear = |a: &IpAddr| {
            self.eips.values().any(|e| e.spans(*a) && !e.disabled)
                && self.eips.values().all(|e| !e.disabled)
                && others().all(|o| {
                    !o.requested.contains(a)
                        && !o.past.record.allocated().any(|recorded| recorded == *a)
                        && o.addresses().all(|held| held != *a)
                })
        };
        let requests_another = before.requested.iter().any(|requested| !held.contains(requested));
        if before.opt_in == OptIn::OpenElb
            && !held.is_empty()
            && !before.deleting
            && !requests_another
            && before.past.record.allocated().eq(held.iter().copied())
            && held.iter().all(is_clear)
        {
            self.lost.insert(id.clone(), held);
        }
        self.store(after);
    }

    /// Lets all requests succeed until no write is left, and then checks every status.
    pub(super) fn settle(&mut self) -> Result<(), String> {
        let mut quiet = 0;
        for _ in 0..200 {
            while !self.answers.is_empty() {
                self.answer();
            }
            self.deliver(usize::MAX);
            let wake = self.step();
            // The Event on a Service that has opted out is repeated for ever, after a longer time than any write waits.
            let wake = wake.filter(|at| at.since(self.now) <= Duration::from_mins(10));
            if self.outbox.is_empty() && wake.is_none() && self.given_up.is_empty() {
                quiet += 1;
                if quiet == 2 {
                    return self.check_statuses();
                }
            } else {
                quiet = 0;
            }
            while !self.outbox.is_empty() {
                self.send(Fate::Answered)?;
            }
            let until = wake.map_or(Duration::from_secs(1), |at| at.since(self.now)).max(Duration::from_millis(1));
            self.wait(until);
            self.relist();
        }
        Err("the writes never end".to_owned())
    }

    fn check_statuses(&self) -> Result<(), String> {
        for (id, held) in &self.lost {
            let now: Vec<IpAddr> = self.services.get(id).map_or_default(|s| s.addresses().collect());
            if BTreeSet::from_iter(&now) != BTreeSet::from_iter(held) {
                return Err(format!("{held:?} did not come back to {id}, which has {now:?}"));
            }
        }
        let mut held: BTreeMap<IpAddr, BTreeSet<ServiceId>> = BTreeMap::new();
        for service in self.services.values() {
            let is_ours = service.opt_in == OptIn::OpenElb && !service.deleting;
            let status = service.shown_condition(ADDRESS_ASSIGNED).map(|c| c.status);
            let want = if !is_ours {
                None
            } else if service.ingress.is_empty() {
                Some(ConditionStatus::False)
            } else {
                Some(ConditionStatus::True)
            };
            if status != want || (!is_ours && !service.ingress.is_empty()) {
                return Err(format!("in the end {service:?}"));
            }
            let vips: Vec<IpAddr> = service.addresses().collect();
            // Addresses that a disabled or shrunk Eip cannot allocate now stay recorded for later. So do those of a
            // Service that has lost its status, because nothing shows then whether its owner or the settings have
            // deselected it.
            let may_stay = vips.is_empty() && (is_ours || self.statusless.contains(&service.id));
            // One of several addresses stays recorded while the Service shows why it waits for that address.
            let waits = service.shown_condition(ADDRESS_ASSIGNED).is_some_and(|shown| shown.reason != "Assigned");
            let recorded = service.past.record.allocated().take(if waits { vips.len() } else { usize::MAX });
            if !may_stay && !recorded.eq(vips.iter().copied()) {
                return Err(format!("{} holds {vips:?} and remembers {:?}", service.id, service.past.record.addresses));
            }
            for address in vips {
                held.entry(address).or_default().insert(service.id.clone());
            }
        }
        // With several Eips, the order of events decides which Eip shows an address.
        let Some(eip) = self.eips.get(&EipName::from("a")).filter(|_| self.eips.len() == 1) else { return Ok(()) };
        // An address outside a shrunk Eip stays in the status only while the status lists it. A lost status may have
        // ended that.
        for (address, holders) in held.iter().filter(|(address, _)| eip.spans(**address)) {
            if eip.status.used.get(address).is_none_or(|shown| !shown.iter().eq(holders)) {
                return Err(format!("{held:?} is shown as {:?}", eip.status.used));
            }
        }
        Ok(())
    }
}
