//! Pod failover: new connections avoid the pods of a dead node, until kube-proxy does (`docs/design/pod-failover.md`).

mod candidates;
mod chosen_pods;
mod dead_nodes;
mod observed_pods;
mod ping_targets;
mod pings;
mod ports;
mod probes;
mod suspect;
mod trust;

pub use self::chosen_pods::ChosenPods;
pub use self::dead_nodes::DeadNodes;
pub(crate) use self::dead_nodes::StartedProbes;
pub use self::observed_pods::ObservedPods;
pub use self::ports::PodRules;
pub(crate) use self::probes::DueProbes;
