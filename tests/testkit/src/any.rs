//! Random clusters, for properties.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{
    ADDRESS_ASSIGNED, AddressRange, Allocated, Condition, ConditionStatus, Eip, FamilyPolicy, IngressAddress, IpFamily,
    OptIn, Pool, Reservation, Reservee, Service, Sharing, Snapshot, TrafficPolicy, WallTime,
};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::{EipWith, ServiceWith, eip, for_service, service, snapshot};

/// Two small IPv4 pools that may overlap, and one IPv6 pool, so that addresses are scarce.
const POOLS: [&str; 3] = ["10.0.0.1-10.0.0.4", "10.0.0.3-10.0.0.6", "fd00::1-fd00::3"];

fn any_address() -> impl Strategy<Value = IpAddr> {
    prop_oneof![
        4 => (1_u8..8).prop_map(|n| IpAddr::from([10, 0, 0, n])),
        2 => (1_u16..5).prop_map(|n| IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, n])),
    ]
}

fn any_eip(index: usize) -> impl Strategy<Value = Eip> {
    let flags =
        (prop::bool::weighted(0.2), prop::bool::weighted(0.1), prop::bool::weighted(0.5), prop::bool::weighted(0.1));
    let reserved = prop::option::weighted(0.5, (any_address(), prop::option::weighted(0.8, 0_u8..9)));
    let limits = (reserved, prop::option::weighted(0.3, 0_u64..3));
    (flags, 0_i64..3, 0_i64..3, prop::option::weighted(0.2, Just("n")), 0_u8..3, limits).prop_map(
        move |((disabled, deleting, is_default, quiet), priority, created, namespace, sharing, (reserved, quota))| {
            eip(["a", "b", "six"][index], POOLS[index]).with(|e| {
                if let Some((address, whom)) = reserved.filter(|(address, _)| e.pool.contains(*address)) {
                    let reservee = whom.map_or(Reservee::Unreadable, |n| for_service(&format!("n/s{n}")));
                    let addresses = Pool::new(&[AddressRange::single(address)], &[]);
                    e.reservations.push(Reservation { index: 0, addresses, reservee });
                }
                e.addresses_per_namespace = quota;
                (e.disabled, e.deleting, e.is_default, e.auto_assign) = (disabled, deleting, is_default, !quiet);
                e.priority = priority;
                e.created = WallTime(created);
                e.namespaces.extend(namespace.map(Into::into));
                e.sharing = [Sharing::Cluster, Sharing::Namespace, Sharing::Never][usize::from(sharing)];
            })
        },
    )
}

fn any_service(index: usize) -> impl Strategy<Value = Service> {
    let who = (prop::bool::weighted(0.9), prop::bool::weighted(0.05), 0_i64..4, prop::sample::select(vec!["n", "m"]));
    let wants = (
        prop::option::weighted(0.3, any_address()),
        prop::option::weighted(0.3, prop::sample::select(vec!["a", "b", "six", "none"])),
        prop::option::weighted(0.2, any_address()),
        prop::bool::weighted(0.3),
        0_u8..4,
    );
    let has = (prop::option::weighted(0.4, any_address()), prop::bool::weighted(0.5), 80_u16..83);
    let key = prop::option::weighted(0.25, prop::sample::select(vec!["dns", "mail"]));
    let further = prop::option::weighted(0.2, (prop::collection::btree_set(any_address(), 1..4), any::<bool>()));
    (who, wants, has, key, further).prop_map(
        move |((ours, deleting, created, namespace), wants, (held, has_condition, port), key, further)| {
            let (requested, named, remembered, local, stack) = wants;
            let plain = service(&format!("{namespace}/s{index}")).created(created).ports(&[port]);
            key.into_iter().fold(plain, Service::key).with(|s| {
                s.opt_in = if ours { OptIn::OpenElb } else { OptIn::Absent };
                s.deleting = deleting;
                s.requested.extend(requested);
                s.wanted_eip = named.map(Into::into);
                s.past.record = ironlb_model::Record::of(remembered);
                if local {
                    s.traffic_policy = TrafficPolicy::Local;
                }
                (s.families, s.family_policy) = match stack {
                    0 => (vec![IpFamily::V4, IpFamily::V6].into(), FamilyPolicy::PreferDualStack),
                    1 => (vec![IpFamily::V6, IpFamily::V4].into(), FamilyPolicy::RequireDualStack),
                    2 => (vec![IpFamily::V6].into(), FamilyPolicy::SingleStack),
                    _ => (vec![IpFamily::V4].into(), FamilyPolicy::SingleStack),
                };
                s.ingress.extend(held.map(IngressAddress::Ip));
                if let Some((further, is_listed)) = further {
                    add_further_addresses(s, &further, is_listed);
                }
                if has_condition && held.is_some() {
                    let reason = if s.requested.is_empty() { "Assigned" } else { "Shared" };
                    s.set_conditions(vec![assigned(reason)]);
                    s.past.trusted.assigned_at = Some(WallTime(created));
                }
            })
        },
    )
}

/// Adds addresses from another load balancer to the status and the record, if the Service has them.
fn add_further_addresses(service: &mut Service, further: &BTreeSet<IpAddr>, is_listed: bool) {
    for &ip in further {
        if service.has_address() && !service.has_in_status(ip) {
            service.ingress.push(IngressAddress::Ip(ip));
        }
        if !service.past.record.is_empty() && service.past.record.allocated().all(|recorded| recorded != ip) {
            service.past.record.addresses.push(Allocated { ip, requested_eip: None });
        }
    }
    if is_listed && service.has_address() {
        service.requested = service.addresses().collect();
    } else if is_listed {
        service.requested = service.past.record.allocated().collect();
    }
}

fn assigned(reason: &str) -> Condition {
    Condition {
        kind: ADDRESS_ASSIGNED.into(),
        status: ConditionStatus::True,
        reason: reason.into(),
        message: String::new(),
    }
}

pub fn any_snapshot() -> impl Strategy<Value = Snapshot> {
    let eips = (any_eip(0), any_eip(1), any_eip(2), prop::collection::vec(any::<bool>(), 3));
    let services: Vec<_> = (0..9).map(any_service).collect();
    (eips, services, 0_usize..10).prop_map(|((a, b, c, present), services, count)| {
        let eips: Vec<Eip> =
            [a, b, c].into_iter().zip(present).filter_map(|(eip, is_there)| is_there.then_some(eip)).collect();
        snapshot(&eips, &services.into_iter().take(count).collect::<Vec<_>>())
    })
}

/// True if `is_such` is true for one of the first `tries` values. The values are always the same. With this function,
/// tests prove that a property detects a broken version of the code.
pub fn finds<S: Strategy>(tries: usize, strategy: S, mut is_such: impl FnMut(S::Value) -> bool) -> bool {
    let mut runner = TestRunner::deterministic();
    (0..tries).any(|_| is_such(strategy.new_tree(&mut runner).expect("no filter").current()))
}

/// The result of a property: an error with `message` if `holds` is false.
pub fn check(holds: bool, message: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(message()) }
}
