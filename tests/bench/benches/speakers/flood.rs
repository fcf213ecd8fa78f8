//! What a flood of frames costs a speaker, and whether other hosts get answers meanwhile.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_bench::row;
use ironlb_host::clock::{boot_time, now};
use ironlb_lab::arp::{self, ArpQuery};
use ironlb_lab::netns::{NIC, Netns};
use ironlb_layer2::raw::{PacketSocket, Protocol};
use ironlb_layer2_proto::datagram;
use ironlb_layer2_proto::packet::Packet;
use ironlb_membership::{Claim, Epoch, Hello, Keys, Part, State};
use ironlb_model::{HelloKey, MacAddr};
use serde_json::Value;

use crate::{NODES, Site};

/// The length of each flood.
const LENGTH: Duration = Duration::from_secs(10);

/// The part of a core that a speaker may use. It pauses to keep the frames within a fifth of a core, and its decisions
/// within a tenth. The rest is for its work without a flood.
const SHARE: f64 = 0.35;

/// The number of requests of another host.
const REQUESTS: u32 = 100;

/// The answers that these requests need. Requests can be lost until the speaker has found the flooding host.
const ANSWERS: usize = 98;

/// The same if the flood has many MAC addresses, so that the kernel cannot drop it. Chosen: clients ask three times.
const ANSWERS_WITHOUT_FILTER: usize = 50;

/// Floods the speaker of the first node. The speaker of the second node is killed, and the last flood has its MAC
/// address.
pub(crate) async fn floods(site: &mut Site, vips: &[IpAddr]) -> Result<bool> {
    let vip = vips.iter().find_map(|vip| if let IpAddr::V4(vip) = vip { Some(*vip) } else { None });
    let vip = vip.context("an IPv4 vip")?;
    let vip6 = *vips.iter().find(|vip| vip.is_ipv6()).context("an IPv6 vip")?;
    let node = site.host(2);
    site.kill_speaker(2);
    let mac: MacAddr = link(&node).await?["address"].as_str().context("a MAC address")?.parse()?;
    let index = link(&site.host(NODES + 1)).await?["ifindex"].as_u64().context("an index")?.try_into()?;
    // The first node owns all vips after 2 s.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let requests = |vip: IpAddr, hosts: u16| -> Vec<Vec<u8>> {
        let hosts = (0..hosts).map(u16::to_be_bytes).map(|[high, low]| MacAddr([2, 0, 0, 0xf1, high, low]));
        hosts.map(|host| Packet::probe(host, vip).frame_to(MacAddr::BROADCAST).as_bytes().to_vec()).collect()
    };
    let text = "-o=go-template={{.data.keys | base64decode}}";
    let text = site.server.kubectl(&["get", "secret", "ironlb-hello-key", "--namespace=ironlb-system", text])?;
    let keys = Keys::new(&HelloKey::parse_all(text.as_bytes()));
    let joined = ["notice=\"Joined\""];
    let before = site.sum("ironlb_speaker_membership_notices_total", &joined).await?;
    let mut passed = true;
    for (what, protocol, frames, limit) in [
        ("ARP requests", Protocol::Arp, requests(vip.into(), 1), ANSWERS),
        ("ARP requests of 10,000 hosts", Protocol::Arp, requests(vip.into(), 10_000), ANSWERS_WITHOUT_FILTER),
        ("Neighbor Solicitations", Protocol::Ndp, requests(vip6, 1), ANSWERS),
        ("hellos of a node", Protocol::Hello, hellos(node.name(), mac, &keys)?, ANSWERS),
    ] {
        passed &= flood(site, vip, what, (index, protocol), &frames, limit)?;
    }
    let after = site.sum("ironlb_speaker_membership_notices_total", &joined).await?;
    ensure!(after > before, "the speaker ignored the hellos of the flood");
    site.start_speaker(2)?;
    site.all_hear_each_other().await?;
    Ok(passed)
}

/// Hellos that each change the claims of the node. The speaker has to compare them all.
fn hellos(node: &str, mac: MacAddr, keys: &Keys) -> Result<Vec<Vec<u8>>> {
    let hello = |number: u32| {
        let claim = Claim { epoch: Epoch(1), is_offered: false };
        let [.., high, low] = number.to_be_bytes();
        let claims = (0..100).map(|n| (IpAddr::from([10, high, low, n]), claim)).collect();
        let hello = Hello {
            node: node.into(),
            interface: 2,
            incarnation: u64::from(number),
            // Higher than the number of any process so far, so the hellos are not old.
            sequence: (now() + boot_time()).as_nanos() + u64::from(number),
            state_version: 0,
            state: State::Ready,
            is_broadcast: true,
            link: Default::default(),
            is_request: false,
            mac,
            observations: Vec::new(),
            health: ironlb_model::Health::default(),
            interval: Duration::from_millis(100),
            multiplier: 3,
            ipv4: None,
            ipv6: None,
            part: Part { generation: number, index: 0, count: 1, claims },
        };
        datagram::frame(mac, MacAddr::BROADCAST, Ipv4Addr::UNSPECIFIED, &keys.sign(&hello.encode()))
            .context("a short payload")
    };
    (0..50_000).map(hello).collect()
}

/// The network interface of a host.
async fn link(host: &Netns) -> Result<Value> {
    let links: Value = serde_json::from_str(&host.exec(&["ip", "-json", "link", "show", NIC]).await?)?;
    Ok(links[0].clone())
}

fn flood(
    site: &Site,
    vip: Ipv4Addr,
    what: &str,
    socket: (u32, Protocol),
    frames: &[Vec<u8>],
    limit: usize,
) -> Result<bool> {
    let flooder = site.host(NODES + 1);
    let ended = AtomicBool::new(false);
    let speaker = site.speakers().next().context("a speaker")?;
    let (sent, used, answered) = thread::scope(|scope| {
        let sending = scope.spawn(|| {
            flooder.run(|| {
                let socket = PacketSocket::open(socket.0, socket.1)?;
                let mut sent = 0_u32;
                for frame in frames.iter().cycle() {
                    if ended.load(Ordering::Relaxed) {
                        break;
                    }
                    sent += u32::from(socket.send(frame).is_ok());
                }
                anyhow::Ok(sent)
            })?
        });
        let measured = (|| {
            let (begun, before) = (Instant::now(), speaker.processor_time()?);
            let query = ArpQuery { requests: REQUESTS, window: LENGTH / 100, linger: Duration::ZERO };
            let answers = arp::ask(&site.host(NODES + 2), NIC, vip, query)?.by_mac().into_values().sum::<usize>();
            thread::sleep(LENGTH.saturating_sub(begun.elapsed()));
            let used = speaker.processor_time()?.saturating_sub(before);
            anyhow::Ok((used.as_secs_f64() / begun.elapsed().as_secs_f64(), answers))
        })();
        ended.store(true, Ordering::Relaxed);
        let sent = sending.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        measured.map(|(used, answered)| (sent, used, answered))
    })?;
    println!("  flood of {what}: {} frames a second", sent / 10);
    let is_cheap = row(
        &format!("flood of {what}: a speaker's part of a core"),
        &format!("{:.0} %", used * 100.0),
        &format!("{:.0} %", SHARE * 100.0),
        used <= SHARE,
    );
    let what = format!("flood of {what}: answers to {REQUESTS} requests of another host");
    Ok(row(&what, &answered.to_string(), &format!("{limit} or more"), answered >= limit) && is_cheap)
}
