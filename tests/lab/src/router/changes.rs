//! Changes of the routes in a router's kernel.

use std::collections::BTreeSet;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::time::SystemTime;

use anyhow::{Context, Result};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use super::{PATH, Router};
use crate::daemon::Daemon;
use crate::place::Place;

/// One change of a route in a router's kernel, as a [`RouteWatch`] recorded it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouteChange {
    /// When `ip monitor` printed the change. A busy machine delays that.
    pub at: SystemTime,
    /// The gateways after the change. Empty if the route was removed.
    pub next_hops: BTreeSet<IpAddr>,
}

/// Records every change of the IPv4 routes in a router's kernel until it is dropped.
#[derive(Debug)]
pub struct RouteWatch(Daemon);

impl Router {
    /// Starts to record the IPv4 routes of the kernel in `log`. Empties `log` first.
    pub fn watch_routes(&self, log: &Path) -> Result<RouteWatch> {
        let argv = ["env", "TZ=UTC", "ip", "-4", "-oneline", "-tshort", "monitor", "route"].map(str::to_owned);
        let name = format!("{}/route-watch", self.name());
        fs::write(log, "").with_context(|| log.display().to_string())?;
        let watch = Daemon::new(&name, Place::Host(self.name().to_owned()), argv.to_vec(), PATH, log.to_owned());
        watch.start()?;
        Ok(RouteWatch(watch))
    }
}

impl RouteWatch {
    /// The changes of the route to `destination` so far. A host route has no prefix length. Repeated lines are skipped.
    /// Fails if the recording program has ended.
    pub fn changes(&self, destination: &str) -> Result<Vec<RouteChange>> {
        self.0.check()?;
        let output = fs::read_to_string(self.0.log()).with_context(|| self.0.log().display().to_string())?;
        changes(&output, destination)
    }
}

impl Drop for RouteWatch {
    fn drop(&mut self) {
        // Otherwise the program ends with the sandbox.
        let _ = self.0.kill();
    }
}

fn changes(output: &str, destination: &str) -> Result<Vec<RouteChange>> {
    let mut changes: Vec<RouteChange> = Vec::new();
    // The last line may be incomplete.
    for line in output.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let Some((stamp, rest)) = line.strip_prefix('[').and_then(|line| line.split_once("] ")) else { continue };
        let (is_gone, rest) = rest.strip_prefix("Deleted ").map_or((false, rest), |rest| (true, rest));
        let mut words = rest.split_whitespace();
        if words.next() != Some(destination) {
            continue;
        }
        let rest: Vec<&str> = words.collect();
        let gateways = rest.array_windows().filter(|[word, _]| *word == "via");
        let next_hops = gateways.filter_map(|[_, gateway]| gateway.parse().ok()).filter(|_| !is_gone).collect();
        if changes.last().is_none_or(|last| last.next_hops != next_hops) {
            changes.push(RouteChange { at: moment(stamp).with_context(|| line.to_owned())?, next_hops });
        }
    }
    Ok(changes)
}

/// Parses `2026-11-21T17:25:47.501018` in UTC.
fn moment(stamp: &str) -> Result<SystemTime> {
    let stamp: DateTime = stamp.parse()?;
    Ok(stamp.to_zoned(TimeZone::UTC)?.timestamp().into())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn changes_are_read_as_ip_prints_them() {
        let output = "[2026-11-21T17:25:47.501018] 10.1.1.1 proto bird \\\tnexthop via 192.168.0.1 dev eth0 weight 1 \\\tnexthop via 192.168.0.2 dev eth0 weight 1 \n\
            [2026-11-21T17:25:47.505000] 10.1.1.2 nhid 7 via 192.168.0.1 dev eth0 proto bgp \n\
            [2026-11-21T17:25:47.510565] 10.1.1.1 via 192.168.0.1 dev eth0 proto bird \n\
            [2026-11-21T17:25:47.510600] 10.1.1.1 via 192.168.0.1 dev eth0 proto bird metric 32 \n\
            [2026-11-21T17:25:47.548246] Deleted 10.1.1.1 via 192.168.0.1 dev eth0 proto bird \n\
            [2026-11-21T17:25:48.5";
        let micros = |micros: u64| SystemTime::UNIX_EPOCH + Duration::from_micros(1_795_281_947_000_000 + micros);
        let next_hops = |last: &[u8]| last.iter().map(|last| IpAddr::from([192, 168, 0, *last])).collect();
        let expected = [(501_018, next_hops(&[1, 2])), (510_565, next_hops(&[1])), (548_246, next_hops(&[]))];
        let expected = expected.map(|(at, next_hops)| RouteChange { at: micros(at), next_hops });
        assert_eq!(changes(output, "10.1.1.1").unwrap(), expected);
    }
}
