//! Installs a load balancer with its default settings, and with one pool.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context, Result};
use ironlb_e2e::cluster::TestCluster;
use ironlb_e2e::fabric::{CLUSTER_AS, ROUTERS_AS};
use ironlb_e2e::release;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Pool {
    pub(crate) first: Ipv4Addr,
    pub(crate) last: Ipv4Addr,
    pub(crate) protocol: Protocol,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Protocol {
    Layer2,
    /// Each node has a session with the site's router.
    Bgp,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Product<'a> {
    Ironlb,
    /// The directory has the user's manifest and image archives.
    MetalLb {
        directory: &'a Path,
    },
}

impl Product<'_> {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ironlb => "ironlb",
            Self::MetalLb { .. } => "MetalLB",
        }
    }

    /// Returns when all pods are ready, and the pool exists.
    pub(crate) async fn install(self, cluster: &TestCluster, pool: Pool) -> Result<()> {
        match self {
            Self::Ironlb => install_ironlb(cluster, pool).await,
            Self::MetalLb { directory } => install_metallb(cluster, directory, pool).await,
        }
    }
}

async fn install_ironlb(cluster: &TestCluster, pool: Pool) -> Result<()> {
    release::install(cluster).await?;
    let object = |kind: &str, name: &str, spec: String| {
        format!(
            "---\napiVersion: network.kubesphere.io/v1alpha2\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
        )
    };
    let range = format!("{}-{}", pool.first, pool.last);
    let manifests = match pool.protocol {
        Protocol::Layer2 => object("Eip", "pool", format!("address: {range}, protocol: layer2")),
        Protocol::Bgp => {
            let router = cluster.site.router(1).ipv4();
            object("Eip", "pool", format!("address: {range}"))
                + &object("BgpConf", "default", format!("as: {CLUSTER_AS}"))
                + &object("BgpPeer", "router", format!("conf: {{peerAs: {ROUTERS_AS}, neighborAddress: {router}}}"))
        }
    };
    cluster.site.apply(&manifests).await.map(drop)
}

async fn install_metallb(cluster: &TestCluster, directory: &Path, pool: Pool) -> Result<()> {
    let site = &cluster.site;
    for archive in ["controller.tar", "speaker.tar"] {
        site.import_image(&directory.join(archive)).await?;
    }
    site.kubectl(&["apply", "--filename", &directory.join("metallb-native.yaml").to_string_lossy()]).await?;
    // The lab's API server cannot reach a Service. The webhook only validates MetalLB's own objects.
    site.kubectl(&["delete", "validatingwebhookconfiguration", "metallb-webhook-configuration"]).await?;
    for workload in ["deployment/controller", "daemonset/speaker"] {
        site.kubectl(&["--namespace=metallb-system", "rollout", "status", workload, "--timeout=3m"]).await.context(
            "MetalLB did not start. The lab cannot pull, so the archives must have the image names of the manifest",
        )?;
    }

    let object = |version: &str, kind: &str, spec: &str| {
        let metadata = "{name: pool, namespace: metallb-system}";
        format!("---\napiVersion: metallb.io/{version}\nkind: {kind}\nmetadata: {metadata}\nspec: {{{spec}}}\n")
    };
    let addresses = object("v1beta1", "IPAddressPool", &format!("addresses: [{}-{}]", pool.first, pool.last));
    let announcement = match pool.protocol {
        Protocol::Layer2 => object("v1beta1", "L2Advertisement", ""),
        Protocol::Bgp => {
            let peer = format!("myASN: {CLUSTER_AS}, peerASN: {ROUTERS_AS}, peerAddress: {}", site.router(1).ipv4());
            object("v1beta1", "BGPAdvertisement", "") + &object("v1beta2", "BGPPeer", &peer)
        }
    };
    site.apply(&(addresses + &announcement)).await.map(drop)
}
