//! One router with graceful restart. Each node has a session with it, on the second LAN if the node has an address
//! there.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::Established;
use ironlb_model::{IpFamily, Timestamp};
use ironlb_speaker_core::Input;

use super::frames::address;
use super::{CLUSTER, Cluster, FRONT, Lan, Message, Pid};
use crate::network::GATEWAY;
use crate::site;

/// The hold time of the quick start.
pub(super) const HOLD_TIME: Duration = Duration::from_secs(9);
pub(crate) const RESTART_TIME: Duration = Duration::from_secs(30);

/// The name of the BgpPeer.
const PEER: &str = "router";

/// What the router has from one node.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    /// The length of the AS path for each vip.
    pub(crate) paths: BTreeMap<IpAddr, usize>,
    session: Option<Pid>,
    expire_at: Timestamp,
}

impl Cluster {
    pub(crate) fn lan_of_session(&self, node: u32) -> Lan {
        if self.node(node).has_front && self.has_front_subnet { FRONT } else { CLUSTER }
    }

    pub(super) fn tick_router(&mut self) {
        if self.site.bgp_peers.is_empty() {
            return;
        }
        for pid in 0..self.processes.len() {
            let (process, now) = (&self.processes[pid], self.now);
            let (node, lan) = (process.node, self.lan_of_session(process.node));
            let is_connected = self.has_router && self.connects(lan, node, GATEWAY) && !process.is_stopped;
            let is_free = self.node(node).routes.session.is_none_or(|other| other == pid);
            let decision = process.decision.as_ref().filter(|decision| process.is_running && decision.runs_bgp);
            let Some(decision) = decision.filter(|_| is_connected && is_free) else { continue };
            let routes =
                decision.step.announcements.bgp.routes(PEER, None, &decision.snapshot.nodes, &site::node_name(node));
            let paths =
                routes.into_iter().map(|(key, attributes)| (key.prefix.addr(), attributes.as_path.len())).collect();
            self.node_mut(node).routes = Routes { paths, session: Some(pid), expire_at: now + self.detection_time };
            let up = Established {
                local_address: address(node, lan),
                families: [IpFamily::V4].into(),
                router: site::router(0),
                keeps_routes: true,
            };
            if self.processes[pid].facts.established.insert(PEER.to_owned(), up).is_none() {
                self.tell(pid, 0, Message::Facts);
            }
        }
        for node in self.all() {
            if self.node(node).routes.expire_at <= self.now {
                let Routes { session, .. } = std::mem::take(&mut self.node_mut(node).routes);
                session.into_iter().for_each(|pid| self.lose_session(pid));
            }
        }
    }

    /// The speaker closes its connection. A router that does not answer delays that, or the speaker never learns of the
    /// end.
    pub(super) fn close_session(&mut self, pid: Pid, keeps_routes: bool) {
        let (node, now) = (self.processes[pid].node, self.now);
        let is_connected = self.has_router && self.connects(self.lan_of_session(node), node, GATEWAY);
        let routes = &mut self.node_mut(node).routes;
        let had_session = routes.session.take_if(|session| *session == pid).is_some();
        if had_session && is_connected {
            routes.expire_at = if keeps_routes { now + RESTART_TIME } else { now };
        }
        self.lose_session(pid);
        let millis = if had_session { self.random.between(1, if is_connected { 1000 } else { 20_000 }) } else { 0 };
        self.tell(pid, millis, Message::Input(Input::BgpClosed.into()));
    }

    fn lose_session(&mut self, pid: Pid) {
        self.processes[pid].facts.established.clear();
        self.tell(pid, 0, Message::Facts);
    }
}
