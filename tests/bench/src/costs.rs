//! Counts what ironlb costs the API server and the other hosts of the LAN.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use ironlb_lab::Netns;
use ironlb_lab::netns::NIC;
use serde_json::Value;

use crate::{Metrics, Site};

/// The kinds that ironlb writes or watches. Leases are left out, because their number depends only on the time.
const KINDS: [&str; 8] =
    ["services", "endpointslices", "nodes", "eips", "bgpconfs", "bgppeers", "speakers", "speakersummaries"];

/// Counters, or their growth in some time.
#[derive(Debug, Clone, Default)]
pub struct Costs {
    pub time: Duration,
    /// Requests that write a status, by kind.
    pub writes: BTreeMap<&'static str, u64>,
    /// Watch events that the speaker of the first node has received, by kind.
    pub events: BTreeMap<&'static str, u64>,
    /// What the API server has sent to the controller and the speakers, with the headers of IP, TCP and TLS.
    pub bytes: u64,
    /// Frames that a host outside the cluster has received.
    pub frames: u64,
}

impl Costs {
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        Self {
            time: self.time - before.time,
            writes: growth(&self.writes, &before.writes),
            events: growth(&self.events, &before.events),
            bytes: self.bytes - before.bytes,
            frames: self.frames - before.frames,
        }
    }
}

fn growth(now: &BTreeMap<&'static str, u64>, before: &BTreeMap<&'static str, u64>) -> BTreeMap<&'static str, u64> {
    KINDS.map(|kind| (kind, now.get(kind).unwrap_or(&0) - before.get(kind).unwrap_or(&0))).into()
}

#[derive(Debug)]
pub(crate) struct Meter {
    started: Instant,
    bystander: Netns,
}

impl Meter {
    pub(crate) fn start(site: &Site, bystander: Netns) -> Result<Self> {
        // The requests of the benchmark itself go to 127.0.0.1.
        nft(&format!(
            "table ip costs {{ counter sent {{ }}; chain output {{ type filter hook output priority 0; \
             ip saddr 192.168.0.254 tcp sport {} counter name sent; }}; }}",
            site.server.port()
        ))?;
        Ok(Self { started: Instant::now(), bystander })
    }

    pub(crate) async fn read(&self, site: &Site) -> Result<Costs> {
        let mut costs = Costs::default();
        let of_server = Metrics(site.server.kubectl(&["get", "--raw=/metrics"])?);
        for kind in KINDS {
            let labels = [&format!("resource=\"{kind}\""), "subresource=\"status\"", "verb=\"PATCH\""];
            costs.writes.insert(kind, of_server.sum("apiserver_request_total", &labels));
        }
        if let Some(speaker) = site.speakers().next() {
            let of_speaker = speaker.metrics().await?;
            for kind in KINDS {
                costs.events.insert(kind, of_speaker.sum("ironlb_api_watch_events_total", &[&format!("\"{kind}\"")]));
            }
        }

        let counter = nft("list counter ip costs sent")?;
        costs.bytes =
            counter.split_whitespace().skip_while(|word| *word != "bytes").nth(1).context("bytes")?.parse()?;
        let link: Value = serde_json::from_str(&self.bystander.exec(&["ip", "-j", "-s", "link", "show", NIC]).await?)?;
        costs.frames = link[0]["stats64"]["rx"]["packets"].as_u64().context("the frames of the interface")?;
        costs.time = self.started.elapsed();
        Ok(costs)
    }
}

fn nft(command: &str) -> Result<String> {
    let output = std::process::Command::new("nft").arg(command).output()?;
    anyhow::ensure!(output.status.success(), "nft: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
