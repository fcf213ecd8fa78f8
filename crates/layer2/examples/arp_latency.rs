//! Measures the latency of ARP or Neighbor Discovery answers, and compares it with the kernel's answers on the same
//! link in the same run.
//!
//! `arp_latency [--family 4|6] [--rate PER_SECOND] [--count N] [--busy THREADS]`, as root. The program creates its own
//! network namespace. Blocks of requests for an address of the kernel and for a vip alternate, so that both are
//! measured under the same load. `--busy` adds threads that only use CPU time. The last line is for scripts:
//! `ratio_p50=... vip_p50_us=... vip_p99_us=... kernel_p50_us=... kernel_p99_us=... lost=...`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use ironlb_host::clock::now;
use ironlb_layer2::raw::{FRAME_BUFFER, PacketSocket, Protocol};
use ironlb_layer2::{Config, Layer2};
use ironlb_layer2_proto::packet::Packet;
use ironlb_model::{InterfaceName, MacAddr};

const NIC: &str = "lan0";
const PEER_NIC: &str = "peer0";
const STATION: MacAddr = MacAddr([2, 0, 0, 0, 0, 0xc1]);
/// An address of the kernel, the vip, and the address of the client.
const IPV4: [&str; 3] = ["10.77.0.1", "10.77.0.200", "10.77.0.9"];
const IPV6: [&str; 3] = ["fd00:77::1", "fd00:77::200", "fd00:77::9"];

/// The number of requests in a block.
const BLOCK: usize = 500;
/// An answer that takes longer counts as lost.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(50);
/// An environment variable that is set inside the namespace.
const INSIDE: &str = "IRONLB_ARP_LATENCY_INSIDE";

struct Arguments {
    addresses: [&'static str; 3],
    rate: u32,
    count: usize,
    busy: usize,
}

impl Arguments {
    fn parse() -> Result<Self> {
        let mut parsed = Self { addresses: IPV4, rate: 1_000, count: 5_000, busy: 0 };
        let mut words = std::env::args().skip(1);
        while let Some(word) = words.next() {
            let value = words.next().context("each option has a value")?;
            match word.as_str() {
                "--family" => parsed.addresses = if value == "6" { IPV6 } else { IPV4 },
                "--rate" => parsed.rate = value.parse().context("--rate")?,
                "--count" => parsed.count = value.parse().context("--count")?,
                "--busy" => parsed.busy = value.parse().context("--busy")?,
                _ => bail!("unknown option {word}"),
            }
        }
        ensure!(parsed.rate > 0, "--rate must not be zero");
        Ok(parsed)
    }
}

/// The latencies of one responder.
#[derive(Default)]
struct Sample {
    latencies: Vec<Duration>,
    lost: usize,
}

impl Sample {
    /// The latency in microseconds that this share of the answers did not exceed.
    fn percentile(&self, share: f64) -> f64 {
        let mut sorted = self.latencies.clone();
        sorted.sort();
        let last = sorted.len().saturating_sub(1);
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            clippy::cast_precision_loss,
            reason = "an index in a list of some thousands"
        )]
        let place = (last as f64 * share).round() as usize;
        sorted.get(place).map_or(f64::NAN, |latency| latency.as_secs_f64() * 1e6)
    }

    fn print(&self, name: &str) {
        println!(
            "{name:8} n={:<6} lost={:<4} p50={:8.1} us  p90={:8.1} us  p99={:8.1} us  max={:8.1} us",
            self.latencies.len(),
            self.lost,
            self.percentile(0.5),
            self.percentile(0.9),
            self.percentile(0.99),
            self.percentile(1.0),
        );
    }
}

fn main() -> Result<()> {
    let arguments = Arguments::parse()?;
    if std::env::var_os(INSIDE).is_none() {
        let program = std::env::current_exe()?;
        let error = Command::new("unshare")
            .args(["--net", "--"])
            .arg(program)
            .args(std::env::args_os().skip(1))
            .env(INSIDE, "1")
            .exec();
        bail!("cannot start unshare: {error}");
    }
    for words in [
        format!("link add dev {NIC} type veth peer name {PEER_NIC}"),
        format!("address add {}/24 dev {NIC}", IPV4[0]),
        format!("address add {}/64 dev {NIC} nodad", IPV6[0]),
        format!("link set dev {NIC} up"),
        format!("link set dev {PEER_NIC} up"),
    ] {
        let status = Command::new("ip").args(words.split(' ')).status()?;
        ensure!(status.success(), "ip {words} (root is needed)");
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let (layer2, _observations) = runtime.block_on(Layer2::start(Config::default()))?;
    let [kernel_address, vip_address, station] = arguments.addresses.map(str::parse::<IpAddr>);
    let (kernel_address, vip_address, station) = (kernel_address?, vip_address?, station?);
    let desired = BTreeMap::from([(InterfaceName::from(NIC), BTreeSet::from([vip_address]))]);
    runtime.block_on(layer2.set(desired))?;
    let index =
        layer2.interfaces().borrow().by_name.get(&InterfaceName::from(PEER_NIC)).context("the far end is there")?.index;
    let socket = PacketSocket::open(index, Protocol::of(vip_address))?;
    // The interface does not have the station's address, so the filter would drop the answers.
    socket2::SockRef::from(&socket).detach_filter()?;

    let busy = Arc::new(AtomicBool::new(true));
    let busy_threads: Vec<_> = (0..arguments.busy)
        .map(|_| {
            let busy = Arc::clone(&busy);
            std::thread::spawn(move || {
                while busy.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            })
        })
        .collect();

    let (mut kernel, mut vip) = (Sample::default(), Sample::default());
    let pause = Duration::from_secs(1) / arguments.rate;
    for _ in 0..arguments.count.div_ceil(BLOCK) {
        measure(&socket, station, kernel_address, pause, &mut kernel)?;
        measure(&socket, station, vip_address, pause, &mut vip)?;
    }
    busy.store(false, Ordering::Relaxed);
    for thread in busy_threads {
        let _ = thread.join();
    }

    println!(
        "{} requests a second, {} busy threads, {} cores",
        arguments.rate,
        arguments.busy,
        std::thread::available_parallelism()?
    );
    kernel.print("kernel");
    vip.print("ironlb");
    println!(
        "ratio_p50={:.2} vip_p50_us={:.1} vip_p99_us={:.1} kernel_p50_us={:.1} kernel_p99_us={:.1} lost={}",
        vip.percentile(0.5) / kernel.percentile(0.5),
        vip.percentile(0.5),
        vip.percentile(0.99),
        kernel.percentile(0.5),
        kernel.percentile(0.99),
        vip.lost,
    );
    Ok(())
}

/// Sends one block of requests at a steady rate, and measures the time until each answer. Polls for the answer without
/// sleeping, so that the wake-up of this thread is not measured.
fn measure(socket: &PacketSocket, station: IpAddr, target: IpAddr, pause: Duration, sample: &mut Sample) -> Result<()> {
    let mut request = Packet::probe(STATION, target);
    match (&mut request, station) {
        (Packet::Arp(request), IpAddr::V4(station)) => request.sender_ip = station,
        (Packet::Ndp(request), IpAddr::V6(station)) => request.source = station,
        _ => bail!("{station} and {target} are of different families"),
    }
    let request = request.frame_to(MacAddr::BROADCAST);
    let mut buffer = [0; FRAME_BUFFER];
    for _ in 0..BLOCK {
        while socket.receive(&mut buffer)?.is_some() {}
        let sent_at = now();
        socket.send(request.as_bytes())?;
        let latency = loop {
            let taken = now().since(sent_at);
            let answered = socket.receive(&mut buffer)?.is_some_and(|(bytes, _)| {
                Packet::parse_frame(bytes)
                    .is_ok_and(|(header, packet)| header.destination == STATION && packet.claimed() == Some(target))
            });
            if answered {
                break Some(now().since(sent_at));
            }
            if taken > ANSWER_TIMEOUT {
                break None;
            }
        };
        match latency {
            Some(latency) => sample.latencies.push(latency),
            None => sample.lost += 1,
        }
        std::thread::sleep(pause.saturating_sub(now().since(sent_at)));
    }
    Ok(())
}
