//! `make test-kernel` tests a node with Debian's kernel: kube-proxy in IPVS mode, the nftables rules, a bond, and
//! VLANs.
//!
//! The kernel of a build machine may have none of them. So node 2 of a site is a [`guest`] of QEMU. Node 1 runs the
//! controller, the back end and a second speaker. Emulation is slow, so the hellos are slow too, and no step checks a
//! time.
//!
//! With the argument `power-cut`, this program itself runs in the guest ([`power_cut`]). With `arm64 BINARY`, the guest
//! has that architecture ([`arm64`]).

mod arm64;
mod guest;
mod power_cut;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ironlb_api::names::{annotation, condition};
use ironlb_e2e::cluster::{CLIENT, TestCluster};
use ironlb_e2e::long_connection::BusyConnections;
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::{evidence, manifests, owner, release, row};
use ironlb_lab::arp::ArpQuery;
use ironlb_lab::{Lifetime, PATIENCE, Sandbox, SiteSpec, Software, sandbox, stray, wait_for};
use serde_json::json;

use crate::guest::{Guest, NICS};

const VALUES: &[&str] = &[
    "speaker.helloInterval=500ms",
    "speaker.helloMultiplier=20",
    "controller.replicas=1",
    r"controller.nodeSelector.kubernetes\.io/hostname=n1",
];

/// The vips of the Service `web`, on the LAN without a tag.
const VIP: Ipv4Addr = Ipv4Addr::new(192, 168, 0, 131);
const VIPS: [IpAddr; 2] = [IpAddr::V4(VIP), IpAddr::V6(Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, 0x131))];
/// The vips of the Service `tagged`, in VLAN 100.
const TAGGED: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(10, 100, 0, 131)), IpAddr::V6(Ipv6Addr::new(0xfd00, 0x100, 0, 0, 0, 0, 0, 0x131))];

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let is_in_guest = arguments == ["power-cut"];
    let sandbox = sandbox::enter(if is_in_guest { Lifetime::UntilTakenDown } else { Lifetime::OfTheCommand })?;
    let records = std::env::temp_dir().join("ironlb-kernel");
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = match arguments.as_slice() {
        [] => runtime.block_on(run(&sandbox, &records, None)),
        [architecture, binary] if architecture == "arm64" => {
            runtime.block_on(run(&sandbox, &records, Some(Path::new(binary))))
        }
        _ if is_in_guest => runtime.block_on(power_cut::run(&sandbox, &records)),
        _ => bail!("usage: kernel [power-cut | arm64 BINARY]"),
    };
    // Commands that still wait must not delay the end.
    runtime.shutdown_background();
    outcome
}

async fn run(sandbox: &Sandbox, records: &Path, arm64_binary: Option<&Path>) -> Result<()> {
    let spec = SiteSpec::new(2).clients(2).router_with_client(Software::Frr);
    let cluster = TestCluster::with_ironlb(sandbox, spec, VALUES, records).await?;
    let ns = TestNamespace::create(&cluster, "kernel", 0).await?;
    let node = cluster.site.node(2);
    cluster.site.kubectl(&["cordon", node.name()]).await?;
    ns.deploy_web(1).await?;
    cluster.site.uncordon(node.name()).await?;
    let guest = Guest::replace(&ns, node, arm64_binary).await?;
    ns.print(&format!("{} is a guest with {}", node.name(), guest.run("uname -srvm").await?));
    let steps = async {
        connect(&guest, None).await?;
        let settings = "modprobe --all br_netfilter nf_conntrack
                        sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1";
        guest.run(settings).await?;
        if arm64_binary.is_some() { arm64::steps(&ns, &guest).await } else { steps(&ns, &guest).await }
    };
    let outcome = tokio::select! {
        outcome = cluster.site.watch(steps) => outcome,
        outcome = guest::keep_ready(&ns, node) => outcome,
    };
    if outcome.is_err() {
        evidence::print(&cluster, Some(ns.name())).await;
        let logs = guest.run("ip -brief address; tail -n 60 /run/*.log").await;
        eprintln!("--- the guest\n{}", logs.unwrap_or_else(|error| format!("{error:#}")));
    }
    outcome
}

async fn steps(ns: &TestNamespace<'_>, guest: &Guest) -> Result<()> {
    ipvs(ns, guest).await?;
    tables(ns, guest, &["forward", "ping", "reject"]).await?;
    connections(ns).await?;
    bond(ns, guest, "none").await?;
    vlans(ns, guest, "bond0").await?;
    bond(ns, guest, "active").await?;
    // The kernel gives the frames of a VLAN also to the sockets on its interface, but not to those on its bond.
    connect(guest, None).await?;
    vlans(ns, guest, "eth0").await?;
    return_path(ns, guest, "IPVS").await?;
    // With IPVS, the speaker does not load the table `retry`.
    start_proxy(guest, "iptables", true).await?;
    tables(ns, guest, &["forward", "retry", "ping", "reject"]).await?;
    guest.run("ip link delete kube-ipvs0").await?;
    return_path(ns, guest, "iptables").await?;
    hellos_in_vlan(ns, guest).await
}

/// OpenELB's recipe: set `ipvs.strictARP` in the configuration of kube-proxy, and restart kube-proxy.
async fn ipvs(ns: &TestNamespace<'_>, guest: &Guest) -> Result<()> {
    let cluster = ns.cluster();
    // The speaker of the guest does not run yet, so node 1 becomes the owner.
    serve(ns, "web", VIPS).await?;
    guest.run("modprobe --all ip_vs ip_vs_rr").await?;
    start_proxy(guest, "ipvs", false).await?;
    wait_until_owned(ns, "n1", VIPS).await?;
    guest.start_speaker().await?;
    release::wait_until_ready(cluster).await?;

    owner::wait_for_condition(cluster, "StrictArpDisabled", &["n2"]).await?;
    wait_for(PATIENCE, "answers of both nodes", || async {
        Ok((owner::ask(cluster, VIP, ArpQuery::default()).await?.by_mac().len() == 2).then_some(()))
    })
    .await?;
    ns.print("IPVS without strictARP: both nodes answer, and the Speaker of n2 has the condition StrictArpDisabled");

    start_proxy(guest, "ipvs", true).await?;
    ensure!(owner::of(cluster, VIP).await?.name() == "n1", "the vip has moved");
    owner::wait_for_condition(cluster, "StrictArpDisabled", &[]).await?;
    move_to_guest(ns).await?;
    owner::stays_with(cluster, VIP, cluster.site.node(2)).await?;
    for vip in VIPS {
        request_ten_pages(ns, vip, PATIENCE).await.context("the first requests through IPVS")?;
    }
    let services = guest.run("cat /proc/net/ip_vs").await?;
    ensure!(services.contains(&format!("{:08X}:0050", VIP.to_bits())), "IPVS does not have the vip: {services}");
    nothing_is_reported(ns).await?;
    ns.print("IPVS with strictARP: one node answers, no warning remains, and connections work through IPVS");
    Ok(())
}

/// Waits until the guest has exactly the tables of these features, for both families. Its kernel must load the modules
/// by itself.
async fn tables(ns: &TestNamespace<'_>, guest: &Guest, features: &[&str]) -> Result<()> {
    wait_for(PATIENCE, &format!("the tables {features:?}"), || async {
        let tables = guest.run("nft list tables | grep ironlb-").await?;
        let is_loaded = |feature| tables.matches(&format!("ironlb-{feature}-")).count() == 2;
        ensure!(features.iter().all(is_loaded) && tables.lines().count() == 2 * features.len(), "{tables}");
        Ok(Some(()))
    })
    .await?;
    ns.print(&format!("nftables: the tables {features:?} are loaded for IPv4 and IPv6"));
    Ok(())
}

/// Moves the vips from the guest and back. So the guest first receives forwarded packets, and then forwards those of
/// node 1.
async fn connections(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (client, mut open) = (site.netns(CLIENT), BusyConnections::default());
    for (from, to) in [("n2", "n1"), ("n1", "n2")] {
        open.open(&client, &VIPS, 3)?;
        ns.kubectl(&["cordon", from]).await?;
        wait_until_owned(ns, to, VIPS).await?;
        client_sends_to(ns, site.node_named(to)?.mac()).await?;
        let broken = open.broken(PATIENCE).await;
        ensure!(broken.is_empty(), "after the move to {to}: {broken:#?}");
        ns.print(&format!("a cordon moves the vips to {to}, and all {} open connections work", open.count()));
        for vip in VIPS {
            let reset = tokio::time::timeout(PATIENCE, stray::send_until_reset(&client, (vip, 80).into()));
            reset.await.with_context(|| format!("no RST from {vip}"))??;
            client.exec(&["ping", "-c", "1", "-w", &PATIENCE.as_secs().to_string(), &vip.to_string()]).await?;
            let closed = client.run(|| TcpStream::connect((vip, 81)))?.map_err(|error| error.kind());
            ensure!(matches!(closed, Err(ErrorKind::ConnectionRefused)), "port 81 of {vip} gives {closed:?}");
        }
        ns.print(&format!("on {to}, the vips reset unknown connections, answer ping and refuse other ports"));
        site.uncordon(from).await?;
    }
    Ok(())
}

/// Pulls the cable of the active interface. With `fail_over_mac=active`, the bond takes the MAC address of its other
/// interface.
async fn bond(ns: &TestNamespace<'_>, guest: &Guest, fail_over_mac: &str) -> Result<()> {
    connect(guest, Some(fail_over_mac)).await?;
    wait_until_guest_follows_api(ns).await?;
    move_to_guest(ns).await?;
    // The client's kernel may have removed unused neighbor entries, and an announcement creates none.
    clients_are_served(ns).await?;
    let mut owned = None;
    for (active, pulled) in [(0, None), (1, Some("eth0")), (0, Some("eth1"))] {
        pulled.map_or(Ok(()), |nic| guest.cable(nic, false))?;
        wait_for(PATIENCE, &format!("eth{active} to be active"), || async {
            let nic = guest.run("cat /sys/class/net/bond0/bonding/active_slave").await?;
            Ok((nic == format!("eth{active}")).then_some(()))
        })
        .await?;
        let mac = if fail_over_mac == "active" { NICS[active] } else { NICS[0] };
        // The client sends nothing meanwhile. So only an announcement can change its neighbor entries.
        client_sends_to(ns, mac).await?;
        gets_fast_hellos(guest, "bond0", mac).await?;
        clients_are_served(ns).await?;
        wait_for(PATIENCE, &format!("only {mac} to answer"), || async {
            let answers = owner::ask(ns.cluster(), VIP, ArpQuery::default()).await?;
            Ok((owner::single_mac(&answers)?.to_string() == mac).then_some(()))
        })
        .await?;
        nothing_is_reported(ns).await?;
        let now = owner::wait_until_reported(ns.cluster(), VIP, ns.cluster().site.node(2)).await?;
        ensure!(owned.get_or_insert_with(|| now.clone()).since == now.since, "the vip has moved: {owned:?}, {now:?}");
        pulled.map_or(Ok(()), |nic| guest.cable(nic, true))?;
    }
    ns.print(&format!(
        "bond with fail_over_mac={fail_over_mac}: the vips stay and work after two changes of its interface"
    ));
    Ok(())
}

/// Waits until node 1 sends its hellos to this MAC address of the guest, and the guest sends its own by unicast too.
async fn gets_fast_hellos(guest: &Guest, interface: &str, mac: &str) -> Result<()> {
    for direction in ["dst", "src"] {
        let filter = format!("udp port 1021 and ether {direction} {mac} and not ether broadcast");
        guest.run(&format!("timeout 120 tcpdump -Z root -n -p -c 5 -i {interface} '{filter}'")).await?;
    }
    Ok(())
}

/// The node has the VLANs 100 and 200 on `parent`, and not VLAN 300. The machine's kernel may have no VLANs, so their
/// client is in the guest too. It has its own network namespace and interface, and its frames pass the switch.
async fn vlans(ns: &TestNamespace<'_>, guest: &Guest, parent: &str) -> Result<()> {
    let vlan = |ip: &str, parent: &str, id: u16, host: u8| {
        format!(
            "{ip} link add link {parent} name {parent}.{id} up type vlan id {id}
             {ip} address add 10.{}.0.{host}/24 dev {parent}.{id}
             {ip} address add fd00:{id}::{host}/64 dev {parent}.{id} nodad",
            id % 255
        )
    };
    if guest.run("ip link show eth2").await.is_ok() {
        let nic = "ip netns add client
                    ip netns exec client sysctl -w net.ipv6.conf.default.accept_dad=0
                    ip link set eth2 netns client
                    ip -n client link set eth2 up";
        guest.run(nic).await?;
        for id in [100, 200, 300] {
            guest.run(&vlan("ip -n client", "eth2", id, 9)).await?;
        }
    }
    for id in [100, 200] {
        guest.run(&vlan("ip", parent, id, 2)).await?;
    }
    serve(ns, "tagged", TAGGED).await?;
    move_to_guest(ns).await?;
    wait_until_owned(ns, "n2", TAGGED).await?;
    for vip in TAGGED {
        let curl = format!("ip netns exec client curl -sSf --max-time 10 http://{}/", SocketAddr::new(vip, 80));
        wait_for(PATIENCE, &format!("an answer of {vip}"), || async { guest.run(&curl).await.map(Some) }).await?;
    }

    // Otherwise the client's kernel would ask for the vips again by itself.
    guest.run("ip -n client neighbor flush all").await?;
    // An answer to a request from another VLAN would leave in the vip's VLAN. So the client listens on its interface,
    // for all VLANs.
    for (vips, own) in [(VIPS, "eth2"), (TAGGED, "eth2.100")] {
        for vip in vips {
            for other in ["eth2", "eth2.100", "eth2.200", "eth2.300"].into_iter().filter(|other| *other != own) {
                ensure!(!is_answered(guest, other, vip).await?, "a request for {vip} on {other} got an answer");
            }
            wait_for(PATIENCE, &format!("an answer for {vip} on {own}"), || async {
                Ok(is_answered(guest, own, vip).await?.then_some(()))
            })
            .await?;
        }
    }
    nothing_is_reported(ns).await?;
    ns.kubectl(&["delete", "service", "tagged"]).await?;
    ns.print(&format!("VLANs on {parent}: each vip is answered in its own VLAN, and in no other"));
    Ok(())
}

/// Moves the guest's own addresses to a VLAN. A bridge in the guest removes the tags, because node 1 may have no VLANs.
async fn hellos_in_vlan(ns: &TestNamespace<'_>, guest: &Guest) -> Result<()> {
    let trunk = format!(
        "ip address flush eth0
         ip link set eth0 down
         ip netns add switch
         ip link set eth1 netns switch
         ip link add trunk address {} up type veth peer name port netns switch
         ip link add link trunk name trunk.7 type vlan id 7
         ip -n switch link add br0 up type bridge
         ip -n switch link set port up
         ip -n switch link add link port name port.7 master br0 up type vlan id 7
         ip -n switch link set eth1 master br0 up",
        NICS[0]
    );
    guest.run(&trunk).await?;
    add_addresses(guest, "trunk.7").await?;

    gets_fast_hellos(guest, "trunk.7", NICS[0]).await?;
    move_to_guest(ns).await?;
    clients_are_served(ns).await?;
    guest.cable("eth1", false)?;
    wait_until_owned(ns, "n1", VIPS).await?;
    clients_are_served(ns).await?;
    ns.print("hellos pass a VLAN by unicast, and the vips fail over when its trunk is cut");
    Ok(())
}

/// The client of the VLANs is the router of VLAN 100 here. It connects from addresses that the node's default gateway
/// does not reach.
async fn return_path(ns: &TestNamespace<'_>, guest: &Guest, proxy: &str) -> Result<()> {
    serve(ns, "tagged", TAGGED).await?;
    wait_until_owned(ns, "n2", TAGGED).await?;
    let set_gateways = async |gateways| {
        let patch = json!({"spec": {"gateways": gateways}}).to_string();
        ns.kubectl(&["patch", "eip", &ns.prefixed("tagged"), "--type=merge", "--patch", &patch]).await
    };
    let mut commands = Vec::new();
    for (vip, far) in TAGGED.into_iter().zip(["10.88.0.2", "fd00:88::2"]) {
        guest.run(&format!("ip -n client link set lo up\nip -n client address replace {far} dev lo")).await?;
        let curl = format!("ip netns exec client curl -sSf --max-time 5 http://{}/", SocketAddr::new(vip, 80));
        wait_for(PATIENCE, &format!("an answer of {vip}"), || async { guest.run(&curl).await.map(Some) }).await?;
        let from_far = format!("{curl} --interface {far}");
        ensure!(guest.run(&from_far).await.is_err(), "{far} reaches {vip} without a gateway");
        commands.extend([from_far, format!("ip netns exec client ping -c 1 -W 5 -I {far} {vip}"), curl]);
    }
    set_gateways(json!(["10.100.0.9", "fd00:100::9"])).await?;
    for command in commands {
        wait_for(PATIENCE, &command, || async { guest.run(&command).await.map(Some) }).await?;
    }
    nothing_is_reported(ns).await?;
    set_gateways(json!(null)).await?;
    ns.kubectl(&["delete", "service", "tagged"]).await?;
    ns.print(&format!(
        "{proxy}: with spec.gateways, TCP and ping work for a client behind the router of a VLAN, in both families"
    ));
    Ok(())
}

/// True if the client of the VLANs asks for a vip on this interface, and gets an answer in any VLAN.
async fn is_answered(guest: &Guest, interface: &str, vip: IpAddr) -> Result<bool> {
    let ask = match vip {
        IpAddr::V4(_) => format!("arping -D -c 2 -w 2 -I {interface} {vip}"),
        IpAddr::V6(_) => format!("ndisc6 -1 -r 2 -w 1000 {vip} {interface}"),
    };
    // Announcements are not unicast. The kernel has removed the tag before the filter runs.
    let answers = format!("ether dst {} and (arp[6:2] = 2 or icmp6[icmp6type] = icmp6-neighboradvert)", NICS[2]);
    let script = format!(
        "coproc tcpdump -Z root -l -n -p --immediate-mode -i eth2 \"{answers}\" 2>&1; \
         grep -q -m 1 ^listening <&${{COPROC[0]}}; exec 3<&${{COPROC[0]}}; {ask} >&2; kill $COPROC_PID; cat <&3"
    );
    let seen = guest.run(&format!("ip netns exec client bash -c '{script}' 2>/dev/null")).await?;
    Ok(seen.contains(&format!("Reply {vip} ")) || seen.contains(&format!("tgt is {vip},")))
}

/// Gives the addresses of node 2 to `eth0`, or to a new bond of `eth0` and `eth1` with this `fail_over_mac`.
async fn connect(guest: &Guest, fail_over_mac: Option<&str>) -> Result<()> {
    guest.run("ip link delete bond0; ip address flush eth0\nip link set eth0 down").await?;
    let mut link = "eth0";
    if let Some(policy) = fail_over_mac {
        link = "bond0";
        let bond = format!(
            "modprobe bonding max_bonds=0
             ip link add bond0 type bond mode active-backup miimon 100 fail_over_mac {policy}
             ip link set eth0 master bond0
             ip link set eth1 master bond0"
        );
        guest.run(&bond).await?;
    }
    add_addresses(guest, link).await
}

async fn add_addresses(guest: &Guest, link: &str) -> Result<()> {
    let addresses = format!(
        "ip link set {link} up
         ip address add 192.168.0.2/24 dev {link}
         ip address add fd00::2/64 dev {link} nodad
         ip route add default via 192.168.0.254
         ip route add default via fd00::254
         ip route add 10.244.1.0/24 via 192.168.0.1
         ip route add fd00:244:1::/64 via fd00::1"
    );
    guest.run(&addresses).await.map(drop)
}

/// Starts or restarts kube-proxy, and waits for its rules of both IP families.
async fn start_proxy(guest: &Guest, mode: &str, strict_arp: bool) -> Result<()> {
    let config = json!({
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "clientConnection": {"kubeconfig": "/run/lab/pki/proxy.conf"},
        "hostnameOverride": "n2",
        "clusterCIDR": "10.244.0.0/16,fd00:244::/32",
        "mode": mode,
        "ipvs": {"strictARP": strict_arp},
    });
    guest.run(&format!("echo '{config}' >/run/config.conf")).await?;
    // A guest with arm64 does not have the lab's directory, but a kube-proxy of its own.
    guest.restart("kube-proxy", "env \"PATH=$IRONLB_LAB_BIN:$PATH\" kube-proxy --config /run/config.conf").await?;
    // kube-proxy writes the rules of IPv6 after those of IPv4, and IPVS needs over 20 s for each under emulation. In
    // between, IPVS forwards IPv6 connections without masquerading them, so they hang.
    let has_rules = "until curl -sf http://127.0.0.1:10249/metrics \
                     | grep -c '^kubeproxy_sync_proxy_rules_last_timestamp.* [1-9]' | grep -x 2; \
                     do kill -0 $(</run/kube-proxy.pid) || exit; sleep 3; done";
    guest.run(has_rules).await.map(drop)
}

/// Creates a Service with these addresses. Its Eip names no interface, so each node chooses by the subnet.
async fn serve(ns: &TestNamespace<'_>, name: &str, [v4, v6]: [IpAddr; 2]) -> Result<()> {
    row::eip(ns, name, json!({"address": format!("{v4}, {v6}"), "interface": ""})).await?;
    ns.apply(&manifests::service(name, &ns.prefixed(name), "ipFamilyPolicy: RequireDualStack")).await.map(drop)
}

/// Makes the guest the owner of [`VIPS`]. Afterwards node 1 can take them again.
async fn move_to_guest(ns: &TestNamespace<'_>) -> Result<()> {
    ns.kubectl(&["annotate", "node", "n1", &format!("{}=true", annotation::DRAIN)]).await?;
    // After a change of its network, the Speaker of the guest can still list vips that node 1 has taken.
    wait_for(PATIENCE, "only the guest to answer", || async {
        let answers = owner::ask(ns.cluster(), VIP, ArpQuery::default()).await?;
        Ok(NICS.contains(&owner::single_mac(&answers)?.to_string().as_str()).then_some(()))
    })
    .await?;
    wait_until_owned(ns, "n2", VIPS).await?;
    ns.kubectl(&["annotate", "node", "n1", &format!("{}-", annotation::DRAIN)]).await.map(drop)
}

/// After 10 s without a network, the guest gives vips away until its watches work again, and its Speaker is out of
/// date. So this function drains the guest, and waits until its Speaker shows the result.
async fn wait_until_guest_follows_api(ns: &TestNamespace<'_>) -> Result<()> {
    ns.kubectl(&["annotate", "node", "n2", &format!("{}=true", annotation::DRAIN)]).await?;
    wait_for(PATIENCE, "the guest to report that it has left the vips", || async {
        let owned = owned_by(ns, "n2").await?;
        Ok(VIPS.iter().all(|vip| !owned.contains(&vip.to_string())).then_some(()))
    })
    .await?;
    ns.kubectl(&["annotate", "node", "n2", &format!("{}-", annotation::DRAIN)]).await.map(drop)
}

/// The vips that the Speaker of this node lists.
async fn owned_by(ns: &TestNamespace<'_>, node: &str) -> Result<BTreeSet<String>> {
    let status = owner::speakers(ns.cluster()).await?.remove(node);
    let owned = status.and_then(|status| status.layer2?.owned).unwrap_or_default();
    Ok(owned.into_iter().map(|owned| owned.vip).collect())
}

/// Waits until the Speaker of this node lists the vips.
async fn wait_until_owned(ns: &TestNamespace<'_>, node: &str, vips: [IpAddr; 2]) -> Result<()> {
    wait_for(PATIENCE, &format!("{node} to own {vips:?}"), || async {
        let owned = owned_by(ns, node).await?;
        Ok(vips.iter().all(|vip| owned.contains(&vip.to_string())).then_some(()))
    })
    .await
}

/// Waits until the client's neighbor entries for [`VIPS`] have this MAC address.
async fn client_sends_to(ns: &TestNamespace<'_>, mac: &str) -> Result<()> {
    let client = ns.cluster().site.netns(CLIENT);
    for vip in VIPS.map(|vip| vip.to_string()) {
        wait_for(PATIENCE, &format!("the client to know {vip} at {mac}"), || async {
            let entry = client.exec(&["ip", "neighbor", "show", &vip]).await?;
            ensure!(entry.contains(mac), "its entry is {entry:?}");
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// Waits until the client gets ten answers in a row from each of [`VIPS`]. The clients of other tests connect too often
/// for the guest.
async fn clients_are_served(ns: &TestNamespace<'_>) -> Result<()> {
    for vip in VIPS {
        wait_for(PATIENCE, &format!("answers of {vip}"), || async {
            request_ten_pages(ns, vip, Duration::from_secs(30)).await.map(Some)
        })
        .await?;
    }
    Ok(())
}

/// Each request has its own connection and timeout.
async fn request_ten_pages(ns: &TestNamespace<'_>, vip: IpAddr, timeout: Duration) -> Result<()> {
    let pages = format!("http://{}/?[1-10]", SocketAddr::new(vip, 80));
    let seconds = timeout.as_secs().to_string();
    let curl = ["curl", "-sSf", "--fail-early", "--max-time", &seconds, "--header", "Connection: close", &pages];
    ns.cluster().site.netns(CLIENT).exec(&curl).await.map(drop)
}

/// Waits until the Service is announced and no Speaker has a warning. Fails at once if a speaker took a node for a
/// foreign host.
async fn nothing_is_reported(ns: &TestNamespace<'_>) -> Result<()> {
    for (node, status) in owner::speakers(ns.cluster()).await? {
        ensure!(status.conflicts.iter().flatten().next().is_none(), "{node} reports {:?}", status.conflicts);
    }
    ns.condition("web", condition::ANNOUNCED, "True").await?;
    wait_for(PATIENCE, "Speakers without a warning", || async {
        let conditions = owner::speakers(ns.cluster()).await?.into_values().filter_map(|status| status.conditions);
        let warnings: Vec<_> = conditions
            .flatten()
            .filter(|condition| condition.status == "True" && condition.type_ != condition::READY)
            .collect();
        ensure!(warnings.is_empty(), "{warnings:?}");
        Ok(Some(()))
    })
    .await
}
