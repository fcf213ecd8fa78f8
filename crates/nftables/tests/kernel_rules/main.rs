//! What a client sees with each table in the kernel, for both families.

mod closed;
mod closed_connections;
mod gateway;
mod hostile;
mod pod_failover;
mod ruleset;
mod site;

use std::io::ErrorKind::{ConnectionRefused, ConnectionReset, HostUnreachable, TimedOut};
use std::io::Read as _;
use std::net::{Shutdown, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use ironlb_host::path_probe::{ProbeListener, send_probe};
use ironlb_host::ping::PingSocket;
use ironlb_model::{AddressRange, Hop, IpFamily, PathProbe, Pool, Port, Prefix, Rules, Transport};
use ironlb_nftables::{Feature, LoadedTable, RECEIVED, SENT};

use self::site::{CLIENT, Host, LAN_INDEX, PATIENCE, Site, echo};

/// The wait for an answer that must not come.
const SILENCE: Duration = Duration::from_millis(300);

fn sites() -> impl Iterator<Item = Site> {
    IpFamily::ALL.into_iter().map(Site::new)
}

fn with_hop(mut rules: Rules, change: impl FnOnce(&mut Hop)) -> Rules {
    change(&mut rules.hops.as_mut().unwrap()[0].1);
    rules
}

fn wait_until(what: &str, mut is_true: impl FnMut() -> bool) {
    let start = Instant::now();
    while !is_true() {
        assert!(start.elapsed() < PATIENCE, "never true: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_ping_socket_gets_only_the_replies_to_its_own_pings() {
    for site in sites() {
        let open = |n, id| site.node(n).run(|| PingSocket::open(site.family, id)).unwrap();
        let (mut own, mut other, mut remote) = (open(1, 7), open(1, 8), open(3, 7));
        let mut senders = Vec::new();
        // The reply to the other socket, and then a request with the same ID.
        other.send(site.address(0, 3)).unwrap();
        wait_until("the other socket has its reply", || other.replies().next().is_some());
        remote.send(site.address(0, 1)).unwrap();
        wait_until("the remote socket has its reply", || remote.replies().next().is_some());

        own.send(site.address(0, 2)).unwrap();
        wait_until("a reply", || {
            senders.extend(own.replies());
            !senders.is_empty()
        });
        assert_eq!(senders, [site.address(0, 2)]);
    }
}

#[test]
fn a_connection_survives_moves_an_upgrade_and_a_firewall_reload() {
    for site in sites() {
        let load = |name| [1, 2, 3].map(|n| site.load(n, name, Feature::Forward, &site.rules(n)));
        let (old, connection) = (load("old"), site.open());
        assert_eq!(old[0].packets(RECEIVED), Some(0));

        for n in [2, 3, 1, 2] {
            site.route_to(n);
            assert_eq!(echo(&connection), Ok(()), "through node {n}");
        }
        assert_eq!(old.each_ref().map(|table| table.packets(RECEIVED) > Some(0)), [true, false, false]);

        let new = load("new");
        assert_eq!(echo(&connection), Ok(()));

        drop(old);
        site.proxy(2, &format!("dnat to {}", site.address(2, 2)));
        assert_eq!(echo(&connection), Ok(()));

        drop(new);
        wait_until("no table is left", || site.node(2).sh("nft list tables").lines().count() == 1);
        assert_eq!(echo(&connection), Err(ConnectionReset));
    }
}

/// NetworkManager adds the default route before it has tested the node's address, and the subnet's route afterward.
#[test]
fn a_node_without_the_route_to_its_subnet_forwards_nothing_to_its_gateway() {
    for site in sites() {
        let (table, connection) = (site.load(3, "t", Feature::Forward, &site.rules(3)), site.open());
        let (ip, vip) = (site.pick("ip", "ip6"), site.vip());
        let subnet = format!("{}/{} dev eth0", site.address(0, 0), site.pick(24, 120));
        site.client.sh(&format!(
            "nft 'table {ip} seen {{ chain arrivals {{ type filter hook prerouting priority 0; iifname lan {ip} daddr {vip} \
             meta pkttype host counter; }}; }}'"
        ));
        site.route_to(3);

        site.node(3).sh(&format!("ip route add {} dev eth0; ip route delete {subnet}", site.address(0, CLIENT)));
        site.send_stray_acks(1, 64);
        wait_until("the packet has met the rule", || table.packets(SENT) > Some(0));
        std::thread::sleep(SILENCE);
        let seen = site.client.sh("nft list ruleset");
        assert!(seen.contains("packets 0 "), "{seen}");

        site.node(3).sh(&format!("ip route add {subnet}"));
        assert_eq!(echo(&connection), Ok(()));
    }
}

#[test]
fn a_firewall_that_drops_forwarded_packets_is_found() {
    for site in sites() {
        let (table, connection) = (site.load(3, "t", Feature::Forward, &site.rules(3)), site.open());
        let is_blocked = || site.node(3).run(|| table.is_blocked(site.vip()));
        assert!(!is_blocked());
        site.node(3).sh("nft 'table inet wall {
            chain out { type filter hook output priority 0; policy drop; ct state new,established,related accept; }
        }'");
        assert!(is_blocked());
        site.node(3).sh("nft add rule inet wall out ct state untracked accept");
        site.route_to(3);
        assert!(!is_blocked());
        assert_eq!(echo(&connection), Ok(()));
    }
}

#[test]
fn only_the_control_of_a_path_probe_passes_a_filter_that_drops_forwarded_packets() {
    struct Row<'a> {
        host: &'a Host,
        family: &'static str,
        hook: &'static str,
        rule: &'a str,
        arrives: bool,
    }

    for site in sites() {
        let (ip, from, to) = (site.pick("ip", "ip6"), site.address(0, 3), site.address(0, 1));
        let tables = [1, 3].map(|n| site.load(n, "t", Feature::Forward, &site.rules(n)));
        let listener = site.node(1).run(ProbeListener::open).unwrap();
        // Node 3 must resolve node 1 with its own address.
        site.client.sh("nft 'table bridge inspection {
            chain c { type filter hook forward priority 0; arp saddr ip != 10.0.0.0/24 drop; }
        }'");

        let foreign = format!("meta l4proto tcp {ip} saddr != {from} drop");
        let foreign_and_udp = format!("{foreign}; meta l4proto udp drop");
        let rows = [
            Row { host: &site.client, family: "bridge", hook: "forward", rule: "tcp dport != 80 drop", arrives: true },
            Row { host: &site.client, family: "bridge", hook: "forward", rule: &foreign, arrives: false },
            Row { host: &site.client, family: "bridge", hook: "forward", rule: &foreign_and_udp, arrives: false },
            Row {
                host: &site.client,
                family: "bridge",
                hook: "forward",
                rule: "tcp flags & syn == 0 drop",
                arrives: false,
            },
            Row { host: site.node(3), family: "inet", hook: "output", rule: &foreign, arrives: false },
            Row { host: site.node(1), family: "inet", hook: "prerouting", rule: &foreign, arrives: true },
        ];

        for (path, Row { host, family, hook, rule, arrives }) in (0..).zip(rows) {
            host.sh(&format!(
                "nft 'table {family} wall {{ chain c {{ type filter hook {hook} priority -250; {rule}; }}; }}'"
            ));
            let probe = PathProbe { interface: LAN_INDEX, from, to, target: (site.vip(), 80).into(), path, round: 7 };

            let (mut controls, mut has_arrived) = (0, false);
            wait_until("three controls arrive", || {
                site.node(3).run(|| send_probe(&probe)).unwrap();
                for tag in listener.receive().filter(|tag| (tag.path, tag.round) == (path, 7)) {
                    controls += u32::from(tag.is_control);
                    has_arrived |= !tag.is_control;
                }
                controls >= 3
            });

            assert_eq!(has_arrived, arrives, "{hook}: {rule}");
            host.sh(&format!("nft delete table {family} wall"));
        }

        assert_eq!([RECEIVED, SENT].map(|counter| tables[0].packets(counter)), [Some(0); 2]);
        assert_eq!([1, 3].map(|n| site.tcp_entries(n)), ["", ""]);
    }
}

/// Conntrack calls the FIN of a moved connection invalid. Calico drops such packets in the table `mangle`.
#[test]
fn a_moved_connection_closes_behind_a_firewall_that_starts_before_or_after_the_speaker() {
    for site in sites() {
        let start_firewall = |name| {
            site.node(3).sh(&format!(
                "nft 'table inet {name} {{ chain c {{ type filter hook prerouting priority mangle; ct state invalid drop; }}; }}'"
            ))
        };
        let mut connection = site.open();
        start_firewall("earlier");
        let _table = site.load(3, "t", Feature::Forward, &site.rules(3));
        start_firewall("later");
        site.route_to(3);
        connection.shutdown(Shutdown::Write).unwrap();
        assert_eq!(connection.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn a_node_without_rules_gets_a_packet_last() {
    for site in sites() {
        let connections = [1, 2, 3].map(|n| {
            site.route_to(n);
            site.open()
        });
        let address = |n| Some(site.address(0, n));
        let rules =
            |n: u8| with_hop(site.rules(n), |hop| (hop.next, hop.last, hop.nodes) = (address(5 - n), address(1), 2));
        let _tables = [2, 3].map(|n| site.load(n, "t", Feature::Forward, &rules(n)));
        assert_eq!(connections.each_ref().map(echo), [Ok(()); 3]);
    }
}

#[test]
fn an_unknown_connection_is_reset_also_if_its_last_node_has_no_pod() {
    for site in sites() {
        let (first, second) = (site.open(), site.open());
        site.node(1).sh("conntrack -F");
        site.route_to(2);
        let [_n1, n2, _n3] = [1, 2, 3].map(|n| site.load(n, "t", Feature::Forward, &site.rules(n)));
        assert_eq!(echo(&first), Err(ConnectionReset));
        site.proxy(2, "drop");
        let rules = with_hop(site.rules(2), |hop| hop.resets = true);
        let _n2 = n2.update(Feature::Forward.table(site.family, &rules).unwrap()).unwrap();
        assert_eq!(echo(&second), Err(ConnectionReset));
    }
}

/// A node without kube-proxy's rules creates a conntrack entry without NAT, and each retransmission keeps that entry
/// alive.
#[test]
fn a_connection_that_arrived_before_the_rules_of_kube_proxy_does_not_hang() {
    struct Row {
        has_ring: bool,
        is_known: bool,
    }

    for site in sites() {
        for Row { has_ring, is_known } in [
            Row { has_ring: true, is_known: true },
            Row { has_ring: true, is_known: false },
            Row { has_ring: false, is_known: false },
        ] {
            site.route_to(1);
            let stream = site.open();
            site.proxy(2, "accept");
            site.route_to(2);
            std::io::Write::write_all(&mut &stream, &[1]).unwrap();
            let entry = format!("sport={} ", stream.local_addr().unwrap().port());
            wait_until("node 2 has an entry", || site.tcp_entries(2).contains(&entry));

            site.proxy(2, &format!("dnat to {}", site.address(2, 2)));
            let mut rules = with_hop(site.rules(2), |hop| hop.next = is_known.then(|| site.address(0, 1)));
            rules.hops.as_mut().unwrap().retain(|_| has_ring);
            let table = site.load(2, "t", Feature::Forward, &rules);

            assert_eq!(echo(&stream), if is_known { Ok(()) } else { Err(ConnectionReset) });

            drop(table);
            wait_until("the table is gone", || site.node(2).sh("nft list tables").lines().count() == 1);
        }
    }
}

#[test]
fn nodes_that_disagree_neither_loop_nor_multiply_a_packet() {
    struct Row {
        ttl: u32,
        total: u64,
    }

    for site in sites() {
        // Node 1 has two speakers. Nodes 2 and 3 send to each other, and think that the ring is large.
        let back = |n, next| {
            with_hop(site.rules(n), |hop| (hop.next, hop.nodes) = (Some(site.address(0, next)), Hop::MAX_NODES))
        };
        let tables = [(1, "old", site.rules(1)), (1, "new", site.rules(1)), (2, "t", back(2, 3)), (3, "t", back(3, 2))];
        let tables = tables.map(|(n, name, rules)| site.load(n, name, Feature::Forward, &rules));
        let sent = || tables.iter().filter_map(|table| table.packets(SENT)).sum::<u64>();

        for Row { ttl, total } in
            [Row { ttl: 255, total: 3 }, Row { ttl: 10, total: 5 }, Row { ttl: 8, total: 5 }, Row { ttl: 1, total: 5 }]
        {
            site.send_stray_acks(1, ttl);
            wait_until("the packet is forwarded", || sent() >= total);
            std::thread::sleep(SILENCE);
            assert_eq!(sent(), total, "after TTL {ttl}");
        }
    }
}

#[test]
fn a_repeated_syn_gets_another_pod_and_the_timeouts_of_the_node() {
    for site in sites() {
        // Each second connection gets a dead pod, and the node knows that after a tenth of a second.
        site.proxy(
            1,
            &format!("dnat to numgen inc mod 2 map {{ 0: {}, 1: {} }}", site.address(1, 3), site.address(1, 2)),
        );
        site.node(1).sh(
            "sysctl -qw net.ipv{4,6}.neigh.pods.retrans_time_ms=30 net.netfilter.nf_conntrack_tcp_timeout_established=77999",
        );

        let table = site.load(1, "t", Feature::Retry, &site.rules(1));
        let _connection = site.open();

        let entries = site.tcp_entries(1);
        assert!(entries.lines().any(|entry| entry.contains("ESTABLISHED") && entry.contains(" 6 77")), "{entries}");

        drop(table);
        wait_until("the table is gone", || site.node(1).sh("nft list tables").lines().count() == 1);
        assert!(
            (0..2).any(|_| site.connect(site.vip(), 80, PATIENCE).is_err()),
            "no connection fails without the rules"
        );
    }
}

#[test]
fn a_routing_loop_to_one_pod_fails_no_connection() {
    for site in sites() {
        // The packets for the lost pod go back and forth between node 2 and the host behind it.
        let (lost, healthy) = (site.address(4, 2), site.address(1, 2));
        site.node(1).sh(&format!("ip route add {lost} via {}", site.address(0, 2)));
        site.node(2).sh(&format!("ip route add {lost} via {}", site.address(2, 2)));
        site.pod(2).sh("sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1");
        for host in [site.node(2), site.pod(2)] {
            host.sh("sysctl -qw net.ipv4.icmp_ratemask=0 net.ipv6.icmp.ratelimit=0");
        }

        site.proxy(1, &format!("dnat to {lost}"));
        assert_eq!(site.connect(site.vip(), 8080, PATIENCE).unwrap_err().kind(), HostUnreachable, "without the rules");

        site.proxy(1, &format!("dnat to numgen inc mod 2 map {{ 0: {lost}, 1: {healthy} }}"));
        let _table = site.load(1, "t", Feature::Retry, &site.rules(1));
        assert_eq!(echo(&site.open()), Ok(()));
    }
}

#[test]
fn a_slow_pod_gets_its_connections() {
    for site in sites() {
        drop(site.open());
        let table = site.load(1, "t", Feature::Retry, &site.rules(1));
        // Each SYN gets another address of the pod.
        let pods: Vec<String> = (0..99).map(|n| format!("{n}: {}", site.address(1, 10 + n))).collect();
        site.proxy(1, &format!("dnat to numgen inc mod 99 map {{ {} }}", pods.join(", ")));
        let add = (10..30).map(|n| format!("ip address add {} dev eth0", site.address(1, n)));
        site.pod(1).sh(&add.collect::<Vec<_>>().join(";"));
        let _server = site.pod(1).run(|| std::net::TcpListener::bind("[::]:8080")).unwrap();
        // The pod loses each SYN-ACK once, and repeats it after a second. By then a short conntrack entry has expired.
        site.pod(1).sh("nft 'table inet slow {
            set seen { type inet_service; flags dynamic; }
            chain out { type filter hook output priority 0; tcp flags syn tcp dport != @seen add @seen { tcp dport } drop; }
        }'");
        site.connect(site.vip(), 8080, PATIENCE).unwrap();

        let has_slow_pod =
            || site.node(1).sh(&format!("nft list set {} t-retry slow", site.pick("ip", "ip6"))).contains("expires");
        assert!(has_slow_pod());
        // The pod may still repeat a SYN-ACK of an earlier attempt.
        wait_until("the exceptions are gone", || table.forget_slow_pods().is_ok() && !has_slow_pod());
    }
}

#[test]
fn ping_and_closed_ports_answer_only_allowed_sources() {
    struct Row {
        ranges: Option<Vec<Prefix>>,
        is_allowed: bool,
    }

    for site in sites() {
        let (vip, mut rules) = (site.vip(), site.rules(1));
        let mut tables = [Feature::Ping, Feature::Reject].map(|feature| (feature, site.load(1, "t", feature, &rules)));
        let range = |host, bits: u8| Prefix::new(site.address(0, host), site.pick(32, 128) - bits).unwrap().trunc();

        for Row { ranges, is_allowed } in [
            Row { ranges: None, is_allowed: true },
            Row { ranges: Some(vec![range(200, 4)]), is_allowed: false },
            Row { ranges: Some(vec![range(200, 0), range(CLIENT, 3)]), is_allowed: true },
            Row { ranges: Some(vec![]), is_allowed: false },
        ] {
            rules.sources = ranges.map(|ranges| (vip, ranges)).into_iter().collect();
            tables = tables.map(|(of, table)| (of, table.update(of.table(site.family, &rules).unwrap()).unwrap()));

            let wait = if is_allowed { PATIENCE } else { SILENCE };
            let ping = site.client.sh(&format!("ping -c 1 -W {} {vip} || true", wait.as_secs_f32()));
            assert!(ping.contains(&format!("bytes from {vip}")) == is_allowed && !ping.contains("From"), "{ping}");
            assert_eq!(
                site.connect(vip, 81, wait).unwrap_err().kind(),
                if is_allowed { ConnectionRefused } else { TimedOut }
            );

            let udp = site.client.run(|| UdpSocket::bind((site.address(0, CLIENT), 0))).unwrap();
            udp.connect((vip, 80)).and(udp.set_read_timeout(Some(wait))).and(udp.send(&[1])).unwrap();
            assert_eq!(udp.recv(&mut [0]).unwrap_err().kind() == ConnectionRefused, is_allowed);
        }
    }
}

#[test]
fn only_packets_from_outside_that_no_service_may_want_are_rejected() {
    struct Row {
        host: u8,
        port: u16,
        outcome: std::io::ErrorKind,
    }

    for site in sites() {
        let (mut rules, at) = (site.rules(1), |host| site.address(9, host));
        let rejected = rules.rejected.as_mut().unwrap();
        let pod = AddressRange::single(site.address(1, 2));
        rejected.aggregates =
            Pool::new(&[pod, AddressRange::new(at(0), at(7)).unwrap()], &[AddressRange::single(at(4))]);
        rejected.open_ports.push((site.vip(), Port { transport: Transport::Tcp, number: 443 }));
        rejected.open_addresses.insert(at(2));
        let _table = site.load(1, "t", Feature::Reject, &rules);

        for Row { host, port, outcome } in [
            Row { host: 1, port: 81, outcome: ConnectionRefused },
            Row { host: 3, port: 80, outcome: ConnectionRefused },
            Row { host: 7, port: 80, outcome: ConnectionRefused },
            Row { host: 1, port: 443, outcome: TimedOut },
            Row { host: 2, port: 81, outcome: TimedOut },
            Row { host: 4, port: 80, outcome: TimedOut },
            Row { host: 8, port: 80, outcome: TimedOut },
        ] {
            let wait = if outcome == TimedOut { SILENCE } else { PATIENCE };
            assert_eq!(site.connect(at(host), port, wait).unwrap_err().kind(), outcome, "{} port {port}", at(host));
        }

        site.connect(pod.first(), 80, PATIENCE).expect("the node has a route for this part of the aggregate");
        let _server = site.pod(1).run(|| std::net::TcpListener::bind((pod.first(), 8080))).unwrap();
        site.connect(site.vip(), 8080, PATIENCE).expect("the proxy knows a port that the speaker does not");

        let from_pod = site.pod(1).run(|| TcpStream::connect_timeout(&(site.vip(), 81).into(), SILENCE));
        assert_eq!(from_pod.unwrap_err().kind(), TimedOut);
    }
}

/// kube-proxy and firewalls run `nft`, which must be able to read the tables.
#[test]
fn an_updated_table_equals_a_new_one() {
    for site in sites() {
        let with_ranges = |mut rules: Rules, length: u8| {
            let range = Prefix::new(site.vip(), site.pick(0, 96) + length).unwrap().trunc();
            rules.sources.insert(site.vip(), vec![range]);
            rules.rejected.as_mut().unwrap().aggregates = Pool::new(&[AddressRange::prefix(range)], &[]);
            rules
        };
        let (first, last) = (with_ranges(site.large_rules(), 24), with_ranges(site.rules(2), 28));

        for feature in Feature::ALL {
            let content = feature.table(site.family, &last).unwrap();
            let _updated = site.load(1, "t", feature, &first).update(content.clone()).unwrap();
            let _new = site.load(2, "t", feature, &last);

            let name = format!("t-{}", feature.name());
            let list = |n| {
                site.node(n).sh(&format!(
                    "set -o pipefail; nft -j list ruleset >/dev/null; nft list table {} {name} | grep -v ^table | sort",
                    site.pick("ip", "ip6")
                ))
            };
            assert_eq!(list(1), list(2));
            assert!(site.node(2).run(|| LoadedTable::create(name, content)).is_err(), "another socket owns the table");
        }
    }
}
