//! Floods of requests and of hellos.

use std::assert_matches;
use std::net::Ipv4Addr;
use std::time::Duration;

use ironlb_host::clock::{now, thread_cpu_time};
use ironlb_layer2::raw::{FRAME_BUFFER, PacketSocket, Protocol};
use ironlb_layer2::{Config, DropReason, Heard, Lans, Limits};
use ironlb_layer2_proto::datagram;
use ironlb_layer2_proto::packet::Packet;
use ironlb_model::MacAddr;

use crate::site::{self, NIC, NIC_MAC, STATION, VIPS, eventually, in_namespace};

const FLOODER: MacAddr = MacAddr([2, 0, 0, 0, 0, 0xf1]);

/// This number of frames fits into the buffer of a socket. So only the filter can drop them.
const BURST: u64 = 50;

fn hello(sender: MacAddr, payload: &[u8]) -> Vec<u8> {
    datagram::frame(sender, MacAddr::BROADCAST, Ipv4Addr::UNSPECIFIED, payload).expect("a short payload")
}

#[test]
fn kernel_drops_the_requests_of_a_host_while_it_floods() {
    in_namespace(|site| {
        let limits = Limits { flood: 40, ..Limits::default() };
        let (layer2, _observations) = site.start_with(Config { limits, ..Config::default() });
        let station = site.station();
        site.set(&layer2, &VIPS);
        let received = || layer2.metrics()[&NIC.into()].frames_received;

        for (vip, other) in VIPS.into_iter().zip(site::OTHERS) {
            let passed = |frames: u64| {
                let before = received();
                (0..frames).for_each(|_| station.send(&Packet::probe(FLOODER, other)));
                // Frames arrive in order.
                station.answers_to_all(vip, 1);
                // The station itself must stay below the limit.
                std::thread::sleep(Duration::from_millis(200));
                received() - before - 1
            };

            eventually("the kernel drops the flood", || passed(BURST) < BURST / 2);
            eventually("the host is heard again", || passed(3) == 3);
        }
    });
}

#[test]
fn kernel_drops_a_flood_of_hellos_and_no_other_hello() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        let mut lans = Lans::new(layer2.interfaces());
        site.runtime
            .block_on(async { lans.send(&NIC.into(), b"own", &[MacAddr::BROADCAST]).expect("the interface is up") });
        eventually("the kernel drops the flood", || {
            (0..BURST).for_each(|_| station.send_bytes(&hello(FLOODER, b"flood")));
            station.send_bytes(&hello(STATION, b"other"));
            let heard = std::iter::repeat_with(|| {
                site.runtime.block_on(async { tokio::time::timeout(site::TIMEOUT, lans.heard()).await })
            });
            let heard = heard.map(|heard| heard.expect("the other hello"));
            heard.take_while(|heard| matches!(heard, Heard::Hello { payload, .. } if payload == b"flood")).count() == 0
        });
    });
}

#[test]
fn refused_filter_does_not_leave_the_old_one() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        let index = layer2.interfaces().borrow().by_name[&NIC.into()].index;
        let socket = PacketSocket::open(index, Protocol::Arp).unwrap();
        socket.set_filter(&[].into(), &[site::OTHER]).unwrap();

        // Every kernel refuses more than 4,096 instructions. Before Linux 6.8, a namespace has no `optmem_max` to lower.
        let too_many = (0..1000_u16).map(u16::to_be_bytes).map(|[high, low]| MacAddr([2, 1, 0, 0, high, low]));
        socket.set_filter(&too_many.collect(), &[site::VIP]).unwrap_err();

        (0..BURST).for_each(|_| station.send_request(site::VIP));
        let mut received = 0;
        eventually("all frames pass", || {
            while socket.receive(&mut [0; FRAME_BUFFER]).unwrap().is_some() {
                received += 1;
            }
            received >= BURST
        });
    });
}

/// A node forwards the datagrams of its pods with its own MAC address.
#[test]
fn flood_of_forwarded_datagrams_does_not_hide_the_hellos_of_a_node() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let station = site.station();
        let mut lans = Lans::new(layer2.interfaces());
        let mut forwarded = [hello(STATION, b"of a pod"), hello(STATION, b"of a pod")];
        forwarded[0][30..34].copy_from_slice(&[192, 0, 2, 1]);
        forwarded[1][22] -= 1;
        site.runtime.block_on(async {
            lans.send(&NIC.into(), b"own", &[MacAddr::BROADCAST]).expect("the interface is up");
            for _ in 0..50 {
                (0..BURST).for_each(|_| forwarded.iter().for_each(|frame| station.send_bytes(frame)));
                station.send_bytes(&hello(STATION, b"of the node"));
                let heard = tokio::time::timeout(site::TIMEOUT, lans.heard()).await.expect("the hello of the node");
                assert_matches!(&heard, Heard::Hello { payload, .. } if payload == b"of the node", "{heard:?}");
            }
        });
    });
}

/// The thread has precedence over ordinary threads if it has the permission. A flood of frames must not use the whole
/// machine.
#[test]
fn flood_uses_only_a_part_of_a_core_and_stops_no_other_answer() {
    in_namespace(|site| {
        // The kernel drops nothing, as in a flood from many MAC addresses.
        let limits = Limits { flood: u32::MAX, ..Limits::default() };
        let (layer2, _observations) = site.start_with(Config { limits, ..Config::default() });
        let station = site.station();
        let flooder = site.station();
        site.set(&layer2, &VIPS);

        for vip in VIPS {
            let request = Packet::probe(FLOODER, vip);
            let refused = || layer2.metrics()[&NIC.into()].ignored[&DropReason::RateLimitedSource];
            let before = refused();

            site::during(
                || flooder.send(&request),
                || {
                    eventually("the flood is refused", || refused() > before + 10_000);

                    // Read the clock before the CPU time, and after it at the end. So all counted CPU time is within
                    // the measured time.
                    let since = now();
                    let before = site::cpu_time_of("arp-lan0");
                    assert!(VIPS.iter().all(|vip| station.resolve(*vip) == Some(NIC_MAC)), "during a flood for {vip}");
                    std::thread::sleep(Duration::from_secs(1));
                    let used = site::cpu_time_of("arp-lan0").saturating_sub(before);
                    let passed = now().since(since);

                    // A speaker may use a quarter of a core. The thread may have saved 50 ms before.
                    let limit = passed / 4 + Duration::from_millis(50);
                    assert!(used <= limit, "{used:?} of {passed:?} on a core, in a flood for {vip}");
                },
            );
        }
    });
}

/// The flood has many MAC addresses, so the kernel does not drop it.
#[test]
fn flood_of_hellos_uses_only_a_part_of_a_core() {
    in_namespace(|site| {
        let (layer2, _observations) = site.start();
        let flooder = site.station();
        let frames: Vec<Vec<u8>> = (0..100).map(|n| hello(MacAddr([2, 0, 0, 0, 1, n]), &[7; 1000])).collect();
        let mut lans = Lans::new(layer2.interfaces());
        site.runtime
            .block_on(async { lans.send(&NIC.into(), b"own", &[MacAddr::BROADCAST]).expect("the interface is up") });

        site::during(
            || frames.iter().for_each(|frame| flooder.send_bytes(frame)),
            || {
                site.runtime.block_on(async {
                    let (since, before, mut heard) = (now(), thread_cpu_time(), 0);
                    while heard <= 100 || now().since(since) < Duration::from_secs(1) {
                        lans.heard().await;
                        heard += 1;
                    }

                    let (used, passed) = (thread_cpu_time().saturating_sub(before), now().since(since));
                    assert!(used < passed / 4, "{used:?} of {passed:?} on a core");
                });
            },
        );
    });
}
