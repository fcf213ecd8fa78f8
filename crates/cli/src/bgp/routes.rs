//! `ironlb bgp routes`: what each session has sent. Only the running speakers know that, so the command asks them.

use std::collections::BTreeMap;
use std::net::{AddrParseError, IpAddr};
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use futures::{StreamExt, future, stream};
use ironlb_k8s::client::WatchError;
use ironlb_k8s::read_once::exec::{SPEAKER_CONTAINER, SpeakerPod, in_speaker, speaker_pods};
use ironlb_k8s::read_once::speaker_statuses;
use ironlb_model::{NodeName, Prefix, SentAttributes, SentByNode, SentInSession, SentRoute};
use kube::Client;
use serde_json::{Value, json};

use crate::cluster::Connection;
use crate::output::{NOT_KNOWN, Output, Screen};
use crate::table::Table;
use crate::tone::Tone;

/// The number of nodes that are asked at the same time. Chosen: a dead node then delays few others.
const PARALLEL_NODES: usize = 16;

#[derive(Debug, Default, clap::Args)]
pub(crate) struct Filter {
    /// Show only the prefixes that contain this IP address.
    #[arg(value_parser = parse_address)]
    address: Option<IpAddr>,

    /// Show only the routes of this node.
    #[arg(long, value_name = "NAME")]
    node: Option<String>,

    /// Show only the routes that were sent to this BgpPeer.
    #[arg(long, value_name = "NAME")]
    peer: Option<String>,
}

/// Users also copy a prefix from the table.
fn parse_address(text: &str) -> Result<IpAddr, AddrParseError> {
    text.parse::<Prefix>().map(|prefix| prefix.addr()).or_else(|_| text.parse())
}

/// The answers of the speakers.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    nodes: Vec<SentByNode>,
    /// The nodes whose routes are unknown, each with the cause.
    pub(crate) unread: BTreeMap<String, String>,
}

pub(super) async fn run(filter: &Filter, output: Output, connection: &Connection) -> anyhow::Result<ExitCode> {
    let mut answers = match own_speaker()? {
        Some(own) if filter.node.as_ref().is_some_and(|node| *node != own.node) => {
            bail!("this speaker knows only the routes of node {}; run the command on a workstation", own.node)
        }
        Some(own) => Answers { nodes: vec![own], ..Answers::default() },
        None => ask_cluster(filter, connection).await?,
    };
    answers.retain(filter);
    output.print(|| answers.text(filter), || answers.json())?;
    Ok(if answers.unread.is_empty() { ExitCode::SUCCESS } else { NOT_KNOWN.into() })
}

/// `None` outside the pod of a speaker.
fn own_speaker() -> anyhow::Result<Option<SentByNode>> {
    #[cfg(target_os = "linux")]
    if let Some(page) = crate::in_pods::sent_routes()? {
        return Ok(Some(serde_json::from_str(&page)?));
    }
    Ok(None)
}

async fn ask_cluster(filter: &Filter, connection: &Connection) -> anyhow::Result<Answers> {
    let clients = connection.connect().await?;
    let namespace = connection.settings(&clients.ordinary).await.trusted().own;
    let explain = |error: WatchError, pod: &str| match error {
        WatchError::Refused { code: 403, .. } => anyhow!(
            "this command needs `list` on pods, and `get` and `create` on pods/exec, in namespace {namespace} ({error}). An \
             administrator can run it with the kubectl plugin, or for one node with: \
             kubectl -n {namespace} exec {pod} -c {SPEAKER_CONTAINER} -- ironlb bgp routes"
        ),
        _ => anyhow!("API server {}: {error}", clients.server),
    };

    let pods = speaker_pods(&clients.ordinary, &namespace).await;
    let mut pods = pods.map_err(|error| explain(error, "daemonset/ironlb-speaker"))?;
    // Routers can keep the routes of a node whose speaker pod is gone.
    let statuses = speaker_statuses(&clients.ordinary, &namespace).await.unwrap_or_default();
    for session in super::sessions(&statuses) {
        pods.entry(session.node.clone()).or_default();
    }
    pods.retain(|node, _| filter.node.as_ref().is_none_or(|wanted| node.as_str() == wanted));
    if pods.is_empty() {
        let place = filter.node.as_ref().map_or_default(|node| format!(" on node {node}"));
        bail!("namespace {namespace} has no speaker pod{place}");
    }

    let example =
        pods.values().flatten().find(|pod| pod.why_not_running.is_none()).map_or_default(|pod| pod.name.clone());
    ask(&clients.ordinary, &namespace, pods).await.map_err(|error| explain(error, &example))
}

/// Fails only if the user may not use `pods/exec`.
pub(crate) async fn ask(
    client: &Client,
    namespace: &str,
    pods: impl IntoIterator<Item = (NodeName, Vec<SpeakerPod>)>,
) -> Result<Answers, WatchError> {
    let ask_pod = async |SpeakerPod { name, .. }: &SpeakerPod| {
        parse(name, in_speaker(client, namespace, name, &["ironlb", "sent-routes"]).await)
    };
    let ask_node = async |(node, pods): (NodeName, Vec<SpeakerPod>)| {
        let running = pods.iter().filter(|pod| pod.why_not_running.is_none());
        let replies = future::try_join_all(running.map(ask_pod)).await;
        (node, replies.map(|replies| of_announcing_pod(replies).unwrap_or_else(|| Err(why_no_speaker(&pods)))))
    };

    let mut answers = Answers::default();
    let mut replies = stream::iter(pods).map(ask_node).buffer_unordered(PARALLEL_NODES);
    while let Some((node, reply)) = replies.next().await {
        match reply? {
            Ok(sent) => answers.nodes.push(SentByNode { node: node.to_string(), ..sent }),
            Err(why) => _ = answers.unread.insert(node.to_string(), why),
        }
    }
    answers.nodes.sort_by(|a, b| a.node.cmp(&b.node));
    Ok(answers)
}

/// What a pod has sent, or why that is unknown.
type Reply = Result<SentByNode, String>;

fn parse(pod: &str, output: Result<(Vec<u8>, Vec<u8>), WatchError>) -> Result<Reply, WatchError> {
    let why = match output {
        Err(error @ WatchError::Refused { code: 403, .. }) => return Err(error),
        Err(error) => error.to_string(),
        Ok((page, errors)) => match (serde_json::from_slice(&page), String::from_utf8_lossy(&errors).lines().next()) {
            (Ok(sent), _) => return Ok(Ok(sent)),
            (_, Some(line)) if line.contains("unrecognized subcommand") => {
                "too old for this command; upgrade ironlb".to_owned()
            }
            (_, Some(line)) => line.to_owned(),
            (Err(_), None) if page.is_empty() => "no answer; it may be starting or exiting".to_owned(),
            (Err(error), None) => format!("cannot read its answer: {error}"),
        },
    };
    Ok(Err(format!("pod {pod}: {why}")))
}

/// In a rollout, a node has two speakers. The one without sessions must not hide the one that has not answered.
fn of_announcing_pod(replies: Vec<Reply>) -> Option<Reply> {
    let rank = |reply: &Reply| match reply {
        Ok(sent) if sent.sessions.iter().any(|session| session.why_down.is_none()) => 3,
        Err(_) => 2,
        Ok(sent) => usize::from(!sent.sessions.is_empty()),
    };
    replies.into_iter().max_by_key(rank)
}

fn why_no_speaker(pods: &[SpeakerPod]) -> String {
    match pods.first() {
        Some(SpeakerPod { name, why_not_running: Some(why) }) => format!("pod {name} is not running ({why})"),
        _ => "the node has no speaker pod".to_owned(),
    }
}

impl Answers {
    fn retain(&mut self, filter: &Filter) {
        for node in &mut self.nodes {
            node.sessions.retain(|session| filter.peer.as_ref().is_none_or(|peer| session.peer == *peer));
            for session in &mut node.sessions {
                session
                    .routes
                    .retain(|route| filter.address.is_none_or(|one| route.prefix.contains(&one.to_canonical())));
            }
        }
    }

    /// Every node and session has a row or a note, so that an empty list does not mislead.
    fn text(&self, filter: &Filter) -> Screen {
        let mut table = Table::new(&["NODE", "PEER", "PREFIX", "NEXT HOP", "AS PATH", "COMMUNITIES", "OTHER"]);
        let (mut has_rows, mut has_gaps) = (false, !self.unread.is_empty());
        let mut notes = Vec::new();
        for SentByNode { node, sessions } in &self.nodes {
            if sessions.is_empty() {
                let with = filter.peer.as_ref().map_or_default(|peer| format!(" with BgpPeer {peer}"));
                notes.push((
                    Tone::Warning,
                    format!("{node}: this speaker has no session{with}; ironlb bgp lists all sessions"),
                ));
            }
            for SentInSession { peer, why_down, routes } in sessions {
                if let Some(why) = why_down {
                    notes.push((Tone::Bad, format!("{node}: the session with {peer} is down: {why}")));
                    has_gaps = true;
                } else if routes.is_empty() {
                    let to =
                        filter.address.map_or_default(|address| format!(" to {address}; see ironlb explain {address}"));
                    notes.push((
                        Tone::Plain,
                        format!("{node}: the session with {peer} is up, but has sent no route{to}"),
                    ));
                }
                for route in routes {
                    let tone = if route.lowered_because.is_some() { Tone::Warning } else { Tone::Plain };
                    table.row(tone, row(node, peer, route));
                    has_rows = true;
                }
            }
        }
        notes.extend(self.unread.iter().map(|(node, why)| (Tone::Bad, format!("{node}: routes unknown: {why}"))));

        if has_gaps {
            notes.push((
                Tone::Plain,
                "With graceful restart, a router can still have the routes of such a session.".to_owned(),
            ));
        }

        let mut screen = Screen::default();
        if has_rows {
            screen.table(&table);
        }
        screen.section("Notes", notes);
        screen
    }

    /// Fields may be added and never change their meaning.
    pub(crate) fn json(&self) -> Value {
        let unread = self.unread.iter().map(|(node, why)| json!({"node": node, "problem": why}));
        json!({"nodes": self.nodes, "unread": Vec::from_iter(unread)})
    }
}

fn row(node: &str, peer: &str, route: &SentRoute) -> [String; 7] {
    let SentAttributes {
        next_hop,
        link_local_next_hop,
        as_path,
        local_pref,
        med,
        communities,
        large_communities,
        extended_communities,
        link_bandwidth,
    } = &*route.attributes;
    let other = [
        local_pref.map(|value| format!("local preference {value}")),
        med.map(|value| format!("MED {value}")),
        link_bandwidth.map(|bytes| format!("link bandwidth {bytes} bytes/s")),
        link_local_next_hop.map(|address| format!("also next hop {address}")),
        (route.path_id != 0).then(|| format!("path ID {}", route.path_id)),
        route.lowered_because.as_ref().map(|why| format!("low preference: {why}")),
    ];
    [
        node.to_owned(),
        peer.to_owned(),
        route.prefix.to_string(),
        next_hop.to_string(),
        Vec::from_iter(as_path.iter().map(u32::to_string)).join(" "),
        [&communities[..], large_communities, extended_communities].concat().join(" "),
        Vec::from_iter(other.into_iter().flatten()).join(", "),
    ]
}

#[cfg(test)]
mod tests;
