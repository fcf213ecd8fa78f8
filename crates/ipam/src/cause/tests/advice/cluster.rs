//! A cluster in which a user follows advice. The Service that needs the advice is always `n/s`.

use std::collections::BTreeSet;
use std::iter::successors;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Eip, EipName, FamilyPolicy, IpFamily, OptIn, Pool, Service, ServiceId, Sharing, Snapshot, predecessor,
};

use crate::testing::*;
use crate::{Overlay, TryMemory, Verdict, plan};

pub(super) const A: &str = "10.0.0.1-10.0.0.4";
pub(super) const B: &str = "10.0.1.1-10.0.1.4";

/// A Service without OpenELB's annotation, which would exempt it from several rules.
pub(super) fn other(id: &str) -> Service {
    service(id).with(|s| s.opt_in = OptIn::Ours)
}

pub(super) fn s() -> Service {
    other("n/s").created(9)
}

pub(super) fn dual() -> Service {
    s().dual(FamilyPolicy::RequireDualStack)
}

/// An Eip with the API's default for `spec.sharing`.
pub(super) fn pool(name: &str, addresses: &str) -> Eip {
    eip(name, addresses).with(|e| e.sharing = Sharing::Namespace)
}

/// An Eip with both families that serves only on request. A Service that names it alone moves in both families.
pub(super) fn spare() -> Eip {
    pool("b", "10.0.1.1-10.0.1.4, fd00:1::1-fd00:1::4").with(|e| e.auto_assign = false)
}

/// The advice for a second family: an Eip that has only IPv6, beside the Eip of the live address.
pub(super) fn name_one_for_ipv6(cluster: &mut Cluster) {
    cluster.create_eip(pool("six", "fd00:6::1").with(|e| e.auto_assign = false));
    cluster.name("a,six");
}

#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) snapshot: Snapshot,
    pub(super) overlay: Overlay,
    tries: TryMemory,
    /// Each address that a Service has had since the last call of [`Self::forget_history`].
    history: BTreeSet<(ServiceId, IpAddr)>,
}

/// These objects before the first plan, and a bystander with a live address in an Eip of its own.
pub(super) fn unplanned(eips: &[Eip], services: &[Service]) -> Cluster {
    let eips = [eips, &[pool("theirs", "10.9.0.1").for_namespace("team")]].concat();
    let services = [services, &[with_reason(other("team/web").holds(&["10.9.0.1"]), "Assigned", 0)]].concat();
    let snapshot = snapshot(&eips, &services);
    Cluster { snapshot, overlay: Overlay::default(), tries: TryMemory::default(), history: BTreeSet::new() }
}

pub(super) fn cluster(eips: &[Eip], services: &[Service]) -> Cluster {
    unplanned(eips, services).then(|_| {})
}

impl Cluster {
    /// The cluster after this change, and after the plans that follow.
    pub(super) fn then(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self.settle();
        self
    }

    pub(super) fn settle(&mut self) {
        for _ in 0..10 {
            self.history.extend(self.held());
            self.overlay.tries = self.tries.observe(&self.snapshot, seconds(0));
            let plan = plan(&self.snapshot, &self.overlay);
            self.tries.count_failures(&plan, seconds(0));
            let after = after_plan(&self.snapshot, &plan);
            if after == self.snapshot {
                return;
            }
            self.snapshot = after;
        }
        panic!("the plans do not settle");
    }

    fn held(&self) -> BTreeSet<(ServiceId, IpAddr)> {
        self.snapshot.services.values().flat_map(|one| one.addresses().map(|ip| (one.id.clone(), ip))).collect()
    }

    pub(super) fn forget_history(&mut self) {
        self.history = self.held();
    }

    /// The addresses that Services have had, and no longer have.
    pub(super) fn lost(&self) -> Vec<(ServiceId, IpAddr)> {
        self.history.difference(&self.held()).cloned().collect()
    }

    pub(super) fn service(&self) -> &Service {
        &self.snapshot.services[&s().id]
    }

    pub(super) fn verdict(&self) -> Verdict {
        plan(&self.snapshot, &self.overlay).verdict(&s().id).unwrap().clone()
    }

    /// The causes and the advice, as the condition `ironlb.io/AddressAssigned` lists them after the addresses.
    pub(super) fn message(&self) -> String {
        let Verdict { unmet, notes, advice, .. } = self.verdict();
        let causes = unmet.iter().chain(&notes).map(|cause| cause.message(self.service()));
        causes.chain(advice).collect::<Vec<_>>().join("; ")
    }

    pub(super) fn edit(&mut self, id: &str, change: impl FnOnce(Service) -> Service) {
        let service = self.snapshot.services.get_mut(&ServiceId::parse(id).unwrap()).unwrap();
        *service = Arc::new(change((**service).clone()));
    }

    pub(super) fn set(&mut self, change: impl FnOnce(&mut Service)) {
        self.edit("n/s", |s| s.with(change));
    }

    pub(super) fn request(&mut self, addresses: &[&str]) {
        self.edit("n/s", |s| s.requested(addresses));
    }

    pub(super) fn name(&mut self, eips: &str) {
        self.edit("n/s", |s| s.eip(eips));
    }

    /// Gives `n/s` and this Service the same sharing key.
    pub(super) fn share_key(&mut self, id: &str) {
        self.edit("n/s", |s| s.key("k"));
        self.edit(id, |s| s.key("k"));
    }

    pub(super) fn create(&mut self, service: Service) {
        self.snapshot.services.insert(service.id.clone(), Arc::new(service));
    }

    pub(super) fn create_and_expect(&mut self, service: Service, address: &str) {
        let id = service.id.to_string();
        self.create(service);
        self.settle();
        self.expect(&id, address);
    }

    /// Panics unless this Service has exactly this address.
    pub(super) fn expect(&self, id: &str, address: &str) {
        assert_eq!(vips(&plan(&self.snapshot, &self.overlay), id), ips(&[address]), "{id}");
    }

    pub(super) fn delete(&mut self, id: &str) {
        self.snapshot.services.remove(&ServiceId::parse(id).unwrap()).unwrap();
    }

    /// Gives each free address of this Eip and family to a Service of another team.
    pub(super) fn fill(&mut self, eip: &EipName, family: IpFamily) {
        let pool = self.snapshot.eips[eip].pool.clone();
        for range in pool.ranges().iter().filter(|range| range.family() == family) {
            for address in
                successors(Some(range.last()), |one| predecessor(*one)).take_while(|one| range.contains(*one))
            {
                if self.held().iter().all(|(_, held)| *held != address) {
                    let holder = other(&format!("team/s{}", self.snapshot.services.len()));
                    let holder = holder.holds(&[&address.to_string()]).with(|s| s.families = [family].into());
                    self.create(with_reason(holder, "Assigned", 0));
                }
            }
        }
    }

    pub(super) fn create_eip(&mut self, eip: Eip) {
        self.snapshot.eips.insert(eip.name.clone(), Arc::new(eip.with(|e| e.created.0 = 9)));
    }

    pub(super) fn edit_eip(&mut self, name: &str, change: impl FnOnce(&mut Eip)) {
        let eip = Arc::make_mut(self.snapshot.eips.get_mut(&EipName::from(name)).unwrap());
        change(eip);
        eip.generation += 1;
    }

    /// Sets `spec.address`, and removes `spec.exclude`.
    pub(super) fn set_range(&mut self, name: &str, addresses: &str) {
        let pool = Pool::new(&ranges(addresses), &[]);
        self.edit_eip(name, |e| (e.pool, e.span) = (pool.clone(), pool));
    }
}
