//! Which ports refuse new connections, because the source ranges of their Service lack an IP family.

use ironlb_model::Closed;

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
    Closed { ports: vec![(vip(0), HTTP)], addresses: Vec::new() }
}

fn add_sharer(node: &mut Node0) {
    let ports = [Port { number: 443, ..HTTP }].into();
    put_service(&mut node.site, Service { ports, ..service("sharer", &[vip(0)]) });
}

#[test]
fn only_the_ports_of_a_service_with_both_families_are_closed() {
    let rows: [(&str, Change, Option<Closed>); 6] = [
        ("both families", |_| (), Some(only_http())),
        ("shared address", add_sharer, Some(only_http())),
        ("no API server", |node| node.is_current = false, Some(only_http())),
        ("one family", |node| edit_service(&mut node.site, "s0", |s| s.ingress.truncate(1)), None),
        ("no ranges", |node| edit_service(&mut node.site, "s0", |s| s.source_ranges = None), None),
        ("before the take-over", |node| node.site.openelb.push("DaemonSet".to_owned()), None),
    ];

    for (name, change, closed) in rows {
        let mut node = with_closed_ipv4();
        change(&mut node);

        assert_eq!(node.rules().closed, closed, "{name}");
    }
}

#[test]
fn service_with_more_ports_than_a_speaker_reads_closes_its_address_unless_it_is_shared() {
    let mut node = with_closed_ipv4();
    edit_service(&mut node.site, "s0", |service| {
        service.ports = (1..100).map(|number| Port { number, ..HTTP }).collect();
        *service = service.clone().trimmed().unwrap();
    });
    assert_eq!(node.rules().closed, Some(Closed { ports: Vec::new(), addresses: vec![vip(0)] }));

    add_sharer(&mut node);

    let Closed { ports, addresses } = node.rules().closed.unwrap();
    assert_eq!(ports.len(), 64);
    assert!(addresses.is_empty());
}
