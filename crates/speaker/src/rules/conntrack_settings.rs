//! The sysctls of conntrack for TCP.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use ironlb_host::{Sysctls, clock};
use ironlb_model::Timestamp;

/// The time between two readings. Chosen: they are about 15 files, and seldom change after a boot.
const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct ConntrackSettings {
    sysctls: Sysctls,
    /// By path. Empty before the kernel has loaded conntrack.
    values: BTreeMap<String, Option<u32>>,
    due_at: Timestamp,
}

impl ConntrackSettings {
    pub(super) fn read() -> Self {
        let mut settings = Self::default();
        settings.refresh();
        settings
    }

    /// Reads them again if that is due. Returns true if they have changed.
    pub(super) fn refresh(&mut self) -> bool {
        if self.values.is_empty() {
            self.values.extend(paths().map(|path| (path, None)));
        } else if clock::now() < self.due_at {
            return false;
        }
        self.due_at = clock::next_tick(INTERVAL);

        let mut have_changed = false;
        for (path, value) in &mut self.values {
            have_changed |= std::mem::replace(value, self.sysctls.read(path)) != *value;
        }
        have_changed
    }

    /// True if conntrack does not tell the packets of unknown connections from other invalid packets.
    pub(super) fn is_strict(&self) -> bool {
        self.values.get("net/netfilter/nf_conntrack_tcp_loose") == Some(&Some(0))
    }
}

fn paths() -> impl Iterator<Item = String> {
    let entries = fs::read_dir("/proc/sys/net/netfilter").into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| name.starts_with("nf_conntrack_tcp_")).map(|name| format!("net/netfilter/{name}"))
}
