//! BFD between two hosts, 3 x 50 ms, while all cores are busy and while another host floods its port.

use std::net::UdpSocket;
use std::num::NonZeroU8;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ironlb_bench::{figure, row};
use ironlb_bfd_proto::{Config, Interval, Path};
use ironlb_bgp_proto::BfdState;
use ironlb_interop::{Seen, Watcher, processor_time};
use ironlb_lab::{Network, PATIENCE};

/// Length of each load: many detection times.
const MEASURING_TIME: Duration = Duration::from_secs(2);
/// Limit for the detection with all cores busy. Chosen: three times the detection time, and less than a second.
const DETECTION_LIMIT: Duration = Duration::from_millis(500);
/// Percent of a core. The thread of BFD pauses when it has used half of a core, and may have saved some time before.
const FLOOD_LIMIT: f64 = 70.0;

pub(crate) async fn hold(network: &Network) -> Result<bool> {
    let start = |host: usize, peer: [u8; 4]| -> Result<Watcher> {
        let watcher = Watcher::start(&network.host(host))?;
        let interval = Interval::from_millis(50).context("an interval of 0")?;
        let config = Config::single_hop(interval, NonZeroU8::new(3).context("a multiplier of 0")?);
        watcher.set([("peer".to_owned(), Path { remote: peer.into(), local: None, interface: None }, config)]);
        Ok(watcher)
    };
    let (one, two) = (start(2, [192, 168, 0, 3])?, start(3, [192, 168, 0, 2])?);
    let up = async || -> Result<()> {
        for watcher in [&one, &two] {
            let is_fast = |seen: &Seen| {
                seen.bfd == BfdState::Up && seen.status.detection_time == Some(Duration::from_millis(150))
            };
            watcher.reaches("peer", "up", PATIENCE, is_fast).await?;
        }
        Ok(())
    };
    let flaps = || -> u64 { [&one, &two].iter().filter_map(|end| Some(end.seen("peer").last()?.status.downs)).sum() };
    let mut passed = true;
    // The kernel drops packets from beyond the link. From the same link and with the right TTL, packets can fill the
    // queue of the session.
    for (ttl, place) in [(64, "from another network"), (255, "from the same link")] {
        up().await?;
        let (begun, cost, before) = (Instant::now(), processor_time()?, flaps());
        let flood = network.host(1).spawn(move || flood(ttl))?;
        tokio::task::spawn_blocking(move || flood.join()).await?.map_err(|_| anyhow::anyhow!("a panic"))???;
        let used = processor_time()?.saturating_sub(cost).as_secs_f64() / begun.elapsed().as_secs_f64();
        let percent = 100.0 * used;
        let what = format!("BFD in a flood {place}");
        let measured = format!("{percent:.0} % of a core");
        if ttl == 64 {
            figure(&what, &measured);
            let flaps = flaps() - before;
            passed &= row(&format!("{what}: sessions that went down"), &flaps.to_string(), "0", flaps == 0);
        } else {
            passed &= row(&what, &measured, &format!("{FLOOD_LIMIT} %"), percent <= FLOOD_LIMIT);
        }
    }
    up().await?;
    let before = flaps();
    let load = Load::start();
    tokio::time::sleep(MEASURING_TIME).await;
    let flaps = flaps() - before;
    passed &= row("BFD with all cores busy: sessions that went down", &flaps.to_string(), "0", flaps == 0);
    let begun = Instant::now();
    drop(two);
    let down = one.reaches("peer", "down", PATIENCE, |seen| seen.bfd == BfdState::Down).await?;
    drop(load);
    let took = down.at.duration_since(begun);
    passed &= row(
        "BFD with all cores busy: from the last packet to down",
        &format!("{took:.0?}"),
        &format!("{DETECTION_LIMIT:.0?}"),
        took <= DETECTION_LIMIT,
    );
    Ok(passed)
}

fn flood(ttl: u32) -> std::io::Result<()> {
    let socket = UdpSocket::bind((std::net::Ipv4Addr::UNSPECIFIED, 50_000))?;
    socket.set_ttl(ttl)?;
    let begun = Instant::now();
    while begun.elapsed() < MEASURING_TIME {
        for _ in 0..100 {
            // Valid packets for a session that does not exist.
            let packet = [0x20, 0xc0, 3, 24, 1, 2, 3, 4, 5, 6, 7, 8, 0, 0, 195, 80, 0, 0, 195, 80, 0, 0, 0, 0];
            // A queue may be full for a moment.
            let _ = socket.send_to(&packet, ("192.168.0.2", 3784));
        }
    }
    Ok(())
}

/// More counting threads than cores. They run until this is dropped.
struct Load {
    ends: Arc<AtomicBool>,
    threads: Vec<std::thread::JoinHandle<u64>>,
}

impl Load {
    fn start() -> Self {
        let ends = Arc::new(AtomicBool::new(false));
        let work = |ends: Arc<AtomicBool>| {
            move || {
                let mut count = 0_u64;
                while !ends.load(Ordering::Relaxed) {
                    count = std::hint::black_box(count.wrapping_add(1));
                }
                count
            }
        };
        let cores = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
        let threads = (0..2 * cores).map(|_| std::thread::spawn(work(ends.clone()))).collect();
        Self { ends, threads }
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.ends.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}
