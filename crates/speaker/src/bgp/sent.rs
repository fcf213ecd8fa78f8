//! The page of the Unix socket that lists what each session has sent.

use std::collections::BTreeMap;

use ironlb_bgp::Bgp;
use ironlb_model::{NodeName, SentByNode, SentInSession};
use tokio::sync::watch;

use super::BgpFacts;

#[derive(Debug, Clone)]
pub(crate) struct SentRoutes {
    pub(super) node: NodeName,
    pub(super) bgp: Bgp,
    /// The errors of all sessions, also of those that `bgp` lacks because they cannot be configured.
    pub(super) facts: watch::Receiver<Option<BgpFacts>>,
}

impl SentRoutes {
    /// A [`SentByNode`] as JSON.
    pub(crate) async fn page(self) -> Vec<u8> {
        let mut errors: BTreeMap<_, _> = self.bgp.status().sessions.keys().map(|peer| (peer.clone(), None)).collect();
        errors.extend(self.facts.borrow().iter().flat_map(BgpFacts::errors));

        let mut sessions = Vec::new();
        for (peer, error) in errors {
            let routes = self.bgp.sent(&peer).await;
            let why_down = routes.is_none().then(|| error.unwrap_or_else(|| "not established yet".to_owned()));
            sessions.push(SentInSession { peer, why_down, routes: routes.unwrap_or_default() });
        }

        // The threads of the runtime also send KEEPALIVEs, and a long list takes many milliseconds.
        let sent = SentByNode { node: self.node.to_string(), sessions };
        let page = tokio::task::spawn_blocking(move || serde_json::to_vec(&sent).ok()).await;
        page.ok().flatten().unwrap_or_default()
    }
}
