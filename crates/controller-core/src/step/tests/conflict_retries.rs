//! Services without a request, whose new addresses other hosts use. A model of a speaker probes each new address.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_diagnose::service_states;
use ironlb_model::well_known::condition::ADDRESS_ASSIGNED;
use ironlb_model::{
    CONFLICT_EXPIRY, Eip, EipName, EventType, FamilyPolicy, IpFamily, MAX_CONFLICTS, Reason, ReportedConflict, Service,
    Snapshot, WallTime,
};

use crate::testing::*;
use crate::{Action, Memory};

const MINUTE: u64 = 60;

struct Site {
    snapshot: Snapshot,
    memory: Memory,
    is_used: fn(IpAddr) -> bool,
    /// In seconds.
    now: u64,
    /// The minute of each probe that another host has answered.
    failures: Vec<u64>,
    service_writes: usize,
    /// True if the tenant removes the record after each try.
    forges_records: bool,
}

impl Site {
    fn new(range: &str, services: &[Service], is_used: fn(IpAddr) -> bool) -> Self {
        let other = eip("other", "10.9.0.1").with(|eip| eip.auto_assign = false);
        let mut snapshot = snapshot(&[eip("a", range).default_eip(), other], services);
        add_speaker(&mut snapshot, "n1", &[], &[]);
        Self {
            snapshot,
            memory: memory(),
            is_used,
            now: 0,
            failures: Vec::new(),
            service_writes: 0,
            forges_records: false,
        }
    }

    /// The controller runs only after a probe and at its own deadlines, so that a missing deadline shows.
    fn run(&mut self, length: u64) {
        let end = self.now + length;
        while self.now < end {
            let steps = settle(&mut self.snapshot, &mut self.memory, seconds(self.now));
            self.service_writes += steps.iter().map(|step| service_patches(step).len()).sum::<usize>();
            let wake = steps.last().unwrap().next_wake.map_or(end, |at| at.as_nanos().div_ceil(1_000_000_000));
            self.now = if self.probe() { self.now + 1 } else { wake.clamp(self.now + 1, end) };
        }
    }

    /// Returns true if the report has changed.
    fn probe(&mut self) -> bool {
        let report = Arc::make_mut(self.snapshot.speakers.values_mut().next().unwrap());
        let (before, last_heard) = (report.clone(), WallTime(self.now.cast_signed()));
        report.conflicts.retain(|old| last_heard.0 - old.last_heard.0 < CONFLICT_EXPIRY.as_secs().cast_signed());
        for service in self.snapshot.services.values_mut().map(Arc::make_mut) {
            for vip in service.addresses() {
                if (self.is_used)(vip) {
                    report.conflicts.retain(|old| old.vip != vip);
                    report.conflicts.insert(0, ReportedConflict { vip, mac: mac(0xee), last_heard });
                    self.failures.push(self.now / MINUTE);
                } else {
                    report.owned.insert(vip, "eth0".into());
                }
            }
            if self.forges_records {
                service.past.record = Default::default();
            }
        }
        report.conflicts.truncate(MAX_CONFLICTS);
        *report != before
    }

    fn addresses(&self, id: &str) -> Vec<IpAddr> {
        self.snapshot.services[&service(id).id].addresses().collect()
    }

    fn reason(&self, id: &str) -> &str {
        &self.snapshot.services[&service(id).id].shown_condition(ADDRESS_ASSIGNED).unwrap().reason
    }

    fn edit_service(&mut self, change: impl Fn(&mut Service)) {
        change(Arc::make_mut(self.snapshot.services.values_mut().next().unwrap()));
    }

    fn add_eip(&mut self, eip: Eip) {
        self.snapshot.eips.insert(eip.name.clone(), Arc::new(eip));
    }
}

/// One Service, a minute after a host has begun to answer for all its 40 addresses.
fn paused() -> Site {
    let mut site = Site::new("10.0.0.1-10.0.0.40", &[service("n/a")], |address| address <= ip("10.0.0.40"));
    site.run(MINUTE);
    site
}

#[test]
fn second_try_finds_a_free_address_if_the_first_20_of_40_are_in_use() {
    let mut site = Site::new("10.0.0.1-10.0.0.40", &[service("n/a")], |address| address <= ip("10.0.0.20"));

    site.run(MINUTE);

    assert_eq!(site.addresses("n/a"), ips(&["10.0.0.21"]));
    assert_eq!(site.failures.len(), 1);
}

#[test]
fn replaced_address_gets_a_warning_for_the_pods_that_have_read_it() {
    let mut site = Site::new("10.0.0.1-10.0.0.2", &[service("n/a")], |address| address == ip("10.0.0.1"));
    site.run(1);

    let steps = settle(&mut site.snapshot, &mut site.memory, seconds(site.now));

    let released = steps.iter().flat_map(|step| &step.actions).find_map(|planned| match &planned.action {
        Action::Emit(event) if event.reason == Reason::Released.name() => Some(event),
        _ => None,
    });
    let released = released.unwrap();
    assert_eq!(released.kind, EventType::Warning);
    assert!(released.message.contains("restart the pods"), "{}", released.message);
}

#[test]
fn after_eight_tries_the_pauses_double_from_five_minutes_to_an_hour() {
    for forges_records in [false, true] {
        let mut site = Site { forges_records, ..Site::new("10.0.0.1-10.0.0.40", &[service("n/a")], |_| true) };

        site.run(200 * MINUTE);

        assert_eq!(site.failures, [0, 0, 0, 0, 0, 0, 0, 0, 5, 15, 35, 75, 135, 195]);
        assert_eq!(site.addresses("n/a"), ips(&[]));
        assert_eq!(site.reason("n/a"), "AddressConflict");
    }
}

#[test]
fn small_pool_is_tried_in_turn_until_an_address_is_free() {
    let mut site = Site::new("10.0.0.1-10.0.0.2", &[service("n/a")], |_| true);
    site.run(MINUTE);
    assert_eq!(site.addresses("n/a"), ips(&[]));
    assert_eq!(site.reason("n/a"), "AddressConflict");

    site.is_used = |address| address == ip("10.0.0.1");
    site.run(20 * MINUTE);

    assert_eq!(site.failures, [0, 0, 5]);
    assert_eq!(site.addresses("n/a"), ips(&["10.0.0.2"]));
}

#[test]
fn edit_of_the_eip_ends_the_pause() {
    let mut site = paused();

    let edited = eip("a", "10.0.0.1-10.0.0.80").default_eip().with(|eip| eip.generation += 1);
    site.add_eip(edited);
    site.run(10);

    assert_eq!(site.reason("n/a"), "Assigned");
}

#[test]
fn edit_of_the_eip_allows_eight_tries_again() {
    let mut site = paused();
    site.failures.clear();

    Arc::make_mut(site.snapshot.eips.get_mut(&EipName::from("a")).unwrap()).generation += 1;
    site.run(10 * MINUTE);

    assert_eq!(site.failures, [1, 1, 1, 1, 1, 1, 1, 1, 6]);
}

#[test]
fn neither_an_unrelated_eip_nor_a_changing_annotation_ends_the_pause() {
    let mut site = paused();
    site.failures.clear();

    Arc::make_mut(site.snapshot.eips.get_mut(&EipName::from("other")).unwrap()).generation += 1;
    for name in [Some("missing"), Some("a"), None] {
        site.edit_service(|service| service.wanted_eip = name.map(EipName::from));
        site.run(10);
    }

    assert_eq!(site.failures.len(), 0);
}

#[test]
fn request_for_an_address_or_another_eip_does_not_wait() {
    let requests: [fn(&mut Service); 3] = [
        |service| service.requested = ips(&["10.9.0.1"]),
        |service| service.external_ips = ips(&["10.9.0.1"]),
        |service| service.wanted_eip = Some("other".into()),
    ];
    for request in requests {
        let mut site = paused();

        site.edit_service(request);
        site.run(10);

        assert_eq!(site.addresses("n/a"), ips(&["10.9.0.1"]));
    }
}

#[test]
fn paused_service_gets_the_lowest_address_of_a_new_eip_at_once() {
    let mut site = paused();

    site.add_eip(eip("b", "10.1.0.1-10.1.0.9").default_eip());
    site.run(10);

    assert_eq!(site.addresses("n/a"), ips(&["10.1.0.1"]));
}

#[test]
fn failure_in_another_eip_neither_ends_nor_restarts_the_pause() {
    let mut site = paused();
    site.is_used = |_| true;
    site.failures.clear();

    site.add_eip(eip("b", "10.1.0.1-10.1.0.9").default_eip());
    site.run(20 * MINUTE);

    assert_eq!(site.failures, [1, 5, 15]);
}

#[test]
fn after_an_early_pause_a_new_eip_gets_only_one_try() {
    let mut site = Site::new("10.0.0.1", &[service("n/a")], |_| true);
    site.run(MINUTE);

    site.add_eip(eip("b", "10.1.0.1-10.1.0.9").default_eip());
    site.run(3 * MINUTE);

    assert_eq!(site.failures, [0, 1]);
}

#[test]
fn after_the_pause_an_untried_address_of_any_eip_comes_before_a_failed_one() {
    let only_address = eip("a", "10.0.0.1").default_eip();
    for first in [only_address.clone(), only_address.reserve("10.0.0.1", for_service("n/a"))] {
        let mut site = Site::new("10.0.0.1", &[service("n/a")], |address| address != ip("10.1.0.2"));
        site.add_eip(first);
        site.run(MINUTE);
        site.add_eip(eip("b", "10.1.0.1-10.1.0.2").default_eip());

        site.run(30 * MINUTE);

        assert_eq!(site.failures, [0, 1]);
        assert_eq!(site.addresses("n/a"), ips(&["10.1.0.2"]));
    }
}

#[test]
fn pause_also_applies_to_a_reservation() {
    let range = "10.0.0.1-10.0.0.40";
    let mut site = Site::new(range, &[service("n/a")], |_| true);
    site.add_eip(eip("a", range).reserve(range, for_service("n/a")));

    site.run(10 * MINUTE);

    assert_eq!(site.failures, [0, 0, 0, 0, 0, 0, 0, 0, 5]);
}

#[test]
fn failed_address_of_a_reservation_is_tried_again() {
    let mut site = Site::new("10.0.0.1", &[service("n/a")], |_| true);
    site.add_eip(eip("a", "10.0.0.1").with(|eip| eip.auto_assign = false).reserve("10.0.0.1", for_service("n/a")));
    site.run(MINUTE);

    site.is_used = |_| false;
    site.run(10 * MINUTE);

    assert_eq!(site.addresses("n/a"), ips(&["10.0.0.1"]));
}

#[test]
fn pause_names_the_last_address_beside_a_full_eip_and_after_its_conflict_has_expired() {
    let mut site = Site::new("10.0.0.1", &[service("n/a"), service("n/z").holds(&["10.1.0.1"])], |address| {
        address == ip("10.0.0.1")
    });
    site.add_eip(eip("0-full", "10.1.0.1").default_eip());

    site.run(14 * MINUTE);

    let message = &service_states(&site.snapshot, &[])[0].assigned.message;
    assert!(message.contains("most recently 10.0.0.1"), "{message}");
}

#[test]
fn paused_service_gets_the_failed_address_at_once_if_it_requests_it() {
    let mut site = Site::new("10.0.0.1", &[service("n/a")], |_| true);
    site.run(MINUTE);

    site.edit_service(|service| service.requested = ips(&["10.0.0.1"]));
    site.run(10);

    assert_eq!(site.addresses("n/a"), ips(&["10.0.0.1"]));
}

#[test]
fn commands_show_the_pause_and_the_other_family_keeps_its_address() {
    let dual = service("n/a").dual(FamilyPolicy::PreferDualStack);
    let mut site = Site::new("10.0.0.1,fd00::/64", &[dual], |address| address.is_ipv6());

    site.run(30 * MINUTE);

    assert_eq!(site.addresses("n/a"), ips(&["10.0.0.1"]));
    assert_eq!(service_states(&site.snapshot, &[])[0].assigned.reason, "AddressConflict");
}

#[test]
fn host_with_a_whole_prefix_causes_few_writes_and_other_eips_still_allocate() {
    let waiting =
        (0..50).map(|n| service(&format!("n/s{n}")).with(|s| s.families = [IpFamily::V6].into_iter().collect()));
    let mut site = Site::new("fd00::/64", &Vec::from_iter(waiting), |address| address.is_ipv6());

    site.run(60 * MINUTE);
    // Eight tries and their release, and then three tries with a release each.
    assert_eq!(site.service_writes, 50 * (9 + 3 * 2));

    let other = service("n/other").with(|s| s.wanted_eip = Some("other".into()));
    site.snapshot.services.insert(other.id.clone(), Arc::new(other));
    site.run(1);
    assert_eq!(site.addresses("n/other"), ips(&["10.9.0.1"]));
}

#[test]
fn conflict_during_the_wait_for_eips_causes_no_pause() {
    let mut site = Site::new("10.0.0.1-10.0.0.9", &[service("n/a")], |address| address == ip("10.0.0.1"));
    settle(&mut site.snapshot, &mut site.memory, seconds(0));

    site.add_eip(eip("b", "10.1.0.1").default_eip());
    site.run(10);

    assert_eq!(site.addresses("n/a"), ips(&["10.0.0.5"]));
}
