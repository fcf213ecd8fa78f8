//! What a speaker's decision knows of the endpoints of a Service.

use std::sync::Arc;

use crate::{Endpoints, EndpointsMap, IpFamily, ServiceMap, ShortVec};

/// The reduced endpoints of each Service.
pub type ReducedMap = ServiceMap<ReducedEndpoints>;

/// The part of [`Endpoints`] that a decision reads. Most changes of pods leave it equal, and so cause no decision.
///
/// `Objects::new` in crate `announce` reduces the endpoints. A rule that needs more of them must make it keep more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReducedEndpoints {
    /// The families with a usable endpoint. This is all that is known with the policy `Cluster`, unless a node has a
    /// fault.
    Families(ShortVec<IpFamily>),
    /// At least one endpoint for each family and node that serves, and the usable pods of the speaker's own node.
    /// Addresses, the other pods and the keys of pods on other nodes may be missing.
    Nodes(Arc<Endpoints>),
}

impl ReducedEndpoints {
    /// See [`Endpoints::any_usable`].
    #[must_use]
    pub fn any_usable(&self, family: IpFamily) -> bool {
        match self {
            Self::Families(families) => families.contains(&family),
            Self::Nodes(endpoints) => endpoints.any_usable(family),
        }
    }

    /// `None` if the nodes of the endpoints are unknown. They are always known with the policy `Local`.
    ///
    /// Ask the result only which nodes serve a family, and which usable pods the own node has. A count of the pods on
    /// other nodes, a list of all nodes, or the targets would be incomplete.
    #[must_use]
    pub fn on_nodes(&self) -> Option<&Endpoints> {
        match self {
            Self::Families(_) => None,
            Self::Nodes(endpoints) => Some(endpoints),
        }
    }
}

impl Default for ReducedEndpoints {
    fn default() -> Self {
        Self::Families(ShortVec::new())
    }
}

impl From<Endpoints> for ReducedEndpoints {
    fn from(endpoints: Endpoints) -> Self {
        Self::Nodes(Arc::new(endpoints))
    }
}

impl EndpointsMap {
    /// The complete endpoints, in the type that a decision takes. No endpoint is copied.
    #[must_use]
    pub fn unreduced(&self) -> ReducedMap {
        self.iter().map(|(id, all)| (id.clone(), Arc::new(ReducedEndpoints::Nodes(Arc::clone(all))))).collect()
    }
}
