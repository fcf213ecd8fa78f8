//! The owner of a vip: by ARP on the LAN, and in the Speaker objects.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ironlb_api::{OwnedVip, Speaker, SpeakerStatus};
use ironlb_lab::arp::{self, ArpAnswers, ArpQuery};
use ironlb_lab::netns::NIC;
use ironlb_lab::{Node, wait_for};
use ironlb_model::MacAddr;
use kube::api::{Api, ListParams};

use crate::cluster::{ASKER, PATIENCE, TestCluster};

/// One request. 200 ms are enough for a busy node.
const ONE: ArpQuery = ArpQuery { requests: 1, window: Duration::from_millis(200), linger: Duration::ZERO };

/// Sends ARP requests for an address and returns all replies.
pub async fn ask(cluster: &TestCluster, vip: Ipv4Addr, query: ArpQuery) -> Result<ArpAnswers> {
    let netns = cluster.site.netns(ASKER);
    tokio::task::spawn_blocking(move || arp::ask(&netns, NIC, vip, query)).await?.context("asking by ARP")
}

/// The node that answers for a vip. Waits until one node answers each of 20 requests once, with its own MAC address. On
/// a busy machine, the speakers may need a moment to agree, and a speaker that was late for its hellos is silent for a
/// moment.
pub async fn of(cluster: &TestCluster, vip: Ipv4Addr) -> Result<&Node> {
    // If only some of the 20 requests get a reply, `ask` waits for late replies.
    first_answer(cluster, vip).await?;
    let (answers, mac) = wait_for(PATIENCE, &format!("one node to answer each request for {vip}"), || async {
        let answers = ask(cluster, vip, ArpQuery::default()).await?;
        let is_complete = answers.by_mac().values().sum::<usize>() >= answers.requests();
        Ok(single_mac(&answers).ok().filter(|_| is_complete).map(|mac| (answers, mac)))
    })
    .await?;
    let spoofed = answers.by_request.iter().flatten().find(|answer| answer.ethernet_source != answer.mac);
    ensure!(spoofed.is_none(), "the frame of a reply for {vip} has another MAC address: {spoofed:?}");
    node_of_mac(cluster, mac).with_context(|| format!("{mac} answers for {vip} and is no node"))
}

/// The only MAC address in all replies. Fails if another one answered, or if there are more replies than requests. A
/// busy machine can answer after the next request, so the order does not matter.
pub fn single_mac(answers: &ArpAnswers) -> Result<MacAddr> {
    let by_mac = answers.by_mac();
    match by_mac.iter().next() {
        Some((&mac, &count)) if by_mac.len() == 1 && count <= answers.requests() => Ok(mac),
        _ => bail!("one station should answer {} requests; replies by MAC address: {by_mac:?}", answers.requests()),
    }
}

/// Checks that this node still owns the vip. 40 requests in 2 s take longer than a speaker needs to take a vip.
pub async fn stays_with(cluster: &TestCluster, vip: Ipv4Addr, node: &Node) -> Result<()> {
    let answers = ask(cluster, vip, ArpQuery { requests: 40, ..ArpQuery::default() }).await?;
    let mac = single_mac(&answers).with_context(|| vip.to_string())?;
    ensure!(mac == mac_of(node)?, "{vip} moved from {} to {mac}", node.name());
    Ok(())
}

/// Waits for an ARP reply for a vip. Returns its MAC address.
pub async fn first_answer(cluster: &TestCluster, vip: Ipv4Addr) -> Result<MacAddr> {
    wait_for(PATIENCE, &format!("an ARP answer for {vip}"), || async {
        Ok(ask(cluster, vip, ONE).await?.by_mac().into_keys().next())
    })
    .await
}

/// Waits until another node than `old` answers for the vip, and only that one.
pub async fn moved_from<'a>(cluster: &'a TestCluster, vip: Ipv4Addr, old: &Node) -> Result<&'a Node> {
    let old = mac_of(old)?;
    wait_for(PATIENCE, &format!("{vip} to leave {old}"), || async {
        let macs = ask(cluster, vip, ONE).await?.by_mac();
        Ok((!macs.is_empty() && !macs.contains_key(&old)).then_some(()))
    })
    .await?;
    of(cluster, vip).await
}

/// Waits until no host answers for a vip, then sends 20 more requests.
pub async fn no_answer(cluster: &TestCluster, vip: Ipv4Addr) -> Result<()> {
    wait_for(PATIENCE, &format!("{vip} to have no answer"), || async {
        // A busy host can miss a single request.
        Ok((ask(cluster, vip, ONE).await?.by_mac().is_empty()
            && ask(cluster, vip, ArpQuery::default()).await?.by_mac().is_empty())
        .then_some(()))
    })
    .await?;
    let answers = ask(cluster, vip, ArpQuery::default()).await?;
    ensure!(answers.by_mac().is_empty(), "{vip} is answered again, by {:?}", answers.by_mac());
    Ok(())
}

/// A node's MAC address.
pub fn mac_of(node: &Node) -> Result<MacAddr> {
    node.mac().parse().map_err(|error| anyhow::anyhow!("{}: {error}", node.mac()))
}

fn node_of_mac(cluster: &TestCluster, mac: MacAddr) -> Option<&Node> {
    cluster.site.nodes().iter().find(|node| node.mac() == mac.to_string())
}

/// The statuses of all speakers, by node.
pub async fn speakers(cluster: &TestCluster) -> Result<BTreeMap<String, SpeakerStatus>> {
    let api: Api<Speaker> = Api::all(cluster.site.client());
    let list = api.list(&ListParams::default()).await?;
    Ok(list.into_iter().filter_map(|speaker| Some((speaker.metadata.name?, speaker.status?))).collect())
}

/// Waits until the Speaker objects of exactly these nodes have this condition with status True.
pub async fn wait_for_condition(cluster: &TestCluster, kind: &str, nodes: &[&str]) -> Result<()> {
    wait_for(PATIENCE, &format!("{kind} on the Speakers of exactly {nodes:?}"), || async {
        let has_it = |status: &SpeakerStatus| {
            status.conditions.iter().flatten().any(|one| one.type_ == kind && one.status == "True")
        };
        let mut found: Vec<String> =
            speakers(cluster).await?.into_iter().filter(|(_, s)| has_it(s)).map(|(n, _)| n).collect();
        found.sort_unstable();
        ensure!(found == nodes, "it is on {found:?}");
        Ok(Some(()))
    })
    .await
}

/// Waits until the Speaker objects name this node as the only owner. Returns what they say about the vip.
pub async fn wait_until_reported(cluster: &TestCluster, vip: Ipv4Addr, node: &Node) -> Result<OwnedVip> {
    wait_for(PATIENCE, &format!("the Speaker objects to show {} as the owner of {vip}", node.name()), || async {
        let reports = speakers(cluster).await?.into_iter().flat_map(|(node, status)| {
            let owned = status.layer2.and_then(|layer2| layer2.owned).unwrap_or_default();
            owned.into_iter().map(move |owned| (node.clone(), owned))
        });
        let mut found: Vec<(String, OwnedVip)> = reports.filter(|(_, owned)| owned.vip == vip.to_string()).collect();
        ensure!(found.len() == 1 && found[0].0 == node.name(), "the Speaker objects say {found:?}");
        Ok(found.pop().map(|(_, owned)| owned))
    })
    .await
}
