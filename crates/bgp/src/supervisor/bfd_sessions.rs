//! Runs BFD for the BGP sessions that use it. The BFD thread starts with the first such session.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ironlb_bfd_proto::Path;
use ironlb_host::interfaces::index_of;
use ironlb_model::Neighbor;
use tokio::sync::mpsc;
use tracing::error;

use crate::connection_path::scope_of;
use crate::{Setup, bfd};

#[derive(Debug)]
pub(super) struct BfdSessions {
    seed: u64,
    driver: Option<(bfd::Driver, mpsc::UnboundedReceiver<bfd::Change>)>,
    current: BTreeMap<String, (Path, bfd::Setup)>,
}

impl BfdSessions {
    pub(super) const fn new(seed: u64) -> Self {
        Self { seed, driver: None, current: BTreeMap::new() }
    }

    /// Returns the names of the sessions that were removed.
    pub(super) fn set(&mut self, setup: &Setup, found: impl Fn(&str) -> Option<SocketAddr>) -> Vec<String> {
        let wanted = wanted_sessions(setup, found);
        if wanted == self.current {
            return Vec::new();
        }

        if self.driver.is_none() {
            match bfd::Driver::start(self.seed) {
                Ok(driver) => self.driver = Some(driver),
                Err(error) => {
                    error!(%error, "cannot start BFD; trying again at the next change");
                    return Vec::new();
                }
            }
        }
        if let Some((driver, _)) = &self.driver {
            driver.set(wanted.clone());
        }

        let removed = self.current.keys().filter(|name| !wanted.contains_key(*name)).cloned().collect();
        self.current = wanted;
        removed
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.current.contains_key(name)
    }

    pub(super) fn end(&mut self, name: &str) {
        let removed = self.current.remove(name);
        if removed.is_some()
            && let Some((driver, _)) = &self.driver
        {
            driver.set(self.current.clone());
        }
    }

    pub(super) async fn changed(&mut self) -> bfd::Change {
        if let Some((_, changes)) = &mut self.driver
            && let Some(change) = changes.recv().await
        {
            return change;
        }
        std::future::pending().await
    }

    pub(super) fn forget(&mut self) {
        self.driver = None;
        self.current.clear();
    }

    pub(super) async fn admin_down(&self) {
        if let Some((driver, _)) = &self.driver {
            driver.admin_down().await;
        }
    }
}

fn wanted_sessions(setup: &Setup, found: impl Fn(&str) -> Option<SocketAddr>) -> BTreeMap<String, (Path, bfd::Setup)> {
    let mut wanted: BTreeMap<String, (Path, bfd::Setup)> = BTreeMap::new();
    for (name, session) in &setup.sessions {
        if session.admin_down.is_some() {
            continue;
        }
        let Some(settings) = &session.bfd else { continue };
        let Some(path) = path_of(&session.neighbor, session.source, found(name)) else { continue };

        // Two BFD sessions cannot have the same path. The first BGP session by name gets it.
        if wanted.values().all(|(taken, _)| *taken != path) {
            wanted.insert(name.clone(), (path, settings.clone()));
        }
    }
    wanted
}

/// `None` while the peer's address is unknown.
fn path_of(neighbor: &Neighbor, source: Option<IpAddr>, found: Option<SocketAddr>) -> Option<Path> {
    let (remote, interface) = match neighbor {
        Neighbor::Address(address) => (*address, None),
        Neighbor::LinkLocal { address, interface } => ((*address).into(), Some(index_of(interface)?)),
        Neighbor::DefaultGateway { .. } => return None,
        Neighbor::Interface(_) => (found?.ip(), Some(scope_of(found?)?)),
    };
    Some(Path { remote, local: source, interface })
}
