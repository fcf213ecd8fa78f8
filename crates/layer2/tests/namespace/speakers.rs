//! Three speakers with the probes of crate `membership`, on a LAN with a Linux host.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_host::clock::now;
use ironlb_layer2::{Heard, Lans, Layer2};
use ironlb_membership::{Config, Election, Lan, Link, Output, Timing};
use ironlb_model::{Candidacy, FrameKind, InterfaceName, MacAddr};

use crate::site::{self, Site, eventually, in_namespace, ip};

pub(crate) const HOST_MAC: MacAddr = MacAddr([2, 0, 0, 0, 0, 0xd1]);

/// Lines for `ip -batch`. The test's usual interface is the fourth port.
const LAN: &str = "\
link add name br0 up type bridge mcast_snooping 0
link set dev peer0 master br0
link add name port0 up master br0 type veth peer name eth0 netns host
link add name port1 up master br0 type veth peer name node1
link add name port2 up master br0 type veth peer name node2
link add name port3 up master br0 type veth peer name node3
";

pub(crate) fn connect() {
    site::output("mount", &["-t", "tmpfs", "none", "/run"]);
    ip("netns add host");
    site::run_with_input("ip", &["-batch", "-"], LAN);
    ip(&format!("-n host link set dev eth0 address {HOST_MAC} up"));
    for node in 1..=3 {
        ip(&format!("address add 10.77.0.{node}/24 dev node{node}"));
        ip(&format!("address add fe80::{node}/64 dev node{node} nodad"));
        ip(&format!("link set dev node{node} up"));
    }
    eventually("the switch forwards", || {
        site::output("bridge", &["link", "show"]).matches("state forwarding").count() == 5
    });
}

/// A speaker whose hellos no other one hears.
pub(crate) struct Speaker {
    pub(crate) interface: InterfaceName,
    pub(crate) lan: Lan,
    sockets: Lans,
    /// The probes for the address of the host, and its answers to those without a source.
    pub(crate) probes: usize,
    pub(crate) answers: usize,
    host: IpAddr,
}

impl Speaker {
    pub(crate) fn new(layer2: &Layer2, node: u32, host: IpAddr) -> Self {
        let name = format!("node{node}");
        let config =
            Config { node: name.as_str().into(), incarnation: 1, boot_time: Duration::ZERO, timing: Timing::default() };
        let mut lan = Lan::new(config, now());
        lan.set_link(now(), Link { is_up: true, ..Link::default() });
        Self {
            interface: name.as_str().into(),
            lan,
            sockets: Lans::new(layer2.interfaces()),
            probes: 0,
            answers: 0,
            host,
        }
    }

    pub(crate) fn step(&mut self, site: &Site) {
        for heard in site.runtime.block_on(self.sockets.waiting()) {
            if let Heard::Host { frame, .. } = heard {
                self.answers += usize::from(frame.address == self.host && frame.kind == FrameKind::Advertisement);
                self.lan.hear_host(now(), frame, None);
            }
        }
        self.lan.handle_timeout(now());
        while let Some(output) = self.lan.poll_output() {
            if let Output::Probe(probes) = output {
                self.probes += usize::from(probes.contains_key(&self.host));
                self.sockets.probe(&self.interface, &probes);
            }
        }
    }
}

/// The speakers that could claim this new vip.
pub(crate) fn candidates(layer2: &Layer2, vip: IpAddr, unrequested: &BTreeSet<IpAddr>) -> [Speaker; 3] {
    [0, 1, 2].map(|rank| {
        let mut speaker = Speaker::new(layer2, rank + 1, vip);
        let election = Election {
            candidacies: [(vip, Candidacy::Candidate { rank })].into(),
            new: [vip].into(),
            in_conflict: BTreeSet::new(),
            unrequested: unrequested.clone(),
            is_needed: true,
            lans: 1,
        };
        speaker.lan.elect(now(), election, |_| true);
        speaker
    })
}

#[test]
fn a_host_can_add_its_ipv6_address_again_while_that_is_withheld() {
    in_namespace(|site| {
        let vip = ironlb_testkit::ip("fd00::97");
        connect();
        ip(&format!("-n host address add {vip}/64 dev eth0 nodad"));
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        // Without a request, a host that is slow on a busy machine does not lose the address.
        let mut speakers = candidates(&layer2, vip, &[vip].into());
        let mut run_until = |what, is_done: &dyn Fn(&[Speaker]) -> bool| {
            eventually(what, || {
                speakers.iter_mut().for_each(|speaker| speaker.step(site));
                is_done(&speakers)
            });
        };
        run_until("each speaker checks the host", &|all| all.iter().all(|speaker| speaker.answers >= 12));

        ip(&format!("-n host address delete {vip}/64 dev eth0"));
        run_until("the last replies are confirmed", &|_| true);
        ip("netns exec host sysctl -qw net.ipv6.conf.eth0.dad_transmits=2");
        ip(&format!("-n host address add {vip}/64 dev eth0"));
        let state = || ip(&format!("-n host address show to {vip}"));
        run_until("the host has tested its address", &|_| {
            state().contains("dadfailed") || !state().contains("tentative")
        });

        assert!(!state().contains("dadfailed"), "{}", state());
        for speaker in &speakers {
            assert_eq!(Vec::from_iter(speaker.lan.used()), [(vip, HOST_MAC)], "{}", speaker.interface);
        }
    });
}
