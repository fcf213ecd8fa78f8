use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use ironlb_host::essential_task;
use ironlb_model::Neighbor;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

use crate::listener::{Keys, listen, sockets_of};
use crate::status::SharedStatus;
use crate::{Listener, Setup};

#[derive(Debug)]
pub(super) struct Listeners {
    sockets: BTreeMap<SocketAddr, AbortHandle>,
    tasks: JoinSet<()>,
    keys: watch::Sender<Keys>,
    accepted: mpsc::Sender<TcpStream>,
    shared: Arc<SharedStatus>,
}

impl Listeners {
    pub(super) fn new(accepted: mpsc::Sender<TcpStream>, shared: Arc<SharedStatus>) -> Self {
        let keys = watch::Sender::new(Keys::default());
        Self { sockets: BTreeMap::new(), tasks: JoinSet::new(), keys, accepted, shared }
    }

    pub(super) fn listen(&mut self, listener: Option<&Listener>) {
        let wanted = listener.map_or_default(sockets_of);

        self.sockets.retain(|address, task| {
            let stays = wanted.contains(address);
            if !stays {
                task.abort();
            }
            stays
        });
        self.shared.update(|status| {
            let before = status.listener.addresses.len();
            status.listener.addresses.retain(|address, _| wanted.iter().any(|socket| socket.ip() == *address));
            status.listener.addresses.len() != before
        });

        for address in wanted {
            self.sockets.entry(address).or_insert_with(|| {
                let keys = self.keys.subscribe();
                let listening = listen(address, keys, self.accepted.clone(), Arc::clone(&self.shared));
                self.tasks.spawn(essential_task("BGP listener", listening))
            });
        }

        // The set keeps aborted tasks until they are joined.
        while self.tasks.try_join_next().is_some() {}
    }

    pub(super) fn set_keys(&self, setup: &Setup, found: impl Fn(&str) -> Option<SocketAddr>) {
        let keys = setup.sessions.iter().filter_map(|(name, session)| {
            let address = match &session.neighbor {
                Neighbor::Address(address) => *address,
                Neighbor::LinkLocal { address, .. } => (*address).into(),
                Neighbor::DefaultGateway { .. } => return None,
                Neighbor::Interface(_) => found(name)?.ip(),
            };
            Some((address, Arc::clone(session.password.as_ref()?)))
        });
        let keys: BTreeMap<_, _> = keys.collect();

        self.keys.send_if_modified(|known| {
            let is_new = **known != keys;
            *known = Arc::new(keys);
            is_new
        });
    }
}
