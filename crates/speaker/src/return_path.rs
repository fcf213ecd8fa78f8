//! Reads the sysctls and routes for [`BadReturnPath`](ironlb_announce::BadReturnPath), periodically: the speaker gets
//! no notice when they change.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::time::Duration;

use ironlb_announce::{Arrivals, KernelPaths};
use ironlb_host::route::interfaces_to;
use ironlb_model::InterfaceName;

/// Chosen: an administrator who corrects a setting waits this long for the report, and a check takes less than a
/// millisecond.
const INTERVAL: Duration = Duration::from_secs(5);

/// Further routes are not read. Chosen: a node with a full Internet table has a million.
const MAX_ROUTES: usize = 10_000;

/// Waits for the next check, and returns what the kernel says then.
pub(crate) async fn next_check(arrivals: Arrivals) -> KernelPaths {
    tokio::time::sleep(INTERVAL).await;
    read(&arrivals)
}

/// Leaves out what cannot be read.
fn read(arrivals: &Arrivals) -> KernelPaths {
    let mut kernel = KernelPaths::default();
    let all = InterfaceName::from("all");
    if read_ipv4_sysctl(&all, "src_valid_mark") == Some(1) {
        kernel.src_valid_mark = interfaces_with_routes();
    }
    for name in arrivals.keys().chain(&kernel.src_valid_mark).chain([&all]) {
        if let Some(mode) = read_ipv4_sysctl(name, "rp_filter") {
            kernel.rp_filter.insert(name.clone(), mode);
        }
    }

    for client in arrivals.values().flatten().chain(&KernelPaths::FAR_CLIENTS) {
        if let Ok(Some(interfaces)) = interfaces_to(*client) {
            kernel.routes.insert(*client, interfaces);
        }
    }
    kernel
}

fn read_ipv4_sysctl(interface: &InterfaceName, name: &str) -> Option<u8> {
    read_sysctl(&format!("net/ipv4/conf/{interface}/{name}"))
}

/// `path` is below `/proc/sys`. `None` if the value cannot be read.
pub(crate) fn read_sysctl(path: &str) -> Option<u8> {
    fs::read_to_string(format!("/proc/sys/{path}")).ok()?.trim().parse().ok()
}

/// The interfaces in the main IPv4 table. The replies of pods arrive on some of them.
fn interfaces_with_routes() -> BTreeSet<InterfaceName> {
    let Ok(table) = File::open("/proc/net/route") else { return BTreeSet::new() };
    let routes = BufReader::new(table).lines().map_while(Result::ok).skip(1).take(MAX_ROUTES);
    let names = routes.filter_map(|route| route.split_whitespace().next().map(InterfaceName::from));
    // A blackhole route has no interface.
    names.filter(|name| name.as_str() != "*").collect()
}
