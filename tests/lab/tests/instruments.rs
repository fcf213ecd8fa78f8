//! Tests of the lab's instruments on a LAN of namespaces.
//!
//! They need root. Each test starts itself again in its own network and mount namespaces. So tests can run in parallel,
//! and the kernel removes everything at their end.
#![expect(clippy::expect_used, clippy::unwrap_used, reason = "a failed step is a failed test")]

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use ironlb_lab::arp::{ArpQuery, ask};
use ironlb_lab::capture::{ArpOperation, Capture};
use ironlb_lab::probe::{Attempt, Failure, Gap, ONE_SYN, Probe};
use ironlb_lab::{Netns, PATIENCE};
use ironlb_model::MacAddr;
use ironlb_testkit::rerun;

const VIP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 200);
const VIP6: Ipv6Addr = Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, 0x200);
const N1: MacAddr = MacAddr([2, 0, 0, 0, 0, 1]);
const N2: MacAddr = MacAddr([2, 0, 0, 0, 0, 2]);
const CLIENT: MacAddr = MacAddr([2, 0, 0, 0, 0, 9]);

/// Runs `body` in new namespaces. The outer call starts this test again inside them.
fn isolated(body: impl FnOnce()) {
    if rerun::role().is_some() {
        return body();
    }
    assert!(nix::unistd::geteuid().is_root(), "the lab's instruments need root: they work in network namespaces");
    rerun::assert_passes("test", &["unshare", "--net", "--mount", "--propagation", "private"]);
}

fn ip(line: &str) {
    let done = Command::new("ip").args(line.split_whitespace()).output().expect("iproute2 is installed");
    assert!(done.status.success(), "ip {line}: {}", String::from_utf8_lossy(&done.stderr));
}

/// Creates a switch `lan` with the bridge `br0`, and the hosts `client` (.9), `n1` (.1) and `n2` (.2). `n1` has the
/// vips.
fn build_lan() {
    let mounted = Command::new("sh").args(["-c", "mkdir -p /run/netns && mount -t tmpfs netns /run/netns"]).status();
    assert!(mounted.unwrap().success());
    ip("netns add lan");
    ip("-n lan link add br0 type bridge");
    ip("-n lan link set br0 up");
    for (name, mac, last) in [("client", CLIENT, 9), ("n1", N1, 1), ("n2", N2, 2)] {
        ip(&format!("netns add {name}"));
        ip(&format!("-n lan link add {name} type veth peer name eth0 address {mac} netns {name}"));
        ip(&format!("-n lan link set {name} master br0 up"));
        ip(&format!("-n {name} link set lo up"));
        ip(&format!("-n {name} link set eth0 up"));
        ip(&format!("-n {name} addr add 192.0.2.{last}/24 dev eth0"));
        ip(&format!("-n {name} addr add fd77::{last}/64 dev eth0 nodad"));
    }
    ip(&format!("-n n1 addr add {VIP}/24 dev eth0"));
    ip(&format!("-n n1 addr add {VIP6}/64 dev eth0 nodad"));
}

/// Starts an HTTP server for each address of a node. It answers as the back end does.
fn serve(node: &'static str, addresses: &[IpAddr]) {
    for address in addresses {
        let listener = Netns::named(node).run(|| TcpListener::bind((*address, 80)).unwrap()).unwrap();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                // If the client's RST is lost, the read never ends. That must not stop the other connections.
                std::thread::spawn(move || {
                    let mut request = [0; 1024];
                    // The client may have given up.
                    let _ = stream.read(&mut request);
                    let client = stream.peer_addr().map_or_default(|peer| peer.ip().to_string());
                    let body = format!("{{\"pod\":\"web-{node}\",\"node\":\"{node}\",\"client\":\"{client}\"}}");
                    let _ = write!(stream, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                });
            }
        });
    }
}

/// A directory in memory. It ends with the mount namespace of this test.
fn scratch() -> PathBuf {
    let directory = PathBuf::from("/run/netns/files");
    std::fs::create_dir_all(&directory).unwrap();
    directory
}

#[test]
fn every_reply_to_an_arp_request_is_seen() {
    isolated(|| {
        build_lan();
        let client = Netns::named("client");
        let answers = ask(&client, "eth0", VIP, ArpQuery::default()).unwrap();
        assert_eq!(answers.requests(), 20);
        assert_eq!(answers.by_mac(), BTreeMap::from([(N1, 20)]));

        ip(&format!("-n n2 addr add {VIP}/24 dev eth0"));
        let answers = ask(&client, "eth0", VIP, ArpQuery::default()).unwrap();
        assert_eq!(
            answers.by_mac(),
            BTreeMap::from([(N1, 20), (N2, 20)]),
            "the replies of a second owner are recorded"
        );

        let quick = ArpQuery { requests: 3, window: Duration::from_millis(5), linger: Duration::ZERO };
        let answers = ask(&client, "eth0", Ipv4Addr::new(192, 0, 2, 77), quick).unwrap();
        assert_eq!(answers.by_mac(), BTreeMap::new());

        let error = ask(&client, "eth7", VIP, quick).unwrap_err();
        assert!(error.to_string().contains("eth7"), "{error}");
        let error = ask(&Netns::named("nowhere"), "eth0", VIP, quick).unwrap_err();
        assert!(error.to_string().contains("nowhere"), "{error}");
    });
}

#[test]
fn a_capture_on_the_switch_sees_who_claims_a_vip() {
    isolated(|| {
        build_lan();
        serve("n1", &[VIP.into()]);
        let file = scratch().join("lan.pcap");
        let mut capture = Capture::start(&Netns::named("lan"), "br0", &file).unwrap();
        let client = Netns::named("client");
        let quick = ArpQuery { requests: 4, window: Duration::from_millis(20), linger: Duration::from_millis(100) };
        ask(&client, "eth0", VIP, quick).unwrap();
        let claims = capture.look(|recording| recording.macs_claiming(VIP)).unwrap();
        assert_eq!(claims.keys().collect::<Vec<_>>(), [&N1]);
        assert_eq!(claims[&N1].count, 4);

        // A gratuitous request claims the address too.
        let before_garp = SystemTime::now();
        ip(&format!("-n n2 addr add {VIP}/24 dev eth0"));
        let garp = "arping -U -q -c 1 -I eth0 -s 192.0.2.200 192.0.2.200";
        let sent = Command::new("nsenter").arg("--net=/run/netns/n2").args(garp.split(' ')).status().unwrap();
        assert!(sent.success(), "arping: {sent}");
        ip(&format!("-n n2 addr del {VIP}/24 dev eth0"));
        let claims = capture.look(|recording| recording.macs_claiming_since(VIP, before_garp)).unwrap();
        assert_eq!(claims.into_keys().collect::<Vec<_>>(), [N2]);

        // A switch sends unicast frames only to their port. Promiscuous mode shows them.
        let probe = Probe::start(&client, (VIP, 80).into(), &scratch().join("probe.log"), ONE_SYN).unwrap();
        while probe.so_far().ok() == 0 {
            sleep(Duration::from_millis(5));
        }
        let is_http = |frame: &ironlb_lab::capture::CapturedFrame| {
            (frame.source, frame.destination, frame.ether_type) == (N1, CLIENT, 0x0800)
        };
        assert!(capture.look(|recording| recording.frames.iter().any(is_http)).unwrap());

        // As in a power cut, the port goes down first.
        ip("-n lan link set n1 down");
        let cut = SystemTime::now();
        sleep(Duration::from_millis(200));
        while capture.look(|recording| recording.frames_from(CLIENT, cut).is_empty()).unwrap() {
            assert!(cut.elapsed().unwrap() < PATIENCE, "the client sent no more frames");
            sleep(Duration::from_millis(5));
        }
        probe.stop().unwrap();
        let recording = capture.stop().unwrap();
        assert_eq!(recording.frames_from(N1, cut), []);
        assert!(!recording.frames_from(N1, recording.started).is_empty());
        assert_eq!(recording.lost, 0);

        // tcpdump reads the same packets from the file.
        let file = file.to_str().unwrap();
        let dump = Command::new("tcpdump").args(["-nn", "-r", file, "arp"]).output().expect("tcpdump is installed");
        let text = String::from_utf8_lossy(&dump.stdout).into_owned();
        assert_eq!(text.lines().count(), recording.arp.len(), "{text}{}", String::from_utf8_lossy(&dump.stderr));
        assert!(text.contains(&format!("ARP, Reply {VIP} is-at {N1}")), "{text}");
        let replies = recording.arp.iter().filter(|recording| recording.frame.operation == ArpOperation::Reply).count();
        assert_eq!(text.matches("ARP, Reply").count(), replies);
        let all = Command::new("tcpdump").args(["-nn", "-r", file]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&all.stdout).lines().count(), recording.frames.len());
    });
}

#[test]
fn a_probe_times_an_interruption_on_both_families() {
    isolated(|| {
        build_lan();
        serve("n1", &[VIP.into(), VIP6.into()]);
        // If the client's kernel looked for the MAC address during the outage, it would keep the SYNs, and they would
        // not be lost.
        for vip in [IpAddr::from(VIP), VIP6.into()] {
            ip(&format!("-n client neigh replace {vip} lladdr {N1} dev eth0 nud permanent"));
        }

        let client = Netns::named("client");
        let start = |target: IpAddr, name: &str| {
            Probe::start(&client, SocketAddr::new(target, 80), &scratch().join(name), PATIENCE).unwrap()
        };
        let probes = [start(VIP.into(), "v4.log"), start(VIP6.into(), "v6.log")];
        while probes.iter().any(|probe| probe.so_far().ok() < 30) {
            sleep(Duration::from_millis(5));
        }

        // Longer than the time to the first repeated SYN. The answer to a repeated SYN must not count.
        ip("-n lan link set n1 down");
        let off = SystemTime::now();
        sleep(Duration::from_millis(1300));
        let before_on = SystemTime::now();
        ip("-n lan link set n1 up");

        let before: Vec<usize> = probes.iter().map(|probe| probe.so_far().ok()).collect();
        let deadline = Instant::now() + PATIENCE;
        while probes.iter().zip(&before).any(|(probe, before)| probe.so_far().ok() < before + 30) {
            assert!(
                Instant::now() < deadline,
                "service does not come back: {:?}",
                probes.each_ref().map(Probe::so_far)
            );
            sleep(Duration::from_millis(5));
        }

        for (probe, client_address) in probes.into_iter().zip(["192.0.2.9", "fd77::9"]) {
            let report = probe.stop().unwrap();
            println!("{report}");

            // The outage lies between the last answer before it and the first answer after it. A connection that is open
            // when the link goes down gets its answer after the outage. So attempts are divided by their end times.
            let is_before = |attempt: &Attempt| report.started + attempt.ended < before_on;
            let (before, after): (Vec<_>, Vec<_>) =
                report.successes().map(|(attempt, _)| attempt).partition(|attempt| is_before(attempt));
            let from = before.iter().map(|attempt| attempt.ended).max().unwrap();
            let to = after.iter().map(|attempt| attempt.ended).min().unwrap();
            assert!(report.gaps().contains(&Gap { from, to }), "no gap from {from:?} to {to:?}: {report}");

            // If the client reads the last answer late, the gap is shorter by at most the latency of that answer.
            let last = before.iter().max_by_key(|attempt| attempt.ended).unwrap();
            let at_least = before_on.duration_since(off).unwrap().saturating_sub(last.latency());
            let gap = report.longest_gap();
            assert!(gap.length() >= at_least, "{gap:?} for {at_least:?}");

            // An attempt whose first SYN was lost is no success.
            for (attempt, answer) in report.successes() {
                let at = report.started + attempt.started;
                assert!(at < off || at > before_on, "a retransmitted SYN was counted: {attempt:?}");
                assert_eq!(answer.client, client_address);
            }
            let is_during = |attempt: &&Attempt| {
                let at = report.started + attempt.started;
                at > off && at < before_on
            };
            let during = report.attempts.iter().filter(is_during).count();
            assert!(report.by_failure()[&Failure::SynLost] * 2 > during && during > 0, "{during} of {report}");

            assert_eq!(report.by_pod(), BTreeMap::from([("web-n1".to_owned(), report.ok())]));
            assert_eq!(report.by_node(), BTreeMap::from([("n1".to_owned(), report.ok())]));
            let log = std::fs::read_to_string(&report.log).unwrap();
            let logged = log.lines().filter(|line| !line.starts_with('#')).count();
            assert_eq!(logged, report.attempts.len());
            assert_eq!(log.lines().filter(|line| line.contains("\tok\tweb-n1\tn1")).count(), report.ok());
        }
    });
}

/// If the server remembered old connections, it would sometimes not answer a new SYN from the same port.
#[test]
fn a_probe_leaves_no_connection_on_the_server() {
    isolated(|| {
        build_lan();
        serve("n1", &[VIP.into()]);

        let log = scratch().join("probe.log");
        let probe = Probe::start(&Netns::named("client"), (VIP, 80).into(), &log, PATIENCE).unwrap();
        while probe.so_far().ok() < 30 {
            sleep(Duration::from_millis(5));
        }
        assert_eq!(probe.stop().unwrap().failed(), 0);

        let connections = |states: &str| {
            let all = format!("netns exec n1 ss -Htan {states}");
            let output = Command::new("ip").args(all.split_whitespace()).output().expect("iproute2 is installed");
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            String::from_utf8_lossy(&output.stdout).into_owned()
        };

        // The server's kernel may still have to process the last packets.
        let deadline = Instant::now() + PATIENCE;
        while !connections("state connected exclude time-wait").is_empty() {
            assert!(Instant::now() < deadline, "{}", connections("state connected"));
            sleep(Duration::from_millis(5));
        }
        assert_eq!(connections("state time-wait"), "");
    });
}

#[test]
fn a_probe_gives_the_reason_of_failures() {
    isolated(|| {
        build_lan();
        let client = Netns::named("client");
        let log = scratch().join("probe.log");
        let rows = [
            ("no server listens", IpAddr::from(VIP), Failure::Refused),
            ("there is no route", IpAddr::from([198, 51, 100, 1]), Failure::Unreachable),
        ];

        for (name, target, failure) in rows {
            let probe = Probe::start(&client, (target, 80).into(), &log, PATIENCE).unwrap();
            while probe.so_far().attempts.len() < 10 {
                sleep(Duration::from_millis(5));
            }
            let report = probe.stop().unwrap();

            assert_eq!(report.by_failure(), BTreeMap::from([(failure, report.attempts.len())]), "{name}");
            assert_eq!(report.longest_gap().length(), report.elapsed, "{name}: all of it is an outage");
        }

        let error = Probe::start(&Netns::named("nowhere"), (VIP, 80).into(), &log, ONE_SYN).unwrap_err();
        assert!(error.to_string().contains("nowhere"), "{error}");
    });
}
