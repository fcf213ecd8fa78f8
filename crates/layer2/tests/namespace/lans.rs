//! The sockets for hellos and probes.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ironlb_layer2::{Heard, Lans};
use ironlb_layer2_proto::datagram;
use ironlb_layer2_proto::packet::Packet;
use ironlb_model::{MacAddr, Probe, ProbeKind, successor};

use crate::site::{self, NIC, NIC_MAC, OTHERS, STATION, VIP, VIPS, eventually, in_namespace, ip};
use crate::{NEW_MAC, answer_of_station, nic, vip_probes};

/// Also on a node whose firewall drops everything.
#[test]
fn speakers_and_answers_of_other_hosts_are_heard() {
    in_namespace(|site| {
        let closed = "table inet closed { chain input { type filter hook input priority 0; policy drop; }; }";
        site::run_with_input("nft", &["-f", "-"], closed);
        let (layer2, _observations) = site.start();
        let station = site.station();
        let say = |to: MacAddr, payload: &[u8]| {
            let frame = datagram::frame(STATION, to, Ipv4Addr::UNSPECIFIED, payload).expect("a short payload");
            station.send_bytes(&frame);
        };
        let hello = |payload: &[u8]| Heard::Hello { interface: nic(), payload: payload.to_vec() };
        let mut lans = Lans::new(layer2.interfaces());
        site.runtime.block_on(async {
            // The first message opens the socket. This host does not hear itself.
            lans.send(&nic(), b"own", &[MacAddr::BROADCAST]).expect("the interface is up");
            say(NEW_MAC, b"flooded by the switch");
            for to in [MacAddr::BROADCAST, NIC_MAC] {
                say(to, b"one");
                assert_eq!(lans.heard().await, hello(b"one"));
            }

            lans.probe(&nic(), &vip_probes(VIPS));
            for vip in VIPS {
                station.send(&Packet::probe(NIC_MAC, vip).answer(STATION));
                assert_eq!(lans.heard().await, answer_of_station(vip));
            }
        });
    });
}

#[test]
fn a_probe_has_the_source_of_its_kind() {
    in_namespace(|site| {
        let station = site.station();
        ip(&format!("address add 10.77.0.1/24 dev {NIC}"));
        ip(&format!("address add fe80::1/64 dev {NIC}"));
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut lans = Lans::new(layer2.interfaces());

        for (address, own) in OTHERS.into_iter().zip(["10.77.0.1", "fe80::1"]) {
            for (kind, wanted) in [(ProbeKind::Vip, None), (ProbeKind::Link, own.parse().ok())] {
                lans.probe(&nic(), &[(address, Probe { to: MacAddr::BROADCAST, kind })].into());

                let probes = station.listen_for(1, |seen| seen.packet.requested() == Some(address));
                assert_eq!(probes[0].packet.claimed(), wanted, "{kind:?}, {address}");
            }
        }
    });
}

/// Otherwise the speaker would read each ARP frame of the LAN for as long as it runs.
#[test]
fn sockets_of_probes_are_closed_after_the_last_probe() {
    in_namespace(|site| {
        let has_arp_socket = || std::fs::read_to_string("/proc/net/packet").unwrap().contains(" 0806 ");
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut lans = Lans::new(layer2.interfaces());

        lans.probe(&nic(), &vip_probes([VIP]));

        assert!(has_arp_socket(), "the probe has opened no socket");
        eventually("the socket is closed", || {
            lans.heard_already();
            !has_arp_socket()
        });
    });
}

/// The CNI plugin host-device moves an interface in this way. The index stays, but the kernel unbinds the sockets.
#[test]
fn an_interface_works_again_after_a_visit_to_another_namespace() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut for_hellos = Lans::new(layer2.interfaces());
        let mut for_probes = Lans::new(layer2.interfaces());
        for_hellos.send(&nic(), b"own", &[STATION]).expect("the interface is up");
        for_probes.resolve(&nic(), VIP, STATION).expect("the interface is up");

        // The name of the new network namespace exists only in this mount namespace.
        site::output("mount", &["-t", "tmpfs", "none", "/run"]);
        ip("netns add pod");
        ip(&format!("link set dev {NIC} netns pod"));
        ip(&format!("-n pod link set dev {NIC} netns {}", std::process::id()));
        ip(&format!("link set dev {NIC} up"));

        eventually("a hello is sent", || for_hellos.send(&nic(), b"own", &[STATION]).is_ok());
        eventually("a probe is sent", || for_probes.resolve(&nic(), VIP, STATION).is_ok());
    });
}

/// Otherwise a stalled speaker would count the probe as unanswered.
#[test]
fn an_answer_is_read_after_a_stall_and_behind_many_hellos() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        let mut lans = Lans::new(layer2.interfaces());
        let hello = datagram::frame(STATION, NIC_MAC, Ipv4Addr::UNSPECIFIED, b"one").expect("a short payload");
        site.runtime.block_on(async {
            lans.probe(&nic(), &vip_probes([VIPS[0]]));
            (0..150).for_each(|_| station.send_bytes(&hello));
            station.send(&Packet::probe(NIC_MAC, VIPS[0]).answer(STATION));
            // Longer than the sockets stay open after a probe.
            std::thread::sleep(Duration::from_millis(3100));
            let answer = answer_of_station(VIPS[0]);
            assert!(lans.waiting().await.contains(&answer));
        });
    });
}

/// Otherwise a node would take the address of another host while other nodes announce thousands of vips.
#[test]
fn an_answer_is_read_behind_more_announcements_than_the_socket_holds() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        for (vip, other) in VIPS.into_iter().zip(OTHERS) {
            let announcement = Packet::announcement(NEW_MAC, other).remove(0);
            let new_vips = std::iter::successors(successor(other), |vip| successor(*vip));
            let probes = vip_probes(new_vips.take(250));
            // A pause of this process hides that the LAN is busy. Without the filter, each answer is lost.
            eventually("an answer", || {
                site.runtime.block_on(async {
                    let mut lans = Lans::new(layer2.interfaces());
                    lans.probe(&nic(), &vip_probes([vip]));
                    (0..300).for_each(|_| station.send(&announcement));
                    lans.waiting().await;

                    lans.probe(&nic(), &probes);
                    (0..2000).for_each(|_| station.send(&announcement));
                    let used: Vec<IpAddr> = probes.keys().copied().step_by(83).collect();
                    used.iter().for_each(|vip| station.send(&Packet::probe(NIC_MAC, *vip).answer(STATION)));

                    let heard = lans.waiting().await;
                    used.into_iter().all(|address| heard.contains(&answer_of_station(address)))
                })
            });
        }
    });
}
