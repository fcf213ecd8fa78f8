//! The order of pools holds through each edit. A user renames, replaces, disables and restores Eips and changes labels,
//! while Services are created and restored, and while unrelated problems come and go.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_ipam::wanted_families;
use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, ROUTE_RESTRICTIONS};
use ironlb_model::{Eip, FamilyPolicy, IpFamily, Namespace, Service, Snapshot, Timestamp};
use ironlb_testkit::pools::{any_cluster, any_eip, any_service, first_step, has_selectors};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::Config;

use crate::testing::*;
use crate::{Memory, step};

/// The times of docs/eip.md, in milliseconds.
const QUIET: u64 = 2_000;
const LONGEST_WAIT: u64 = 10_000;

/// The number of an Eip decides its addresses, and that of a Service its name.
#[derive(Debug, Clone)]
enum Op {
    DeleteEip(usize),
    /// Creates the Eip as it was last, perhaps with another name. An existing one is replaced.
    RestoreEip(usize, &'static str),
    WriteEip(usize, Box<Eip>),
    ToggleDisabled(usize),
    ToggleDefault(usize),
    ToggleNamespaceLabel,
    CreateService(Box<Service>),
    /// Creates the Service again from a backup, which has no status.
    RestoreService(usize),
    ToggleServiceLabel(usize),
    /// Switches between `PreferDualStack` and `RequireDualStack`, with which a missing family changes the reason.
    ToggleRequiredFamilies(usize),
    /// A problem that takes precedence over all notes.
    ToggleOpenElb,
    Sleep(u64),
}

fn any_op() -> impl Strategy<Value = Op> {
    let (eip, service) = (|| 0_usize..4, || 0_usize..16);
    prop_oneof![
        2 => eip().prop_map(Op::DeleteEip),
        2 => (eip(), select(vec!["", "-renamed"])).prop_map(|(eip, suffix)| Op::RestoreEip(eip, suffix)),
        1 => eip().prop_flat_map(|eip| any_eip(eip).prop_map(move |spec| Op::WriteEip(eip, spec.into()))),
        1 => eip().prop_map(Op::ToggleDisabled),
        1 => eip().prop_map(Op::ToggleDefault),
        1 => Just(Op::ToggleNamespaceLabel),
        2 => (8_u16..12).prop_flat_map(any_service).prop_map(|new| Op::CreateService(new.into())),
        2 => service().prop_map(Op::RestoreService),
        1 => service().prop_map(Op::ToggleServiceLabel),
        1 => service().prop_map(Op::ToggleRequiredFamilies),
        1 => Just(Op::ToggleOpenElb),
        5 => select(vec![1, QUIET - 1, QUIET]).prop_map(Op::Sleep),
    ]
}

/// OpenELB 0.5 gave it the address in `spec.loadBalancerIP`, although an annotation requests a free one.
fn of_older_rule() -> Service {
    service("old/s").dual(FamilyPolicy::PreferDualStack).holds(&["10.8.0.1"]).requested(&["10.8.0.2"]).with(|s| {
        s.overruled_request = Some(ip("10.8.0.1"));
        s.has_openelb_finalizer = true;
    })
}

struct History {
    cluster: Snapshot,
    memory: Memory,
    /// The last version of each Eip, also of a deleted one.
    backups: Vec<Eip>,
    now: u64,
    /// The first and the last change of an Eip since automatic assignment was last allowed.
    changes: Option<(u64, u64)>,
}

impl History {
    fn new(mut cluster: Snapshot) -> Self {
        let backups = cluster.eips.values().map(|eip| Eip::clone(eip)).collect();
        let old = snapshot(&[eip("old", "10.8.0.1-10.8.0.2").with(|e| e.auto_assign = false)], &[of_older_rule()]);
        cluster.eips.extend(old.eips);
        cluster.services.insert(of_older_rule().id, of_older_rule().into());
        for name in ["red", "plain", "old"] {
            cluster.namespaces.insert(name.into(), Namespace { name: name.into(), labels: Default::default() }.into());
        }
        Self { cluster, memory: memory(), backups, now: 0, changes: None }
    }

    fn note_change(&mut self) {
        self.changes = Some((self.changes.map_or(self.now, |(first, _)| first), self.now));
    }

    fn edit_eip(&mut self, number: usize, change: impl FnOnce(&mut Eip)) {
        let Some(eip) = self.cluster.eips.get_mut(&self.backups[number].name).map(Arc::make_mut) else { return };
        change(eip);
        eip.version.0 += 1;
        self.backups[number] = eip.clone();
        self.note_change();
    }

    fn edit_service(&mut self, number: usize, change: impl FnOnce(&mut Service)) {
        let count = self.cluster.services.len();
        let service = Arc::make_mut(self.cluster.services.values_mut().nth(number % count).unwrap());
        change(service);
        service.version.0 += 1;
    }

    fn perform(&mut self, position: usize, op: &Op) {
        match op {
            Op::DeleteEip(number) => {
                if self.cluster.eips.remove(&self.backups[*number].name).is_some() {
                    self.note_change();
                }
            }
            Op::RestoreEip(number, suffix) => {
                let backup = &mut self.backups[*number];
                self.cluster.eips.remove(&backup.name);
                backup.name = format!("e{number}{suffix}").as_str().into();
                backup.uid = format!("restored-{position}");
                backup.status = Default::default();
                self.cluster.eips.insert(backup.name.clone(), backup.clone().into());
                self.note_change();
            }
            Op::WriteEip(number, spec) => self.edit_eip(*number, |eip| {
                let Eip { name, uid, version, generation, status, .. } = eip.clone();
                *eip = Eip { name, uid, version, generation: generation + 1, status, ..Eip::clone(spec) };
            }),
            Op::ToggleDisabled(number) => self.edit_eip(*number, |eip| {
                eip.disabled = !eip.disabled;
                eip.generation += 1;
            }),
            Op::ToggleDefault(number) => self.edit_eip(*number, |eip| eip.is_default = !eip.is_default),
            Op::ToggleNamespaceLabel => {
                let blue = Arc::make_mut(self.cluster.namespaces.get_mut(&"blue".into()).unwrap());
                blue.labels = [("team", if blue.labels.get("team") == Some("blue") { "none" } else { "blue" })].into();
            }
            Op::CreateService(new) if new.has_address() || self.cluster.services.contains_key(&new.id) => {}
            Op::CreateService(new) => {
                self.cluster.services.insert(new.id.clone(), Arc::new(Service::clone(new)));
            }
            Op::RestoreService(number) => self.edit_service(*number, |service| {
                service.uid = format!("restored-{position}");
                (service.ingress, service.past.trusted) = Default::default();
            }),
            Op::ToggleServiceLabel(number) => self.edit_service(*number, |service| {
                let tier = if service.labels.get("tier") == Some("edge") { "core" } else { "edge" };
                service.labels = [("tier", tier)].into();
            }),
            Op::ToggleRequiredFamilies(number) => self.edit_service(*number, |service| {
                service.family_policy = match service.family_policy {
                    FamilyPolicy::SingleStack => FamilyPolicy::SingleStack,
                    FamilyPolicy::PreferDualStack => FamilyPolicy::RequireDualStack,
                    FamilyPolicy::RequireDualStack => FamilyPolicy::PreferDualStack,
                };
            }),
            Op::ToggleOpenElb => {
                let found = &mut self.cluster.late_openelb;
                *found = if found.is_empty() { vec!["Deployment openelb-controller".to_owned()] } else { Vec::new() };
            }
            Op::Sleep(millis) => self.now += millis,
        }
    }

    fn round(&mut self) -> Result<(), String> {
        self.changes.take_if(|(first, last)| self.now >= (*last + QUIET).min(*first + LONGEST_WAIT));
        let now = Timestamp::from_millis(self.now);
        loop {
            let step = step(&self.cluster, &mut self.memory, now);
            if step.actions.is_empty() {
                check(self.changes.is_none() || step.next_wake.is_some(), || "the wait has no end".to_owned())?;
                break;
            }
            let after = carried_out(&self.cluster, &step, &mut self.memory, now);
            let before = std::mem::replace(&mut self.cluster, after);
            self.cluster.services.values().try_for_each(|service| self.check_write(&before, service))?;
        }

        for service in self.cluster.services.values().filter(|_| self.changes.is_none()) {
            for family in wanted_families(service) {
                let has_it = service.addresses().any(|address| IpFamily::of(address) == *family);
                let problem = || format!("{} waits for {family} without a reason", service.id);
                check(has_it || self.may_wait(service, *family), problem)?;
            }
        }
        Ok(())
    }

    fn check_write(&self, before: &Snapshot, service: &Service) -> Result<(), String> {
        let old = &before.services[&service.id];
        let problem = |what, address| format!("at {} ms, {} {what} {address}", self.now, service.id);
        // A backup does not show that a request is overruled, so the request then counts.
        let follows_request = service.uid.starts_with("restored")
            && service.requested.iter().any(|one| service.has_in_status(*one) && !old.has_in_status(*one));
        let was_served = old.past.trusted.was_served || old.has_openelb_finalizer;

        for address in old.addresses().filter(|address| !service.has_in_status(*address)) {
            check(follows_request || !was_served, || problem("lost", address))?;
        }
        for address in service.addresses().filter(|address| !old.has_in_status(*address)) {
            check(self.may_gain(before, service, address), || problem("got", address))?;
        }
        Ok(())
    }

    fn may_gain(&self, before: &Snapshot, service: &Service, address: IpAddr) -> bool {
        let old = &before.services[&service.id];
        let mut others =
            self.cluster.services.values().chain(before.services.values()).filter(|other| other.id != service.id);
        let is_chosen_by_user = service.wanted_eip.is_some()
            || service.requested.contains(&address)
            || old.past.record.all().any(|recorded| recorded == address)
            || (has_own_key(service) && others.any(|other| other.has_in_status(address)));
        is_chosen_by_user
            || (self.changes.is_none()
                && first_step(&self.cluster, service).1.iter().any(|eip| eip.spans(address))
                && !self.is_ruled_out(service, IpFamily::of(address)))
    }

    /// The condition must have a cause. It may name the first address only if that rules the step out.
    fn may_wait(&self, service: &Service, family: IpFamily) -> bool {
        let message = service.shown_condition(ADDRESS_ASSIGNED).map_or("", |shown| &shown.message);
        let blames_first = message.contains(&format!("no {family} address is taken automatically"));
        message.contains("; ") && (!blames_first || self.is_ruled_out(service, family))
    }

    /// True if the address of the other family keeps the Service from the Eips of its step.
    fn is_ruled_out(&self, service: &Service, family: IpFamily) -> bool {
        let (step, eips) = first_step(&self.cluster, service);
        let eip_of = |address: IpAddr| self.cluster.eips.values().find(|eip| eip.spans(address));
        let is_other = |address: &IpAddr| IpFamily::of(*address) != family;

        let is_awaited = |address: &IpAddr| {
            let is_free = self.cluster.services.values().all(|other| !other.has_in_status(*address));
            let is_unavailable = eip_of(*address).is_none_or(|eip| eip.disabled || eip.deleting || eip.withholds);
            !service.addresses().any(|held| is_other(&held)) && is_unavailable && is_free
        };
        let awaited = service.past.record.all().filter(is_awaited);
        let requested = service.requested.iter().copied();

        let mut first = service.addresses().chain(awaited).chain(requested).filter(is_other);
        step > 2
            && first.any(|address| {
                let Some(eip) = eip_of(address) else { return true };
                let is_request = service.requested.contains(&address) || has_own_key(service);
                eips.iter().all(|of_step| of_step.name != eip.name)
                    && (!is_request || (has_selectors(eip) && eip.auto_assign))
            })
    }
}

fn has_own_key(service: &Service) -> bool {
    service.sharing_key().is_some() && !service.has_foreign_key()
}

/// `before_round` can plant a fault.
fn run(cluster: Snapshot, ops: &[Op], before_round: fn(&mut History)) -> Result<(), String> {
    let mut history = History::new(cluster);
    history.round()?;
    for (position, op) in ops.iter().chain([&Op::Sleep(QUIET)]).enumerate() {
        history.perform(position, op);
        before_round(&mut history);
        history.round()?;
    }
    Ok(())
}

fn any_history() -> impl Strategy<Value = (Snapshot, Vec<Op>)> {
    (any_cluster(), prop::collection::vec(any_op(), 1..24))
}

proptest! {
    #![proptest_config(Config { cases: 1024, failure_persistence: None, ..Config::default() })]

    #[test]
    fn no_history_gives_a_service_a_forbidden_address_or_moves_one((cluster, ops) in any_history()) {
        prop_assert_eq!(run(cluster, &ops, |_| {}), Ok(()));
    }
}

#[test]
fn property_finds_a_controller_that_forgets_its_wait_or_its_marks() {
    let without_wait: fn(&mut History) = |history| history.memory = memory();
    let without_marks: fn(&mut History) = |history| {
        for service in history.cluster.services.values_mut().map(Arc::make_mut) {
            service.edit_conditions(|all| all.retain(|condition| condition.kind != ROUTE_RESTRICTIONS));
        }
    };

    for (fault, want) in [(without_wait, " got "), (without_marks, "lost 10.8.0.1")] {
        let is_found = finds(1024, any_history(), |(cluster, ops)| {
            run(cluster, &ops, fault).is_err_and(|problem| problem.contains(want))
        });

        assert!(is_found, "{want}");
    }
}
