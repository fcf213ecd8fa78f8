//! Networks that answer or filter ARP and NDP: a Linux bridge with suppression, a filter for source addresses, and a router
//! with proxy ARP.

use std::net::IpAddr;

use ironlb_layer2::{DropReason, Heard, Lans, Layer2, Observation};
use ironlb_model::{FrameKind, HostFrame, MacAddr, Probe, ProbeKind};
use ironlb_testkit::ip as parsed;

use crate::site::{self, NIC, NIC_MAC, OTHERS, Site, TIMEOUT, VIP, eventually, in_namespace, ip};
use crate::{NEW_MAC, nic};

const HOST_MAC: MacAddr = MacAddr([2, 0, 0, 0, 0, 0xd1]);

/// Lines for `ip -batch`. The bridge is the gateway 10.77.0.254, and the port `remote` stands for the tunnel to other leaves.
const SWITCH: &str = "\
link add name br0 up type bridge mcast_snooping 0
address add 10.77.0.254/24 dev br0
link add name remote up master br0 type veth peer name eth0 netns host
link set dev peer0 up master br0
";

/// Connects the node to a switch, and through it to a Linux host that has the addresses [`OTHERS`] and forwards packets.
fn connect() {
    // The names of the new network namespaces exist only in this mount namespace.
    site::output("mount", &["-t", "tmpfs", "none", "/run"]);
    ip("netns add switch");
    ip("netns add host");
    ip("link set dev peer0 netns switch");
    site::run_with_input("ip", &["-n", "switch", "-batch", "-"], SWITCH);
    set_on_host("net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1");
    ip(&format!("-n host link set dev eth0 address {HOST_MAC} up"));
    ip(&format!("-n host address add {}/24 dev eth0", OTHERS[0]));
    ip(&format!("-n host address add {}/64 dev eth0 nodad", OTHERS[1]));
    ip(&format!("address add 10.77.0.1/24 dev {NIC}"));
    ip(&format!("address add fe80::1/64 dev {NIC} nodad"));
    eventually("the switch forwards", || {
        ip("netns exec switch bridge link show").matches("state forwarding").count() == 2
    });
}

fn set_on_host(sysctls: &str) {
    ip(&format!("netns exec host sysctl -qw {sysctls}"));
}

fn start_behind_suppression(site: &Site) -> Layer2 {
    connect();
    ip("-n switch link set dev remote type bridge_slave neigh_suppress on");
    let (layer2, _observations) = site.start();
    layer2.set_gateways(&nic(), [parsed("10.77.0.254")].into());
    layer2
}

fn host_uses(vip: IpAddr, mac: MacAddr) -> bool {
    ip(&format!("-n host neighbor show {vip}")).contains(&mac.to_string())
}

/// Linux never removes an entry with `extern_learn`, and does not check one that it does not use.
fn add_old_entry(vip: IpAddr) {
    ip(&format!("-n host neighbor replace {vip} dev eth0 lladdr {NEW_MAC} nud stale extern_learn"));
}

fn wait_for_frames(layer2: &Layer2, count: u64) {
    eventually("the announcements are sent", || layer2.metrics()[&nic()].announcement_frames == count);
}

#[test]
fn an_ipv4_announcement_passes_suppression() {
    in_namespace(|site| {
        let layer2 = start_behind_suppression(site);
        site.set(&layer2, &[VIP]);
        wait_for_frames(&layer2, 5 * 3);
        add_old_entry(VIP);
        layer2.defend(&nic(), VIP);
        wait_for_frames(&layer2, 6 * 3);
        assert!(!host_uses(VIP, NIC_MAC), "the switch passes gratuitous ARP or the request for the gateway");

        layer2.announce(&nic(), &[VIP].into());

        eventually("the host has the MAC address of the owner", || host_uses(VIP, NIC_MAC));
    });
}

#[test]
fn a_router_learns_only_the_ipv6_vips_that_may_send_solicitations() {
    in_namespace(|site| {
        let layer2 = start_behind_suppression(site);
        let [moved, new, not_allowed] = ["fd77::210", "fd77::211", "fd77::212"].map(parsed);
        add_old_entry(moved);
        add_old_entry(not_allowed);
        layer2.allow_solicitations([moved, new].into());

        site.set(&layer2, &[moved, new, not_allowed]);

        wait_for_frames(&layer2, 3 * 5 + 2 * 2);
        eventually("the router has corrected its entry", || host_uses(moved, NIC_MAC));
        eventually("the router has a new entry", || host_uses(new, NIC_MAC));
        assert!(host_uses(not_allowed, NEW_MAC));
    });
}

/// Sends a probe of this kind to all hosts.
fn probe(lans: &mut Lans, address: IpAddr, kind: ProbeKind) {
    lans.probe(&nic(), &[(address, Probe { to: MacAddr::BROADCAST, kind })].into());
}

/// The next frame from `address` that is no request.
fn next_answer(site: &Site, lans: &mut Lans, address: IpAddr) -> HostFrame {
    let answer = async {
        loop {
            if let Heard::Host { frame, .. } = lans.heard().await
                && frame.address == address
                && frame.kind != FrameKind::Request
            {
                return frame;
            }
        }
    };
    site.runtime.block_on(tokio::time::timeout(TIMEOUT, answer)).expect("an answer")
}

#[test]
fn only_probes_with_a_source_pass_a_filter() {
    in_namespace(|site| {
        connect();
        let filter = "table netdev filter { chain port { type filter hook ingress device peer0 priority 0; \
                      arp saddr ip 0.0.0.0 drop; ip6 saddr :: drop; }; }";
        site::run_with_input("ip", &["netns", "exec", "switch", "nft", "-f", "-"], filter);
        let (layer2, _observations) = site.start();
        let _runtime = site.runtime.enter();

        for address in OTHERS {
            for kind in [ProbeKind::UnansweredVip, ProbeKind::Link] {
                let mut lans = Lans::new(layer2.interfaces());
                probe(&mut lans, address, ProbeKind::Vip);
                probe(&mut lans, address, kind);

                // The answer to the first probe would be an advertisement.
                let wanted = HostFrame { address, mac: HOST_MAC, source: HOST_MAC, kind: FrameKind::Reply };
                assert_eq!(next_answer(site, &mut lans, address), wanted, "{kind:?}");
            }
        }
    });
}

/// Membership ignores a [`FrameKind::Reply`] from outside the cluster.
#[test]
fn proxy_arp_answers_only_with_a_reply_and_that_is_no_conflict() {
    in_namespace(|site| {
        connect();
        // `proxy_arp` answers for the routed vip, and `proxy_arp_pvlan` for the one in the subnet.
        let routed = parsed("198.51.100.7");
        ip("-n host link add name uplink up type veth peer name far");
        ip("-n host link set dev far up");
        ip("-n host route add default dev uplink");
        set_on_host("net.ipv4.conf.eth0.proxy_arp=1 net.ipv4.conf.eth0.proxy_arp_pvlan=1");
        // Without `rp_filter`, the router would also answer the gratuitous ARP of the routed vip, which is a conflict.
        set_on_host("net.ipv4.neigh.eth0.proxy_delay=0 net.ipv4.conf.eth0.rp_filter=1");
        let (layer2, mut observations) = site.start();
        let _runtime = site.runtime.enter();
        let mut lans = Lans::new(layer2.interfaces());
        site.set(&layer2, &[VIP, routed]);

        for vip in [VIP, routed] {
            probe(&mut lans, vip, ProbeKind::Vip);
            probe(&mut lans, vip, ProbeKind::UnansweredVip);

            assert_eq!(
                next_answer(site, &mut lans, vip),
                HostFrame { address: vip, mac: HOST_MAC, source: HOST_MAC, kind: FrameKind::Reply }
            );
        }

        // The router also answers the four requests of the other vip for 192.0.0.8.
        eventually("all replies are read", || layer2.metrics()[&nic()].ignored[&DropReason::Reply] >= 2 + 4);
        let observed: Vec<_> = std::iter::from_fn(|| observations.try_recv().ok()).collect();
        assert!(observed.iter().all(|one| matches!(one, Observation::Announced { .. })), "{observed:?}");
    });
}
