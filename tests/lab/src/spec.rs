//! The description of a site, and the addresses of its hosts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Result, bail};

use crate::router::Software;

/// The parts of a site.
///
/// ```
/// use ironlb_lab::{ProxyMode, SiteSpec};
/// let spec = SiteSpec::new(3).clients(2).proxy_mode(ProxyMode::Iptables);
/// assert_eq!(spec.nodes, 3);
/// ```
#[derive(Debug, Clone)]
pub struct SiteSpec {
    /// Nodes `n1`, `n2`, ...; 1 to 90.
    pub nodes: u8,
    /// Client hosts `c1`, `c2`, ... on the same LAN; 0 to 40.
    pub clients: u8,
    /// Routers `r1`, `r2`, ... on the same LAN; at most 9.
    pub routers: Vec<RouterSpec>,
    /// True if the routers are the leaves of an EVPN fabric. [`SiteSpec::evpn`] sets it.
    pub is_evpn: bool,
    /// How kube-proxy programs the kernel.
    pub proxy_mode: ProxyMode,
    pub families: Families,
    /// OCI archives that each node imports before its kubelet starts. One of them must contain `SANDBOX_IMAGE`.
    pub images: Vec<PathBuf>,
}

/// A router that a [`SiteSpec`] requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouterSpec {
    pub software: Software,
    /// True if the router has a client host behind it.
    pub client: bool,
}

/// The image of the container that holds a pod's namespaces.
pub(crate) const SANDBOX_IMAGE: &str = "localhost/lab/pause:1";

/// How kube-proxy programs the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ProxyMode {
    /// `--proxy-mode=nftables`.
    Nftables,
    /// `--proxy-mode=iptables`.
    Iptables,
}

/// The IP families of nodes, pods and Services. The other hosts always have both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Families {
    Ipv4First,
    Ipv6First,
    Ipv6Only,
}

impl Families {
    /// The values for the families of the cluster, in their order.
    pub(crate) fn select<T>(self, v4: T, v6: T) -> Vec<T> {
        match self {
            Self::Ipv4First => vec![v4, v6],
            Self::Ipv6First => vec![v6, v4],
            Self::Ipv6Only => vec![v6],
        }
    }

    pub(crate) fn first(self, v4: Ipv4Addr, v6: Ipv6Addr) -> IpAddr {
        if self == Self::Ipv4First { v4.into() } else { v6.into() }
    }

    pub(crate) fn pod_networks(self) -> String {
        self.select("10.244.0.0/16", "fd00:244::/32").join(",")
    }

    pub(crate) fn service_networks(self) -> String {
        self.select("10.96.0.0/16", "fd00:96::/112").join(",")
    }

    /// The API server's Service has the first address of the first Service network.
    pub(crate) fn api_service(self) -> SocketAddr {
        (self.first(Ipv4Addr::new(10, 96, 0, 1), Ipv6Addr::new(0xfd00, 0x96, 0, 0, 0, 0, 0, 1)), 443).into()
    }
}

impl SiteSpec {
    /// A site with one client and kube-proxy in nftables mode. Nodes import every `*.tar` in the directory
    /// `IRONLB_IMAGES`.
    pub fn new(nodes: u8) -> Self {
        Self {
            nodes,
            clients: 1,
            routers: Vec::new(),
            is_evpn: false,
            proxy_mode: ProxyMode::Nftables,
            families: Families::Ipv4First,
            images: images_from_environment(),
        }
    }

    #[must_use]
    pub fn clients(mut self, clients: u8) -> Self {
        self.clients = clients;
        self
    }

    /// Adds a router. [`Router::start`](crate::Router::start) starts its daemon.
    #[must_use]
    pub fn router(mut self, software: Software) -> Self {
        self.routers.push(RouterSpec { software, client: false });
        self
    }

    /// Adds a router with a client host behind it: `r1c` behind `r1`. The client reaches the LAN only through the
    /// router.
    #[must_use]
    pub fn router_with_client(mut self, software: Software) -> Self {
        self.routers.push(RouterSpec { software, client: true });
        self
    }

    /// Makes the LAN an EVPN fabric, whose leaves replace the routers. Each node has its own leaf. The last leaf has the
    /// other hosts, and a client behind it. The only faults of such a LAN are [`Site::cable`](crate::Site::cable) and
    /// [`Site::isolate`](crate::Site::isolate), and a node cannot lose its power.
    #[must_use]
    pub fn evpn(self) -> Self {
        let routers = vec![RouterSpec { software: Software::Frr, client: false }; self.nodes.into()];
        Self { routers, is_evpn: true, ..self }.router_with_client(Software::Frr)
    }

    #[must_use]
    pub fn proxy_mode(mut self, mode: ProxyMode) -> Self {
        self.proxy_mode = mode;
        self
    }

    #[must_use]
    pub fn families(mut self, families: Families) -> Self {
        self.families = families;
        self
    }

    /// All hosts on the LAN except the control plane's.
    pub(crate) fn hosts(&self) -> Vec<Address> {
        let nodes = (1..=self.nodes).map(|number| Address { families: self.families, ..Address::node(number) });
        let routers = (1..).zip(&self.routers).map(|(number, router)| Address::router(number, router.client));
        nodes.chain((1..=self.clients).map(Address::client)).chain(routers).collect()
    }

    pub(crate) fn check(&self) -> Result<()> {
        if !(1..=90).contains(&self.nodes) || self.clients > 40 {
            bail!("a site has 1 to 90 nodes and at most 40 clients, not {} and {}", self.nodes, self.clients);
        }
        if self.routers.len() > 9 {
            bail!("a site has at most 9 routers, not {}", self.routers.len());
        }
        if self.images.is_empty() {
            bail!("no images: the directory IRONLB_IMAGES has no archive");
        }
        Ok(())
    }
}

fn images_from_environment() -> Vec<PathBuf> {
    let Some(directory) = std::env::var_os("IRONLB_IMAGES") else { return Vec::new() };
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut archives: Vec<PathBuf> = entries.filter(|path| path.extension().is_some_and(|end| end == "tar")).collect();
    archives.sort();
    archives
}

/// A host of the LAN and its addresses.
///
/// The LAN is 192.168.0.0/24 and fd00::/64. Nodes begin at .1, clients at .201, routers at .241. The control plane,
/// which is also the gateway, has .254. The Eips in `examples/` contain .61 to .130, those of the tests .131 to .200.
/// IPv6 addresses have the same decimal digits: node 12 is fd00::12.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) name: String,
    pub(crate) v4: Ipv4Addr,
    pub(crate) v6: Ipv6Addr,
    pub(crate) families: Families,
    pub(crate) mac: String,
    /// The number of a node. It is a part of its pod networks. None for other hosts.
    pub(crate) node: Option<u8>,
    /// True for a router.
    pub(crate) router: bool,
    pub(crate) router_client: Option<RouterClient>,
}

/// The client behind a router, on its own link. Router N has .1 in 172.20.N.0/24 and fd20:N::/64.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RouterClient {
    pub(crate) host: String,
    number: u8,
}

impl RouterClient {
    pub(crate) fn networks(&self) -> (String, String) {
        (format!("172.20.{}.0/24", self.number), format!("fd20:{}::/64", self.number))
    }

    pub(crate) fn addresses(&self, last: u8) -> (String, String) {
        (format!("172.20.{}.{last}", self.number), format!("fd20:{}::{last}", self.number))
    }
}

impl Address {
    pub(crate) fn node(number: u8) -> Self {
        Self { node: Some(number), ..Self::host(format!("n{number}"), number) }
    }

    pub(crate) fn client(number: u8) -> Self {
        Self::host(format!("c{number}"), number + 200)
    }

    pub(crate) fn router(number: u8, client: bool) -> Self {
        let name = format!("r{number}");
        let router_client = client.then(|| RouterClient { host: format!("{name}c"), number });
        Self { router: true, router_client, ..Self::host(name, number + 240) }
    }

    pub(crate) fn control_plane() -> Self {
        Self::host(crate::netns::CONTROL_PLANE.to_owned(), 254)
    }

    fn host(name: String, last: u8) -> Self {
        let digits = u16::from_str_radix(&last.to_string(), 16).unwrap_or_default();
        Self {
            name,
            v4: Ipv4Addr::new(192, 168, 0, last),
            v6: Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, digits),
            families: Families::Ipv4First,
            // A locally administered address. Its last byte equals that of the IPv4 address, so captures are readable.
            mac: format!("02:00:00:00:00:{last:02x}"),
            node: None,
            router: false,
            router_client: None,
        }
    }

    /// The host's address of the same family as `other`.
    pub(crate) fn of_family(&self, other: &IpAddr) -> IpAddr {
        if other.is_ipv4() { self.v4.into() } else { self.v6.into() }
    }

    /// The networks behind this host: those of a node's pods or of a router's client.
    pub(crate) fn networks(&self) -> Option<(String, String)> {
        self.pods().or_else(|| self.router_client.as_ref().map(RouterClient::networks))
    }

    /// The networks of the pods on this node.
    pub(crate) fn pods(&self) -> Option<(String, String)> {
        self.node.map(|number| (format!("10.244.{number}.0/24"), format!("fd00:244:{number}::/64")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_contain_the_number_of_the_host() {
        let node = Address::node(12);
        assert_eq!(node.v4.to_string(), "192.168.0.12");
        assert_eq!(node.v6.to_string(), "fd00::12");
        assert_eq!(node.pods(), Some(("10.244.12.0/24".into(), "fd00:244:12::/64".into())));
        assert_eq!(Address::client(1).v4.to_string(), "192.168.0.201");
        let router = Address::router(2, true);
        assert_eq!(router.v4.to_string(), "192.168.0.242");
        assert_eq!(router.v6.to_string(), "fd00::242");
        assert_eq!(router.networks(), Some(("172.20.2.0/24".into(), "fd20:2::/64".into())));
        assert_eq!(Address::control_plane().v6.to_string(), "fd00::254");
        assert_eq!(Address::control_plane().mac, "02:00:00:00:00:fe");
    }

    #[test]
    fn a_site_with_too_many_hosts_is_refused() {
        let spec = |nodes| SiteSpec { images: vec!["pause.tar".into()], ..SiteSpec::new(nodes) };
        assert!(spec(0).check().is_err());
        assert!(spec(91).check().is_err());
        assert!(spec(3).clients(41).check().is_err());
        assert!(spec(90).clients(40).check().is_ok());
        let many = (0..10).fold(spec(3), |spec, _| spec.router(Software::Bird));
        assert!(many.check().is_err());
        assert!(SiteSpec { images: Vec::new(), ..SiteSpec::new(3) }.check().is_err());
    }
}
