//! BIRD: one configuration file, one program, and a command line that prints text.
//!
//! The configuration is that of `docs/routers.md`. Each difference is a field of the [`RouterConfig`], or has its reason
//! beside it, because a setting that users lack can hide a fault.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::Result;

use super::Program;
use super::describe::{Bfd, Files, Neighbor, RouterConfig, is_link_local};
use super::shown::{self, BfdSession, PeerSession, RoutePath};
use crate::netns::NIC;
use crate::spec::Address;

pub(super) const SESSIONS: &str = "show protocols all";
pub(super) const BFD: &str = "show bfd sessions";

/// Unlike the page's filter, it accepts all prefixes, because each test has its own pools.
const FILTER: &str = "filter from_ironlb { if (65535, 0) ~ bgp_community then bgp_local_pref = 0; accept; }\n";

pub(super) fn paths_command(prefix: &str) -> String {
    // `where` instead of `for`, which fails without a route.
    format!("show route all where net = {prefix}")
}

pub(super) fn describe(address: &Address, config: &RouterConfig, directory: &Path) -> (Files, Vec<Program>) {
    let directory = directory.display().to_string();
    // Tests read the log. They also add addresses to running routers, so BIRD scans the interfaces each second.
    let mut text = format!("log stderr all;\nrouter id {};\nprotocol device {{ scan time 1; }}\n", address.v4);
    text += FILTER;
    for (ipv6, family) in [(false, "ipv4"), (true, "ipv6")] {
        _ = writeln!(
            text,
            "protocol kernel kernel_{family} {{ merge paths on; {family} {{ export where source = RTS_BGP; }}; }}"
        );
        let own: String = config.originates(ipv6).map(|prefix| format!(" route {prefix} blackhole;")).collect();
        _ = writeln!(text, "protocol static own_{family} {{ {family};{own} }}");
    }
    text += &bfd(address, config);
    for (number, neighbor) in (1..).zip(&config.neighbors) {
        // Scenarios count the starts of a session in the log.
        _ = writeln!(text, "protocol bgp n{number} {{ debug {{ events }}; {} }}", session(address, config, neighbor));
    }
    let argv = ["bird", "-f", "-c", &format!("{directory}/bird.conf"), "-s", &format!("{directory}/bird.ctl")];
    let argv = argv.map(str::to_owned).to_vec();
    (vec![("bird.conf".into(), text + &config.extra)], vec![Program { name: "bird", argv }])
}

fn timers(bfd: &Bfd) -> String {
    format!(
        "min rx interval {} ms; min tx interval {} ms; multiplier {};",
        bfd.receive_ms, bfd.transmit_ms, bfd.multiplier
    )
}

fn bfd(address: &Address, config: &RouterConfig) -> String {
    let mut text = "protocol bfd {\n".to_owned();
    for peer in &config.bfd_peers {
        // BFD intervals belong to an interface, or to all multihop sessions.
        let (path, place) = if peer.multihop {
            (format!("local {} multihop on", address.of_family(&peer.address)), "multihop".to_owned())
        } else {
            (format!("dev \"{NIC}\""), format!("interface \"{NIC}\""))
        };
        let signed = peer.password.as_ref().map_or_else(String::new, |password| {
            format!(" authentication meticulous keyed sha1; password \"{password}\" {{ id 1; }};")
        });
        _ = writeln!(text, " {place} {{ {}{signed} }};\n neighbor {} {path};", timers(&peer.bfd), peer.address);
    }
    text + "}\n"
}

fn session(address: &Address, config: &RouterConfig, neighbor: &Neighbor) -> String {
    let Neighbor { address: peer, asn, port, hold_time, .. } = neighbor;
    // For a link-local neighbor, BIRD uses its own link-local address.
    let (local, place) = if is_link_local(peer) {
        (String::new(), format!(" interface \"{NIC}\";"))
    } else {
        (format!("{} ", address.of_family(peer)), String::new())
    };
    // The page's router is passive. One that connects tries each second, because tests wait for it.
    let mut text = format!(
        "local {local}port {} as {}; neighbor {peer} port {port} as {asn};{place} hold time {hold_time}; keepalive time {}; \
         connect retry time 1; connect delay time 1; error wait time 1, 5;",
        config.port,
        config.asn,
        neighbor.keepalive(),
    );
    if let Some(password) = &neighbor.password {
        _ = write!(text, " password \"{password}\";");
    }
    if let Some(hops) = neighbor.multihop {
        _ = write!(text, " multihop {hops};");
    }
    if let Some(bfd) = &neighbor.bfd {
        _ = write!(text, " bfd {{ {} }};", timers(bfd));
    }
    for (is_wanted, line) in [(neighbor.passive, " passive on;"), (neighbor.ttl_security, " ttl security on;")] {
        text += if is_wanted { line } else { "" };
    }
    // By default, BIRD keeps the routes of a neighbor that restarts.
    text += if neighbor.graceful_restart { "" } else { " graceful restart off;" };
    for (is_wanted, family) in [(neighbor.ipv4, "ipv4"), (neighbor.ipv6, "ipv6")] {
        if is_wanted {
            // The static routes are those of `RouterConfig::originate`, so there are usually none.
            let mut channel = "import filter from_ironlb; export where source = RTS_STATIC;".to_owned();
            channel += if neighbor.next_hop_self { " next hop self;" } else { "" };
            channel += if neighbor.add_path { " add paths rx;" } else { "" };
            channel += if neighbor.extended_next_hop && family == "ipv4" { " extended next hop on;" } else { "" };
            _ = write!(text, " {family} {{ {channel} }};");
        }
    }
    text + " " + &neighbor.extra
}

pub(super) fn sessions(output: &str) -> Result<Vec<PeerSession>> {
    let blocks = blocks(output, |line| !line.starts_with(char::is_whitespace));
    let sessions = blocks.into_iter().filter_map(|block| {
        let value = |name: &str| block.lines().find_map(|line| line.trim().strip_prefix(name)).map(str::trim);
        let state = value("BGP state:")?.to_owned();
        // A link-local address has its interface after `%`.
        let peer = value("Neighbor address:")?.split('%').next()?.parse().ok()?;
        let is_established = state == "Established";
        // `Routes:         3 imported, 1 exported, 2 preferred`, for each family.
        let routes = block.lines().filter_map(|line| line.trim().strip_prefix("Routes:"));
        let imported = routes.filter_map(|line| line.split_whitespace().next()?.parse::<u64>().ok());
        let prefixes = imported.sum();
        Some(PeerSession { peer, state, is_established, prefixes, details: block })
    });
    Ok(sessions.collect())
}

/// Splits the text before each line for which `begins` is true.
fn blocks(output: &str, begins: impl Fn(&str) -> bool) -> Vec<String> {
    let mut blocks: Vec<String> = Vec::new();
    for line in output.lines().filter(|line| !line.trim().is_empty()) {
        match blocks.last_mut() {
            Some(block) if !begins(line) => *block += &format!("\n{line}"),
            _ => blocks.push(line.to_owned()),
        }
    }
    blocks
}

pub(super) fn paths(output: &str, prefix: &str) -> Result<Vec<RoutePath>> {
    // The first line of a path has its source in brackets: `[n1 11:39:43.964 from 192.168.0.241] * (100) [AS65241i]`.
    let is_first = |line: &str| line.contains(" [") && !line.trim_start().starts_with("BGP.");
    let blocks = blocks(output, |line| is_first(line) || line.starts_with("Table"));
    let mut current = "";
    let mut paths = Vec::new();
    for block in &blocks {
        let first = block.lines().next().unwrap_or_default();
        if let Some(word) = first.split_whitespace().next().filter(|word| word.contains('/')) {
            current = if first.starts_with(char::is_whitespace) { current } else { word };
        }
        if current == prefix && is_first(first) {
            paths.push(path(first, block));
        }
    }
    Ok(paths)
}

fn path(first: &str, block: &str) -> RoutePath {
    let value = |name: &str| block.lines().find_map(|line| line.trim().strip_prefix(name)).map(str::trim);
    let number = |name: &str| value(name).and_then(|word| word.parse().ok());
    let next_hops: Vec<_> =
        value("BGP.next_hop:").unwrap_or_default().split_whitespace().filter_map(|hop| hop.parse().ok()).collect();
    // `(65000,1) (65535,65281)`, `(65000, 1, 2)`.
    let tuples = |name: &str| {
        let groups =
            value(name).unwrap_or_default().split(')').map(|group| group.replace(['(', ' '], "").replace(',', ":"));
        groups.filter(|group| !group.is_empty()).collect()
    };
    let brackets = first.split_once('[').and_then(|(_, rest)| rest.split_once(']')).map_or("", |(inside, _)| inside);
    let from = brackets.split_once(" from ").and_then(|(_, peer)| peer.trim().parse().ok());
    RoutePath {
        // Without `from`, the neighbor is the gateway.
        peer: from.or_else(|| value("via")?.split_whitespace().next()?.parse().ok()),
        next_hops,
        as_path: shown::as_path(value("BGP.as_path:").unwrap_or_default()),
        med: number("BGP.med:"),
        local_pref: number("BGP.local_pref:"),
        communities: tuples("BGP.community:"),
        large_communities: tuples("BGP.large_community:"),
        is_best: first.contains("] * "),
        // A stale path has `(100s)` instead of `(100)`.
        is_stale: first.contains("s) ["),
        ..RoutePath::default()
    }
}

pub(super) fn bfd_sessions(output: &str) -> Result<Vec<BfdSession>> {
    let sessions = output.lines().filter_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let &[peer, _, state, _, interval, timeout] = words.as_slice() else { return None };
        Some(BfdSession {
            peer: peer.parse().ok()?,
            state: state.to_owned(),
            is_up: state == "Up",
            transmit_ms: millis(interval)?,
            remote: None,
            detection_ms: Some(millis(timeout)?),
            diagnostics: None,
        })
    });
    Ok(sessions.collect())
}

/// `0.150` s in milliseconds.
fn millis(seconds: &str) -> Option<u32> {
    let (whole, part) = seconds.split_once('.')?;
    Some(whole.parse::<u32>().ok()? * 1000 + part.get(..3)?.parse::<u32>().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Output of BIRD 2.0.12.
    const ROUTES: &str = "BIRD 2.0.12 ready.
Table master4:
203.0.113.3/32       unicast [n3 11:39:40.951] * (100) [AS65243i]
\tvia 192.168.0.243 on eth0
\tType: BGP univ
\tBGP.origin: IGP
\tBGP.as_path: 65243
\tBGP.next_hop: 192.168.0.243
\tBGP.med: 3
\tBGP.local_pref: 100
\tBGP.community: (65000,3)
\tBGP.large_community: (65000, 3, 3)
                     unicast [n1 11:39:43.964 from 192.168.0.241] (100s) [AS65243i]
\tvia 192.168.0.243 on eth0
\tType: BGP univ
\tBGP.as_path: 65241 65243
\tBGP.next_hop: 192.168.0.243
\tBGP.community: (65000,1) (65535,65281)
";

    #[test]
    fn paths_are_read_with_their_attributes() {
        let paths = paths(ROUTES, "203.0.113.3/32").unwrap();
        let [first, second] = paths.as_slice() else { panic!("{paths:?}") };
        assert_eq!(first.peer, Some([192, 168, 0, 243].into()));
        assert_eq!(first.med, Some(3));
        assert_eq!(first.local_pref, Some(100));
        assert!(first.is_best);
        assert!(!first.is_stale);
        assert_eq!(first.communities[0].as_str(), "65000:3");
        assert_eq!(first.large_communities[0].as_str(), "65000:3:3");
        assert_eq!(second.peer, Some([192, 168, 0, 241].into()));
        assert_eq!(second.as_path.as_slice(), &[65241, 65243][..]);
        assert!(!second.is_best);
        assert!(second.is_stale);
        assert_eq!(second.communities, ["65000:1", "65535:65281"]);
        assert!(super::paths(ROUTES, "203.0.113.0/24").unwrap().is_empty(), "another prefix's");
        assert!(super::paths("BIRD 2.0.12 ready.\nNetwork not found\n", "203.0.113.3/32").unwrap().is_empty());
    }

    #[test]
    fn bfd_sessions_are_read() {
        let output = "BIRD 2.0.12 ready.\nbfd1:\nIP address                Interface  State      Since         Interval  Timeout\n\
                    192.168.0.241             eth0       Up         11:39:41.380    0.050    0.150\n";
        let sessions = bfd_sessions(output).unwrap();
        assert_eq!(sessions.len(), 1);
        assert!(sessions[0].is_up);
        assert_eq!(sessions[0].transmit_ms, 50);
        assert_eq!(sessions[0].detection_ms, Some(150));
    }
}
