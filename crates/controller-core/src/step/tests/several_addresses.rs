//! A Service that arrives with several addresses of one family keeps them all.
//!
//! These tests read the Service from its manifest before each round, so the record and the requests pass through text.

use std::net::IpAddr;

use ironlb_model::well_known::annotation::{ADDRESSES, ALLOCATION, EIP};
use ironlb_model::{
    ADDRESS_ASSIGNED, Condition, Eip, FamilyPolicy, IngressAddress, OtherLoadBalancer, Product, Record, Service,
    ServiceSelection, Snapshot,
};
use serde_json::{Value, json};

use crate::Memory;
use crate::testing::*;

const CILIUM: &str = "lbipam.cilium.io/ips";
const A: &str = "10.0.0.5";
const B: &str = "10.0.1.5";
const FREE: &str = "10.0.0.20";
const OUTSIDE: &str = "192.0.2.1";
const NINE: [&str; 9] =
    ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9"];

fn eip_a() -> Eip {
    eip("a", "10.0.0.1-10.0.0.20")
}

fn eip_b() -> Eip {
    eip("b", "10.0.1.1-10.0.1.20")
}

struct Cluster {
    eips: Vec<Eip>,
    other_load_balancers: Vec<OtherLoadBalancer>,
    others: Vec<Service>,
    annotations: Value,
    /// Has the families, and the fields that the controller writes.
    web: Service,
    memory: Memory,
    now: u64,
    /// The messages of the warnings so far.
    warnings: Vec<String>,
}

impl Cluster {
    /// A Service with these addresses from another load balancer, before ironlb has seen it.
    fn arriving(addresses: &[&str]) -> Self {
        Self {
            eips: vec![eip_a(), eip_b()],
            other_load_balancers: Vec::new(),
            others: Vec::new(),
            annotations: json!({}),
            web: service("n/web").holds(addresses).with(|s| s.past.record = Record::default()),
            memory: memory(),
            now: 0,
            warnings: Vec::new(),
        }
    }

    fn serving(addresses: &[&str]) -> Self {
        let mut cluster = Self::arriving(addresses);
        cluster.reconcile();
        cluster
    }

    fn snapshot(&self) -> Snapshot {
        let ingress: Vec<_> = self.web.addresses().map(|ip| json!({"ip": ip})).collect();
        let mut manifest = json!({
            "metadata": {"annotations": self.annotations},
            "spec": {"type": "LoadBalancer"},
            "status": {"loadBalancer": {"ingress": ingress}},
        });
        manifest["metadata"]["annotations"][ALLOCATION] = ironlb_translate::record_text(&self.web.past.record).into();
        let (read, _) = ironlb_translate::service(&serde_json::from_value(manifest).unwrap());
        let Service { id, version, families, family_policy, ports, past, eip_label, .. } = self.web.clone();
        let mut web = Service { id, version, families, family_policy, ports, eip_label, ..read };
        web.past.trusted = past.trusted;

        let mut now = snapshot(&self.eips, &[self.others.clone(), vec![web]].concat());
        now.settings.service_selection = ServiceSelection::All;
        now.other_load_balancers = self.other_load_balancers.to_vec();
        now
    }

    /// Runs the controller twice, so that it reads the record that it wrote.
    fn reconcile(&mut self) {
        for _ in 0..2 {
            let mut now = self.snapshot();
            let steps = settle(&mut now, &mut self.memory, seconds(self.now));
            self.warnings.extend(warnings(&steps).map(|event| event.message.clone()));
            for one in self.others.iter_mut().chain([&mut self.web]) {
                *one = Service::clone(&now.services[&one.id]);
            }
        }
    }

    fn annotate(&mut self, name: &str, value: &str) {
        self.annotations[name] = value.into();
        self.web.version.0 += 1;
        self.reconcile();
    }

    fn restore(&mut self) {
        (self.web.ingress, self.web.past.trusted) = Default::default();
        self.memory = memory();
        self.reconcile();
    }

    /// The addresses that a speaker announces.
    fn announced(&self) -> Vec<IpAddr> {
        let now = self.snapshot();
        let trimmed = Service::clone(&now.services[&self.web.id]).trimmed();
        trimmed.iter().flat_map(|web| web.vips(&now.settings)).collect()
    }

    fn assigned(&self) -> &Condition {
        self.web.shown_condition(ADDRESS_ASSIGNED).unwrap()
    }

    #[track_caller]
    fn assert_says(&self, text: &str) {
        assert!(self.assigned().message.contains(text), "{:?}", self.assigned());
    }
}

#[test]
fn each_address_in_an_eip_is_announced() {
    let cluster = Cluster::serving(&[A, B]);

    assert_eq!(cluster.announced(), ips(&[A, B]));
    assert_eq!(cluster.assigned().reason, "Assigned");
}

#[test]
fn address_in_no_eip_is_reported_until_an_eip_has_it() {
    let mut cluster = Cluster::arriving(&[OUTSIDE, A]);
    cluster.annotate(CILIUM, &[OUTSIDE, A].join(","));
    assert_eq!(cluster.announced(), ips(&[A]));
    assert_eq!(cluster.assigned().reason, "FurtherAddressNotServed");
    cluster.assert_says("no Eip can allocate 192.0.2.1");

    cluster.eips.push(eip("c", OUTSIDE));
    cluster.reconcile();

    assert_eq!(cluster.announced(), ips(&[OUTSIDE, A]));
    assert_eq!(cluster.assigned().reason, "Assigned");
}

#[test]
fn ninth_address_is_reported_and_stays_in_the_status() {
    let mut cluster = Cluster::arriving(&NINE);

    cluster.annotate(CILIUM, &NINE.join(","));

    assert_eq!(cluster.announced(), ips(&NINE[..8]));
    assert_eq!(Vec::from_iter(cluster.web.addresses()), ips(&NINE));
    cluster.assert_says("at most 8 addresses of a Service, so it does not announce 10.0.0.9");
}

#[test]
fn new_eip_for_a_ninth_address_ends_no_live_one() {
    let mut cluster = Cluster::arriving(&[&[OUTSIDE], &NINE[..8]].concat());
    cluster.annotate(CILIUM, OUTSIDE);

    cluster.eips.push(eip("c", OUTSIDE));
    cluster.reconcile();

    assert_eq!(cluster.announced(), ips(&NINE[..8]));
}

#[test]
fn second_family_takes_the_place_of_none_of_eight_addresses() {
    let mut cluster = Cluster::serving(&NINE[..8]);
    cluster.eips.push(eip("six", "fd00::1"));
    cluster.web = cluster.web.dual(FamilyPolicy::PreferDualStack);

    cluster.annotate(ADDRESSES, "fd00::1");
    assert_eq!(Vec::from_iter(cluster.web.addresses()), ips(&NINE[..8]));
    cluster.assert_says("no room for an IPv6 address");

    cluster.restore();
    assert_eq!(cluster.announced(), ips(&NINE[..8]));
}

#[test]
fn request_for_held_addresses_keeps_all_and_is_no_error() {
    for list in [vec![A, B], vec![B, A], vec![B]] {
        let mut cluster = Cluster::arriving(&[A, B]);

        cluster.annotate(CILIUM, &list.join(","));
        assert_eq!(cluster.assigned().reason, "Assigned", "{list:?}");

        cluster.restore();
        assert_eq!(cluster.announced(), ips(&[A, B]), "{list:?}");
        assert_eq!(cluster.assigned().reason, "Assigned", "{list:?}");
    }
}

#[test]
fn no_second_address_of_a_family_is_allocated() {
    for held in [&[][..], &[A], &[A, B]] {
        let mut cluster = Cluster::arriving(held);

        cluster.annotate(ADDRESSES, &[A, FREE].join(","));

        assert_eq!(cluster.announced(), ips(held));
        cluster.assert_says("ironlb allocates no second address of a family");
    }
}

#[test]
fn request_for_another_address_replaces_all_of_its_family() {
    let mut moved = Cluster::serving(&[A, B]);
    moved.annotate(ADDRESSES, FREE);
    assert_eq!(moved.announced(), ips(&[FREE]));

    let mut restored = Cluster::serving(&[A, B]);
    restored.annotations[ADDRESSES] = FREE.into();
    restored.restore();
    assert_eq!(restored.announced(), ips(&[FREE]));
}

#[test]
fn naming_the_eip_of_one_address_moves_none() {
    let mut cluster = Cluster::serving(&[A, B]);

    cluster.annotate(EIP, "a");

    assert_eq!(cluster.announced(), ips(&[A, B]));
    cluster.assert_says("replaces all of them");
}

#[test]
fn no_command_is_suggested_that_would_release_the_other_address() {
    let mut cluster = Cluster::serving(&[A, B]);

    cluster.eips = vec![eip_a(), eip_b().exclude(B)];
    cluster.reconcile();

    assert!(!cluster.assigned().message.contains("kubectl"), "{:?}", cluster.assigned());
    cluster.assert_says("replaces all of them");
}

#[test]
fn command_for_the_other_family_keeps_the_list() {
    let mut cluster = Cluster::arriving(&[A, B, "fd00::1"]);
    cluster.web = cluster.web.dual(FamilyPolicy::PreferDualStack);
    cluster.eips.push(eip("six", "fd00::1-fd00::2"));
    cluster.annotate(CILIUM, &[A, B, "fd00::1"].join(","));

    cluster.eips[2] = eip("six", "fd00::1-fd00::2").exclude("fd00::1");
    cluster.reconcile();
    let suggested = [A, B, "fd00::2"].join(",");
    cluster.assert_says(&format!("{CILIUM}={suggested}`"));

    cluster.annotate(CILIUM, &suggested);
    assert_eq!(cluster.announced(), ips(&[A, B, "fd00::2"]));
}

#[test]
fn restored_address_waits_for_its_eip_without_a_time_limit() {
    let mut cluster = Cluster::serving(&[A, B]);
    cluster.eips = vec![eip_b()];
    cluster.restore();
    assert_eq!(cluster.announced(), ips(&[B]));

    cluster.now = 365 * 24 * 3600;
    cluster.reconcile();
    cluster.eips.push(eip_a());
    cluster.reconcile();

    assert_eq!(cluster.announced(), ips(&[B, A]));
}

#[test]
fn restored_service_gets_a_new_address_only_if_all_of_its_own_are_taken() {
    for (taken, expected) in [(&[A][..], B), (&[B], A), (&[A, B], "10.0.0.1")] {
        let mut cluster = Cluster::serving(&[A, B]);
        cluster.others.push(service("n/other").holds(taken));

        cluster.restore();

        assert_eq!(cluster.announced(), ips(&[expected]));
        assert_eq!(cluster.web.past.record.allocated().count(), 1);
    }
}

#[test]
fn restored_service_shares_its_addresses_again_by_its_key() {
    let mut cluster = Cluster::serving(&[A, B]);
    cluster.others.push(service("n/other").holds(&[A, B]).ports(&[53]).key("dns"));
    cluster.annotations["lbipam.cilium.io/sharing-key"] = "dns".into();

    cluster.restore();

    assert_eq!(cluster.announced(), ips(&[A, B]));
}

#[test]
fn forged_record_gets_eight_addresses_at_most_and_keeps_the_quota() {
    for (quota, expected) in [(3, 3), (20, 8)] {
        let mut cluster = Cluster::serving(&[FREE]);
        cluster.eips = vec![eip_a().quota(quota)];
        cluster.web.past.record = record(&[&[FREE], &NINE[..]].concat());

        cluster.reconcile();

        assert_eq!(cluster.web.addresses().count(), expected);
        assert_eq!(cluster.announced().first(), Some(&ip(FREE)));
    }
}

#[test]
fn tenant_cannot_collect_addresses_beside_another_load_balancer() {
    let mut cluster = Cluster::serving(&[FREE]);
    let object = "DaemonSet kube-system/cilium".to_owned();
    cluster.other_load_balancers.push(OtherLoadBalancer { product: Product::Cilium, object, serves_classless: true });
    cluster.eips = vec![eip_a().quota(2)];

    for next in NINE {
        cluster.web.past.record = record(&[FREE, next]);
        cluster.reconcile();
    }

    assert_eq!(cluster.web.addresses().count(), 2);
}

#[test]
fn only_address_of_the_other_family_is_reported_if_no_eip_has_it() {
    let mut cluster = Cluster::arriving(&[A, B, "fd00::1"]);
    cluster.web = cluster.web.dual(FamilyPolicy::PreferDualStack);

    cluster.reconcile();

    assert_eq!(cluster.assigned().reason, "FurtherAddressNotServed");
    cluster.assert_says("no Eip can allocate fd00::1");
}

#[test]
fn old_record_adds_no_address_to_a_service_that_has_moved() {
    for old in [&[B][..], &[A, B]] {
        for has_eip in [true, false] {
            let mut cluster = Cluster::serving(&[FREE]);
            cluster.eips = if has_eip { vec![eip_a(), eip_b()] } else { vec![eip_b()] };
            cluster.reconcile();

            cluster.web.past.record = record(old);
            cluster.reconcile();

            assert_eq!(Vec::from_iter(cluster.web.addresses()), ips(&[FREE]), "{old:?}, {has_eip}");
            assert_eq!(cluster.announced(), ips(&[FREE]), "{old:?}, {has_eip}");
        }
    }
}

#[test]
fn old_record_that_has_one_of_two_addresses_withdraws_none_without_an_eip() {
    let mut cluster = Cluster::serving(&[A, B]);
    cluster.eips = vec![eip_b()];
    cluster.reconcile();

    cluster.web.past.record = record(&[B]);

    assert_eq!(cluster.announced(), ips(&[A, B]), "before the controller runs");
    cluster.reconcile();
    assert_eq!(cluster.announced(), ips(&[A, B]));
}

#[test]
fn service_without_an_eip_does_not_adopt_an_address_that_other_software_writes() {
    let mut cluster = Cluster::serving(&[A]);
    cluster.eips = vec![];
    cluster.reconcile();

    cluster.web.ingress = [IngressAddress::Ip(ip(OUTSIDE))].into_iter().collect();
    cluster.reconcile();

    assert_eq!(cluster.announced(), ips(&[]));
}

/// `kubectl replace` and the command in `docs/services.md` remove the record, and an old manifest has another one.
#[test]
fn loss_of_the_record_changes_no_announcement_beside_an_unserved_address() {
    struct Row {
        name: &'static str,
        status: Vec<&'static str>,
        later_eips: Vec<Eip>,
        served: &'static [&'static str],
    }
    let rows = [
        Row { name: "in no Eip", status: vec![OUTSIDE, A], later_eips: vec![eip_a()], served: &[A] },
        Row { name: "the Eip is deleted", status: vec![OUTSIDE, A], later_eips: vec![], served: &[A] },
        Row { name: "over the limit", status: NINE.into(), later_eips: vec![eip_a()], served: &NINE[..8] },
        Row {
            name: "over the limit, and first in the status",
            status: [&[OUTSIDE], &NINE[..8]].concat(),
            later_eips: vec![eip_a(), eip("c", OUTSIDE)],
            served: &NINE[..8],
        },
    ];

    for Row { name, status, later_eips, served } in rows {
        let mut cluster = Cluster::serving(&status);
        cluster.eips = later_eips;
        cluster.reconcile();

        cluster.web.past.record = Record::default();
        assert_eq!(cluster.announced(), ips(served), "{name}, before the controller runs");
        cluster.reconcile();
        assert_eq!(cluster.announced(), ips(served), "{name}");

        cluster.web.past.record = record(&[B]);
        assert_eq!(cluster.announced(), ips(served), "{name}, with an old record");
    }
}

#[test]
fn restore_names_an_address_that_the_quota_drops_in_one_event() {
    for (quota, dropped) in [(1, 1), (2, 0)] {
        let mut cluster = Cluster::serving(&[A, FREE]);
        cluster.eips = vec![eip_a().quota(quota)];

        cluster.restore();

        let events = cluster.warnings.iter().filter(|message| message.contains("did not restore address 10.0.0.20"));
        assert_eq!(events.count(), dropped, "{:?}", cluster.warnings);
    }
}

#[test]
fn restore_names_no_address_that_it_still_waits_for_or_that_a_request_replaces() {
    for (quota, request) in [(0, ""), (1, FREE)] {
        let mut cluster = Cluster::serving(&[A, NINE[0]]);
        cluster.eips = vec![eip_a().quota(quota)];
        cluster.annotations[ADDRESSES] = request.into();

        cluster.restore();

        assert!(!cluster.warnings.concat().contains("did not restore"), "{:?}", cluster.warnings);
    }
}

/// The command in `docs/services.md` does this.
#[test]
fn address_is_released_by_removing_it_from_the_status_together_with_the_record() {
    let mut cluster = Cluster::serving(&[A, B]);
    (cluster.web.ingress, cluster.web.past.record) = ([IngressAddress::Ip(ip(A))].into(), Record::default());

    cluster.reconcile();

    assert_eq!(cluster.announced(), ips(&[A]));
}

#[test]
fn addresses_come_back_after_the_other_load_balancer_has_cleared_the_status() {
    let mut cluster = Cluster::arriving(&[A, B]);
    let object = "DaemonSet kube-system/kube-vip".to_owned();
    cluster.other_load_balancers.push(OtherLoadBalancer { product: Product::KubeVip, object, serves_classless: true });
    cluster.annotate("kube-vip.io/loadbalancerIPs", &[A, B].join(","));
    assert_eq!(cluster.announced(), ips(&[]));

    cluster.other_load_balancers.clear();
    cluster.web.ingress.clear();
    cluster.eips = vec![eip_a()];
    cluster.reconcile();
    cluster.eips.push(eip_b());
    cluster.reconcile();

    assert_eq!(cluster.announced(), ips(&[A, B]));
}
