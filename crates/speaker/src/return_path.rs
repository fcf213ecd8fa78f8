//! Reads the sysctls and routes for [`BadReturnPath`], periodically: the speaker gets no notice when they change.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::{Arrivals, BadReturnPath, GatewayProblem, KernelPaths};
use ironlb_host::clock;
use ironlb_host::route::Netlink;
use ironlb_model::{EipName, InterfaceName, WallTime};
use tracing::warn;

/// Chosen: an administrator who corrects a setting waits this long for the report, and a check takes less than a millisecond.
const INTERVAL: Duration = Duration::from_secs(5);

/// The warning of this node, with the time of its discovery.
pub(crate) type Warning = Option<(BadReturnPath, WallTime)>;

/// A message for each Eip whose gateway this node cannot use, and the time of the first discovery.
pub(crate) type UnusableGateways = Option<(BTreeMap<EipName, String>, WallTime)>;

/// Waits for the next check, and returns what the kernel says then.
pub(crate) async fn next_check(arrivals: Arrivals) -> KernelPaths {
    tokio::time::sleep(INTERVAL).await;
    read(&arrivals).await
}

/// The warning that follows `before`.
pub(crate) fn warning(found: Option<BadReturnPath>, before: Warning) -> Warning {
    let found = found?;
    before.filter(|(known, _)| *known == found).or_else(|| {
        warn!(detail = %found, "connections through this node may fail; still announcing");
        Some((found, clock::wall_time()))
    })
}

/// The messages that follow `before`.
pub(crate) fn unusable_gateways(
    problems: BTreeMap<EipName, (IpAddr, GatewayProblem)>,
    before: UnusableGateways,
) -> UnusableGateways {
    if problems.is_empty() {
        return None;
    }
    let messages = problems.into_iter().map(|(eip, (gateway, problem))| (eip, format!("gateway {gateway}: {problem}")));
    Some((messages.collect(), before.map_or_else(clock::wall_time, |(_, since)| since)))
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
        for client in arrivals.values().flatten().chain(&KernelPaths::FAR_CLIENTS) {
            if let Ok(Some(interfaces)) = netlink.interfaces_to(*client).await {
                kernel.routes.insert(*client, interfaces);
            }
        }
    }
    kernel
}
