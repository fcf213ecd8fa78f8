//! The LAN: a bridge in its own namespace, and a cable to every host.
//!
//! A cable is a veth pair. Its end in the switch has the host's name. Its end at the host is `eth0`. To pull out a
//! cable, the lab sets the switch's end down, so the host loses its carrier.

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

use crate::netns::{CONTROL_PLANE, NIC, Netns, SECOND_NIC, SWITCH};
use crate::spec::{Address, Families, RouterClient};

/// Creates the switch and connects the hosts.
pub(crate) fn build(hosts: &[Address]) -> Result<()> {
    run("ip", &["netns", "add", SWITCH], "")?;
    bypass_packet_filter(SWITCH)?;
    for bridge in ["br0", "br1"] {
        let lines = format!("link add {bridge} type bridge forward_delay 0 mcast_snooping 0\nlink set {bridge} up\n");
        run("ip", &["-n", SWITCH, "-batch", "-"], &lines)?;
    }
    hosts.iter().try_for_each(|host| attach(host, hosts))
}

/// Frames between the ports of a switch must not pass the packet filter of its namespace.
pub(crate) fn bypass_packet_filter(switch: &str) -> Result<()> {
    set_kernel(
        switch,
        &[
            ("bridge/bridge-nf-call-iptables", "0"),
            ("bridge/bridge-nf-call-ip6tables", "0"),
            ("bridge/bridge-nf-call-arptables", "0"),
        ],
    )
}

/// Creates the host's namespace, cable, addresses and routes. `all` are the hosts of the site.
pub(crate) fn attach(host: &Address, all: &[Address]) -> Result<()> {
    let is_sandbox = host.name == CONTROL_PLANE;
    if !is_sandbox {
        run("ip", &["netns", "add", &host.name], "")?;
    }
    // `ip` knows namespaces by name or by process id. The sandbox's namespace has no name, so its first process stands
    // for it.
    let namespace = if is_sandbox { "1" } else { &host.name };
    let (name, mac) = (&host.name, &host.mac);
    let cable = format!(
        "link add {name} type veth peer name {NIC} address {mac} netns {namespace}\nlink set {name} master br0 up\n"
    );
    // The command runs in the switch, but `ip` resolves the process id 1 in the sandbox.
    run("ip", &["-n", SWITCH, "-batch", "-"], &cable)?;
    let forwards = if host.node.is_some() || host.router || is_sandbox { "1" } else { "0" };
    set_kernel(
        name,
        &[
            ("ipv4/ip_forward", forwards),
            ("ipv6/conf/all/forwarding", forwards),
            ("ipv4/conf/all/rp_filter", "0"),
            ("ipv4/conf/default/rp_filter", "0"),
            // The interface has already inherited the machine's default, which is 2 on Ubuntu.
            ("ipv4/conf/eth0/rp_filter", "0"),
            // The gateway is an unnecessary hop between two hosts of the LAN. Hosts must not learn a shorter route from
            // it.
            ("ipv4/conf/all/send_redirects", "0"),
            ("ipv4/conf/default/send_redirects", "0"),
            ("ipv4/conf/eth0/send_redirects", "0"),
            // The lab assigns all addresses, so hosts need not wait 1 s for duplicates.
            ("ipv6/conf/default/accept_dad", "0"),
            ("ipv6/conf/eth0/accept_dad", "0"),
            ("ipv6/conf/eth0/accept_ra", "0"),
        ],
    )?;
    let mut lines = format!(
        "link set lo up\nlink set {NIC} up\naddress add {}/24 dev {NIC}\naddress add {}/64 dev {NIC} nodad\n",
        host.v4, host.v6
    );
    if !is_sandbox {
        let gateway = Address::control_plane();
        writeln!(lines, "route add default via {}\nroute add default via {}", gateway.v4, gateway.v6)?;
    }
    // A router learns routes to pods only from its daemon.
    for other in all.iter().filter(|other| *other != host && forwards == "1" && !host.router) {
        if let Some((v4, v6)) = other.networks() {
            writeln!(lines, "route add {v4} via {}\nroute add {v6} via {}", other.v4, other.v6)?;
        }
    }
    if host.families == Families::Ipv6Only {
        // The kernel removes the IPv4 routes with it.
        writeln!(lines, "address delete {}/24 dev {NIC}", host.v4)?;
    }
    if is_sandbox {
        run("ip", &["-batch", "-"], &lines)?
    } else {
        run("ip", &["-n", name, "-batch", "-"], &lines)?
    }
    if host.router {
        set_kernel(name, &MULTIPATH)?;
    }
    host.router_client.as_ref().map_or(Ok(()), |router_client| attach_client(name, router_client))
}

/// Connects a host to the second LAN, by the switch's port `port`.
pub(crate) fn attach_second(host: &str, port: &str, address: Ipv4Addr) -> Result<()> {
    let cable =
        format!("link add {port} type veth peer name {SECOND_NIC} netns {host}\nlink set {port} master br1 up\n");
    run("ip", &["-n", SWITCH, "-batch", "-"], &cable)?;
    let lines = format!("address add {address}/24 dev {SECOND_NIC}\nlink set {SECOND_NIC} up\n");
    run("ip", &["-n", host, "-batch", "-"], &lines)
}

/// Removes the cable at this port of the switch, and the host's interface.
pub(crate) fn remove_cable(port: &str) -> Result<()> {
    run("ip", &["-n", SWITCH, "link", "delete", port], "")
}

/// Routers choose a next hop by the five-tuple, with a fixed seed. Policy 1 does that too, but it uses a hash from the
/// sender's socket, which a veth passes on. Then packets of one connection take different next hops (measured: 60 % of
/// repeats). Policy 3 computes the hash from the named fields.
const MULTIPATH: [(&str, &str); 5] = [
    ("ipv4/fib_multipath_hash_fields", "55"),
    ("ipv6/fib_multipath_hash_fields", "55"),
    ("ipv4/fib_multipath_hash_policy", "3"),
    ("ipv6/fib_multipath_hash_policy", "3"),
    ("ipv4/fib_multipath_hash_seed", "12345"),
];

/// The interface of a router to the client behind it.
const CLIENT_SIDE: &str = "clients";

/// Creates the client behind a router, on its own link.
fn attach_client(router: &str, router_client: &RouterClient) -> Result<()> {
    let client = &router_client.host;
    run("ip", &["netns", "add", client], "")?;
    let cable = format!("link add {CLIENT_SIDE} type veth peer name {NIC} netns {client}\n");
    run("ip", &["-n", router, "-batch", "-"], &cable)?;
    set_kernel(
        client,
        &[("ipv6/conf/default/accept_dad", "0"), ("ipv4/conf/all/rp_filter", "0"), ("ipv4/conf/eth0/rp_filter", "0")],
    )?;
    let (gateway, own) = (router_client.addresses(1), router_client.addresses(2));
    let router_side = format!(
        "link set {CLIENT_SIDE} up\naddress add {}/24 dev {CLIENT_SIDE}\naddress add {}/64 dev {CLIENT_SIDE} nodad\n",
        gateway.0, gateway.1
    );
    let client_side = format!(
        "link set lo up\nlink set {NIC} up\naddress add {}/24 dev {NIC}\naddress add {}/64 dev {NIC} nodad
route add default via {}\nroute add default via {}\n",
        own.0, own.1, gateway.0, gateway.1
    );
    run("ip", &["-n", router, "-batch", "-"], &router_side)?;
    run("ip", &["-n", client, "-batch", "-"], &client_side)
}

/// Removes the client behind a router.
pub(crate) fn detach_client(router_client: &RouterClient) -> Result<()> {
    run("ip", &["netns", "delete", &router_client.host], "")
}

/// Removes the host's cable and namespace.
pub(crate) fn detach(host: &str) -> Result<()> {
    // This deletes both ends at once. After the deletion of the namespace alone, the kernel would remove the cable
    // later.
    remove_cable(host)?;
    if host == CONTROL_PLANE { Ok(()) } else { run("ip", &["netns", "delete", host], "") }
}

/// Removes the switch.
pub(crate) fn remove() -> Result<()> {
    run("ip", &["netns", "delete", SWITCH], "")
}

/// Plugs in or pulls out a host's cable.
pub(crate) fn set_cable(host: &str, plugged: bool) -> Result<()> {
    set_cable_at(SWITCH, host, plugged)
}

/// [`set_cable`] for a host on another switch.
pub(crate) fn set_cable_at(switch: &str, host: &str, plugged: bool) -> Result<()> {
    run("ip", &["-n", switch, "link", "set", host, if plugged { "up" } else { "down" }], "")
}

/// Drops every frame between a host of `left` and a host of `right`, in both directions, until [`heal`].
pub(crate) fn partition(left: &[&str], right: &[&str]) -> Result<()> {
    let ports = |hosts: &[&str]| hosts.iter().map(|host| format!("\"{host}\"")).collect::<Vec<_>>().join(", ");
    let (left, right) = (ports(left), ports(right));
    if left.is_empty() || right.is_empty() {
        bail!("a side of the partition has no host");
    }
    let rules = format!(
        "add table bridge partition
add chain bridge partition forward {{ type filter hook forward priority 0; policy accept; }}
add rule bridge partition forward iifname {{ {left} }} oifname {{ {right} }} counter drop
add rule bridge partition forward iifname {{ {right} }} oifname {{ {left} }} counter drop
"
    );
    Netns::named(SWITCH).run(|| run("nft", &["-f", "-"], &rules))?
}

/// Drops the frames that match this condition of nftables until [`heal`].
pub(crate) fn drop_frames(matching: &str) -> Result<()> {
    let rules = format!(
        "add table bridge partition
add chain bridge partition forward {{ type filter hook forward priority 0; policy accept; }}
add rule bridge partition forward {matching} counter drop
"
    );
    Netns::named(SWITCH).run(|| run("nft", &["-f", "-"], &rules))?
}

/// Drops every frame from and to a host until [`heal`], also those of the switch itself.
pub(crate) fn isolate(switch: &Netns, host: &str) -> Result<()> {
    let rules = format!(
        "add table bridge partition
add chain bridge partition prerouting {{ type filter hook prerouting priority 0; policy accept; }}
add chain bridge partition postrouting {{ type filter hook postrouting priority 0; policy accept; }}
add rule bridge partition prerouting iifname \"{host}\" counter drop
add rule bridge partition postrouting oifname \"{host}\" counter drop
"
    );
    switch.run(|| run("nft", &["-f", "-"], &rules))?
}

/// Ends every [`partition`], [`drop_frames`] and [`isolate`] on this switch.
pub(crate) fn heal(switch: &Netns) -> Result<()> {
    // `add` first, so that `delete` works without a partition too.
    let rules = "add table bridge partition\ndelete table bridge partition\n";
    switch.run(|| run("nft", &["-f", "-"], rules))?
}

/// Runs each line as a command of `ip` in a host's namespace.
pub(crate) fn ip(host: &str, lines: &str) -> Result<()> {
    Netns::named(host).run(|| run("ip", &["-batch", "-"], lines))?
}

/// Writes settings below `/proc/sys/net` of a host's namespace. Skips settings that this kernel lacks.
fn set_kernel(host: &str, settings: &[(&str, &str)]) -> Result<()> {
    Netns::named(host).run(|| {
        for (name, value) in settings {
            let file = format!("/proc/sys/net/{name}");
            if fs::exists(&file)? {
                fs::write(&file, value).with_context(|| file)?;
            }
        }
        Ok(())
    })?
}

/// Runs a command with `input`. Its standard error is in the message of a failure.
fn run(program: &str, arguments: &[&str], input: &str) -> Result<()> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("{program} (is it installed?)"))?;
    if let Some(mut to) = child.stdin.take() {
        to.write_all(input.as_bytes())?;
    }
    let output = child.wait_with_output()?;
    if !output.status.success() {
        bail!("{program} {}: {}\n{input}", arguments.join(" "), String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(())
}
