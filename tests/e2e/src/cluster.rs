//! A site with ironlb.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
pub use ironlb_lab::PATIENCE;
use ironlb_lab::capture::Capture;
use ironlb_lab::netns::SWITCH;
use ironlb_lab::probe::{Probe, patience};
use ironlb_lab::{Sandbox, Site, SiteSpec};

use crate::release;

/// The client whose connections are measured.
pub const CLIENT: &str = "c1";
/// The client that sends ARP requests. The replies must not update the neighbor table of [`CLIENT`], so it is another
/// host.
pub const ASKER: &str = "c2";

/// How often scenarios repeat their steps: small numbers, or large ones with `IRONLB_SOAK=1`.
#[derive(Debug, Clone, Copy)]
pub struct Scale {
    /// The number of power cuts.
    pub power_cuts: usize,
    /// The number of Services that are created at once.
    pub services: usize,
    /// How often a process is killed or stopped.
    pub process_faults: usize,
    /// True for every combination. Otherwise scenarios test only the most different ones.
    pub everything: bool,
}

impl Scale {
    /// Reads `IRONLB_SOAK`.
    #[must_use]
    pub fn from_environment() -> Self {
        if std::env::var_os("IRONLB_SOAK").is_some_and(|value| value == "1") {
            Self { power_cuts: 20, services: 200, process_faults: 10, everything: true }
        } else {
            Self { power_cuts: 1, services: 20, process_faults: 1, everything: false }
        }
    }
}

/// A site on which Helm installs ironlb.
#[derive(Debug)]
pub struct TestCluster {
    pub site: Site,
    /// How often scenarios repeat their steps.
    pub scale: Scale,
    /// BFD's interval in milliseconds. `make bench` uses 50, as users do. A busy
    /// machine would end such sessions, so tests use 1000.
    pub bfd_ms: u32,
    records: PathBuf,
    /// Chart values that differ from the chart's own.
    pub(crate) values: &'static [&'static str],
}

impl TestCluster {
    /// Starts the site without ironlb. ironlb will be installed with `values`. Instruments write to the directory
    /// `records`. Prints logs if the site does not start.
    pub async fn without_ironlb(
        sandbox: &Sandbox,
        spec: SiteSpec,
        values: &'static [&'static str],
        records: &Path,
    ) -> Result<Self> {
        std::fs::create_dir_all(records).with_context(|| records.display().to_string())?;
        let site = Site::up(sandbox, spec).await?;
        Ok(Self { site, scale: Scale::from_environment(), bfd_ms: 1000, records: records.to_owned(), values })
    }

    /// Starts the site and installs ironlb. Prints logs if the installation fails.
    pub async fn with_ironlb(
        sandbox: &Sandbox,
        spec: SiteSpec,
        values: &'static [&'static str],
        records: &Path,
    ) -> Result<Self> {
        let cluster = Self::without_ironlb(sandbox, spec, values, records).await?;
        if let Err(error) = cluster.site.watch(release::install(&cluster)).await {
            crate::evidence::print(&cluster, None).await;
            cluster.site.down().await?;
            return Err(error);
        }
        Ok(cluster)
    }

    /// The path of a file for measurements.
    #[must_use]
    pub fn record(&self, name: &str) -> PathBuf {
        self.records.join(name)
    }

    /// The directory for measurements.
    #[must_use]
    pub fn records(&self) -> &Path {
        &self.records
    }

    /// The IPv4 address on the LAN with this last number.
    #[must_use]
    pub fn lan_address(&self, last: u8) -> Ipv4Addr {
        let [a, b, c, _] = self.site.node(1).ipv4().octets();
        Ipv4Addr::new(a, b, c, last)
    }

    /// Starts to capture all frames on the LAN.
    pub fn capture(&self, name: &str) -> Result<Capture> {
        let file = self.record(&format!("{name}.pcap"));
        Capture::start(&self.site.netns(SWITCH), "br0", &file).context("capture on the switch")
    }

    /// Starts to connect to port 80 of an address, 100 times per second.
    pub fn probe(&self, name: &str, vip: impl Into<IpAddr>) -> Result<Probe> {
        self.probe_at(name, SocketAddr::new(vip.into(), 80))
    }

    /// Starts to connect to this address and port, 100 times per second.
    pub fn probe_at(&self, name: &str, target: SocketAddr) -> Result<Probe> {
        let file = self.record(&format!("{name}.log"));
        Probe::start(&self.site.netns(CLIENT), target, &file, patience()).context("probe")
    }

    /// Undoes the faults of a failed scenario, and waits until ironlb is ready.
    pub async fn repair(&self) -> Result<()> {
        self.site.heal()?;
        self.site.api_server().start()?;
        self.site.api_ready().await?;
        for node in self.site.nodes() {
            if node.has_power() {
                self.site.cable(node.name(), true)?;
                node.kubelet().thaw()?;
                node.kubelet().start()?;
            } else {
                node.power_on().await?;
            }
            for process in node.processes()?.iter().filter(|process| release::is_ironlb(process)) {
                // The process may have ended.
                let _ = node.thaw(process.lab_pid);
            }
        }
        self.site.nodes_ready().await?;
        release::wait_until_ready(self).await
    }
}
