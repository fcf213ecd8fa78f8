//! The addresses of deleted Services, so that a redeployment does not swap them, and an old DNS record does not lead to
//! another Service.
//!
//! Such an address is free for all. But a new Service with the same name prefers it, and the others take it late. A new
//! leader knows none of them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{IpFamily, Record, Service, ServiceId, Snapshot, Timestamp};

/// Chosen: a pipeline uninstalls and installs a release in this time.
const KEPT_FOR: Duration = Duration::from_mins(10);

/// Chosen: as many as ironlb is designed to serve. They need about 1 MiB.
const MAX_ADDRESSES: usize = 10_000;

/// The addresses that Services held at their deletion, for ten minutes.
///
/// The controller calls [`Self::observe`] in each round. The addresses are not reserved: a recreated Service gets its
/// address back only if that is still free.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeletedServices {
    /// The Services of the last snapshot, in the order of their names.
    seen: Vec<Arc<Service>>,
    /// Each address with the time of the deletion. The oldest is first.
    addresses: VecDeque<(Timestamp, ServiceId, IpAddr)>,
}

impl DeletedServices {
    /// Records the deletions since the last call. Returns [`Overlay::former`](crate::Overlay::former).
    pub fn observe(&mut self, snapshot: &Snapshot, now: Timestamp) -> BTreeMap<(ServiceId, IpFamily), IpAddr> {
        self.record_deletions(snapshot, now);
        self.addresses.retain(|(deleted_at, ..)| now.since(*deleted_at) < KEPT_FOR);
        self.addresses.drain(..self.addresses.len().saturating_sub(MAX_ADDRESSES));

        let mut former = BTreeMap::new();
        for (_, id, address) in &self.addresses {
            if snapshot.services.get(id).is_some_and(|service| !service.has_address()) {
                former.insert((id.clone(), IpFamily::of(*address)), *address);
            }
        }
        former
    }

    /// Returns [`Overlay::deleted`](crate::Overlay::deleted), as of the last call of [`Self::observe`].
    #[must_use]
    pub fn addresses(&self) -> BTreeSet<IpAddr> {
        self.addresses.iter().map(|(.., address)| *address).collect()
    }

    fn record_deletions(&mut self, snapshot: &Snapshot, now: Timestamp) {
        let mut current = snapshot.services.values().peekable();
        for old in std::mem::replace(&mut self.seen, snapshot.services.values().cloned().collect()) {
            // Both lists have the same order, and most pointers are equal, so few names are compared.
            while current.next_if(|new| !Arc::ptr_eq(new, &old) && new.id < old.id).is_some() {}
            if current.next_if(|new| Arc::ptr_eq(new, &old)).is_some() {
                continue;
            }
            let remains = current.peek().is_some_and(|new| new.id == old.id && new.uid == old.uid && !new.deleting);
            if !remains {
                let addresses = old.addresses().take(Record::MAX_ADDRESSES);
                self.addresses.extend(addresses.map(|address| (now, old.id.clone(), address)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::Eip;

    use super::*;
    use crate::testing::*;
    use crate::{AddressConflict, Overlay, Tries, plan};

    /// The overlay when `after` follows at this time on the deletion of `n/web`, which had 10.0.0.3.
    fn overlay(after: &Snapshot, at: u64) -> Overlay {
        let mut deleted = DeletedServices::default();
        deleted.observe(&snapshot(&[], &[service("n/web").holds(&["10.0.0.3"])]), seconds(0));
        deleted.observe(&snapshot(&[], &[]), seconds(0));
        Overlay { former: deleted.observe(after, seconds(at)), deleted: deleted.addresses(), ..Overlay::default() }
    }

    fn pool(addresses: &str) -> Eip {
        eip("a", addresses).default_eip()
    }

    #[test]
    fn former_address_is_only_a_preference() {
        struct Row {
            name: &'static str,
            eips: Vec<Eip>,
            services: Vec<Service>,
            at: u64,
            want: &'static str,
        }

        let (wide, web) = (|| vec![pool("10.0.0.1-10.0.0.9")], || service("n/web"));
        for Row { name, eips, services, at, want } in [
            Row { name: "it is free", eips: wide(), services: vec![web()], at: 599, want: "10.0.0.3" },
            Row {
                name: "it is the second of a reservation",
                eips: vec![pool("10.0.0.1-10.0.0.9").reserve("10.0.0.2-10.0.0.3", for_service("n/web"))],
                services: vec![web()],
                at: 1,
                want: "10.0.0.3",
            },
            Row {
                name: "the Eip avoids buggy addresses",
                eips: vec![pool("10.0.0.0/24").with(|e| e.avoid_buggy_ips = true)],
                services: vec![web()],
                at: 1,
                want: "10.0.0.3",
            },
            Row { name: "too late", eips: wide(), services: vec![web()], at: 600, want: "10.0.0.1" },
            Row {
                name: "it is taken",
                eips: wide(),
                services: vec![web(), service("n/b").holds(&["10.0.0.3"])],
                at: 1,
                want: "10.0.0.1",
            },
            Row {
                name: "it is requested",
                eips: wide(),
                services: vec![web(), service("n/z").requested(&["10.0.0.3"])],
                at: 1,
                want: "10.0.0.1",
            },
            Row {
                name: "own request",
                eips: wide(),
                services: vec![web().requested(&["10.0.0.5"])],
                at: 1,
                want: "10.0.0.5",
            },
            Row {
                name: "another Service is first",
                eips: vec![pool("10.0.0.3-10.0.0.4")],
                services: vec![service("n/a"), web()],
                at: 1,
                want: "10.0.0.3",
            },
            Row {
                name: "another Eip is first",
                eips: vec![pool("10.0.1.1"), eip("b", "10.0.0.3")],
                services: vec![web()],
                at: 1,
                want: "10.0.1.1",
            },
        ] {
            let after = snapshot(&eips, &services);
            assert_eq!(vips(&plan(&after, &overlay(&after, at)), "n/web"), [ip(want)], "{name}");
        }

        let after = snapshot(&wide(), &[web()]);
        let conflicts = [(ip("10.0.0.3"), AddressConflict { mac: mac(1), node: "n1".into() })].into();
        assert_eq!(vips(&plan(&after, &Overlay { conflicts, ..overlay(&after, 1) }), "n/web"), [ip("10.0.0.1")]);
    }

    #[test]
    fn former_address_is_skipped_if_the_eip_avoids_it_as_buggy() {
        let after = snapshot(&[pool("10.0.0.0/24").with(|e| e.avoid_buggy_ips = true)], &[service("n/web")]);
        let former = [((service("n/web").id, IpFamily::V4), ip("10.0.0.255"))].into();

        let plan = plan(&after, &Overlay { former, ..Overlay::default() });

        assert_eq!(vips(&plan, "n/web"), [ip("10.0.0.1")]);
    }

    #[test]
    fn search_takes_the_address_after_untried_ones_and_before_failed_ones() {
        struct Row {
            name: &'static str,
            eips: Vec<Eip>,
            service: Service,
            failed: &'static [&'static str],
            at: u64,
            want: &'static str,
        }
        let row = |name, eips, want| Row { name, eips, service: service("m/new"), failed: &[], at: 599, want };
        let wide = || pool("10.0.0.3-10.0.0.9");
        let rows = [
            row("another one is free", vec![wide()], "10.0.0.4"),
            row("only another Eip has room", vec![pool("10.0.0.3"), eip("b", "10.0.1.1").default_eip()], "10.0.0.3"),
            row("reserved", vec![wide().reserve("10.0.0.3-10.0.0.4", for_service("m/new"))], "10.0.0.3"),
            Row { at: 600, ..row("ten minutes later", vec![wide()], "10.0.0.3") },
            Row { service: service("m/new").requested(&["10.0.0.3"]), ..row("requested", vec![wide()], "10.0.0.3") },
            Row { failed: &["10.0.0.4"], ..row("one is untried", vec![pool("10.0.0.3-10.0.0.5")], "10.0.0.5") },
            Row { failed: &["10.0.0.2"], ..row("the other has failed", vec![pool("10.0.0.2-10.0.0.3")], "10.0.0.3") },
            Row {
                service: service("n/web"),
                failed: &["10.0.0.3"],
                ..row("the former address has failed", vec![pool("10.0.0.3-10.0.0.4")], "10.0.0.4")
            },
        ];

        for Row { name, eips, service, failed, at, want } in rows {
            let id = service.id.to_string();
            let tries =
                [((service.id.clone(), IpFamily::V4), Tries { failed: ips(failed), ..Tries::default() })].into();
            let after = snapshot(&eips, &[service]);

            let plan = plan(&after, &Overlay { tries, ..overlay(&after, at) });

            assert_eq!(vips(&plan, &id), [ip(want)], "{name}");
        }
    }

    #[test]
    fn service_that_is_replaced_between_two_snapshots_is_recorded_up_to_the_limit() {
        let mut deleted = DeletedServices::default();
        let web = |uid: usize| service("n/web").with(|service| service.uid = uid.to_string());
        let others = (0..=MAX_ADDRESSES).map(|number| service(&format!("n/s{number}")).holds(&["10.0.0.1"]));
        deleted.observe(&snapshot(&[], &Vec::from_iter(others.chain([web(1).holds(&["10.0.0.3"])]))), seconds(0));

        let former = deleted.observe(&snapshot(&[], &[web(2)]), seconds(1));
        assert_eq!(Vec::from_iter(former.into_values()), ips(&["10.0.0.3"]));
        assert_eq!(deleted.addresses.len(), MAX_ADDRESSES);
    }
}
