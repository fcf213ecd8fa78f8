//! A restored backup or `kubectl replace` moves no address.
//!
//! Each cluster is the result of a random history, so it has only states that the controller can reach. The exceptions
//! are those of "When a restored Service loses its address" in `docs/design/ipam-rules.md`.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Eip, FamilyPolicy, IpFamily, Record, Service, Sharing, Snapshot, WallTime};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::Config;

use crate::testing::*;

const SERVICES: &[&str] = &["n/a", "n/b", "n/c", "n/d", "m/e"];
const EIPS: &[&str] = &["dual", "four"];
/// The last address is in no Eip.
const REQUESTS: &[&str] = &["10.0.0.1", "10.0.0.3", "10.0.1.1", "fd00::1", "10.9.9.9"];
/// None of them can be reserved.
const ARRIVING: &[&str] = &["10.0.0.1", "10.0.0.2", "10.0.1.1", "10.0.1.2"];

/// A change by a user.
#[derive(Debug, Clone)]
enum Edit {
    /// Creates a Service, or changes the requests and the ports of the one with this name.
    Apply(Box<Service>),
    /// Creates a Service with these addresses from another load balancer, unless its name or an address is in use.
    Arrive(Box<Service>, Vec<&'static str>),
    Delete(&'static str),
    /// Disables an Eip, or enables it again.
    Toggle(&'static str),
}

#[derive(Debug, Clone)]
struct History {
    eips: [Eip; 2],
    edits: Vec<Edit>,
    /// The Services that are restored or replaced in the end, in this order.
    chosen: Vec<&'static str>,
}

/// When the controller runs during a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pace {
    AfterEachService,
    AfterAllServices,
}

fn any_eip(name: &'static str, addresses: &'static str, reserved: &'static str) -> impl Strategy<Value = Eip> {
    let quota = prop::option::of(1_u64..4);
    let reservee = prop::option::of(select(SERVICES));
    let sharing = select(&[Sharing::Cluster, Sharing::Namespace]);
    (quota, reservee, sharing).prop_map(move |(addresses_per_namespace, reservee, sharing)| {
        let pool = Eip { addresses_per_namespace, sharing, ..eip(name, addresses) };
        match reservee {
            Some(id) => pool.reserve(reserved, for_service(id)),
            None => pool,
        }
    })
}

fn any_service() -> impl Strategy<Value = Service> {
    let dual = prop::option::weighted(0.4, select(&[FamilyPolicy::PreferDualStack, FamilyPolicy::RequireDualStack]));
    let requested = prop::option::weighted(0.3, select(REQUESTS));
    let named = prop::option::weighted(0.2, select(EIPS));
    let key = prop::option::of(Just("key"));
    (select(SERVICES), 80_u16..84, dual, requested, named, key).prop_map(|(id, port, dual, requested, named, key)| {
        let mut one = service(id).ports(&[port]).requested(requested.as_slice());
        one.wanted_eip = named.map(Into::into);
        if let Some(policy) = dual {
            one = one.dual(policy);
        }
        if let Some(key) = key {
            one = one.key(key);
        }
        one
    })
}

fn any_history() -> impl Strategy<Value = History> {
    let dual = any_eip("dual", "10.0.0.1-10.0.0.3,fd00::1-fd00::2", "10.0.0.3");
    let four = any_eip("four", "10.0.1.1-10.0.1.3", "10.0.1.3");
    let edit = prop_oneof![
        8 => any_service().prop_map(|one| Edit::Apply(Box::new(one))),
        3 => (any_service(), subsequence(ARRIVING, 2..4)).prop_map(|(one, held)| Edit::Arrive(Box::new(one), held)),
        1 => select(SERVICES).prop_map(Edit::Delete),
        1 => select(EIPS).prop_map(Edit::Toggle),
    ];
    let chosen = prop_oneof![subsequence(SERVICES, 1..SERVICES.len()), Just(SERVICES.to_vec())].prop_shuffle();
    ([dual, four], prop::collection::vec(edit, 1..12), chosen).prop_map(|(eips, edits, chosen)| History {
        eips,
        edits,
        chosen,
    })
}

/// Runs a new leader, so that only the objects tell which addresses the Services had.
fn reconcile(cluster: &mut Snapshot) {
    settle(cluster, &mut memory(), seconds(1));
}

fn put(cluster: &mut Snapshot, service: Service) {
    cluster.services.insert(service.id.clone(), Arc::new(service));
}

fn take(cluster: &mut Snapshot, id: &str) -> Option<Service> {
    cluster.services.remove(&service(id).id).map(Arc::unwrap_or_clone)
}

fn cluster_after(history: &History) -> Snapshot {
    let mut cluster = snapshot(&history.eips, &[]);
    for edit in history.edits.iter().cloned() {
        match edit {
            Edit::Apply(new) => {
                let old = cluster.services.get(&new.id).map_or(&*new, Arc::as_ref).clone();
                let Service { requested, wanted_eip, details, ports, .. } = *new;
                put(&mut cluster, Service { wanted_eip, requested, details, ports, ..old });
            }
            Edit::Arrive(new, held) => {
                let competes = |old: &Service| old.id == new.id || held.iter().any(|address| holds(old, ip(address)));
                if fits_quotas(&cluster, &new, &held) && !cluster.services.values().any(|old| competes(old)) {
                    put(&mut cluster, new.holds(&held));
                }
            }
            Edit::Delete(id) => drop(take(&mut cluster, id)),
            Edit::Toggle(name) => {
                let eip = Arc::make_mut(cluster.eips.get_mut(&name.into()).unwrap());
                eip.disabled = !eip.disabled;
            }
        }
        reconcile(&mut cluster);
    }
    cluster
}

/// True if the namespace has room for these addresses. Above its quota, it would not get them all back.
fn fits_quotas(cluster: &Snapshot, new: &Service, held: &[&str]) -> bool {
    let neighbors = cluster.services.values().filter(|old| old.id.namespace == new.id.namespace);
    let all: Vec<IpAddr> = neighbors.flat_map(|old| old.addresses()).chain(ips(held)).collect();
    cluster.eips.values().all(|eip| {
        let used = all.iter().filter(|address| eip.spans(**address)).count();
        eip.addresses_per_namespace.is_none_or(|limit| used as u64 <= limit)
    })
}

fn holds(service: &Service, address: IpAddr) -> bool {
    service.addresses().any(|held| held == address)
}

/// Error if the speakers do not announce each address of `before` for the same Service.
fn check_announced(before: &Snapshot, now: &Snapshot) -> Result<(), String> {
    for old in before.services.values().filter(|old| old.has_address()) {
        let trimmed = Service::clone(&now.services[&old.id]).trimmed();
        let vips: Vec<IpAddr> = trimmed.iter().flat_map(|one| one.vips(&now.settings)).collect();
        for address in old.addresses() {
            check(vips.contains(&address), || format!("{address} of {} is withdrawn", old.id))?;
        }
    }
    Ok(())
}

fn check_replace(history: &History, deleted_eip: Option<&str>, replace: fn(&mut Service)) -> Result<(), String> {
    let mut before = cluster_after(history);
    if let Some(name) = deleted_eip {
        before.eips.remove(&name.into());
        reconcile(&mut before);
    }

    let mut now = before.clone();
    for id in &history.chosen {
        if let Some(one) = take(&mut now, id) {
            put(&mut now, one.with(replace));
        }
    }
    // The speakers see the new objects before the controller has written the records again.
    check_announced(&before, &now)?;

    reconcile(&mut now);
    check_announced(&before, &now)
}

fn remove_status(service: &mut Service) {
    service.ingress.clear();
    service.edit_conditions(|all| all.clear());
    service.past.trusted.assigned_at = None;
}

/// A cluster before and after a restore.
struct Restore {
    before: Snapshot,
    after: Snapshot,
    pace: Pace,
}

impl Restore {
    fn run(history: &History, pace: Pace, back_up: fn(&mut Service)) -> Self {
        let before = cluster_after(history);
        let mut after = before.clone();
        let backup: Vec<Service> = history.chosen.iter().filter_map(|id| take(&mut after, id)).collect();

        for (one, time) in backup.into_iter().zip(1..) {
            put(&mut after, Service { created: WallTime(time), ..one.with(back_up) });
            if pace == Pace::AfterEachService {
                reconcile(&mut after);
            }
        }
        reconcile(&mut after);

        // The Services of a disabled Eip wait until it allocates again.
        for eip in after.eips.values_mut() {
            Arc::make_mut(eip).disabled = false;
        }
        reconcile(&mut after);
        Self { before, after, pace }
    }

    fn check(&self) -> Result<(), String> {
        for old in self.before.services.values() {
            let new = &self.after.services[&old.id];
            for lost in old.addresses().filter(|address| !holds(new, *address)) {
                let is_exception = self.was_asked_to_move(old, lost)
                    || self.is_overtaken(old, lost)
                    || self.cannot_share_again(old, lost);
                check(is_exception, || {
                    format!("{} lost {lost}, and shows {:?}", old.id, new.shown_conditions().first())
                })?;
            }
        }
        Ok(())
    }

    fn eip_of(&self, address: IpAddr) -> &Eip {
        self.before.eips.values().find(|eip| eip.spans(address)).unwrap()
    }

    fn holders(&self, address: IpAddr) -> Vec<&Service> {
        self.before.services.values().map(Arc::as_ref).filter(|one| holds(one, address)).collect()
    }

    /// True if the Service names another Eip, or got the other address that it requests.
    fn was_asked_to_move(&self, old: &Service, lost: IpAddr) -> bool {
        let names_other_eip = old.wanted_eip.as_ref().is_some_and(|name| *name != self.eip_of(lost).name);
        names_other_eip || other_request(old, lost).is_some_and(|other| holds(&self.after.services[&old.id], other))
    }

    /// True if a new allocation came first, and took the address or the room in its quota.
    fn is_overtaken(&self, old: &Service, lost: IpAddr) -> bool {
        let eip = self.eip_of(lost);
        let comes_late = self.pace == Pace::AfterEachService || self.holders(lost).len() > 1;
        for rival in self.after.services.values() {
            let has_same_quota = eip.addresses_per_namespace.is_some() && rival.id.namespace == old.id.namespace;
            for gained in rival.addresses().filter(|address| !holds(&self.before.services[&rival.id], *address)) {
                let is_replacement = rival.id == old.id && IpFamily::of(gained) == IpFamily::of(lost);
                let competes = gained == lost || (has_same_quota && eip.spans(gained));
                if competes && !is_replacement && (comes_late || rival.requested.contains(&gained)) {
                    return true;
                }
            }
        }
        false
    }

    /// True if the address was shared, and a new Service with the same manifest would not join the other holders.
    fn cannot_share_again(&self, old: &Service, lost: IpAddr) -> bool {
        let others: Vec<&Service> = self.holders(lost).into_iter().filter(|other| other.id != old.id).collect();
        if others.is_empty() {
            return false;
        }

        let all_agree = others.iter().all(|other| {
            let both_request = old.requested.contains(&lost) && other.requested.contains(&lost);
            let needs_no_key =
                old.id.namespace == other.id.namespace || (old.offers_without_key() && other.offers_without_key());
            let both_consent = old.has_same_key(other) || (both_request && needs_no_key);
            both_consent && old.ports.is_disjoint(&other.ports)
        });
        let has_wrong_family = old.requested.iter().any(|one| !old.families.contains(&IpFamily::of(*one)));
        let mut reservations = self.before.eips.values().flat_map(|eip| &eip.reservations);
        let has_reservation = reservations.any(|one| one.reservee.includes(old));
        let seeks_another = other_request(old, lost).is_some() || has_wrong_family || has_reservation;
        !all_agree || seeks_another || self.eip_of(lost).disabled
    }
}

/// The address that the Service requests in place of this one.
fn other_request(service: &Service, held: IpAddr) -> Option<IpAddr> {
    service.requested.iter().copied().find(|one| *one != held && IpFamily::of(*one) == IpFamily::of(held))
}

/// Broken: the backup does not have the record.
fn without_the_record(service: &mut Service) {
    remove_status(service);
    service.past.record = Record::default();
}

/// Broken: only the record proves that an address is from ironlb.
fn without_the_conditions(service: &mut Service) {
    remove_marks(service);
    service.edit_conditions(|all| all.clear());
}

#[test]
fn property_finds_a_restore_without_the_record() {
    for pace in [Pace::AfterEachService, Pace::AfterAllServices] {
        assert!(finds(200, any_history(), |history| Restore::run(&history, pace, without_the_record).check().is_err()));
    }
}

#[test]
fn property_finds_a_replace_without_the_conditions() {
    assert!(finds(200, any_history(), |history| check_replace(&history, None, without_the_conditions).is_err()));
}

proptest! {
    #![proptest_config(Config { cases: 512, failure_persistence: None, ..Config::default() })]

    #[test]
    fn restore_moves_no_address(history in any_history()) {
        for pace in [Pace::AfterEachService, Pace::AfterAllServices] {
            prop_assert_eq!(Restore::run(&history, pace, remove_status).check(), Ok(()), "{:?}", pace);
        }
    }

    #[test]
    fn replace_moves_and_withdraws_no_address(history in any_history(), deleted_eip in prop::option::of(select(EIPS))) {
        prop_assert_eq!(check_replace(&history, deleted_eip, remove_marks), Ok(()));
    }
}
