//! `ironlb crds`: the custom resource definitions.

use anyhow::Context;
use ironlb_k8s::write::crds::apply_crds;
use ironlb_k8s::write::objects::apply_objects;
use kube::api::DynamicObject;

use crate::cluster::Kubeconfig;

/// Manage the custom resource definitions (CRDs).
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Install or upgrade the CRDs, replacing OpenELB's. Newer CRDs in the cluster are kept.
    Apply,
    /// Apply Eips and BGP objects. The chart's hook runs this command.
    #[command(hide = true)]
    ApplyObjects {
        /// The objects, each as JSON.
        #[arg(value_name = "OBJECT", value_parser = |text: &str| serde_json::from_str::<DynamicObject>(text))]
        objects: Vec<DynamicObject>,
    },
}

pub(crate) async fn run(command: Command, cluster: &Kubeconfig) -> anyhow::Result<()> {
    let clients = cluster.clients().await?;
    match command {
        Command::Apply => {
            let server = &clients.server;
            apply_crds(&clients.ordinary, |line| println!("{line}"))
                .await
                .with_context(|| format!("cannot apply the custom resource definitions at {server}"))?;
        }
        Command::ApplyObjects { objects } => {
            apply_objects(&clients.ordinary, &objects, |name| println!("{name}: applied"))
                .await
                .context("cannot apply the objects defined in the chart values")?;
        }
    }
    Ok(())
}
