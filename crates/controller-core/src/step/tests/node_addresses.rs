//! kube-vip or keepalived moves an address between nodes. For some seconds, no node has it.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{ADDRESS_ASSIGNED, Eip, Service, Snapshot};

use crate::testing::*;
use crate::{Memory, Step};

const FLOATING: &str = "10.0.0.1";
const NEXT: &str = "10.0.0.2";

struct TestCluster {
    snapshot: Snapshot,
    memory: Memory,
}

impl TestCluster {
    /// A node has the floating address.
    fn new(eip: Eip, services: &[Service]) -> Self {
        let mut snapshot = snapshot(&[eip], services);
        add_node(&mut snapshot, "n1", "10.0.0.100", &[("eth0", &["10.0.0.100/24", "10.0.0.1/32"])]);
        let mut cluster = Self { snapshot, memory: memory() };
        cluster.settle(0);
        cluster
    }

    fn settle(&mut self, at: u64) -> Step {
        settle(&mut self.snapshot, &mut self.memory, seconds(at)).pop().unwrap()
    }

    fn remove_from_node(&mut self, at: u64) {
        add_node(&mut self.snapshot, "n1", "10.0.0.100", &[("eth0", &["10.0.0.100/24"])]);
        self.settle(at);
    }

    fn delete_services(&mut self, at: u64) {
        self.snapshot.services = Default::default();
        self.settle(at);
    }

    /// Returns the addresses that the new Service gets.
    fn create(&mut self, service: Service, at: u64) -> Vec<IpAddr> {
        let id = service.id.to_string();
        self.snapshot.services.insert(service.id.clone(), Arc::new(service));
        vips(&self.settle(at).plan, &id)
    }
}

fn pool() -> Eip {
    eip("a", "10.0.0.1-10.0.0.9").default_eip()
}

#[test]
fn only_the_search_skips_an_address_that_has_left_a_node() {
    struct Row {
        name: &'static str,
        eip: Eip,
        service: Service,
        want: &'static str,
    }

    let web = || service("n/web");
    for Row { name, eip, service, want } in [
        Row { name: "any address", eip: pool(), service: web(), want: NEXT },
        Row { name: "request", eip: pool(), service: web().requested(&[FLOATING]), want: FLOATING },
        Row {
            name: "externalIPs",
            eip: pool(),
            service: web().with(|s| s.external_ips = ips(&[FLOATING])),
            want: FLOATING,
        },
        Row {
            name: "reservation",
            eip: pool().reserve(FLOATING, for_service("n/web")),
            service: web(),
            want: FLOATING,
        },
        Row {
            name: "record",
            eip: pool(),
            service: web().with(|s| s.past.record = record(&[FLOATING])),
            want: FLOATING,
        },
        Row {
            name: "allowNodeAddresses",
            eip: pool().with(|e| e.node_addresses = [ip(FLOATING)].into()),
            service: web(),
            want: FLOATING,
        },
    ] {
        let mut cluster = TestCluster::new(eip, &[]);
        cluster.remove_from_node(1000);

        assert_eq!(cluster.create(service, 1001), ips(&[want]), "{name}");
    }
}

#[test]
fn sharing_key_and_recreated_service_get_an_address_that_has_left_a_node() {
    let mut cluster = TestCluster::new(pool(), &[]);
    cluster.remove_from_node(1000);
    cluster.create(service("n/web").requested(&[FLOATING]).key("key"), 1001);

    assert_eq!(cluster.create(service("n/dns").ports(&[53]).key("key"), 1002), ips(&[FLOATING]));

    cluster.delete_services(1003);
    assert_eq!(cluster.create(service("n/web"), 1004), ips(&[FLOATING]));
}

#[test]
fn waiting_service_gets_the_address_five_minutes_after_it_has_left_the_node() {
    let mut cluster = TestCluster::new(eip("a", FLOATING).default_eip(), &[service("n/web")]);
    cluster.remove_from_node(1000);

    let waiting = cluster.settle(1299);
    assert_eq!(reasons(&waiting.plan, "n/web"), ["NoFreeAddress"]);
    assert_eq!(waiting.next_wake, Some(seconds(1300)));
    let shown = cluster.snapshot.services[&service("n/web").id].shown_condition(ADDRESS_ASSIGNED).unwrap();
    assert!(shown.message.contains("1 of 1 in use in Eip a or on a node in the last five minutes"), "{shown:?}");
    assert!(shown.message.contains("; wait up to five minutes, or expand spec.address"), "{shown:?}");

    assert_eq!(vips(&cluster.settle(1300).plan, "n/web"), ips(&[FLOATING]));
}

#[test]
fn vip_that_was_bound_on_a_node_is_free_at_once() {
    let holder = service("n/old").holds(&[FLOATING]).with(|s| s.past.record = record(&[FLOATING]));
    let mut cluster = TestCluster::new(eip("a", FLOATING).default_eip(), &[holder]);
    cluster.delete_services(1000);
    cluster.remove_from_node(1002);

    assert_eq!(cluster.create(service("n/web"), 1003), ips(&[FLOATING]));
}

#[test]
fn address_that_came_back_to_a_node_as_a_vip_is_free_after_its_release() {
    let mut cluster = TestCluster::new(eip("a", FLOATING).default_eip(), &[]);
    cluster.remove_from_node(1000);
    cluster.create(service("n/old").requested(&[FLOATING]), 1001);
    add_node(&mut cluster.snapshot, "n1", "10.0.0.100", &[("eth0", &["10.0.0.100/24", "10.0.0.1/32"])]);
    cluster.settle(1002);
    cluster.delete_services(1003);
    cluster.remove_from_node(1004);

    assert_eq!(cluster.create(service("n/web"), 1005), ips(&[FLOATING]));
}

#[test]
fn former_vip_that_stayed_on_a_node_is_skipped() {
    let holder = service("n/old").holds(&[FLOATING]).with(|s| s.past.record = record(&[FLOATING]));
    let mut cluster = TestCluster::new(pool(), &[holder]);
    cluster.delete_services(1000);
    cluster.remove_from_node(2000);

    assert_eq!(cluster.create(service("n/web"), 2001), ips(&[NEXT]));
}
