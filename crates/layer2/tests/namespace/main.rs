//! Tests of the whole crate with real sockets. Each test has its own network namespace.

mod dhcpcd;
mod fabric;
mod flood;
mod kernel_settings;
mod lans;
mod site;
mod speakers;
mod switch;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ironlb_host::clock::now;
use ironlb_layer2::{Config, DropReason, Heard, Lans, Layer2, Limits, Observation, Rate};
use ironlb_layer2_proto::packet::{Packet, arp};
use ironlb_model::{FrameKind, HostFrame, InterfaceName, MacAddr, Probe, ProbeKind, successor};
use ironlb_testkit::rerun;

use site::{NIC, NIC_MAC, OTHERS, STATION, Site, Station, TIMEOUT, VIP, VIPS, eventually, in_namespace, ip};

const NEW_MAC: MacAddr = MacAddr([2, 0, 0, 0, 0, 0x77]);

fn nic() -> InterfaceName {
    NIC.into()
}

fn vip_probes(vips: impl IntoIterator<Item = IpAddr>) -> BTreeMap<IpAddr, Probe> {
    vips.into_iter().map(|vip| (vip, Probe { to: MacAddr::BROADCAST, kind: ProbeKind::Vip })).collect()
}

/// How [`Lans`] reports the answer of the station to a probe without a source.
fn answer_of_station(address: IpAddr) -> Heard {
    Heard::Host {
        interface: nic(),
        frame: HostFrame { address, mac: STATION, source: STATION, kind: FrameKind::Advertisement },
    }
}

/// The frames of all five announcements of [`VIPS`].
const ANNOUNCEMENT_FRAMES: u64 = 5 * (2 + 1);

/// Waits until all announcements of [`VIPS`] are sent. Each later announcement then has another cause.
fn wait_for_all_announcements(layer2: &Layer2, station: &Station) {
    eventually("five announcements", || layer2.metrics()[&nic()].announcement_frames == ANNOUNCEMENT_FRAMES);
    station.discard_received();
}

#[test]
fn only_vips_are_answered_with_the_interfaces_mac() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        for vip in VIPS {
            assert!(station.answers(vip, 3).is_empty(), "nothing is set yet");
        }

        site.set(&layer2, &VIPS);

        for (vip, other) in VIPS.into_iter().zip(OTHERS) {
            let expected = site::request(vip).answer(NIC_MAC);
            assert!(station.answers_to_all(vip, 20).iter().all(|seen| seen.packet == expected));
            assert!(station.answers(other, 20).is_empty());
        }

        eventually("the other requests are counted", || layer2.metrics()[&nic()].ignored[&DropReason::NotOurs] == 40);
        let metrics = layer2.metrics().remove(&nic()).unwrap();
        assert_eq!(metrics.vips, 2);
        assert!(metrics.socket_open);
        assert_eq!(metrics.answered, 40);
    });
}

#[test]
fn kernel_drops_frames_that_need_no_answer() {
    struct Row<'a> {
        frame: &'a [u8],
        at: usize,
        byte: u8,
    }

    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        let [v4, v6] = VIPS.map(|vip| {
            station.answers_to_all(vip, 1);
            site::request(vip).frame_to(MacAddr::BROADCAST).as_bytes().to_vec()
        });

        let others = [
            Row { frame: &v4, at: 15, byte: 6 },   // ARP: hardware type
            Row { frame: &v4, at: 19, byte: 16 },  // ARP: length of an address
            Row { frame: &v6, at: 20, byte: 17 },  // IPv6: UDP
            Row { frame: &v6, at: 54, byte: 128 }, // ICMPv6: echo request
            Row { frame: &v6, at: 54, byte: 134 }, // ICMPv6: Router Advertisement
            Row { frame: &v6, at: 54, byte: 137 }, // ICMPv6: redirect
        ];

        let before = layer2.metrics()[&nic()].frames_received;
        for Row { frame, at, byte } in others {
            let mut frame = frame.to_vec();
            frame[at] = byte;
            station.send_bytes(&frame);
        }
        for (vip, other) in VIPS.into_iter().zip(OTHERS) {
            station.send(&Packet::probe(STATION, other).answer(STATION));
            station.answers_to_all(vip, 1);
        }

        assert_eq!(layer2.metrics()[&nic()].frames_received - before, 4);
    });
}

#[test]
fn removed_vip_is_not_answered_after_set_returns() {
    in_namespace(|site| {
        let many = Rate::new(1_000_000, 1_000_000);
        let limits = Limits { per_source: many, total: many, flood: u32::MAX, ..Limits::default() };
        // The thread runs at ordinary priority. At real-time priority, it could hide that `set` returns too early.
        let (layer2, _observations) = site.start_with(Config { limits, realtime: false });
        let station = site.station();
        let flood = site.station();
        for (vip, other) in VIPS.into_iter().zip(OTHERS) {
            // Each round requests another address after the removal. So its answer is never one to an earlier request.
            let others: Vec<IpAddr> = std::iter::successors(Some(other), |other| successor(*other)).take(10).collect();
            let all = [others.as_slice(), &[vip]].concat();
            // Requests follow each other without a pause, so one is always in flight when a vip is removed.
            site::during(
                || flood.send_request(vip),
                || {
                    for other in &others {
                        site.set(&layer2, &all);
                        assert_eq!(station.resolve(vip), Some(NIC_MAC));
                        site.set(&layer2, &others);
                        // Frames arrive in order. After this answer, all frames that were sent before `set` returned
                        // have arrived.
                        assert_eq!(station.resolve(*other), Some(NIC_MAC));
                        let mut seen = station.listen(Duration::from_millis(20));
                        seen.retain(|seen| seen.packet.claimed() == Some(vip));
                        assert!(seen.is_empty(), "after set returned: {seen:?}");
                    }
                },
            );
            site.set(&layer2, &[other]);
            assert_eq!(station.resolve(other), Some(NIC_MAC));
            site.set(&layer2, &[]);
            assert!(station.answers(other, 5).is_empty());
        }

        site.set(&layer2, &VIPS);
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        drop(layer2);
        assert!(VIPS.iter().all(|vip| station.answers(*vip, 5).is_empty()));
    });
}

/// The times of the announcements are tested in `layer2-proto`, in virtual time.
#[test]
fn new_vip_is_announced_five_times_in_all_forms() {
    in_namespace(|site| {
        let (layer2, mut observations) = site.start();
        let station = site.station();

        site.set(&layer2, &VIPS);

        let seen = station.listen_for(usize::try_from(ANNOUNCEMENT_FRAMES).unwrap(), |_| true);
        assert!(seen.iter().all(|seen| seen.is_announcement() && seen.header.source == NIC_MAC), "{seen:?}");
        for vip in VIPS {
            let packets: Vec<Packet> =
                seen.iter().map(|seen| seen.packet).filter(|packet| packet.claimed() == Some(vip)).collect();
            let forms = Packet::announcement(NIC_MAC, vip);
            assert_eq!(packets.len(), 5 * forms.len(), "{packets:?}");
            assert!(forms.iter().all(|form| packets.contains(form)), "{packets:?}");
        }
        assert!(station.listen(Duration::from_secs(1)).is_empty(), "a sixth announcement");

        // Only the first announcement of each vip is reported.
        let reported = std::iter::from_fn(|| observations.try_recv().ok());
        let reported = reported.map(|observation| match observation {
            Observation::Announced { vip, .. } => vip,
            other => panic!("{other:?}"),
        });
        assert_eq!(reported.collect::<Vec<_>>(), VIPS);
    });
}

/// Some routers learn a MAC address only from a request.
#[test]
fn new_vip_sends_requests_for_the_gateways_of_its_interface_without_an_address() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        let [near, far] = [Ipv4Addr::new(10, 77, 0, 254), Ipv4Addr::new(192, 0, 2, 254)];
        layer2.set_gateways(&nic(), [near.into()].into());
        layer2.set_gateways(&"other".into(), [far.into()].into());
        site.set(&layer2, &[VIP]);
        let IpAddr::V4(vip) = VIP else { panic!("{VIP}") };
        let request = |gateway| Packet::Arp(arp::Packet::request(NIC_MAC, vip, gateway));
        // Each of five announcements has two frames and a request.
        let seen = station.listen_for(15, |seen| seen.packet.claimed() == Some(VIP));
        assert_eq!(seen.iter().filter(|seen| seen.packet == request(near)).count(), 5);
        assert!(seen.iter().all(|seen| seen.packet != request(far)));
    });
}

#[test]
fn vip_is_announced_again_after_each_link_flap() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        wait_for_all_announcements(&layer2, &station);

        for _ in 0..3 {
            let failed = layer2.metrics()[&nic()].receive_failed;
            ip(&format!("link set dev {NIC} down"));
            eventually("the socket reports the link failure", || layer2.metrics()[&nic()].receive_failed > failed);
            eventually("the link is reported as down", || !layer2.interfaces().borrow().by_name[&nic()].up);
            station.discard_received();

            ip(&format!("link set dev {NIC} up"));
            wait_for_announcement(&station, NIC_MAC);
            assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        }

        assert_eq!(layer2.metrics()[&nic()].socket_opened, 2);
    });
}

fn wait_for_announcement(station: &Station, mac: MacAddr) {
    let end = now() + TIMEOUT;
    let mut missing = VIPS.map(|vip| Packet::announcement(mac, vip)).concat();
    while !missing.is_empty() {
        let seen = station.next(end).unwrap_or_else(|| panic!("not announced: {missing:?}"));
        missing.retain(|packet| *packet != seen.packet);
    }
}

#[test]
fn changed_mac_is_announced_and_used_in_answers() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        wait_for_all_announcements(&layer2, &station);

        ip(&format!("link set dev {NIC} address {NEW_MAC}"));

        // The test does not wait for the report of the new address, because the thread reads the address from the
        // kernel before each answer.
        for vip in VIPS {
            let answers = station.answers_to_all(vip, 5);
            assert!(answers.iter().all(|seen| seen.packet.sender_mac() == NEW_MAC));
        }
        eventually("the new address is published", || {
            layer2.interfaces().borrow().by_name[&nic()].mac == Some(NEW_MAC)
        });
        wait_for_announcement(&station, NEW_MAC);
    });
}

#[test]
fn recreated_interface_answers_again() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        drop(station);
        ip(&format!("link del dev {NIC}"));
        eventually("the interface is reported as removed", || {
            !layer2.interfaces().borrow().by_name.contains_key(&nic()) && !layer2.metrics()[&nic()].socket_open
        });
        site.create_link();
        let station = site.station();
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        assert_eq!(layer2.metrics()[&nic()].socket_opened, 4);
    });
}

/// A thread that runs before the list of interfaces shows the removal cannot open its sockets again.
#[test]
fn thread_waits_while_the_interface_is_missing() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        drop(station);

        let wake_thread = || layer2.announce(&nic(), &BTreeSet::new());
        site::during(wake_thread, || {
            ip(&format!("link del dev {NIC}"));
            eventually("the interface is reported as removed", || {
                !layer2.interfaces().borrow().by_name.contains_key(&nic())
            });
        });

        let before = site::cpu_time_of("arp-lan0");
        std::thread::sleep(Duration::from_secs(1));
        let used = site::cpu_time_of("arp-lan0").saturating_sub(before);
        assert!(used < Duration::from_millis(100), "the thread used {used:?}");
    });
}

#[test]
fn interface_may_be_created_after_set() {
    in_namespace(|site| {
        ip(&format!("link del dev {NIC}"));
        let (layer2, _observations) = site.start();
        site.set(&layer2, &VIPS);
        assert!(!layer2.metrics()[&nic()].socket_open);
        site.create_link();
        let station = site.station();
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
    });
}

#[test]
fn vip_moves_between_interfaces() {
    in_namespace(|site| {
        let second = MacAddr([2, 0, 0, 0, 0, 0x0b]);
        ip(&format!("link add dev lan1 address {second} type veth peer name peer1"));
        ip("link set dev lan1 up");
        ip("link set dev peer1 up");
        let (layer2, _observations) = site.start();
        let station = site.station();
        let on = |name: &str| BTreeMap::from([(name.into(), BTreeSet::from([VIP]))]);

        for _ in 0..10 {
            site.runtime.block_on(layer2.set(on(NIC))).unwrap();
            assert_eq!(station.resolve(VIP), Some(NIC_MAC));
            site.runtime.block_on(layer2.set(on("lan1"))).unwrap();
            assert!(station.answers(VIP, 3).is_empty());
        }

        let metrics = layer2.metrics();
        assert_eq!(metrics[&nic()].vips, 0);
        assert!(!metrics[&nic()].socket_open);
        assert_eq!(metrics[&InterfaceName::from("lan1")].vips, 1);
    });
}

#[test]
fn nothing_is_sent_after_the_end_of_validity_until_it_is_extended() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
        wait_for_all_announcements(&layer2, &station);

        let end = now() + Duration::from_millis(300);
        layer2.set_valid_until(Some([(nic(), end)].into()));
        while now() < end {
            std::thread::sleep(Duration::from_millis(5));
        }
        assert!(VIPS.iter().all(|vip| station.answers(*vip, 10).is_empty()));
        eventually("all requests are counted", || layer2.metrics()[&nic()].ignored[&DropReason::Fenced] == 20);
        // A new vip is not announced either.
        site.set(&layer2, &[VIPS, OTHERS].concat());
        assert!(station.listen(Duration::from_millis(300)).is_empty());
        assert_eq!(layer2.metrics()[&nic()].announcement_frames, ANNOUNCEMENT_FRAMES);

        layer2.set_valid_until(Some([(nic(), now() + Duration::from_secs(60))].into()));
        wait_for_announcement(&station, NIC_MAC);
        assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)));
    });
}

/// No frame wakes the thread on this LAN, and neither do the extensions.
#[test]
fn limit_that_is_extended_in_time_causes_each_announcement_once() {
    // Shorter than the time between the last announcements, and long enough for a busy machine.
    const VALIDITY: Duration = Duration::from_secs(1);
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        let frames = || layer2.metrics()[&nic()].announcement_frames;
        let (mut extended_at, mut longest_gap) = (now(), Duration::ZERO);
        let mut extend = || {
            layer2.set_valid_until(Some([(nic(), now() + VALIDITY)].into()));
            longest_gap = longest_gap.max(now().since(std::mem::replace(&mut extended_at, now())));
        };
        extend();
        site.set(&layer2, &VIPS);

        eventually("five announcements", || {
            extend();
            frames() >= ANNOUNCEMENT_FRAMES
        });
        // The limit that the thread has last read is over 2 s old when a request wakes it.
        for _ in 0..40 {
            std::thread::sleep(Duration::from_millis(100));
            extend();
        }
        station.send(&site::request(VIP));
        eventually("the answer", || {
            extend();
            layer2.metrics()[&nic()].answered == 1
        });

        // A busy machine can cause a real pause.
        assert!(frames() == ANNOUNCEMENT_FRAMES || longest_gap >= VALIDITY, "{} frames", frames());
    });
}

#[test]
fn requests_from_a_short_pause_are_answered_after_it() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        wait_for_all_announcements(&layer2, &station);

        let paused_at = now();
        layer2.set_valid_until(Some([(nic(), paused_at)].into()));
        assert!(station.answers(VIP, 3).is_empty());
        layer2.set_valid_until(None);

        let dropped = || layer2.metrics()[&nic()].ignored[&DropReason::Fenced];
        eventually("all requests are read", || layer2.metrics()[&nic()].answered + dropped() == 3);
        // A busy machine can make the pause a long one.
        assert!(dropped() == 0 || now().since(paused_at) >= Duration::from_secs(2));
    });
}

/// The owner is another process. It is stopped like a paused virtual machine, and requests wait in its socket.
#[test]
fn owner_frozen_beyond_its_validity_answers_nothing_afterwards() {
    // Longer than all announcements of a new vip. They take four seconds, and more on a busy machine.
    const VALIDITY: Duration = Duration::from_secs(20);
    if rerun::role().as_deref() == Some("owner") {
        return in_namespace(|site| {
            let (layer2, _observations) = site.start();
            layer2.set_valid_until(Some([(nic(), now() + VALIDITY)].into()));
            site.set(&layer2, &[VIP]);
            std::thread::sleep(Duration::from_secs(60));
        });
    }

    in_namespace(|site| {
        let station = site.station();
        let owner = KilledOnDrop(rerun::spawn(&mut rerun::command("owner", &[])));
        let signal = |name: &str| site::output("kill", &[name, &owner.0.id().to_string()]);
        let mut announced = station.listen_for(2 * 5, |seen| seen.header.source == NIC_MAC);
        let validity_ends = announced.remove(0).at + VALIDITY;
        assert_eq!(station.resolve(VIP), Some(NIC_MAC));

        signal("-STOP");
        // When `kill` ends, the signal is sent. Each thread stops when it runs the next time.
        while !is_frozen(owner.0.id()) {
            std::thread::sleep(Duration::from_millis(5));
        }
        assert!(station.answers(VIP, 10).is_empty(), "the owner is frozen");

        std::thread::sleep(validity_ends.since(now()));
        station.discard_received();
        signal("-CONT");

        let seen = station.listen(Duration::from_millis(500));
        assert!(seen.is_empty(), "from an owner after the end of its validity: {seen:?}");
        assert!(station.answers(VIP, 10).is_empty());
    });
}

fn is_frozen(process: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).expect("the process runs").flatten();
    let mut states = threads.map(|thread| std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default());
    // The state follows the name of the thread, which is in brackets.
    states.all(|stat| stat.rsplit(") ").next().is_some_and(|rest| rest.starts_with('T')))
}

struct KilledOnDrop(std::process::Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn claim_of_another_host_is_reported() {
    in_namespace(|site| {
        let (layer2, mut observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        let mut next_claim = || {
            site.runtime.block_on(async {
                loop {
                    match tokio::time::timeout(TIMEOUT, observations.recv()).await.expect("in time") {
                        Some(Observation::Announced { .. }) => {}
                        other => return other,
                    }
                }
            })
        };

        for (vip, other) in VIPS.into_iter().zip(OTHERS) {
            // Neither a probe nor a claim of another address is a conflict.
            station.send(&Packet::probe(STATION, vip));
            station.send(&Packet::announcement(STATION, other)[0]);
            let before = now();
            station.send(&Packet::announcement(STATION, vip)[0]);

            let observed = next_claim();
            let Some(Observation::ForeignClaim { interface, vip: claimed, mac, at }) = observed else {
                panic!("{observed:?}")
            };
            assert_eq!(interface, nic());
            assert_eq!(claimed, vip);
            assert_eq!(mac, STATION);
            assert!(at >= before && at <= now());
        }

        assert_eq!(layer2.metrics()[&nic()].foreign_claims, 2);
    });
}

#[test]
fn changes_of_interfaces_are_reported() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let interfaces = layer2.interfaces();
        let is = |what: &str, check: &dyn Fn(&ironlb_model::Interfaces) -> bool| {
            eventually(what, || check(&interfaces.borrow()));
        };
        let known = interfaces.borrow().by_name[&nic()].clone();
        assert!(known.up && known.mac == Some(NIC_MAC) && !known.loopback);
        assert!(interfaces.borrow().by_name[&InterfaceName::from("lo")].loopback);

        ip(&format!("address add 10.77.0.1/24 dev {NIC}"));
        ip(&format!("address add fd77::1/64 dev {NIC} nodad"));
        is("addresses", &|all| {
            let prefixes = &all.by_name[&nic()].prefixes;
            ["10.77.0.1/24", "fd77::1/64"].iter().all(|prefix| prefixes.contains(&prefix.parse().unwrap()))
        });
        ip(&format!("link property add dev {NIC} altname enp1s0"));
        is("an alternative name", &|all| all.by_name[&nic()].is_called(&"enp1s0".into()));
        ip(&format!("link property del dev {NIC} altname enp1s0"));
        is("a removed alternative name", &|all| !all.by_name[&nic()].is_called(&"enp1s0".into()));
        ip(&format!("address del 10.77.0.1/24 dev {NIC}"));
        is("a removed address", &|all| !all.by_name[&nic()].prefixes.contains(&"10.77.0.1/24".parse().unwrap()));
        ip("link set dev peer0 down");
        is("no carrier", &|all| !all.by_name[&nic()].up);
        ip("link set dev peer0 up");
        is("carrier", &|all| all.by_name[&nic()].up);
        ip("link add dev br0 type bridge");
        ip(&format!("link set dev {NIC} master br0"));
        is("a controller", &|all| all.by_name[&nic()].controller == Some("br0".into()));
        // Many changes in a short time, as when pods are created and deleted. Only the final state matters.
        let batch: String = (0..100)
            .map(|n| format!("link add dev d{n} type bridge\nlink del dev d{n}\nlink add dev e{n} type bridge\n"))
            .collect();
        site::run_with_input("ip", &["-batch", "-"], &batch);
        is("a hundred more", &|all| all.by_name.len() == 104 && all.by_name.contains_key(&InterfaceName::from("e99")));
    });
}

/// A unicast frame with this packet and this destination. `tag` is empty or an 802.1Q tag.
fn unicast(packet: &Packet, to: MacAddr, tag: &[u8]) -> Vec<u8> {
    let frame = packet.frame_to(to);
    [to.0.as_slice(), &STATION.0, tag, &frame.as_bytes()[12..]].concat()
}

/// A packet socket on an interface also receives the frames of the interface's VLANs. The test uses a macvlan, because
/// its kernel may lack 802.1Q.
#[test]
fn frames_for_an_interface_on_top_of_the_nic_are_not_answered() {
    in_namespace(|site| {
        ip(&format!("link add link {NIC} name upper0 address {NEW_MAC} up type macvlan"));
        let (layer2, _observations) = site.start();
        let station = site.station();
        site.set(&layer2, &VIPS);
        for vip in VIPS {
            station.answers_to_all(vip, 1);
            let before = layer2.metrics()[&nic()].frames_received;
            station.send_bytes(&unicast(&site::request(vip), NEW_MAC, &[]));
            // VLAN 300, which the node does not have. A received frame would count as a flood of its sender.
            station.send_bytes(&unicast(&site::request(vip), NIC_MAC, &[0x81, 0x00, 0x01, 0x2c]));
            station.answers_to_all(vip, 1);
            assert_eq!(layer2.metrics()[&nic()].frames_received - before, 1);
        }
    });
}

/// A host in another VLAN may use the same address.
#[test]
fn hosts_of_other_vlans_are_not_heard() {
    in_namespace(|site| {
        ip(&format!("link add link {NIC} name upper0 address {NEW_MAC} up type macvlan"));
        let (layer2, _observations) = site.start();
        let station = site.station();
        let mut lans = Lans::new(layer2.interfaces());
        site.runtime.block_on(async {
            for (vip, other) in VIPS.into_iter().zip(OTHERS) {
                lans.probe(&nic(), &vip_probes([vip]));
                let answer = Packet::probe(NIC_MAC, other).answer(STATION);
                // A VLAN that the node has, and VLAN 300, which it does not have.
                station.send_bytes(&unicast(&answer, NEW_MAC, &[]));
                station.send_bytes(&unicast(&answer, NIC_MAC, &[0x81, 0x00, 0x01, 0x2c]));

                station.send(&Packet::probe(NIC_MAC, vip).answer(STATION));
                assert_eq!(lans.heard().await, answer_of_station(vip));
            }
        });
    });
}

/// The client is a Linux host. An announcement updates its neighbor entry, even if the entry changed a moment ago.
#[test]
fn linux_client_resolves_the_vip_and_updates_its_neighbor_entry() {
    in_namespace(client_follows);
}

fn client_follows(site: &Site) {
    // The names of the new network namespaces exist only in this mount namespace.
    site::output("mount", &["-t", "tmpfs", "none", "/run"]);
    ip("netns add client");
    ip("link set dev peer0 netns client");
    ip("-n client address add 10.77.0.9/24 dev peer0");
    ip("-n client address add fd77::9/64 dev peer0 nodad");
    ip("-n client link set dev peer0 up");
    // Nodes of Kubernetes forward packets. For a unicast solicitation, the node's kernel then also sends a redirect to
    // the client, and after three seconds an error.
    site::output("sysctl", &["-qw", "net.ipv6.conf.all.forwarding=1"]);
    ip(&format!("link set dev {NIC} down addrgenmode eui64"));
    ip(&format!("link set dev {NIC} up"));
    ip(&format!("address add fd77::1/64 dev {NIC} nodad"));
    let (layer2, _observations) = site.start();
    eventually("carrier", || layer2.interfaces().borrow().by_name[&nic()].up);
    let entry = |vip: IpAddr| ip(&format!("-n client neigh show {vip} dev peer0"));
    for vip in VIPS {
        ip(&format!("-n client neigh add {vip} lladdr 02:00:00:00:00:99 dev peer0 nud reachable"));
        assert!(entry(vip).contains("02:00:00:00:00:99"));
    }
    site.set(&layer2, &VIPS);
    for vip in VIPS {
        eventually("the client's entry has the new MAC address", || entry(vip).contains(&NIC_MAC.to_string()));
        ip(&format!("-n client neigh change {vip} lladdr {NIC_MAC} dev peer0 nud probe"));
        eventually("the client's unicast request is answered", || entry(vip).contains("REACHABLE"));
    }
    let output = ip("netns exec client arping -c 2 -w 30 -I peer0 10.77.0.200");
    assert!(output.to_lowercase().contains(&NIC_MAC.to_string()) && output.contains("Received 2"), "{output}");

    ip("-n client address add fd77::200/64 dev peer0");
    eventually("the client finds that the vip is in use", || {
        ip("-n client address show dev peer0 dadfailed").contains("fd77::200/64")
    });
    assert_eq!(layer2.metrics()[&nic()].foreign_claims, 0);
}
