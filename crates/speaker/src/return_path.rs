//! Reads the sysctls and routes for [`BadReturnPath`](ironlb_announce::BadReturnPath), periodically: the speaker gets
//! no notice when they change.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::time::Duration;

use ironlb_announce::{Arrivals, KernelPaths};
use ironlb_host::Sysctls;
use ironlb_host::route::RouteSocket;
use ironlb_model::{InterfaceName, Interfaces};

/// Chosen: an administrator who corrects a setting waits this long for the report, and a check takes less than a
/// millisecond.
pub(crate) const INTERVAL: Duration = Duration::from_secs(5);

/// Further routes are not read. Chosen: a node with a full Internet table has a million.
const MAX_ROUTES: usize = 10_000;

/// Leaves out what cannot be read.
pub(crate) fn read(
    arrivals: &Arrivals,
    interfaces: &Interfaces,
    routes: &RouteSocket,
    sysctls: &Sysctls,
) -> KernelPaths {
    let read_ipv4_sysctl = |interface: &InterfaceName, name| sysctls.read(&format!("net/ipv4/conf/{interface}/{name}"));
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
        if let Ok(Some(interfaces)) = routes.interfaces_to(*client, interfaces) {
            kernel.routes.insert(*client, interfaces);
        }
    }
    kernel
}

/// The interfaces in the main IPv4 table. The replies of pods arrive on some of them.
fn interfaces_with_routes() -> BTreeSet<InterfaceName> {
    let Ok(table) = File::open("/proc/net/route") else { return BTreeSet::new() };
    let routes = BufReader::new(table).lines().map_while(Result::ok).skip(1).take(MAX_ROUTES);
    let names = routes.filter_map(|route| route.split_whitespace().next().map(InterfaceName::from));
    // A blackhole route has no interface.
    names.filter(|name| name.as_str() != "*").collect()
}
