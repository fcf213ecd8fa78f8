//! Compares `ironlb bgp routes` with the routes that FRR has received.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Result, ensure};
use ironlb_lab::wait_for;
use ironlb_model::{SentAttributes, SentByNode};
use serde_json::Value;

use crate::cluster::PATIENCE;
use crate::fabric;
use crate::namespace::TestNamespace;
use crate::scenarios::diagnosis::explain::Plugin;

/// The next hop, the AS path, the MED, and the communities of both sizes.
type Path = (IpAddr, Vec<u32>, Option<u32>, BTreeSet<String>);

/// Waits until the command and the first router list the same paths to this prefix, and at least one. Returns the text
/// of the command.
pub(super) async fn same_as_frr(ns: &TestNamespace<'_>, prefix: &str) -> Result<String> {
    let frr = ns.cluster().site.router(1);
    let (plugin, peer) = (Plugin::unpack(ns).await?, fabric::peer_name(ns, frr));
    let command = ["bgp", "routes", prefix.split('/').next().unwrap_or(prefix), "--peer", &peer];

    wait_for(PATIENCE, &format!("`bgp routes` to agree with FRR on {prefix}"), || async {
        let mut page: Value = serde_json::from_str(&plugin.call(&[&command[..], &["-o", "json"]].concat()).await?)?;
        let nodes: Vec<SentByNode> = serde_json::from_value(page["nodes"].take())?;
        let routes = nodes.iter().flat_map(|node| &node.sessions).flat_map(|session| &session.routes);
        let sent: BTreeSet<Path> =
            routes.filter(|route| route.prefix.to_string() == prefix).map(|route| path(&route.attributes)).collect();

        let paths = frr.paths(prefix).await?.into_iter().map(|one| {
            let communities = one.communities.into_iter().chain(one.large_communities).collect();
            (one.next_hops[0], one.as_path, one.med, communities)
        });
        let received: BTreeSet<Path> = paths.collect();
        ensure!(!sent.is_empty() && sent == received, "sent {sent:?}, received {received:?}");
        Ok(Some(()))
    })
    .await?;
    plugin.call(&command).await
}

fn path(sent: &SentAttributes) -> Path {
    let communities = sent.communities.iter().chain(&sent.large_communities).cloned().collect();
    (sent.next_hop, sent.as_path.clone(), sent.med, communities)
}
