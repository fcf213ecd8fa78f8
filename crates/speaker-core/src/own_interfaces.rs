//! The interfaces of this node, in the three forms that a speaker needs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Interface, InterfaceName, Interfaces, Timestamp};

/// Only [`OwnInterfaces::select`] changes the private fields, so they always belong to the same moment.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnInterfaces {
    /// What the kernel shows, including the interfaces of pods.
    pub(crate) all: Arc<Interfaces>,
    selected: Arc<Interfaces>,
    with_last_addresses: Arc<Interfaces>,
    /// Since when each selected interface is down.
    down_since: BTreeMap<InterfaceName, Timestamp>,
}

impl OwnInterfaces {
    /// Takes the part of `all` that matters. `lans` are the interfaces on which the speaker sends hellos. Returns true
    /// if the selection has changed.
    pub(crate) fn select<'a>(
        &mut self,
        selected: Arc<Interfaces>,
        lans: impl Iterator<Item = &'a InterfaceName>,
        now: Timestamp,
    ) -> bool {
        if selected == self.selected {
            return false;
        }

        let down = selected.by_name.values().filter(|interface| !interface.up).map(|interface| &interface.name);
        self.down_since = down.map(|name| (name.clone(), self.down_since.get(name).copied().unwrap_or(now))).collect();

        // systemd-networkd removes the addresses when the carrier is lost. The LAN still has these subnets.
        let mut with_last_addresses = Arc::clone(&selected);
        for before in lans.filter(|name| self.is_down(name)).filter_map(|name| self.get(name)) {
            if let Some(interface) = Arc::make_mut(&mut with_last_addresses).by_name.get_mut(&before.name) {
                interface.prefixes.clone_from(&before.prefixes);
            }
        }

        (self.selected, self.with_last_addresses) = (selected, with_last_addresses);
        true
    }

    /// See [`Decision::interfaces`](crate::Decision::interfaces).
    pub(crate) fn selected(&self) -> &Arc<Interfaces> {
        &self.selected
    }

    /// The selected interfaces, but a LAN without a carrier keeps its last addresses.
    pub(crate) fn with_last_addresses(&self) -> &Interfaces {
        &self.with_last_addresses
    }

    /// One of [`OwnInterfaces::with_last_addresses`].
    pub(crate) fn get(&self, name: &InterfaceName) -> Option<&Interface> {
        self.with_last_addresses.by_name.get(name)
    }

    /// True if the interface exists, and is down or has no carrier.
    pub(crate) fn is_down(&self, name: &InterfaceName) -> bool {
        self.down_since.contains_key(name)
    }

    /// [`OwnInterfaces::with_last_addresses`], but an interface stays up for `grace` after it has lost its carrier. So a
    /// short loss changes no owner.
    pub(crate) fn debounced(&self, grace: Duration, now: Timestamp) -> Interfaces {
        let mut interfaces = self.with_last_addresses().clone();
        for (name, since) in &self.down_since {
            if now.since(*since) < grace
                && let Some(interface) = interfaces.by_name.get_mut(name)
            {
                interface.up = true;
            }
        }
        interfaces
    }

    /// When [`OwnInterfaces::debounced`] changes. Some times may have passed.
    pub(crate) fn deadlines(&self, grace: Duration) -> impl Iterator<Item = Timestamp> {
        self.down_since.values().map(move |since| *since + grace)
    }
}
