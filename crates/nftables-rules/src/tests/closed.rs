//! Which ports refuse new connections, because the source ranges of their Service lack an IP family.

use ironlb_model::{Closed, Interface};

use super::*;

const HTTP: Port = Port { transport: Transport::Tcp, number: 80 };

/// The Service of the site admits some IPv6 clients, and has an address of each family.
fn with_closed_ipv4() -> Node0 {
    let mut node = Node0::layer2(2);
    let addresses = [vip(0), ip("fd00::1")];
    let source_ranges = Some(["2001:db8::/32".parse().unwrap()].into());
    put_service(&mut node.site, Service { source_ranges, ports: [HTTP].into(), ..service("s0", &addresses) });
    node
}

fn only_http() -> Closed {
    Closed { ports: vec![(vip(0), HTTP)], ..Closed::default() }
}

/// The closed ports and addresses, without the interfaces.
fn targets(node: &Node0) -> Option<Closed> {
    node.rules().closed.map(|closed| Closed { interfaces: BTreeSet::new(), ..closed })
}

fn add_sharer(node: &mut Node0) {
    let ports = [Port { number: 443, ..HTTP }].into();
    put_service(&mut node.site, Service { ports, ..service("sharer", &[vip(0)]) });
}

#[test]
fn only_the_ports_of_the_restricted_service_are_closed() {
    let rows: [(&str, Change, Option<Closed>); 6] = [
        ("both families", |_| (), Some(only_http())),
        ("shared address", add_sharer, Some(only_http())),
        ("no API server", |node| node.is_current = false, Some(only_http())),
        ("one family", |node| edit_service(&mut node.site, "s0", |s| s.ingress.truncate(1)), Some(only_http())),
        ("no ranges", |node| edit_service(&mut node.site, "s0", |s| s.source_ranges = None), None),
        ("before the take-over", |node| node.site.openelb.push("DaemonSet".to_owned()), None),
    ];

    for (name, change, closed) in rows {
        let mut node = with_closed_ipv4();
        change(&mut node);

        assert_eq!(targets(&node), closed, "{name}");
    }
}

#[test]
fn service_with_more_ports_than_a_speaker_reads_closes_its_address_unless_it_is_shared() {
    let mut node = with_closed_ipv4();
    edit_service(&mut node.site, "s0", |service| {
        service.ports = (1..100).map(|number| Port { number, ..HTTP }).collect();
        *service = service.clone().trimmed().unwrap();
    });
    assert_eq!(targets(&node), Some(Closed { addresses: vec![vip(0)], ..Closed::default() }));

    add_sharer(&mut node);

    let Closed { ports, addresses, .. } = node.rules().closed.unwrap();
    assert_eq!(ports.len(), 64);
    assert!(addresses.is_empty());
}

#[test]
fn clients_behind_a_tunnel_are_refused_and_pods_are_not() {
    let mut node = with_closed_ipv4();
    let tunnel = Interface { index: 50, no_arp: true, ..interface("wg0", &["10.66.0.1/24"]) };
    let of_pods = Interface { index: 51, bridge: true, ..interface("pods", &["10.244.0.1/24"]) };
    node.view.interfaces.by_name.extend([tunnel, of_pods].map(|nic| (nic.name.clone(), nic)));

    let Rules { interfaces, closed, .. } = node.rules();

    let refused = closed.unwrap().interfaces;
    assert!(refused.is_superset(&interfaces));
    assert!(refused.contains(&50));
    assert!(!refused.contains(&51));
}
