//! The flags that select the cluster and the Services of ironlb, and the parser of all time flags.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use ironlb_model::well_known::USUAL_NAMESPACES;
use ironlb_model::{ServiceSelection, Settings};
use jiff::SignedDuration;

use crate::client::Source;
use crate::stores::Scope;

/// Which cluster ironlb works in, and which Services are ours. All roles need the same values.
#[derive(Debug, Clone, clap::Args)]
pub struct ClusterArgs {
    /// Path to a kubeconfig file. Defaults to KUBECONFIG, then ~/.kube/config, then the pod's service account.
    #[arg(long, value_name = "PATH")]
    pub kubeconfig: Option<PathBuf>,

    /// The namespace in which ironlb runs. It also contains the leader election Lease.
    #[arg(long, env = "POD_NAMESPACE", default_value = "ironlb-system")]
    pub namespace: String,

    /// The `spec.loadBalancerClass` of the Services that ironlb serves. Separate multiple classes with commas.
    #[arg(long, default_value = "ironlb.io/ironlb", value_name = "CLASS")]
    pub load_balancer_class: String,

    /// Which Services to serve among those that have neither a class nor the opt-in annotation.
    #[arg(long, value_enum, default_value = "all")]
    pub service_selection: Selection,

    /// The namespaces in which ironlb looks for OpenELB and other load balancers, besides its own. Separate them with
    /// commas. Do not list namespaces in which tenants can create objects.
    #[arg(long, value_name = "NAMESPACES", value_delimiter = ',', default_values = USUAL_NAMESPACES)]
    pub other_load_balancer_namespaces: Vec<String>,
}

/// Which Services to serve among those that have neither a class nor the opt-in annotation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Selection {
    /// None of them, as in OpenELB.
    Annotated,
    /// All that are of type LoadBalancer.
    All,
}

impl ClusterArgs {
    #[must_use]
    pub fn source(&self) -> Source {
        Source { kubeconfig: self.kubeconfig.clone(), context: None }
    }

    /// This scope with the namespaces of the command line.
    #[must_use]
    pub fn scope(&self, scope: Scope) -> Scope {
        Scope { other_namespaces: self.other_load_balancer_namespaces.clone(), ..scope }
    }

    /// The part that decisions depend on.
    #[must_use]
    pub fn settings(&self) -> Settings {
        Settings {
            load_balancer_class: self.load_balancer_class.clone(),
            service_selection: match self.service_selection {
                Selection::Annotated => ServiceSelection::Annotated,
                Selection::All => ServiceSelection::All,
            },
        }
    }
}

/// Reads the value of a time flag.
///
/// # Errors
/// The text has no unit, is negative, or has a fraction of a millisecond.
pub fn duration(text: &str) -> Result<Duration, String> {
    match text.parse::<SignedDuration>().and_then(Duration::try_from) {
        Ok(length) if length.subsec_nanos().is_multiple_of(1_000_000) => Ok(length),
        _ => Err("expected a whole number with a unit, such as 100ms, 90s or 10m".to_owned()),
    }
}

/// Reads the value of a time flag that has limits.
///
/// # Errors
/// Those of [`duration`], or the time is outside the range.
pub fn duration_within(text: &str, range: RangeInclusive<Duration>) -> Result<Duration, String> {
    let length = duration(text)?;
    if !range.contains(&length) {
        let (shortest_time, longest_time) = range.into_inner();
        return Err(format!("expected a duration from {shortest_time:?} to {longest_time:?}"));
    }
    Ok(length)
}
