use std::net::Ipv4Addr;

use ironlb_model::FrameKind;

use super::*;
use crate::timing::{RESTART_GRACE_PERIOD, Timing};

const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));

fn reply(address: IpAddr, mac: MacAddr) -> HostFrame {
    HostFrame { address, mac, source: mac, kind: FrameKind::Reply }
}

/// Probes a new vip. Each host answers for its addresses. Checks the time that the series needs, and returns the
/// hosts that use the vip.
fn probe(prober: &mut Prober, hosts: &[(MacAddr, &[IpAddr])]) -> Vec<MacAddr> {
    let began = prober.now();
    loop {
        let answers = prober.run_claim_series(VIP, true, false);
        for address in prober.take_probes().into_keys() {
            let answering = hosts.iter().filter(|(_, addresses)| addresses.contains(&address));
            answering.for_each(|(host, _)| prober.hear(address, *host, None));
        }
        if let Some(answers) = answers {
            assert_eq!(prober.now().since(began), NEW_VIP_PROBE_TIME, "{hosts:?}");
            return answers.hosts.into_iter().collect();
        }
        prober.set_time(prober.now() + Duration::from_millis(25));
    }
}

#[test]
fn a_thousand_new_vips_are_probed_one_after_another() {
    let (mut prober, mut frames) = (Prober::default(), 0);
    let mut left: BTreeSet<IpAddr> = (0..1000_u32).map(|n| IpAddr::from(n.to_be_bytes())).collect();
    for millis in (0..12_000_u16).step_by(25) {
        prober.set_time(AwakeTime::from_millis(millis.into()));
        left.retain(|vip| prober.run_claim_series(*vip, true, false).is_none());
        frames += prober.take_probes().keys().filter(|address| !NO_HOST.contains(address)).count();
        assert!(frames <= usize::from(100 * (1 + millis / 300)), "{frames} frames after {millis} ms");
    }
    assert!(left.is_empty(), "{} vips are left", left.len());
}

#[test]
fn a_host_that_answers_for_the_vip_uses_it() {
    let (host, proxy) = (MacAddr([2; 6]), MacAddr([4; 6]));
    let (prober, every) = (&mut Prober::default(), [VIP, NO_HOST[0]]);

    assert_eq!(probe(prober, &[]), []);
    assert_eq!(probe(prober, &[(host, &[VIP])]), [host]);
    assert_eq!(probe(prober, &[(proxy, &every)]), [], "proxy ARP");
    assert_eq!(probe(prober, &[(proxy, &every), (host, &[VIP])]), [host]);
    assert_eq!(probe(prober, &[(proxy, &[VIP])]), [proxy], "proxy ARP is off now");
}

/// A host that replies to each request with a source.
#[derive(Clone, Copy, Default)]
struct Replier {
    mac: u8,
    /// Another MAC address in its ARP packets.
    names: Option<u8>,
    /// The MAC address of a switch that sends its replies to broadcasts.
    replies_from: Option<u8>,
    is_node: bool,
    delay_millis: u64,
    /// It answers unicast probes for these addresses, except the first `lost` ones.
    has: &'static [IpAddr],
    lost: usize,
}

struct Outcome {
    answers: Answers,
    millis: u64,
    /// The probes for the vip, each with its time.
    probes: Vec<(u64, Probe)>,
}

/// Probes a new vip behind a switch that drops broadcasts without a source.
fn claim_beside(hosts: &[Replier], counts_nodes: bool) -> Outcome {
    let (mut prober, mut hosts, mut probes) = (Prober::default(), hosts.to_vec(), Vec::new());
    for millis in 0..2000 {
        prober.set_time(AwakeTime::from_millis(millis));
        for host in hosts.iter().filter(|host| millis > host.delay_millis) {
            if probes.contains(&(millis - host.delay_millis - 1, WITH_SOURCE)) {
                let source = MacAddr([host.replies_from.unwrap_or(host.mac); 6]);
                let frame = HostFrame { source, ..reply(VIP, MacAddr([host.names.unwrap_or(host.mac); 6])) };
                prober.hear_reply(frame, host.is_node.then_some(&"n2".into()));
            }
        }
        if let Some(answers) = prober.run_claim_series(VIP, true, counts_nodes) {
            return Outcome { answers, millis, probes };
        }

        let batches = std::iter::from_fn(|| Some(prober.take_probes()).filter(|batch| !batch.is_empty()));
        let mut sent: Vec<_> = batches.flatten().collect();
        probes.extend(sent.iter().filter(|(address, _)| *address == VIP).map(|(_, probe)| (millis, *probe)));
        sent.retain(|(_, probe)| probe.kind == ProbeKind::Vip);
        for (address, probe) in sent {
            let Some(host) = hosts.iter_mut().find(|host| probe.to == MacAddr([host.mac; 6])) else { continue };
            if host.lost == 0 && host.has.contains(&address) {
                prober.hear(address, MacAddr([host.names.unwrap_or(host.mac); 6]), None);
            }
            host.lost = host.lost.saturating_sub(1);
        }
    }
    panic!("the series does not end");
}

#[test]
fn only_a_confirmed_reply_is_a_conflict_and_only_an_open_confirmation_delays_the_claim() {
    struct Row {
        name: &'static str,
        hosts: Vec<Replier>,
        is_used: bool,
        is_delayed: bool,
    }
    let host = Replier { mac: 4, has: &[VIP], ..Replier::default() };
    let proxy = Replier { mac: 2, ..Replier::default() };
    let late = |replier| Replier { delay_millis: 850, ..replier };
    let for_all = Replier { has: &[VIP, NO_HOST[0]], ..proxy };
    let rows = [
        Row { name: "no reply", hosts: vec![], is_used: false, is_delayed: false },
        Row { name: "a host", hosts: vec![host], is_used: true, is_delayed: false },
        Row {
            name: "OpenELB 0.5",
            hosts: vec![Replier { mac: 6, names: Some(4), ..host }],
            is_used: true,
            is_delayed: false,
        },
        Row {
            name: "behind a switch",
            hosts: vec![Replier { replies_from: Some(6), ..host }],
            is_used: true,
            is_delayed: false,
        },
        Row { name: "lost frames", hosts: vec![Replier { lost: 4, ..host }], is_used: true, is_delayed: false },
        Row { name: "a slow host", hosts: vec![late(Replier { lost: 2, ..host })], is_used: true, is_delayed: true },
        Row { name: "a proxy", hosts: vec![proxy], is_used: false, is_delayed: false },
        Row { name: "a slow proxy", hosts: vec![late(proxy)], is_used: false, is_delayed: true },
        Row { name: "a proxy and a host", hosts: vec![proxy, host], is_used: true, is_delayed: false },
        Row { name: "a proxy that confirms", hosts: vec![for_all], is_used: false, is_delayed: false },
        Row { name: "a slow one that confirms", hosts: vec![late(for_all)], is_used: false, is_delayed: false },
        Row { name: "a node", hosts: vec![Replier { is_node: true, ..host }], is_used: false, is_delayed: false },
    ];

    for Row { name, hosts, is_used, is_delayed } in rows {
        let Outcome { answers, millis, probes } = claim_beside(&hosts, false);

        assert_eq!(answers.outsider(), is_used.then_some(MacAddr([host.mac; 6])), "{name}");
        assert_eq!(millis > 900, is_delayed, "{name}: {millis} ms");
        assert!(millis <= 1200, "{name}: {millis} ms");
        assert!(probes.iter().all(|(_, probe)| *probe != WITHOUT_SOURCE), "{name}: {probes:?}");
    }
}

#[test]
fn a_host_gets_its_confirmation_at_once_and_then_only_unicast_requests() {
    let confirmation = Probe { to: MacAddr([4; 6]), kind: ProbeKind::Vip };
    let request = Probe { kind: ProbeKind::NewVip, ..confirmation };

    let outcome = claim_beside(&[Replier { mac: 4, has: &[VIP], ..Replier::default() }], false);

    assert_eq!(outcome.probes, [(0, WITH_SOURCE), (1, confirmation), (300, request), (600, request)]);
}

#[test]
fn a_node_gets_no_confirmation() {
    let outcome = claim_beside(&[Replier { mac: 4, is_node: true, ..Replier::default() }], false);

    assert_eq!(outcome.probes, [0, 300, 600].map(|millis| (millis, WITH_SOURCE)));
}

#[test]
fn without_hellos_an_old_entry_of_a_switch_is_no_owner() {
    let entry = Replier { mac: 4, is_node: true, ..Replier::default() };

    assert_eq!(claim_beside(&[entry], true).answers, Answers::default());

    let after_the_last_probe = claim_beside(&[Replier { delay_millis: 700, ..entry }], true);
    assert_eq!(after_the_last_probe.answers.nodes.len(), 1, "the node may just have claimed the vip");
}

#[test]
fn each_host_that_replies_for_a_node_gets_one_confirmation() {
    let (node, hosts) = (IpAddr::from([192, 0, 2, 1]), [MacAddr([2; 6]), MacAddr([4; 6])]);
    let mut prober = Prober::default();
    prober.search_node(node, MacAddr::BROADCAST);
    prober.take_probes();

    for to in hosts.into_iter().chain([MacAddr::BROADCAST]) {
        prober.hear_reply(reply(node, to), None);
    }

    for to in hosts {
        assert_eq!(prober.take_probes(), [(node, Probe { to, kind: ProbeKind::Node })].into());
        prober.hear_reply(reply(node, to), None);
    }
    assert_eq!(prober.take_probes(), Probes::new());
}

#[test]
fn gateways_and_the_link_test_get_probes_with_a_source() {
    let [gateway, silent, watched] = [1, 2, 3].map(|last| IpAddr::from([192, 0, 2, last]));
    let others = OtherHosts { gateways: &[gateway].into(), living_node: None };
    let target = KernelTarget { mac: MacAddr([2; 6]), addresses: &[silent], others };
    let mut prober = Prober::default();

    prober.probe_link(silent, target.mac);
    prober.probe_link(watched, MacAddr([4; 6]));
    prober.probe_node(target, Also::Gateways);
    prober.run_claim_series(VIP, true, false);

    let probes = prober.take_probes();
    assert_eq!(probes[&gateway].kind, ProbeKind::Link);
    assert_eq!(probes[&watched].kind, ProbeKind::Link);
    assert_eq!(probes[&silent].kind, ProbeKind::Node, "a switch could answer a probe with a source");
    assert_eq!(probes[&VIP].kind, ProbeKind::NewVip);
}

#[test]
fn the_kernel_is_probed_before_a_speaker_has_restarted() {
    assert!(
        Timing::default().silence_timeout() + u32::from(PROBES_IN_A_SERIES) * KERNEL_PROBE_INTERVAL
            < RESTART_GRACE_PERIOD
    );
}
