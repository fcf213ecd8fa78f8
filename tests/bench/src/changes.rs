//! Changes that happen all day in a cluster, and what they cost a speaker.

use anyhow::Result;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::service;
use crate::stand_ins::HEALTH_CHECK_PORT;

/// A change of one object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// The only pod of a ClusterIP Service moves to another node.
    InternalPod,
    /// The port of that Service is edited.
    InternalPort,
    /// A pod of an announced Service is replaced by one on the same node.
    ReplacedPod,
    /// That Service has pods on n1 and n2. A third one becomes ready on n3, or goes again.
    RolloutStep,
    /// The only pod of a `Local` Service moves between n1 and n2, and so does its address.
    MovedAddress,
}

impl Change {
    /// The Services of all changes, with addresses from this Eip.
    #[must_use]
    pub fn objects(eip: &str) -> Vec<Value> {
        let [mut internal, replaced, mut moved] =
            ["internal", "replaced", "moved"].map(|name| service(name, eip, &["IPv4"], None));
        internal[0]["spec"] = json!({"ports": [{"port": 80}]});
        moved[0]["spec"]["externalTrafficPolicy"] = json!("Local");
        moved[0]["spec"]["healthCheckNodePort"] = json!(HEALTH_CHECK_PORT);

        let mut all = [internal, replaced, moved];
        for (objects, change) in all.iter_mut().zip([Self::InternalPod, Self::ReplacedPod, Self::MovedAddress]) {
            objects[1]["endpoints"] = change.endpoints(0);
        }
        all.concat()
    }

    /// The address of the pod on n1 after the change with this number.
    #[must_use]
    pub fn pod_address(number: u8) -> [u8; 4] {
        [10, 244, 77, number.saturating_add(1)]
    }

    pub(crate) fn endpoints(self, number: u8) -> Value {
        let pod = |address: [u8; 4], node: u8| json!({"addresses": [std::net::Ipv4Addr::from(address)], "nodeName": format!("n{node}"), "conditions": {"ready": true}});
        let address = Self::pod_address(number);
        let [first, second] = [1, 2].map(|node| pod([10, 244, node, 2], node));
        match self {
            Self::ReplacedPod => json!([pod(address, 1), second, pod([10, 244, 3, 2], 3)]),
            Self::RolloutStep if number.is_multiple_of(2) => json!([first, second, pod(address, 3)]),
            Self::RolloutStep => json!([first, second]),
            _ => json!([pod(address, 1 + number % 2)]),
        }
    }

    /// Makes the change. `number` must be one more than the last time, and begins at 1.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn make(self, client: &Client, number: u8) -> Result<()> {
        let params = PatchParams::default();
        let slice = match self {
            Self::InternalPod => "internal-ipv4",
            Self::ReplacedPod | Self::RolloutStep => "replaced-ipv4",
            Self::MovedAddress => "moved-ipv4",
            Self::InternalPort => {
                let patch = Patch::Merge(json!({"spec": {"ports": [{"port": 8000 + u16::from(number)}]}}));
                Api::<Service>::namespaced(client.clone(), "default").patch("internal", &params, &patch).await?;
                return Ok(());
            }
        };
        let patch = Patch::Merge(json!({"endpoints": self.endpoints(number)}));
        Api::<EndpointSlice>::namespaced(client.clone(), "default").patch(slice, &params, &patch).await?;
        Ok(())
    }
}
