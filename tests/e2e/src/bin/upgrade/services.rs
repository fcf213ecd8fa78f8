//! The router, the Eips and the Services. Each Service has an address of each family.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_e2e::cluster::ASKER;
use ironlb_e2e::fabric::{self, CLUSTER_AS, Protection, ROUTERS_AS};
use ironlb_e2e::namespace::{self, TestNamespace};
use ironlb_e2e::scenarios::connections::pod_on_every_node;
use ironlb_e2e::{owner, release};
use ironlb_lab::netns::NIC;
use ironlb_lab::{PATIENCE, RouterConfig, wait_for};
use ironlb_model::well_known::annotation;
use serde_json::json;

/// The Eips announce no Service with this label.
const HIDDEN: &str = "hidden";

/// The names are those of the Eips.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Layer2,
    Bgp,
    Both,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Cluster,
    Local,
    /// Shares its addresses, and has this port.
    Shared(u16),
    Hidden,
    /// Requests addresses that another host uses.
    Withheld,
    /// Comes from a backup, with addresses that another host uses.
    Restored,
}

const SERVICES: [(&str, Protocol, Kind); 10] = [
    ("layer2", Protocol::Layer2, Kind::Cluster),
    ("layer2-local", Protocol::Layer2, Kind::Local),
    ("layer2-hidden", Protocol::Layer2, Kind::Hidden),
    ("shared-a", Protocol::Layer2, Kind::Shared(80)),
    ("shared-b", Protocol::Layer2, Kind::Shared(81)),
    ("bgp", Protocol::Bgp, Kind::Cluster),
    ("bgp-local", Protocol::Bgp, Kind::Local),
    ("bgp-hidden", Protocol::Bgp, Kind::Hidden),
    ("withheld", Protocol::Both, Kind::Withheld),
    ("restored", Protocol::Both, Kind::Restored),
];

#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) name: &'static str,
    pub(crate) protocol: Protocol,
    kind: Kind,
    pub(crate) vips: [IpAddr; 2],
}

impl Protocol {
    fn eip(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

impl Kind {
    /// The port for TCP and for UDP.
    fn port(self) -> u16 {
        if let Self::Shared(port) = self { port } else { 80 }
    }

    /// The reason of the condition `Announced`, if no node may announce the Service.
    fn refusal(self) -> Option<&'static str> {
        match self {
            Self::Cluster | Self::Local | Self::Shared(_) => None,
            Self::Hidden => Some("AddressHidden"),
            Self::Withheld | Self::Restored => Some("AddressConflict"),
        }
    }
}

impl Service {
    pub(crate) fn port(&self) -> u16 {
        self.kind.port()
    }

    pub(crate) fn is_announced(&self) -> bool {
        self.kind.refusal().is_none()
    }
}

/// Creates all objects, and waits for the addresses.
pub(crate) async fn create(ns: &TestNamespace<'_>) -> Result<Vec<Service>> {
    start_sessions(ns).await?;
    pod_on_every_node(ns).await?;
    change_other_host(ns, "add").await?;

    let used = used_addresses(ns).as_flattened().join(", ");
    for (protocol, mut spec) in [
        (Protocol::Layer2, json!({"address": format!("{}, fd00::91-fd00::99", ns.range(9)), "protocol": "layer2"})),
        (
            Protocol::Bgp,
            json!({"address": "172.22.0.1-172.22.0.9, fd22::1-fd22::9", "bgp": {"communities": ["64512:1"]}}),
        ),
        (Protocol::Both, json!({"address": used, "protocol": "layer2", "bgp": {"enabled": true}})),
    ] {
        spec["announcedServiceSelectors"] =
            json!([{"matchExpressions": [{"key": HIDDEN, "operator": "DoesNotExist"}]}]);
        ns.apply(&fabric::object(ns, "Eip", &protocol.eip(), spec)).await?;
        ns.wait_for_pool_size(&protocol.eip()).await?;
    }
    release::wait_until_ready(ns.cluster()).await?;

    let mut services = Vec::new();
    for (name, protocol, kind) in SERVICES {
        ns.apply(&manifest(ns, name, protocol, kind)).await?;
        let vips = wait_for(PATIENCE, &format!("two addresses of {name}"), || async {
            let [one, other] = &ns.addresses(name).await?[..] else { return Ok(None) };
            Ok(Some([one.parse()?, other.parse()?]))
        })
        .await?;
        services.push(Service { name, protocol, kind, vips });
    }

    let shared: Vec<_> =
        services.iter().filter(|one| matches!(one.kind, Kind::Shared(_))).map(|one| one.vips).collect();
    ensure!(shared[0] == shared[1], "the Services do not share their addresses: {shared:?}");
    Ok(services)
}

/// Gives each node a session of each family with the router, with graceful restart.
async fn start_sessions(ns: &TestNamespace<'_>) -> Result<()> {
    let (site, bfd_ms) = (&ns.cluster().site, ns.cluster().bfd_ms);
    let router = site.router(1);
    let addresses = site.nodes().iter().flat_map(|node| [IpAddr::from(node.ipv4()), node.ipv6().into()]);
    let neighbors = addresses.map(|address| fabric::neighbor(address, Protection::GRACEFUL, bfd_ms));
    router.start(neighbors.fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;

    ns.apply(&fabric::object(ns, "BgpConf", "default", json!({"as": CLUSTER_AS}))).await?;
    for (name, address) in [("ipv4", IpAddr::from(router.ipv4())), ("ipv6", router.ipv6().into())] {
        ns.apply(&fabric::object(ns, "BgpPeer", name, fabric::peer(address, Protection::GRACEFUL, bfd_ms))).await?;
    }
    Ok(())
}

fn manifest(ns: &TestNamespace<'_>, name: &str, protocol: Protocol, kind: Kind) -> String {
    let port = |protocol: &str| json!({"name": protocol.to_lowercase(), "protocol": protocol, "port": kind.port(), "targetPort": 8080});
    let mut metadata = json!({"name": name, "annotations": {annotation::EIP: protocol.eip()}});
    let mut spec = json!({
        "type": "LoadBalancer", "ipFamilyPolicy": "RequireDualStack", "selector": {"app": "web"},
        "ports": [port("TCP"), port("UDP")],
    });
    let [requested, restored] = used_addresses(ns);
    match kind {
        Kind::Cluster => (),
        Kind::Local => spec["externalTrafficPolicy"] = json!("Local"),
        Kind::Shared(_) => metadata["annotations"][annotation::SHARING_KEY] = json!("shared"),
        Kind::Hidden => metadata["labels"] = json!({HIDDEN: "true"}),
        Kind::Withheld => metadata["annotations"][annotation::ADDRESSES] = json!(requested.join(",")),
        Kind::Restored => {
            let addresses = restored.map(|ip| json!({"ip": ip, "requestedEip": protocol.eip()}));
            metadata["annotations"][annotation::ALLOCATION] = json!({"addresses": addresses}).to_string().into();
        }
    }
    json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}).to_string()
}

/// The addresses of [`Kind::Withheld`], and those of [`Kind::Restored`].
fn used_addresses(ns: &TestNamespace<'_>) -> [[String; 2]; 2] {
    [[ns.vip(10).to_string(), "fd00::101".to_owned()], [ns.vip(11).to_string(), "fd00::102".to_owned()]]
}

/// Runs `ip address ACTION` for the withheld addresses, on a host outside the cluster.
async fn change_other_host(ns: &TestNamespace<'_>, action: &str) -> Result<()> {
    for address in used_addresses(ns).as_flattened() {
        ns.cluster().site.netns(ASKER).exec(&["ip", "address", action, address, "dev", NIC]).await?;
    }
    Ok(())
}

/// Waits until the conditions and the router's routes are as expected. Returns the owner of each IPv4 address that is
/// announced in Layer 2.
pub(crate) async fn wait_until_settled(
    ns: &TestNamespace<'_>,
    services: &[Service],
) -> Result<BTreeMap<IpAddr, String>> {
    let cluster = ns.cluster();
    let mut owners = BTreeMap::new();
    for service in services {
        let has_routes = service.is_announced() && service.protocol != Protocol::Layer2;
        let wanted_hops = if has_routes { cluster.site.nodes().len() } else { 0 };
        wait_for(PATIENCE, &format!("the condition and the routes of {}", service.name), || async {
            let shown = namespace::condition_of(&ns.get_service(service.name).await?, condition::ANNOUNCED);
            let shown = shown.context("it has no condition")?;
            ensure!((shown.status != "True").then_some(&*shown.reason) == service.kind.refusal(), "it shows {shown:?}");
            for vip in service.vips {
                let hops = fabric::next_hops(cluster.site.router(1), vip).await?;
                ensure!(hops.len() == wanted_hops, "{vip} has the next hops {hops:?}");
            }
            Ok(Some(()))
        })
        .await?;

        if let [IpAddr::V4(vip), _] = service.vips
            && service.is_announced()
            && service.protocol != Protocol::Bgp
        {
            owners.insert(vip.into(), owner::of(cluster, vip).await?.name().to_owned());
        }
    }
    Ok(owners)
}

/// Ends each reason to hide or to withhold an address.
pub(crate) async fn announce_all(ns: &TestNamespace<'_>, services: &[Service]) -> Result<()> {
    for service in services.iter().filter(|service| service.kind == Kind::Hidden) {
        ns.kubectl(&["label", "service", service.name, &format!("{HIDDEN}-")]).await?;
    }
    change_other_host(ns, "delete").await
}
