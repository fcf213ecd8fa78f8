//! Reads the sysctls and routes for [`BadReturnPath`], periodically: the speaker gets no notice when they change.

use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Arrivals, BadReturnPath, KernelPaths};
use ironlb_host::clock;
use ironlb_host::route::Netlink;
use ironlb_model::{InterfaceName, Interfaces, WallTime};
use tracing::warn;

/// Chosen: an administrator who corrects a setting waits this long for the report, and a check takes less than a millisecond.
const INTERVAL: Duration = Duration::from_secs(5);

/// The warning of this node, with the time of its discovery.
pub(crate) type Warning = Option<(BadReturnPath, WallTime)>;

/// Waits for the next check, and returns the warning that follows `before`.
pub(crate) async fn check(arrivals: Arrivals, interfaces: Arc<Interfaces>, before: Warning) -> Warning {
    tokio::time::sleep(INTERVAL).await;
    let found = BadReturnPath::find(&arrivals, &interfaces, &read(&arrivals).await)?;
    before.filter(|(known, _)| *known == found).or_else(|| {
        warn!(detail = %found, "connections through this node may fail; still announcing");
        Some((found, clock::wall_time()))
    })
}

/// Leaves out what cannot be read.
async fn read(arrivals: &Arrivals) -> KernelPaths {
    let rp_filter = |name: InterfaceName| {
        let text = std::fs::read_to_string(format!("/proc/sys/net/ipv4/conf/{name}/rp_filter")).ok()?;
        Some((name, text.trim().parse().ok()?))
    };
    let rp_filter = arrivals.keys().cloned().chain(["all".into()]).filter_map(rp_filter).collect();
    let mut kernel = KernelPaths { rp_filter, ..KernelPaths::default() };
    if let Ok(netlink) = Netlink::connect() {
        for client in arrivals.values().flatten() {
            if let Ok(Some(interfaces)) = netlink.interfaces_to(*client).await {
                kernel.routes.insert(*client, interfaces);
            }
        }
    }
    kernel
}
