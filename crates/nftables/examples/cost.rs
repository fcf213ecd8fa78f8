//! Measures what the rules cost, in network namespaces, as root. `make bench` reads the last line.
//!
//! The kernel handles each packet in the thread that sends it, so the times include client, nodes and pod.

#[expect(dead_code, reason = "the tests use the rest")]
#[path = "../tests/kernel_rules/site.rs"]
mod site;

use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use ironlb_model::IpFamily;
use ironlb_nftables::{Feature, SENT};

use self::site::Site;

const ROUNDS: usize = 201;
const IN_ROUND: u32 = 100;

/// The median time of each site for one connection or packet, in microseconds. The sites take turns, so other load
/// slows both.
fn compare(mut round: impl FnMut(usize)) -> [f64; 2] {
    let mut times = [Vec::new(), Vec::new()];
    for site in (0..2 * ROUNDS).map(|n| n % 2) {
        let start = Instant::now();
        round(site);
        times[site].push(start.elapsed() / IN_ROUND);
    }
    times.map(|mut times| times.select_nth_unstable(ROUNDS / 2).1.as_secs_f64() * 1e6)
}

fn main() {
    let sites = [IpFamily::V4; 2].map(Site::new);
    let (site, rules, start) = (&sites[1], sites[1].large_rules(), Instant::now());
    // The first two features have a table only while a node is dead, or a family is closed.
    let [_, _, features @ ..] = Feature::ALL;
    let tables = features.map(|feature| site.load(1, "t", feature, &rules));
    println!("loading 10,000 addresses: {:?}", start.elapsed());
    let others = [2, 3].map(|n| site.load(n, "t", Feature::Forward, &site.rules(n)));

    let servers =
        sites.each_ref().map(|site| site.pod(1).run(|| TcpListener::bind((site.address(1, 2), 8080))).unwrap());
    let [plain, with_rules] = compare(|n| {
        sites[n].client.run(|| {
            for _ in 0..IN_ROUND {
                let stream = TcpStream::connect((site.vip(), 8080)).unwrap();
                let _accepted = servers[n].accept().unwrap();
                // An RST leaves no port in TIME_WAIT.
                socket2::Socket::from(stream).set_linger(Some(Duration::ZERO)).unwrap();
            }
        });
    });
    println!("a connection: {plain:.1} us without the rules, {with_rules:.1} us with them");

    let [ack, forwarded] = compare(|n| sites[n].send_stray_acks(IN_ROUND, 64));
    let sent: u64 = tables.iter().chain(&others).filter_map(|table| table.packets(SENT)).sum();
    println!(
        "{ROUNDS} x {IN_ROUND} stray ACKs: each {ack:.1} us without the rules, {forwarded:.1} us in a ring of 3; {sent} forwarded"
    );
    println!("rate_loss={:.1} ack_ratio={:.2}", 100.0 * (1.0 - plain / with_rules), forwarded / ack);
}
