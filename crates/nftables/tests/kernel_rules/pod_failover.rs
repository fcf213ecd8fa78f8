//! The pod of node 1 has the addresses 2 to 5, which stand for four pods. The proxy always chooses the address 3.

use std::collections::BTreeMap;
use std::io::ErrorKind::ConnectionReset;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::time::Duration;

use ironlb_model::{FailoverPort, Outage, PodFailover, Port, Rules, Transport};
use ironlb_nftables::{DeadFlows, Feature, LoadedTable};

use crate::site::{CLIENT, PATIENCE, Site, echo};
use crate::sites;

/// As in iptables mode with a FORWARD policy of DROP: only marked connections pass, and they are masqueraded.
fn prepare(site: &Site) {
    let (ip, vip, dead) = (site.pick("ip", "ip6"), site.vip(), site.address(1, 3));
    let add =
        (3..=5).map(|host| format!("ip address add {} dev eth0 {}", site.address(1, host), site.pick("", "nodad")));
    site.pod(1).sh(&add.collect::<Vec<_>>().join(";"));
    site.node(1).sh(&format!(
        "nft 'flush ruleset; table {ip} proxy {{
             chain services {{ type nat hook prerouting priority -100; {ip} daddr {vip} meta mark set 0x4000 dnat to {dead}; }}
             chain wall {{ type filter hook forward priority 0; policy drop; meta mark 0x4000 accept; ct state established accept; }}
             chain sources {{ type nat hook postrouting priority 100; meta mark 0x4000 masquerade; }}
         }}'"
    ));
}

fn failover(port: FailoverPort) -> PodFailover {
    PodFailover { masquerade_mark: 0x4000, ports: vec![port] }
}

fn load(site: &Site, port: FailoverPort) -> LoadedTable {
    site.load(1, "t", Feature::Pods, &Rules { pod_failover: Some(failover(port)), ..site.rules(1) })
}

#[test]
fn new_connections_are_spread_over_the_living_pods_and_masqueraded() {
    for site in sites() {
        prepare(&site);
        let [server, other_server] =
            ["[::]:9090", "[::]:81"].map(|own| site.pod(1).run(|| TcpListener::bind(own)).unwrap());
        let living = [2, 4, 5].map(|host| SocketAddr::new(site.address(1, host), 9090));
        let _table = load(&site, FailoverPort { living: living.into(), ..site.failover_port(1) });

        let mut counts: BTreeMap<IpAddr, u32> = BTreeMap::new();
        for _ in 0..600 {
            let _client = site.connect(site.vip(), 80, PATIENCE).unwrap();
            let (stream, source) = server.accept().unwrap();
            assert_eq!(source.ip().to_canonical(), site.address(1, 1));
            *counts.entry(stream.local_addr().unwrap().ip().to_canonical()).or_default() += 1;
        }
        // By chance, a count is outside this range once in a hundred million runs.
        let is_even = living.iter().all(|pod| counts.get(&pod.ip()).is_some_and(|count| (130..270).contains(count)));
        assert!(is_even, "{counts:?}");

        let _client = site.connect(site.vip(), 81, PATIENCE).unwrap();
        let chosen = other_server.accept().unwrap().0.local_addr().unwrap();
        assert_eq!(chosen.ip().to_canonical(), site.address(1, 3), "the proxy chooses for another port");
    }
}

#[test]
fn a_long_outage_resets_only_the_busy_connections_of_its_port() {
    for site in sites() {
        prepare(&site);
        // The port 8080 belongs to another Service with the same pod.
        let (ip, dead) = (site.pick("ip", "ip6"), SocketAddr::new(site.address(1, 3), 80));
        site.node(1)
            .sh(&format!("nft 'insert rule {ip} proxy services tcp dport 8080 meta mark set 0x4000 dnat to {dead}'"));
        let (busy, idle, other) = (site.open(), site.open(), site.connect(site.vip(), 8080, PATIENCE).unwrap());

        let table = load(&site, FailoverPort { dead: vec![(dead, Outage::Short)], ..site.failover_port(1) });
        assert_eq!(echo(&busy), Ok(()));
        let table = table.update(Feature::Pods.table(site.family, &site.rules(1)).unwrap()).unwrap();
        assert_eq!([echo(&busy), echo(&other), echo(&site.open())], [Err(ConnectionReset), Ok(()), Ok(())]);

        drop(table);
        crate::wait_until("the table is gone", || site.node(1).sh("nft list tables").lines().count() == 1);
        assert_eq!(echo(&idle), Ok(()));
    }
}

/// Otherwise each repeated SYN would go to the dead pod, if SYN retry takes that pod for slow.
#[test]
fn only_the_tcp_entries_without_a_reply_are_deleted() {
    for site in sites() {
        prepare(&site);
        let open = site.open();
        site.pod(1)
            .sh("nft 'table inet dead { chain syns { type filter hook input priority 0; tcp flags == syn drop; }; }'");
        assert!(site.connect(site.vip(), 80, Duration::from_millis(500)).is_err());

        let flows = DeadFlows::new(site.family, &failover(site.failover_port(1)));
        assert_eq!(site.node(1).run(|| flows.delete()).unwrap(), 1);
        let left = site.node(1).sh(&format!("conntrack -L -p tcp --dst {}", site.vip()));
        assert!(left.lines().count() == 1 && left.contains("ESTABLISHED"), "{left}");
        assert_eq!(echo(&open), Ok(()));
    }
}

#[test]
fn open_udp_flows_get_another_pod_only_in_a_long_outage() {
    for site in sites() {
        prepare(&site);
        let dead = SocketAddr::new(site.address(1, 3), 53);
        let servers = [53, 54].map(|port| site.pod(1).run(|| UdpSocket::bind((dead.ip(), port))).unwrap());
        let send = |client: &UdpSocket, port: u16, is_answered: bool| {
            client.send_to(&[1], (site.vip(), port)).unwrap();
            let server = &servers[usize::from(port - 53)];
            let (_, source) = server.recv_from(&mut [0]).unwrap();
            if is_answered {
                server.send_to(&[1], source).and_then(|_| client.recv(&mut [0])).unwrap();
            }
        };
        site.node(1).sh("sysctl -qw net.netfilter.nf_conntrack_udp_timeout=600");
        let [query, one_way, stream, other] =
            [(); 4].map(|()| site.client.run(|| UdpSocket::bind((site.address(0, CLIENT), 0))).unwrap());
        send(&stream, 53, true);
        // Longer than conntrack waits before it calls a flow assured.
        std::thread::sleep(Duration::from_millis(2100));
        for (client, port, is_answered) in
            [(&stream, 53, true), (&query, 53, true), (&one_way, 53, false), (&other, 54, true)]
        {
            send(client, port, is_answered);
        }

        let has_entry = |client: &UdpSocket| {
            let source = client.local_addr().unwrap();
            !site.node(1).sh(&format!("conntrack -L -p udp --src {} --sport {}", source.ip(), source.port())).is_empty()
        };
        for (outage, has_moved, expected) in [
            (Outage::Short, false, [false, true, true, true]),
            (Outage::Short, true, [false, false, true, true]),
            (Outage::Long, false, [false, false, false, true]),
        ] {
            let port = Port { transport: Transport::Udp, number: 53 };
            let port = FailoverPort { port, has_moved, dead: vec![(dead, outage)], ..site.failover_port(1) };
            let flows = DeadFlows::new(site.family, &failover(port));
            assert_eq!(site.node(1).run(|| flows.delete()).unwrap(), 1);
            assert_eq!([&query, &one_way, &stream, &other].map(has_entry), expected, "{outage:?}");
        }
    }
}
