//! Network namespaces: a client and three nodes on one LAN. Each node translates port 80 of the vip to its own pod, an
//! echo server.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd as _;
use std::process::Command;
use std::thread;
use std::time::Duration;

use ironlb_model::{
    Closed, FailoverPort, Hop, IpFamily, Outage, PodFailover, Port, Rejected, Replies, ReturnPath, RoutingNumbers,
    Rules, Transport,
};
use ironlb_nftables::{Feature, LoadedTable};
use nix::sched::{CloneFlags, setns, unshare};
use socket2::{Domain, Socket, Type};

/// Ends only a test that hangs.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

pub(crate) const CLIENT: u8 = 9;
pub(crate) const LAN_INDEX: u32 = 100;

pub(crate) struct Host(File);

impl Host {
    pub(crate) fn new() -> Self {
        let create = || unshare(CloneFlags::CLONE_NEWNET).map(|()| File::open("/proc/thread-self/ns/net").unwrap());
        let host = Self(thread::spawn(create).join().unwrap().expect("this needs root"));
        // A new namespace inherits the IPv4 settings of the machine, on which Docker turns forwarding on.
        host.sh("ip link set lo up
             sysctl -qw net.ipv6.conf.default.accept_dad=0 net.ipv4.conf.{all,default}.rp_filter=0 net.ipv4.ip_forward=0");
        host
    }

    pub(crate) fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        thread::scope(|scope| {
            scope.spawn(|| setns(&self.0, CloneFlags::CLONE_NEWNET).map(|()| work()).unwrap()).join().unwrap()
        })
    }

    pub(crate) fn sh(&self, script: &str) -> String {
        let output = self.run(|| Command::new("bash").args(["-ec", script]).output()).unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    pub(crate) fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.0.as_raw_fd())
    }
}

pub(crate) struct Site {
    pub(crate) family: IpFamily,
    pub(crate) client: Host,
    nodes: [(Host, Host); 3],
}

impl Site {
    pub(crate) fn new(family: IpFamily) -> Self {
        let site = Self { family, client: Host::new(), nodes: [(); 3].map(|()| (Host::new(), Host::new())) };
        let (client, length) = (site.address(0, CLIENT), site.pick(24, 120));
        site.client.sh(&format!(
            "ip link add lan up address 2:0:0:0:0:9 type bridge mcast_snooping 0; ip address add {client}/{length} dev lan"
        ));
        for n in 1..=3 {
            let (own, gateway, pod) = (site.address(0, n), site.address(n, 1), site.address(n, 2));
            site.node(n).sh(&format!(
                "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
                 ip link add eth0 index {LAN_INDEX} up type veth peer n{n} netns {}; ip address add {own}/{length} dev eth0
                 ip link add pods up type veth peer eth0 netns {}; ip address add {gateway}/{length} dev pods
                 ip route add default via {client}",
                site.client.path(),
                site.pod(n).path()
            ));
            site.client.sh(&format!("ip link set n{n} up master lan"));
            site.pod(n).sh(&format!(
                "ip link set eth0 up; ip address add {pod}/{length} dev eth0; ip route add default via {gateway}"
            ));
            site.proxy(n, &format!("dnat to {pod}"));
            let listener = site.pod(n).run(|| TcpListener::bind("[::]:80")).unwrap();
            thread::spawn(move || {
                for stream in listener.incoming().flatten() {
                    thread::spawn(move || io::copy(&mut &stream, &mut &stream));
                }
            });
            // An IPv6 address is tentative for a moment, also without duplicate address detection.
            for (host, neighbor) in [(&site.client, own), (site.node(n), pod)] {
                host.sh(&format!("for n in $(seq 200); do ping -c 1 -W 1 {neighbor} && break; sleep 0.1; done"));
            }
        }
        site.route_to(1);
        site
    }

    pub(crate) fn pick<T>(&self, v4: T, v6: T) -> T {
        if self.family == IpFamily::V4 { v4 } else { v6 }
    }

    /// Network 0 is the LAN, 1 to 3 have the pods, and 9 has the vips.
    pub(crate) fn address(&self, network: u8, host: u8) -> IpAddr {
        self.pick([10, 0, network, host].into(), [0xfd00, 0, 0, 0, 0, 0, network.into(), host.into()].into())
    }

    pub(crate) fn vip(&self) -> IpAddr {
        self.address(9, 1)
    }

    pub(crate) fn node(&self, n: u8) -> &Host {
        &self.nodes[usize::from(n - 1)].0
    }

    pub(crate) fn pod(&self, n: u8) -> &Host {
        &self.nodes[usize::from(n - 1)].1
    }

    /// Replaces all rules that `nft` may change, as a firewall does. `statement` is for ports 80 and 8080 of the vip.
    pub(crate) fn proxy(&self, n: u8, statement: &str) {
        let (ip, vip) = (self.pick("ip", "ip6"), self.vip());
        self.node(n).sh(&format!(
            "nft 'flush ruleset; table {ip} proxy {{
                 chain services {{ type nat hook prerouting priority -100; {ip} daddr {vip} tcp dport {{ 80, 8080 }} {statement}; }}
                 chain sources {{ type nat hook postrouting priority 100; ct status dnat masquerade fully-random; }}
             }}'"
        ));
    }

    /// The conntrack entries of node `n`, one in each line. Ubuntu's kernels have no file for them in `/proc`.
    pub(crate) fn tcp_entries(&self, n: u8) -> String {
        self.node(n).sh(&format!("conntrack -L -p tcp -f {}", self.pick("ipv4", "ipv6")))
    }

    pub(crate) fn route_to(&self, n: u8) {
        self.client.sh(&format!("ip route replace default via {}", self.address(0, n)));
    }

    /// The rules of node `n` in a ring of all three nodes.
    pub(crate) fn rules(&self, n: u8) -> Rules {
        let (vip, next) = (self.vip(), self.address(0, n % 3 + 1));
        let open_ports = vec![(vip, Port { transport: Transport::Tcp, number: 80 })];
        let path = ReturnPath {
            number: 1,
            gateway: self.address(0, CLIENT),
            interface: LAN_INDEX,
            subnets: Vec::new(),
            vips: vec![vip],
        };
        Rules {
            interfaces: [LAN_INDEX].into(),
            vips: vec![vip],
            hops: Some(vec![(
                vip,
                Hop { interface: LAN_INDEX, next: Some(next), last: None, nodes: 3, resets: false },
            )]),
            neighbors: [1, 2, 3].map(|host| self.address(0, host)).into(),
            retried: Some(vec![vip]),
            echo_address: Some(self.address(0, n)),
            rejected: Some(Rejected { open_ports, drops_returned: true, ..Rejected::default() }),
            closed: Some(Closed {
                interfaces: [LAN_INDEX].into(),
                ports: vec![(vip, Port { transport: Transport::Udp, number: 123 })],
                addresses: vec![],
            }),
            replies: Some(Replies { paths: vec![path], nodes: [next].into(), numbers: RoutingNumbers::DEFAULT }),
            pod_failover: Some(PodFailover { masquerade_mark: 0x4000, ports: vec![self.failover_port(n)] }),
            ..Rules::default()
        }
    }

    /// Port 80 of the vip, with the pod of node `n`, one more, and one that is dead.
    pub(crate) fn failover_port(&self, n: u8) -> FailoverPort {
        let pod = |host| SocketAddr::new(self.address(n, host), 80);
        FailoverPort {
            vip: self.vip(),
            port: Port { transport: Transport::Tcp, number: 80 },
            has_moved: false,
            living: vec![pod(2), pod(4)],
            dead: vec![(pod(3), Outage::Long)],
        }
    }

    /// The rules of node 1 with 10,000 more vips.
    pub(crate) fn large_rules(&self) -> Rules {
        let mut rules = self.rules(1);
        let (hops, ports) = (rules.hops.as_mut().unwrap(), &mut rules.rejected.as_mut().unwrap().open_ports);
        for vip in (100..200).flat_map(|network| (0..100).map(move |host| self.address(network, host))) {
            rules.vips.push(vip);
            hops.push((vip, hops[0].1));
            ports.push((vip, ports[0].1));
        }
        Rules { retried: Some(rules.vips.clone()), ..rules }
    }

    pub(crate) fn load(&self, n: u8, name: &str, feature: Feature, rules: &Rules) -> LoadedTable {
        let content = feature.table(self.family, rules).unwrap();
        self.node(n).run(|| LoadedTable::create(format!("{name}-{}", feature.name()), content)).unwrap()
    }

    pub(crate) fn connect(&self, address: IpAddr, port: u16, timeout: Duration) -> io::Result<TcpStream> {
        self.client.run(|| TcpStream::connect_timeout(&SocketAddr::new(address, port), timeout))
    }

    /// Opens a connection to the vip, and sends a byte.
    pub(crate) fn open(&self) -> TcpStream {
        let stream = self.connect(self.vip(), 80, PATIENCE).unwrap();
        echo(&stream).unwrap();
        stream
    }

    /// Sends ACKs of a connection that never existed.
    pub(crate) fn send_stray_acks(&self, count: u32, ttl: u32) {
        let pseudo_header = [octets(self.address(0, CLIENT)), octets(self.vip()), vec![0, 6, 0, 20]].concat();
        let target = SocketAddr::new(self.vip(), 0);
        let socket = self.raw_socket(6);
        if target.is_ipv4() { socket.set_ttl_v4(ttl) } else { socket.set_unicast_hops_v6(ttl) }.unwrap();
        for n in 0..count {
            let [.., high, low] = (1000 + ttl + n % 20_000).to_be_bytes();
            let mut segment = [high, low, 0, 80, 0, 0, 0, 1, 0, 0, 0, 1, 0x50, 0x10, 1, 0, 0, 0, 0, 0];
            let sum = checksum(&[&pseudo_header[..], &segment].concat());
            segment[16..18].copy_from_slice(&sum);
            socket.send_to(&segment, &target.into()).unwrap();
        }
    }

    /// A socket of the client for this IP protocol.
    pub(crate) fn raw_socket(&self, protocol: u8) -> Socket {
        let domain = self.pick(Domain::IPV4, Domain::IPV6);
        self.client.run(|| Socket::new(domain, Type::RAW, Some(i32::from(protocol).into()))).unwrap()
    }
}

pub(crate) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

/// The checksum of RFC 1071, for an even number of bytes.
pub(crate) fn checksum(bytes: &[u8]) -> [u8; 2] {
    let sum: u32 = bytes.chunks(2).map(|word| u32::from(word[0]) << 8 | u32::from(word[1])).sum();
    let [.., high, low] = (!(sum % 0xffff)).to_be_bytes();
    [high, low]
}

pub(crate) fn echo(mut stream: &TcpStream) -> Result<(), io::ErrorKind> {
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(&[1]).and_then(|()| stream.read_exact(&mut [0])).map_err(|error| error.kind())
}
