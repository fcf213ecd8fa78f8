//! How long a released address is blocked.

use std::sync::Arc;

use ironlb_model::{
    EipName, IngressAddress, OptIn, ResourceVersion, Service, ServiceId, Snapshot, Timestamp, WriteOutcome,
};

use crate::testing::*;
use crate::{Memory, Step, step};

/// One pool with a delay of a minute, and the controller's memory.
struct TestCluster {
    snapshot: Snapshot,
    memory: Memory,
}

impl TestCluster {
    fn new(addresses: &str, services: &[Service]) -> Self {
        let mut cluster = Self {
            snapshot: snapshot(&[eip("a", addresses).default_eip().reuse_delay(60)], services),
            memory: memory(),
        };
        cluster.settle(0);
        cluster
    }

    /// The last step at this time, after which no write is left.
    fn settle(&mut self, at: u64) -> Step {
        settle(&mut self.snapshot, &mut self.memory, seconds(at)).pop().expect("there is a last one")
    }

    fn store(&mut self, service: Service) {
        self.snapshot.services.insert(service.id.clone(), Arc::new(service));
    }

    fn delete(&mut self, id: &str) {
        self.snapshot.services.remove(&ServiceId::parse(id).unwrap());
    }

    fn held(&self, id: &str) -> Vec<String> {
        self.snapshot.services[&ServiceId::parse(id).unwrap()].addresses().map(|a| a.to_string()).collect()
    }
}

#[test]
fn other_services_get_a_released_address_only_after_the_delay() {
    let mut cluster = TestCluster::new("10.0.0.1-10.0.0.2", &[service("n/a")]);
    cluster.delete("n/a");
    cluster.settle(100);
    cluster.store(service("n/b"));
    cluster.settle(101);
    assert_eq!(cluster.held("n/b"), ["10.0.0.2"], "the other address is free");
    cluster.store(service("n/c"));
    let waits = cluster.settle(102);
    assert_eq!(reasons(&waits.plan, "n/c"), ["NoFreeAddress"]);
    let said = waits.plan.verdict(&ServiceId::new("n", "c")).unwrap().unmet[0].to_string();
    assert!(said.contains("2 of 2 in use in Eip a or released a short time ago (spec.reuseDelay)"), "{said}");
    assert_eq!(waits.next_wake, Some(seconds(160)));
    assert_eq!(reasons(&cluster.settle(159).plan, "n/c"), ["NoFreeAddress"]);
    cluster.settle(160);
    assert_eq!(cluster.held("n/c"), ["10.0.0.1"]);
}

#[test]
fn namespace_cannot_block_more_than_its_quota_by_deleting_services() {
    let pool = eip("a", "10.0.0.1-10.0.0.3").default_eip().reuse_delay(60).quota(1);
    let mut cluster = TestCluster { snapshot: snapshot(&[pool], &[]), memory: memory() };
    for (at, id) in [(10, "tenant/a"), (20, "tenant/b"), (30, "tenant/c")] {
        cluster.store(service(id));
        cluster.settle(at);
        cluster.delete(id);
        cluster.settle(at + 5);
    }
    cluster.store(service("n/s"));
    cluster.store(service("tenant/d"));
    cluster.settle(40);
    assert_eq!(cluster.held("n/s"), ["10.0.0.2"]);
    let waits = cluster.settle(45);
    assert_eq!((reasons(&waits.plan, "tenant/d"), waits.next_wake), (vec!["QuotaExceeded"], Some(seconds(75))));
    cluster.settle(75);
    assert_eq!(cluster.held("tenant/d"), ["10.0.0.1"]);

    cluster.delete("tenant/d");
    cluster.settle(80);
    cluster.store(service("tenant/d"));
    cluster.settle(85);
    assert_eq!(cluster.held("tenant/d"), ["10.0.0.1"], "the same name gets its address back");
}

#[test]
fn service_with_the_same_name_gets_the_address_back_at_once() {
    let mut cluster = TestCluster::new(
        "10.0.0.1-10.0.0.9",
        &[service("n/zero"), service("n/a").created(1), service("n/b").created(2)],
    );
    assert_eq!(cluster.held("n/a"), ["10.0.0.2"]);
    cluster.delete("n/zero");
    cluster.delete("n/a");
    cluster.settle(100);
    // An older Service without an address is created at the same time. The lowest address is free for neither.
    cluster.store(service("n/other"));
    cluster.store(service("n/a").created(50));
    cluster.settle(101);
    assert_eq!(
        (cluster.held("n/a"), cluster.held("n/other")),
        (vec!["10.0.0.2".to_owned()], vec!["10.0.0.4".to_owned()])
    );
}

#[test]
fn request_for_a_blocked_address_waits_with_a_reason() {
    let mut cluster = TestCluster::new("10.0.0.1-10.0.0.2", &[service("n/a")]);
    cluster.store(service("n/a").with(|s| s.opt_in = OptIn::Other));
    cluster.delete("n/a");
    cluster.settle(100);
    cluster.store(service("n/b").requested(&["10.0.0.1"]));
    let waits = cluster.settle(101);
    assert_eq!(reasons(&waits.plan, "n/b"), ["AddressReserved"]);
    assert_eq!(waits.next_wake, Some(seconds(160)));
    let said = waits.plan.verdict(&ServiceId::new("n", "b")).unwrap().unmet[0].to_string();
    assert!(
        said.contains("Service n/a released the requested address 10.0.0.1, and Eip a blocks it for 60 s"),
        "{said}"
    );
    cluster.settle(160);
    assert_eq!(cluster.held("n/b"), ["10.0.0.1"]);
    // A Service that had the address may request it at any time.
    cluster.delete("n/b");
    cluster.settle(200);
    cluster.store(service("n/b").requested(&["10.0.0.1"]));
    cluster.settle(201);
    assert_eq!(cluster.held("n/b"), ["10.0.0.1"]);
}

#[test]
fn changed_delay_counts_at_once_and_unreadable_delay_never_ends() {
    let mut cluster = TestCluster::new("10.0.0.1", &[service("n/a")]);
    cluster.delete("n/a");
    cluster.settle(100);
    cluster.store(service("n/b"));
    cluster.settle(110);
    assert!(cluster.held("n/b").is_empty());
    let change = |cluster: &mut TestCluster, delay| {
        Arc::make_mut(cluster.snapshot.eips.get_mut(&EipName::from("a")).unwrap()).reuse_delay = delay;
    };
    change(&mut cluster, std::time::Duration::MAX);
    let waits = cluster.settle(1_000_000);
    assert_eq!((cluster.held("n/b").len(), waits.next_wake), (0, None));
    change(&mut cluster, std::time::Duration::ZERO);
    cluster.settle(1_000_001);
    assert_eq!(cluster.held("n/b"), ["10.0.0.1"]);
}

#[test]
fn new_leader_does_not_know_earlier_released_addresses() {
    let mut cluster = TestCluster::new("10.0.0.1", &[service("n/a")]);
    cluster.delete("n/a");
    cluster.memory = memory();
    cluster.store(service("n/b"));
    cluster.settle(100);
    assert_eq!(cluster.held("n/b"), ["10.0.0.1"]);
}

#[test]
fn address_of_an_unsent_write_is_not_blocked() {
    let pool = eip("a", "10.0.0.1").default_eip().reuse_delay(60);
    let snapshot = snapshot(&[pool], &[service("n/a")]);
    let mut memory = memory();
    let first = step(&snapshot, &mut memory, seconds(1));
    let _ = step(&snapshot, &mut memory, seconds(1));
    memory.on_written(first.actions[0].id, not_sent(), seconds(2));
    let mut gone = snapshot.clone();
    gone.services.clear();
    let other = service("n/b");
    gone.services.insert(other.id.clone(), Arc::new(other));
    let next = step(&gone, &mut memory, Timestamp::from_millis(2100));
    assert_eq!(vips(&next.plan, "n/b"), ips(&["10.0.0.1"]));
}

#[test]
fn address_is_blocked_although_no_snapshot_showed_its_holder() {
    let mut cluster = TestCluster::new("10.0.0.1", &[]);
    cluster.store(service("n/a"));
    let first = step(&cluster.snapshot, &mut cluster.memory, seconds(1));
    cluster.memory.on_written(first.actions[0].id, WriteOutcome::Written { version: ResourceVersion(99) }, seconds(1));
    cluster.delete("n/a");
    cluster.store(service("n/b"));
    assert_eq!(reasons(&cluster.settle(2).plan, "n/b"), ["NoFreeAddress"]);
}

#[test]
fn address_of_another_load_balancer_is_blocked_after_its_release() {
    let other = service("n/other").with(|s| {
        s.opt_in = OptIn::Absent;
        s.ingress = [IngressAddress::Ip(ip("10.0.0.1"))].into();
    });
    let mut cluster = TestCluster::new("10.0.0.1", &[other]);
    cluster.delete("n/other");
    cluster.settle(100);
    cluster.store(service("n/b"));
    cluster.settle(101);
    assert!(cluster.held("n/b").is_empty());
}

mod properties;
