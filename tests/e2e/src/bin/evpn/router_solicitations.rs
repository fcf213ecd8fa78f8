//! radvd answers the Router Solicitations of an announcement. It sends the answer to the vip, which is no address of
//! the owner's kernel.

use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ironlb_e2e::cluster::CLIENT;
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::release;
use ironlb_e2e::runner::Scenario;
use ironlb_e2e::scenarios::connections::layer2::drain_all_except;
use ironlb_e2e::scenarios::connections::service;
use ironlb_lab::capture::Capture;
use ironlb_lab::netns::{CONTROL_PLANE, NIC};
use ironlb_lab::{PATIENCE, wait_for};

use crate::moves::AFTER_ANNOUNCEMENTS;
use crate::{owned_by, prepare};

pub(crate) const SCENARIOS: [Scenario; 2] = [
    Scenario {
        name: "radvd",
        shows: "a move causes at most two Router Solicitations, and no Router Advertisement leaves a node again",
        first_address: 160,
        run: |ns| Box::pin(with_rules(ns)),
    },
    // Last, because it does not turn the rules on again.
    Scenario {
        name: "radvd-without-nftables",
        shows: "a speaker without nftables rules sends no Router Solicitation",
        first_address: 161,
        run: |ns| Box::pin(without_rules(ns)),
    },
];

/// Types of ICMPv6 (RFC 4861 section 4).
const ROUTER_SOLICITATION: u8 = 133;
const ROUTER_ADVERTISEMENT: u8 = 134;
const NEIGHBOR_ADVERTISEMENT: u8 = 136;

/// The frames on the ports of the nodes, while the IPv6 vip moves from n1 to n2.
struct Move<'a> {
    ns: &'a TestNamespace<'a>,
    vip: IpAddr,
    /// The MAC address of each node, and the capture of its port.
    captures: Vec<(&'a str, PathBuf)>,
}

impl<'a> Move<'a> {
    async fn with_radvd(ns: &'a TestNamespace<'a>) -> Result<Self> {
        let site = &ns.cluster().site;
        let _radvd = start_radvd(ns).await?;
        prepare(ns, 1, "n1").await?;
        let [_, vip] = service(ns, "web", "both", "").await?;
        owned_by(ns, &[vip], "n1").await?;
        tokio::time::sleep(AFTER_ANNOUNCEMENTS).await;

        let mut running = Vec::new();
        for node in site.nodes() {
            let file = ns.cluster().record(&ns.record(&format!("{}.pcap", node.name())));
            running.push((node.mac(), Capture::start(&site.switch_of(node.name()), node.name(), &file)?));
        }
        drain_all_except(ns, &["n2"]).await?;
        owned_by(ns, &[vip], "n2").await?;
        tokio::time::sleep(AFTER_ANNOUNCEMENTS).await;

        let mut captures = Vec::new();
        for (mac, capture) in running {
            let recording = capture.stop()?;
            ensure!(recording.lost == 0, "{} lacks {} frames", recording.file.display(), recording.lost);
            captures.push((mac, recording.file));
        }
        Ok(Self { ns, vip, captures })
    }

    /// The number of messages of this type that the nodes have sent (`src`) or received (`dst`). `more` is another
    /// condition of tcpdump.
    async fn count(&self, direction: &str, kind: u8, more: &str) -> Result<usize> {
        let mut count = 0;
        for (mac, file) in &self.captures {
            let filter = format!("ether {direction} {mac} and icmp6 and ip6[40] = {kind} and {more}");
            let tcpdump = ["tcpdump", "-nr", &file.to_string_lossy(), &filter];
            count += self.ns.cluster().site.netns(CONTROL_PLANE).exec(&tcpdump).await?.lines().count();
        }
        Ok(count)
    }

    async fn solicitations(&self) -> Result<usize> {
        self.count("src", ROUTER_SOLICITATION, &format!("src {}", self.vip)).await
    }
}

async fn with_rules(ns: &TestNamespace<'_>) -> Result<()> {
    let frames = Move::with_radvd(ns).await?;
    let to_vip = format!("dst {}", frames.vip);
    let (solicitations, answers) =
        (frames.solicitations().await?, frames.count("dst", ROUTER_ADVERTISEMENT, &to_vip).await?);
    ns.print(&format!("{solicitations} Router Solicitations, {answers} Router Advertisements to the vip"));
    ensure!((1..=2).contains(&solicitations), "the nodes sent {solicitations} Router Solicitations");
    ensure!(answers > 0, "radvd sent no Router Advertisement to the vip");
    let forwarded = frames.count("src", ROUTER_ADVERTISEMENT, &to_vip).await?;
    ensure!(forwarded == 0, "the nodes forwarded {forwarded} Router Advertisements");
    Ok(())
}

async fn without_rules(ns: &TestNamespace<'_>) -> Result<()> {
    ns.cluster().repair().await?;
    release::upgrade(ns.cluster(), &["--reuse-values", "--set", "speaker.nftables.enabled=false"]).await?;
    let frames = Move::with_radvd(ns).await?;
    let announcements = frames.count("src", NEIGHBOR_ADVERTISEMENT, "dst ff02::1").await?;
    ensure!(announcements > 0, "the captures have no announcement");
    let solicitations = frames.solicitations().await?;
    ensure!(solicitations == 0, "the nodes sent {solicitations} Router Solicitations");
    Ok(())
}

/// Runs radvd with its defaults on the control plane's host, until the result is dropped.
async fn start_radvd(ns: &TestNamespace<'_>) -> Result<tokio::process::Child> {
    let directory = ns.directory()?;
    let (config, pid) = (directory.join("radvd.conf"), directory.join("radvd.pid"));
    std::fs::write(&config, format!("interface {NIC} {{ AdvSendAdvert on; }};\n"))?;
    let mut command = tokio::process::Command::new("radvd");
    command.args(["--nodaemon", "--logmethod=none", "--config"]).arg(config).arg("--pidfile").arg(pid);
    let radvd = command.kill_on_drop(true).spawn().context("radvd (`make test-evpn` installs it)")?;
    let client = ns.cluster().site.netns(CLIENT);
    wait_for(PATIENCE, "radvd to answer", || async { client.exec(&["rdisc6", "-1", NIC]).await.map(Some) }).await?;
    Ok(radvd)
}
