//! Eips are edited at random while Services hold addresses, and no address moves.
//!
//! A user splits, merges, renames, disables, deletes and creates Eips, in any order. The controller works between some
//! of the edits. An address may move only after the user names another Eip on the Service, and then only once, into
//! that Eip.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_ipam::names;
use ironlb_model::{Eip, EipName, FamilyPolicy, IpFamily, ServiceId, Snapshot, WallTime};
use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::testing::*;
use crate::{Limits, Memory};

const EIPS: [&str; 3] = ["a", "b", "c"];
/// Values of the annotation that names an Eip. The empty text means no annotation.
const NAMED: [&str; 5] = ["", "a", "b", "a,b", "c"];

/// An edit by a user, or a round of the controller.
#[derive(Debug, Clone)]
enum Op {
    /// Writes the spec of an Eip, which may be new. Each bit of `cells` is an address.
    Write { eip: usize, cells: u8, disabled: bool, is_default: bool },
    /// Removes addresses from one Eip and adds them to another: a split or a merge.
    Transfer { from: usize, to: usize, cells: u8, adds_first: bool },
    /// Creates a copy under another name, then deletes the Eip.
    Rename { from: usize, to: usize },
    /// Deletes an Eip.
    Delete { eip: usize },
    /// Changes the annotation of a Service that names an Eip.
    Name { index: usize, named: usize },
    /// Removes the label and the annotations of ironlb from a Service, as `kubectl replace` does.
    Replace { index: usize },
    /// The controller works until no write is left.
    Round,
}

fn any_op() -> impl Strategy<Value = Op> {
    let eip = || 0..EIPS.len();
    prop_oneof![
        2 => (eip(), any::<u8>(), prop::bool::weighted(0.2), any::<bool>())
            .prop_map(|(eip, cells, disabled, is_default)| Op::Write { eip, cells, disabled, is_default }),
        3 => (eip(), eip(), any::<u8>(), any::<bool>())
            .prop_map(|(from, to, cells, adds_first)| Op::Transfer { from, to, cells, adds_first }),
        1 => (eip(), eip()).prop_map(|(from, to)| Op::Rename { from, to }),
        1 => eip().prop_map(|eip| Op::Delete { eip }),
        1 => (0_usize..4, 0..NAMED.len()).prop_map(|(index, named)| Op::Name { index, named }),
        2 => (0_usize..4).prop_map(|index| Op::Replace { index }),
        4 => Just(Op::Round),
    ]
}

/// The address of a bit: six of IPv4, two of IPv6.
fn cell(bit: u8) -> String {
    if bit < 6 { format!("10.0.0.{bit}") } else { format!("fd00::{bit}") }
}

fn eip_of_cells(name: &str, cells: u8) -> Eip {
    let addresses: Vec<String> = (0..8).filter(|bit| cells & 1 << bit != 0).map(cell).collect();
    eip(name, &addresses.join(","))
}

fn cells_of(eip: &Eip) -> u8 {
    (0..8).filter(|bit| eip.spans(ip(&cell(*bit)))).map(|bit| 1 << bit).sum()
}

/// Changes the controller's view before each of its steps.
type ViewChange = fn(&mut Snapshot);

struct TestCluster {
    snapshot: Snapshot,
    memory: Memory,
    now: u64,
    /// The Eips that a Service named when it got an address.
    named_then: BTreeMap<(ServiceId, IpAddr), BTreeSet<String>>,
    /// The Eip of each held address after the last round, with its uid.
    eips_then: BTreeMap<(ServiceId, IpAddr), (EipName, String)>,
    view_change: ViewChange,
}

impl TestCluster {
    fn new(view_change: ViewChange) -> Self {
        let limit = std::time::Duration::from_secs(1);
        let memory = Memory::new(Limits { request_timeout: limit, conflict_counts: limit });
        let services = ["", "a", "a,b", "b"].into_iter().enumerate().map(|(n, named)| {
            let one = service(&format!("n/s{n}")).created(i64::try_from(n).unwrap());
            let one = if named.is_empty() { one } else { one.eip(named) };
            if n < 2 { one } else { one.dual(FamilyPolicy::PreferDualStack) }
        });
        let eips = [eip_of_cells("a", 0b0100_0111).default_eip(), eip_of_cells("b", 0b1011_1000)];
        let snapshot = snapshot(&eips, &services.collect::<Vec<_>>());
        Self { snapshot, memory, now: 1000, named_then: BTreeMap::new(), eips_then: BTreeMap::new(), view_change }
    }

    /// Writes an Eip as a user does: the status of an existing Eip stays.
    fn write(&mut self, name: &str, cells: u8, change: impl FnOnce(&mut Eip)) {
        self.now += 1;
        let mut after = eip_of_cells(name, cells);
        match self.snapshot.eips.get(&EipName::from(name)) {
            Some(before) => {
                after =
                    Eip { address_text: after.address_text, pool: after.pool, span: after.span, ..(**before).clone() };
                after.version.0 += 1;
            }
            None => {
                after.created = WallTime(i64::try_from(self.now).unwrap());
                after.uid = format!("{name}-{}", self.now);
            }
        }
        change(&mut after);
        self.snapshot.eips.insert(name.into(), Arc::new(after));
    }

    fn perform(&mut self, op: &Op) -> Result<(), String> {
        let cells_now =
            |cluster: &Self, eip: usize| cluster.snapshot.eips.get(&EIPS[eip].into()).map_or(0, |e| cells_of(e));
        match op {
            Op::Write { eip, cells, disabled, is_default } => {
                self.write(EIPS[*eip], *cells, |e| (e.disabled, e.is_default) = (*disabled, *is_default));
            }
            Op::Transfer { from, to, cells, adds_first } => {
                let moved = cells_now(self, *from) & cells;
                let steps = [(*from, false), (*to, true)];
                let steps = if *adds_first { [steps[1], steps[0]] } else { steps };
                for (eip, adds) in steps {
                    let before = cells_now(self, eip);
                    self.write(EIPS[eip], if adds { before | moved } else { before & !moved }, |_| {});
                    self.round()?;
                }
            }
            Op::Rename { from, to } if from != to => {
                let cells = cells_now(self, *from);
                self.snapshot.eips.remove(&EIPS[*to].into());
                self.write(EIPS[*to], cells, |_| {});
                self.round()?;
                self.snapshot.eips.remove(&EIPS[*from].into());
            }
            Op::Rename { .. } => {}
            Op::Delete { eip } => {
                self.snapshot.eips.remove(&EIPS[*eip].into());
            }
            Op::Name { index, named } => {
                let id = ServiceId::new("n", &format!("s{index}"));
                let service = Arc::make_mut(self.snapshot.services.get_mut(&id).unwrap());
                service.wanted_eip = Some(NAMED[*named]).filter(|text| !text.is_empty()).map(Into::into);
                service.version.0 += 1;
            }
            Op::Replace { index } => {
                let id = ServiceId::new("n", &format!("s{index}"));
                remove_marks(Arc::make_mut(self.snapshot.services.get_mut(&id).unwrap()));
            }
            Op::Round => self.round()?,
        }
        Ok(())
    }

    fn round(&mut self) -> Result<(), String> {
        let before = self.snapshot.clone();
        // The status of an Eip is written again only after a pause.
        for _ in 0..3 {
            self.now += 1000;
            (self.view_change)(&mut self.snapshot);
            settle(&mut self.snapshot, &mut self.memory, seconds(self.now));
        }
        for service in self.snapshot.services.values() {
            let held: BTreeSet<IpAddr> = before.services[&service.id].addresses().collect();
            let now: BTreeSet<IpAddr> = service.addresses().collect();
            let named_now: BTreeSet<String> = names(service).map(str::to_owned).collect();
            let named_eips = || names(service).filter_map(|name| before.eips.get(&name.into()));
            let spans = |a: &IpAddr| named_eips().any(|e| e.spans(*a));
            // An address that has left the spec of an Eip belongs to it as long as the status lists it.
            let is_listed =
                |a: &IpAddr| named_eips().any(|e| e.status.used.get(a).is_some_and(|ids| ids.contains(&service.id)));
            // When the user names other Eips, an address may move until it is in an Eip that the Service names.
            let may_move = |a: &IpAddr| {
                let names_others = self.named_then.get(&(service.id.clone(), *a)) != Some(&named_now);
                !named_now.is_empty() && names_others && !spans(a) && !is_listed(a)
            };
            for lost in held.difference(&now) {
                check(may_move(lost), || format!("{} lost {lost} by an edit of an Eip", service.id))?;
                let family = |a: &&IpAddr| IpFamily::of(**a) == IpFamily::of(*lost);
                let is_in_place = now.difference(&held).filter(family).all(spans);
                check(is_in_place, || format!("{} moved from {lost} to an Eip that it does not name", service.id))?;
            }
            let settled: Vec<IpAddr> = now.into_iter().filter(|a| !held.contains(a) || !may_move(a)).collect();
            for address in settled {
                self.named_then.insert((service.id.clone(), address), named_now.clone());
            }
        }
        // As long as the Eip of a held address has that address, the same Eip decides how it is announced.
        let eips_now = self.eips_of_vips();
        for (vip, (name, uid)) in std::mem::replace(&mut self.eips_then, eips_now.clone()) {
            let is_the_same = |e: &&Arc<Eip>| e.uid == uid && e.spans(vip.1);
            if self.snapshot.eips.get(&name).filter(is_the_same).is_some()
                && let Some((now, _)) = eips_now.get(&vip)
            {
                check(*now == name, || format!("{} changed from Eip {name} to Eip {now}", vip.1))?;
            }
        }
        Ok(())
    }

    fn eips_of_vips(&self) -> BTreeMap<(ServiceId, IpAddr), (EipName, String)> {
        let plan = planned(&self.snapshot);
        let vips = plan.services.iter().flat_map(|entry| {
            let id = &entry.service.id;
            entry.verdict.vips.iter().filter(|vip| !vip.is_new).map(move |vip| (id.clone(), vip))
        });
        let known = vips.filter_map(|(id, vip)| {
            let eip = self.snapshot.eips.get(vip.eip.as_ref()?)?;
            Some(((id, vip.address), (eip.name.clone(), eip.uid.clone())))
        });
        known.collect()
    }
}

fn run(view_change: ViewChange, ops: &[Op]) -> Result<(), String> {
    let mut cluster = TestCluster::new(view_change);
    cluster.round()?;
    for op in ops {
        cluster.perform(op)?;
    }
    cluster.round()
}

/// A faulty controller that the property must catch: it reads the requested Eip from the label, which follows the
/// address.
fn using_the_label(snapshot: &mut Snapshot) {
    for service in snapshot.services.values_mut().filter(|service| service.eip_label.is_some()) {
        let service = Arc::make_mut(service);
        service.past.record.addresses.iter_mut().for_each(|entry| entry.requested_eip.clone_from(&service.eip_label));
    }
}

#[test]
fn property_finds_a_controller_that_trusts_the_label() {
    let edits = prop::collection::vec(any_op(), 1..20);
    assert!(
        finds(500, edits, |ops| run(using_the_label, &ops).is_err_and(|fault| fault.contains("by an edit of an Eip")))
    );
}

/// Eip a loses the address while the user changes the annotation from `a,b` to `a`. The status of the Eip still lists
/// the address, so it stays. The later change back to `a,b` is a new request.
#[test]
fn address_in_the_status_of_a_named_eip_moves_only_after_the_next_request() {
    let mut cluster = TestCluster::new(|_| {});
    let holds = |cluster: &TestCluster| vips(&planned(&cluster.snapshot), "n/s2").contains(&ip("10.0.0.2"));
    cluster.round().unwrap();
    cluster.perform(&Op::Name { index: 2, named: 1 }).unwrap();
    cluster.perform(&Op::Transfer { from: 0, to: 2, cells: 0b0100_0100, adds_first: false }).unwrap();
    assert!(holds(&cluster));

    cluster.perform(&Op::Name { index: 2, named: 3 }).unwrap();
    assert_eq!(cluster.round(), Ok(()));
    assert!(!holds(&cluster));
}

proptest! {
    #![proptest_config(Config { cases: 256, failure_persistence: None, ..Config::default() })]

    #[test]
    fn edits_of_eips_move_no_address(ops in prop::collection::vec(any_op(), 1..20)) {
        prop_assert_eq!(run(|_| {}, &ops), Ok(()));
    }
}
