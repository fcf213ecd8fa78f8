//! The addresses that the Services showed during the test, and each address that was double or moved.

use std::collections::BTreeMap;

use tokio::sync::watch;

/// The prefix of the names of Services that stay.
pub(crate) const LASTING: &str = "lasting-";

#[derive(Debug, Default)]
pub(crate) struct Seen {
    /// The number of Services that stay and have an address.
    pub(crate) lasting: watch::Sender<usize>,
    pub(crate) states: usize,
    pub(crate) given: usize,
    holders: BTreeMap<String, String>,
    held: BTreeMap<String, String>,
    pub(crate) doubles: Vec<String>,
    pub(crate) moved: Vec<String>,
}

impl Seen {
    pub(crate) fn shows(&mut self, name: &str, address: Option<String>) {
        self.states += 1;
        if self.held.get(name) == address.as_ref() {
            return;
        }
        if let Some(old) = self.held.remove(name) {
            self.moved.push(format!("{name}: {old} became {address:?}"));
            self.holders.remove(&old);
            self.count(name, -1);
        }
        let Some(address) = address else { return };
        self.given += 1;
        if let Some(other) = self.holders.insert(address.clone(), name.to_owned()) {
            self.doubles.push(format!("{address}: {other} and {name}"));
        }
        self.held.insert(name.to_owned(), address);
        self.count(name, 1);
    }

    pub(crate) fn gone(&mut self, name: &str) {
        self.states += 1;
        if let Some(old) = self.held.remove(name) {
            self.holders.remove(&old);
            self.count(name, -1);
        }
    }

    fn count(&self, name: &str, more: isize) {
        if name.starts_with(LASTING) {
            self.lasting.send_modify(|lasting| *lasting = lasting.saturating_add_signed(more));
        }
    }
}
