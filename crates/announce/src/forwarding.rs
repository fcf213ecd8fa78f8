//! What keeps nodes from forwarding the packets of moved connections. Both the election and the rules depend on it.

use std::collections::BTreeSet;

use ironlb_model::{BlockedPath, InterfaceName, Interfaces};

use crate::Snapshot;

/// An interface that a node has only in Calico's eBPF mode.
pub(crate) const CALICO_EBPF: &str = "bpfin.cali";

/// The network plugins that can handle Services before kube-proxy does, each with an interface that shows it.
pub(crate) const OTHER_PROXIES: [(&str, &str); 3] =
    [("Cilium", "cilium_host"), ("Calico's eBPF mode", CALICO_EBPF), ("Antrea", "antrea-gw0")];

/// The network plugin that may bypass the rules. The node still forwards packets, but a cordon must not rely on that.
#[must_use]
pub fn other_proxy(interfaces: &Interfaces) -> Option<&'static str> {
    let found = OTHER_PROXIES
        .into_iter()
        .find(|(_, interface)| interfaces.by_name.contains_key(&InterfaceName::from(*interface)));
    found.map(|(plugin, _)| plugin)
}

/// The failures that this node has found, and those in the current reports. An expired report does not count, because
/// its speaker cannot check again.
pub fn blocked_paths<'a>(
    snapshot: &'a Snapshot,
    own: &'a BTreeSet<BlockedPath>,
) -> impl Iterator<Item = &'a BlockedPath> {
    snapshot.speakers.values().filter(|report| report.ready).flat_map(|report| &report.blocked_paths).chain(own)
}
