//! The probes of crate `membership`, and a host with the real dhcpcd. It gives up its address after two broadcast probes
//! without a source.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use ironlb_host::clock::now;
use ironlb_layer2::{Heard, Lans, Layer2};
use ironlb_membership::{Config, Election, Expected, Lan, Link, Output, Timing};
use ironlb_model::{Candidacy, FrameKind, InterfaceName, MacAddr};

use crate::site::{self, NIC_MAC, Site, TIMEOUT, eventually, in_namespace, ip};
use crate::{nic, vip_probes};

const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 77, 0, 97));
const HOST_MAC: MacAddr = MacAddr([2, 0, 0, 0, 0, 0xd1]);

/// In the `/run` of the test's mount namespace.
const LOG: &str = "/run/dhcpcd.log";

/// Lines for `ip -batch`. The test's usual interface is the fourth port.
const LAN: &str = "\
link add name br0 up type bridge mcast_snooping 0
link set dev peer0 master br0
link add name port0 up master br0 type veth peer name eth0 netns host
link add name port1 up master br0 type veth peer name node1
link add name port2 up master br0 type veth peer name node2
link add name port3 up master br0 type veth peer name node3
";

/// Dropping it ends all processes of dhcpcd, because they have their own PID namespace.
struct Dhcpcd(Child);

impl Dhcpcd {
    /// Builds the LAN, and waits until the host has its address.
    fn start() -> Self {
        site::output("mount", &["-t", "tmpfs", "none", "/run"]);
        ip("netns add host");
        site::run_with_input("ip", &["-batch", "-"], LAN);
        ip(&format!("-n host link set dev eth0 address {HOST_MAC} up"));
        for node in 1..=3 {
            ip(&format!("address add 10.77.0.{node}/24 dev node{node}"));
            ip(&format!("link set dev node{node} up"));
        }
        eventually("the switch forwards", || {
            site::output("bridge", &["link", "show"]).matches("state forwarding").count() == 5
        });

        // dhcpcd must not change this machine. So it has its own network, host name and state directories, a read-only
        // /etc, and no hooks. It defends a static address like a lease, so the test needs no DHCP server.
        let script = format!(
            "mount -t tmpfs none /run && mount -t tmpfs none /var/lib && mkdir /var/lib/dhcpcd \
             && mount --rbind /etc /etc && mount -o remount,bind,ro /etc \
             && exec timeout {} dhcpcd --nobackground --config /dev/null --script /bin/true --nodev --nodelay \
                --ipv4only --noipv4ll --static ip_address={HOST}/24 eth0",
            3 * TIMEOUT.as_secs()
        );
        let log = File::create(LOG).expect("a file");
        let child = Command::new("ip")
            .args("netns exec host unshare --mount --uts --pid --mount-proc --kill-child sh -c".split(' '))
            .arg(script)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a descriptor"))
            .stderr(log)
            .spawn();
        let mut dhcpcd = Self(child.expect("ip starts"));

        eventually("dhcpcd has its address", || {
            assert_matches!(dhcpcd.0.try_wait(), Ok(None), "is dhcpcd-base installed? {}", read_log());
            has_address()
        });
        dhcpcd
    }
}

impl Drop for Dhcpcd {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn read_log() -> String {
    std::fs::read_to_string(LOG).expect("the log")
}

fn has_address() -> bool {
    ip("-n host -4 address show dev eth0").contains(&format!("{HOST}/"))
}

/// Sends one harmful probe. Its line in the log shows that dhcpcd notices such probes, and has read all earlier frames.
fn assert_undisturbed(layer2: &Layer2) {
    let is_conflict = |line: &&str| line.contains(" claims ");
    Lans::new(layer2.interfaces()).probe(&nic(), &vip_probes([HOST]));
    eventually("dhcpcd logs a conflict", || read_log().lines().any(|line| is_conflict(&line)));

    let log = read_log();
    assert!(log.lines().filter(is_conflict).all(|line| line.contains(&NIC_MAC.to_string())), "{log}");
    assert!(has_address(), "{log}");
}

/// A speaker whose hellos no other one hears.
struct Speaker {
    interface: InterfaceName,
    lan: Lan,
    sockets: Lans,
    /// The probes for the address of the host, and its answers to those without a source.
    probes: usize,
    answers: usize,
}

impl Speaker {
    fn new(layer2: &Layer2, node: u32) -> Self {
        let name = format!("node{node}");
        let config =
            Config { node: name.as_str().into(), incarnation: 1, boot_time: Duration::ZERO, timing: Timing::default() };
        let mut lan = Lan::new(config, now());
        lan.set_link(now(), Link { is_up: true, ..Link::default() });
        Self { interface: name.as_str().into(), lan, sockets: Lans::new(layer2.interfaces()), probes: 0, answers: 0 }
    }

    fn step(&mut self, site: &Site) {
        for heard in site.runtime.block_on(self.sockets.waiting()) {
            if let Heard::Host { frame, .. } = heard {
                self.answers += usize::from(frame.address == HOST && frame.kind == FrameKind::Advertisement);
                self.lan.hear_host(now(), frame, None);
            }
        }
        self.lan.handle_timeout(now());
        while let Some(output) = self.lan.poll_output() {
            if let Output::Probe(probes) = output {
                self.probes += usize::from(probes.contains_key(&HOST));
                self.sockets.probe(&self.interface, &probes);
            }
        }
    }
}

#[test]
fn a_node_with_dhcpcd_keeps_its_address_while_its_speaker_is_down() {
    in_namespace(|site| {
        let _dhcpcd = Dhcpcd::start();
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut speaker = Speaker::new(&layer2, 1);
        speaker.lan.expect(vec![Expected {
            node: "host".into(),
            address: Some(HOST),
            is_alive: true,
            has_key: true,
            takes_part: true,
            is_in_subnet: true,
        }]);

        eventually("the speaker probes the node", || {
            speaker.step(site);
            speaker.probes >= 6
        });

        assert_undisturbed(&layer2);
        assert!(speaker.answers > 0, "no reply was confirmed");
    });
}

#[test]
fn a_host_with_dhcpcd_keeps_an_address_that_a_service_requests() {
    in_namespace(|site| {
        let _dhcpcd = Dhcpcd::start();
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut candidates = [0, 1, 2].map(|rank| {
            let mut speaker = Speaker::new(&layer2, rank + 1);
            let election = Election {
                candidacies: [(HOST, Candidacy::Candidate { rank })].into(),
                new: [HOST].into(),
                in_conflict: BTreeSet::new(),
                unrequested: BTreeSet::new(),
                is_needed: true,
                lans: 1,
            };
            speaker.lan.elect(now(), election, |_| true);
            speaker
        });

        // Three probes and a confirmation find the host. The other two check that it still has the address.
        eventually("each candidate probes the address", || {
            candidates.iter_mut().for_each(|speaker| speaker.step(site));
            candidates.iter().all(|speaker| speaker.probes >= 6 || speaker.lan.owners().is_own(HOST))
        });

        assert_undisturbed(&layer2);
        for speaker in &candidates {
            assert_eq!(Vec::from_iter(speaker.lan.used()), [(HOST, HOST_MAC)], "{}", speaker.interface);
        }
    });
}
