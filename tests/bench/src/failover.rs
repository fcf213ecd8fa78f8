//! How long clients wait after a power cut.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_lab::probe::Probe;
use ironlb_lab::{PATIENCE, wait_for};

use crate::Site;

/// The time between two faults. A speaker takes no vips in its first second, and the kernel of a client keeps a new MAC
/// address of a vip for a second (`locktime` in arp(7)).
pub const SETTLING_TIME: Duration = Duration::from_secs(1);

/// The addresses of the ten Services, when nodes answer for all of them.
pub async fn vips(site: &Site) -> Result<Vec<IpAddr>> {
    wait_for(PATIENCE, "ten answered addresses", || async {
        let found =
            site.server.kubectl(&["get", "services", "-o=jsonpath={.items[*].status.loadBalancer.ingress[*].ip}"])?;
        let found = found.split_whitespace().map(|vip| Ok(vip.parse()?)).collect::<Result<Vec<IpAddr>>>()?;
        let answered = site.sum("ironlb_speaker_addresses_answered", &[]).await?;
        Ok((found.len() == 10 && answered >= 10).then_some(found))
    })
    .await
}

/// The node whose web server answered last.
fn owner(probe: &Probe) -> Option<u8> {
    let report = probe.so_far();
    let last = report.successes().max_by_key(|(attempt, _)| attempt.ended)?;
    last.1.node.strip_prefix('n')?.parse().ok()
}

/// Waits until each client has an answer from another node than `except`.
pub async fn answered(probes: &[Probe], except: u8) -> Result<BTreeMap<usize, u8>> {
    wait_for(PATIENCE, "an answer for each vip", || async {
        let owners: BTreeMap<usize, u8> =
            probes.iter().enumerate().filter_map(|(n, probe)| Some((n, owner(probe)?))).collect();
        Ok((owners.len() == probes.len() && owners.values().all(|owner| *owner != except)).then_some(owners))
    })
    .await
}

/// Cuts the power of the node with the most vips. Returns the longest outage of a client.
pub async fn power_cut(site: &mut Site, vips: &[IpAddr], has_api_server: bool) -> Result<Duration> {
    let mut probes = vips.iter().map(|vip| site.probe(*vip)).collect::<Result<Vec<_>>>()?;
    let owners = answered(&probes, 0).await?;
    let owned = |node: u8| owners.values().filter(|owner| **owner == node).count();
    let victim = owners.values().copied().max_by_key(|node| owned(*node)).context("an owner")?;
    let mut number = 0..;
    probes.retain(|_| number.next().and_then(|n| owners.get(&n)) == Some(&victim));
    tokio::time::sleep(SETTLING_TIME).await;
    if !has_api_server {
        site.server.signal("STOP")?;
    }
    site.cut_power(victim)?;
    answered(&probes, victim).await?;
    let outages =
        probes.into_iter().map(|probe| Ok(probe.stop()?.longest_gap().length())).collect::<Result<Vec<_>>>()?;
    if !has_api_server {
        site.server.signal("CONT")?;
        site.server.wait_until_ready().await?;
    }
    site.power_on(victim).await?;
    outages.into_iter().max().context("a vip of the node")
}
