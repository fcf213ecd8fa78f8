//! FRR: one configuration file for each daemon. `vtysh -f` would silently skip daemons that do not listen yet.
//!
//! The configuration is that of `docs/routers.md`. Each difference is a field of the [`RouterConfig`], or has its reason
//! beside it, because a setting that users lack can hide a fault.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use nix::unistd::{Group, User, chown};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::Program;
use super::describe::{Bfd, Files, Neighbor, RouterConfig, is_link_local};
use super::shown::{self, BfdSession, PeerSession, RoutePath};
use crate::netns::NIC;
use crate::spec::Address;

const PROGRAMS: &str = "/usr/lib/frr";

/// The daemons with a configuration file, in the order of their start. The other daemons connect to zebra.
const DAEMONS: [&str; 3] = ["zebra", "bgpd", "bfdd"];

/// FRR 9 and later have this daemon. Without it, zebra logs hundreds of errors per second.
const MANAGEMENT: &str = "mgmtd";

/// Runs a daemon without the directories of the machine and of other routers. `$0` is the router's directory, which
/// gets the sockets. Only FRR 10 has `/var/lib/frr`.
const WITH_OWN_DIRECTORIES: &str = r#"
mkdir -p /run/frr
mount --bind "$0" /run/frr
for directory in /etc/frr /var/tmp /var/lib/frr; do
    [ ! -d $directory ] || mount -t tmpfs none $directory
done
exec "$@"
"#;

pub(super) const SESSIONS: &str = "show bgp neighbors json";
pub(super) const BFD: &str = "show bfd peers json";

pub(super) fn paths_command(prefix: &str) -> String {
    let family = if prefix.contains(':') { "ipv6" } else { "ipv4" };
    format!("show bgp {family} unicast {prefix} json")
}

pub(super) fn describe(address: &Address, config: &RouterConfig, directory: &Path) -> (Files, Vec<Program>) {
    let directory = directory.display().to_string();
    let own = |name: &str| match name {
        "bgpd" => bgpd(address, config),
        "bfdd" => bfdd(address, config),
        _ => String::new(),
    };
    let mut files: Files =
        DAEMONS.map(|name| (format!("{name}.conf"), format!("hostname {}\n{}", address.name, own(name)))).to_vec();
    files.push(("vtysh.conf".into(), "no service integrated-vtysh-config\n".into()));
    let mut programs = Vec::new();
    if Path::new(PROGRAMS).join(MANAGEMENT).exists() {
        programs.push(program(MANAGEMENT, &directory));
    }
    for name in DAEMONS {
        let mut program = program(name, &directory);
        program.argv.extend(["-f".into(), format!("/run/frr/{name}.conf")]);
        if name == "bgpd" {
            program.argv.extend(["-p".into(), config.port.to_string()]);
        }
        programs.push(program);
    }
    (files, programs)
}

/// A daemon with the options that all daemons have.
fn program(name: &'static str, directory: &str) -> Program {
    let mut argv = ["unshare", "--mount", "sh", "-ec", WITH_OWN_DIRECTORIES, directory].map(str::to_owned).to_vec();
    argv.push(format!("{PROGRAMS}/{name}"));
    argv.extend(["-u", "frr", "-g", "frr", "-P", "0", "--log", "stdout"].map(str::to_owned));
    Program { name, argv }
}

fn bgpd(address: &Address, config: &RouterConfig) -> String {
    let mut text = format!(
        "route-map global-next-hop permit 1
 set ipv6 next-hop prefer-global
exit
router bgp {asn}
 bgp router-id {id}
 ! There is no inbound filter, because each test has its own pools.
 no bgp ebgp-requires-policy
 ! The prefixes that a test originates have no route.
 no bgp network import-check
 ! The table for other routers requires this if nodes have different AS numbers.
 bgp bestpath as-path multipath-relax
",
        asn = config.asn,
        id = address.v4,
    );
    for neighbor in &config.neighbors {
        for line in neighbor_lines(neighbor) {
            _ = writeln!(text, " neighbor {} {line}", neighbor.address);
        }
    }
    for (family, ipv6) in [("ipv4", false), ("ipv6", true)] {
        _ = writeln!(text, " address-family {family} unicast\n  maximum-paths 16");
        config.originates(ipv6).for_each(|prefix| _ = writeln!(text, "  network {prefix}"));
        for neighbor in &config.neighbors {
            let is_active = if ipv6 { neighbor.ipv6 } else { neighbor.ipv4 };
            let mut lines = vec![if is_active { "activate" } else { "" }];
            lines.extend((is_active && neighbor.next_hop_self).then_some("next-hop-self"));
            // By default FRR offers every neighbor to accept several paths.
            lines.extend((is_active && !neighbor.add_path).then_some("disable-addpath-rx"));
            // The router announces only its own prefixes.
            lines.extend(is_active.then_some("filter-list own out"));
            // FRR 10.3 can find the address of a link-local neighbor inaccessible as a next hop (FRR issue 16095).
            if is_active && is_link_local(&neighbor.address) {
                lines.push("route-map global-next-hop in");
            }
            for line in lines.into_iter().filter(|line| !line.is_empty()) {
                _ = writeln!(text, "  neighbor {} {line}", neighbor.address);
            }
            if !is_active {
                _ = writeln!(text, "  no neighbor {} activate", neighbor.address);
            }
        }
        text += " exit-address-family\n";
    }
    text + "exit\nbgp as-path access-list own seq 5 permit ^$\n" + &config.extra
}

fn neighbor_lines(neighbor: &Neighbor) -> Vec<String> {
    let Neighbor { address, asn, port, hold_time, .. } = neighbor;
    let mut lines = vec![
        format!("remote-as {asn}"),
        format!("timers {} {hold_time}", neighbor.keepalive()),
        // The page's router is passive. One that connects tries each second, because tests wait for it.
        "timers connect 1".into(),
        format!("port {port}"),
    ];
    lines.extend(is_link_local(address).then(|| format!("interface {NIC}")));
    lines.extend(neighbor.password.as_ref().map(|password| format!("password {password}")));
    lines.extend(neighbor.passive.then(|| "passive".into()));
    lines.extend(neighbor.multihop.map(|hops| format!("ebgp-multihop {hops}")));
    lines.extend(neighbor.ttl_security.then(|| "ttl-security hops 1".into()));
    // By default, FRR keeps the routes of a neighbor that restarts.
    lines.extend((!neighbor.graceful_restart).then(|| "graceful-restart-disable".into()));
    lines.extend(neighbor.extended_next_hop.then(|| "capability extended-nexthop".into()));
    if neighbor.bfd.is_some() {
        lines.extend(["bfd".into(), format!("bfd profile of-{address}")]);
    }
    lines.extend(neighbor.extra.lines().map(str::to_owned));
    lines
}

fn bfdd(address: &Address, config: &RouterConfig) -> String {
    let timers = |bfd: &Bfd| {
        format!(
            "  receive-interval {}\n  transmit-interval {}\n  detect-multiplier {}\n exit\n",
            bfd.receive_ms, bfd.transmit_ms, bfd.multiplier
        )
    };
    let mut text = "bfd\n".to_owned();
    for neighbor in &config.neighbors {
        if let Some(bfd) = &neighbor.bfd {
            _ = write!(text, " profile of-{}\n{}", neighbor.address, timers(bfd));
        }
    }
    for peer in &config.bfd_peers {
        let local = format!(" local-address {}", address.of_family(&peer.address));
        // For a link-local peer, FRR uses its own link-local address.
        let local = if is_link_local(&peer.address) { String::new() } else { local };
        let path = if peer.multihop { "multihop".to_owned() } else { format!("interface {NIC}") };
        _ = write!(text, " peer {}{local} {path}\n{}", peer.address, timers(&peer.bfd));
    }
    text + "exit\n"
}

/// Gives the directory to FRR's user, under which the daemons run.
pub(super) fn set_owner(directory: &Path) -> Result<()> {
    let user = User::from_name("frr")?.context("no user frr. Is Debian's package frr installed?")?;
    let group = Group::from_name("frrvty")?.context("no group frrvty")?;
    let files = std::fs::read_dir(directory)?.flatten().map(|entry| entry.path());
    for path in files.chain([directory.to_owned()]) {
        chown(&path, Some(user.uid), Some(group.gid)).with_context(|| path.display().to_string())?;
    }
    Ok(())
}

/// Fails if the daemon does not answer. A daemon accepts connections before it reads its configuration, and answers
/// afterwards.
pub(super) async fn answers(directory: &Path, daemon: &str) -> Result<()> {
    let name = daemon.rsplit('/').next().unwrap_or(daemon);
    ask(directory, name, "show version").await?;
    if name == "zebra" {
        UnixStream::connect(directory.join("zserv.api")).await?;
    }
    Ok(())
}

/// Runs a command at one daemon, without `vtysh`. Tests ask often, and each start of `vtysh` needs 0.1 s of CPU time.
pub(super) async fn ask(directory: &Path, daemon: &str, command: &str) -> Result<String> {
    let socket = directory.join(format!("{daemon}.vty"));
    let mut vty = UnixStream::connect(&socket).await.with_context(|| socket.display().to_string())?;
    let mut text = String::new();
    for line in ["enable", command] {
        vty.write_all(format!("{line}\0").as_bytes()).await?;
        let mut answer = Vec::new();
        // An answer ends with three zero bytes and a status: 0 is success, 1 is a warning.
        let status = loop {
            ensure!(vty.read_buf(&mut answer).await? > 0, "{daemon} ended during `{line}`");
            if let [output @ .., 0, 0, 0, status] = answer.as_slice() {
                text = String::from_utf8_lossy(output).into_owned();
                break *status;
            }
        };
        ensure!(status <= 1, "{daemon} refused `{line}`: {text}");
    }
    Ok(text)
}

/// Fails if the daemon ignored a line of its configuration. FRR only logs such a line.
pub(super) fn check_config(log: &str) -> Result<()> {
    let refused: Vec<&str> = log.lines().filter(|line| line.contains("on config line")).collect();
    ensure!(refused.is_empty(), "it ignored:\n{}", refused.join("\n"));
    Ok(())
}

pub(super) fn sessions(output: &str) -> Result<Vec<PeerSession>> {
    let all: serde_json::Map<String, Value> = serde_json::from_str(output).context("FRR's neighbors")?;
    let sessions = all.iter().filter_map(|(peer, details)| {
        let state = shown::text(details, "bgpState")?.to_owned();
        let is_established = state == "Established";
        let families =
            details.get("addressFamilyInfo").and_then(Value::as_object).into_iter().flat_map(|all| all.values());
        let prefixes = shown::sum(families, "acceptedPrefixCounter");
        Some(PeerSession { peer: peer.parse().ok()?, state, is_established, prefixes, details: details.to_string() })
    });
    Ok(sessions.collect())
}

pub(super) fn paths(output: &str) -> Result<Vec<RoutePath>> {
    let all: Value = serde_json::from_str(output).context("FRR's paths")?;
    let paths = all.get("paths").and_then(Value::as_array).into_iter().flatten();
    Ok(paths.map(path).collect())
}

fn path(of: &Value) -> RoutePath {
    let next_hops = of.get("nexthops").and_then(Value::as_array).into_iter().flatten();
    let inner = |name: &str| of.get(name).cloned().unwrap_or_default();
    let communities = shown::texts(&inner("community"), "list");
    RoutePath {
        // The router's own paths have "(unspec)".
        peer: shown::address(&inner("peer"), "peerId"),
        next_hops: next_hops.filter_map(|hop| shown::address(hop, "ip")).collect(),
        as_path: shown::as_path(shown::text(&inner("aspath"), "string").unwrap_or_default()),
        med: shown::number(of, "metric"),
        local_pref: shown::number(of, "locPrf"),
        communities: communities.iter().map(|name| shown::community(name)).collect(),
        large_communities: shown::texts(&inner("largeCommunity"), "list"),
        is_best: inner("bestpath").get("overall").is_some(),
        is_stale: of.get("stale").and_then(Value::as_bool).unwrap_or_default(),
        ..RoutePath::default()
    }
}

pub(super) fn bfd_sessions(output: &str) -> Result<Vec<BfdSession>> {
    let all: Vec<Value> = serde_json::from_str(output).context("FRR's BFD peers")?;
    let sessions = all.iter().filter_map(|peer| {
        let word = |name: &str| shown::text(peer, name).unwrap_or_default().to_owned();
        let state = word("status");
        let millis = |name: &str| shown::number(peer, name).unwrap_or_default();
        Some(BfdSession {
            peer: shown::address(peer, "peer")?,
            is_up: state == "up",
            state,
            transmit_ms: millis("transmit-interval"),
            remote: Some((
                millis("remote-transmit-interval"),
                millis("remote-receive-interval"),
                millis("remote-detect-multiplier"),
            )),
            detection_ms: None,
            diagnostics: Some((word("diagnostic"), word("remote-diagnostic"))),
        })
    });
    Ok(sessions.collect())
}
