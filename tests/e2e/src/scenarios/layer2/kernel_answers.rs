//! kube-proxy runs in IPVS mode without `strictARP`: the kernel of each node answers for vips. And the kernel of a node
//! drops packets of clients.

use anyhow::Result;
use ironlb_api::names::condition;
use ironlb_lab::netns::NIC;

use crate::namespace::TestNamespace;
use crate::owner;
use crate::runner::Scenario;

/// The lab's kernel may have no IPVS. So this test creates the interface that kube-proxy would create.
/// `make test-kernel` uses real IPVS.
pub const SCENARIO: Scenario = Scenario {
    name: "kernel-answers",
    shows: "if the kernel of a node answers for a vip itself, or its rp_filter drops clients, the Speaker of this node says so, until that ends",
    first_address: 232,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(1).await?;
    let node = owner::of(cluster, vip).await?;
    let host = node.netns();
    host.exec(&["ip", "link", "add", "kube-ipvs0", "type", "bridge"]).await?;
    host.exec(&["ip", "link", "set", "kube-ipvs0", "arp", "off"]).await?;
    host.exec(&["ip", "address", "add", &format!("{vip}/32"), "dev", "kube-ipvs0"]).await?;
    let reported = async {
        owner::wait_for_condition(cluster, "StrictArpDisabled", &[node.name()]).await?;
        // `strictARP` changes only this setting. No object and no interface changes with it.
        for (value, nodes) in [(1, [].as_slice()), (0, &[node.name()])] {
            host.exec(&["sysctl", "-w", &format!("net.ipv4.conf.all.arp_ignore={value}")]).await?;
            owner::wait_for_condition(cluster, "StrictArpDisabled", nodes).await?;
        }
        anyhow::Ok(())
    };
    let reported = reported.await;
    host.exec(&["ip", "link", "delete", "kube-ipvs0"]).await?;
    reported?;
    owner::wait_for_condition(cluster, "StrictArpDisabled", &[]).await?;

    // The route to other networks uses a second interface.
    let filter = |mode: u8| format!("echo {mode} >/proc/sys/net/ipv4/conf/{NIC}/rp_filter");
    let second = "ip link add second up type veth peer name second-peer && ip link set second-peer up";
    host.exec(&["sh", "-c", &format!("{second} && ip route add 198.51.100.0/24 dev second && {}", filter(1))]).await?;
    let reported = async {
        owner::wait_for_condition(cluster, "AsymmetricRouting", &[node.name()]).await?;
        ns.condition("web", condition::ANNOUNCED, "True").await?;
        owner::stays_with(cluster, vip, node).await?;
        // One of several next hops is enough for the filter.
        host.exec(&[
            "ip",
            "route",
            "replace",
            "198.51.100.0/24",
            "nexthop",
            "dev",
            "second",
            "weight",
            "200",
            "nexthop",
            "dev",
            NIC,
        ])
        .await?;
        owner::wait_for_condition(cluster, "AsymmetricRouting", &[]).await
    };
    let reported = reported.await;
    host.exec(&["sh", "-c", &format!("{} && ip link delete second", filter(0))]).await?;
    reported
}
