//! Names on Kubernetes objects: annotations, labels, taints, finalizers and condition types.
//!
//! OpenELB uses some texts twice, as an annotation and as a label. The modules keep them apart.

/// The class of Services that ironlb serves without an annotation. `--load-balancer-class` changes it.
pub const LOAD_BALANCER_CLASS: &str = "ironlb.io/ironlb";

/// ironlb uses only the BgpConf with this name.
pub const BGP_CONF_NAME: &str = "default";

/// Ends the `lastEnd` of a session in a Speaker if the node itself ended the session, as after an edit. That is no flap.
pub const PLANNED_END: &str = " (planned)";

/// The namespaces in the manifests and guides of OpenELB, MetalLB, PureLB, Cilium and kube-vip. The chart has the same
/// list.
pub const USUAL_NAMESPACES: [&str; 6] =
    ["openelb-system", "metallb-system", "purelb", "purelb-system", "cilium", "kube-system"];

/// Annotations.
pub mod annotation {
    /// On a Service: the requested address, or one of each family with a comma between them.
    pub const ADDRESSES: &str = "ironlb.io/addresses";
    /// On a Service: the requested Eip, or several with commas between them.
    pub const EIP: &str = "ironlb.io/eip";
    /// On a Service: any text. Services with the same text share an address.
    pub const SHARING_KEY: &str = "ironlb.io/sharing-key";
    /// On a Service: the addresses that it requests from Calico, as a JSON list. ironlb only warns about it.
    pub const CALICO_ADDRESSES: &str = "projectcalico.org/loadBalancerIPs";
    /// On a Service: the source ranges for cloud load balancers. ironlb only warns about it.
    pub const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

    /// On a Service: selects its load balancer. See [`OptIn`](crate::OptIn).
    pub const OPT_IN: &str = "lb.kubesphere.io/v1alpha1";
    /// The value of [`OPT_IN`] that selects only ironlb.
    pub const OPT_IN_IRONLB: &str = "ironlb";
    /// The value of [`OPT_IN`] that selects OpenELB and ironlb.
    pub const OPT_IN_VALUE: &str = "openelb";
    /// OpenELB's name for [`ADDRESSES`].
    pub const WANTED_ADDRESS: &str = "eip.openelb.kubesphere.io/v1alpha1";
    /// OpenELB's name for [`EIP`]. [`super::label::EIP`] has the same text.
    pub const WANTED_EIP: &str = "eip.openelb.kubesphere.io/v1alpha2";
    /// On a Service: the protocol (`bgp`, `layer2`, `vip`) that its Eip must have, as in OpenELB 0.5 and before.
    pub const PROTOCOL: &str = "protocol.openelb.kubesphere.io/v1alpha1";
    /// On an Eip: `true` makes it the default Eip, for Services that name none.
    pub const DEFAULT_EIP: &str = "eip.openelb.kubesphere.io/is-default-eip";

    /// On a Service: `Always` announces its addresses also while it has no usable endpoint.
    pub const ANNOUNCE: &str = "ironlb.io/announce";
    /// On a Service: the [`Record`](crate::Record) of its addresses, in JSON. ironlb writes it.
    pub const ALLOCATION: &str = "ironlb.io/allocation";
    /// On a Node: drains the node. Its speaker hands over its vips and takes no new ones.
    pub const DRAIN: &str = "ironlb.io/drain";
    /// On a Node: it takes these vips from their owners, with commas. `ironlb rebalance` sets and removes the
    /// annotation.
    pub const TAKES: &str = "ironlb.io/takes";
    /// On a Node: the address or the subnet of the interface on which the node answers in Layer 2, as in OpenELB 0.5
    /// and before.
    pub const LAYER2_INTERFACE: &str = "layer2.openelb.kubesphere.io/v1alpha1";
    /// On a k3s Node: the arguments of k3s, as a list in JSON. k3s writes it.
    pub const K3S_ARGUMENTS: &str = "k3s.io/node-args";
    /// On a CRD: the number of its version. A higher number replaces a lower one.
    pub const CRD_VERSION: &str = "ironlb.io/crd-version";
}

/// Labels.
pub mod label {
    /// On a Service: the Eip of its address. ironlb writes it. [`super::annotation::WANTED_EIP`] has the same text.
    pub const EIP: &str = "eip.openelb.kubesphere.io/v1alpha2";
    /// On a Node: its rack, for `asPerRack` of the BgpConf.
    pub const RACK: &str = "openelb.kubesphere.io/rack";
    /// On a BgpConf or BgpPeer, with any value: the object belongs to the CNI plugin, and ironlb ignores it.
    pub const CNI: &str = "openelb.kubesphere.io/cni";
    /// On a Node, from Kubernetes: load balancers do not use the node. `--exclude-label` says how strictly ironlb
    /// follows.
    pub const EXCLUDE_FROM_LOAD_BALANCERS: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
    /// On an EndpointSlice, from Kubernetes: its Service.
    pub const SERVICE_NAME: &str = "kubernetes.io/service-name";
    /// On a Service and its EndpointSlices, from Kubernetes: another proxy than kube-proxy handles the Service.
    pub const SERVICE_PROXY_NAME: &str = "service.kubernetes.io/service-proxy-name";
}

/// Taints of nodes, from Kubernetes.
pub mod taint {
    /// A person declared the node out of service. Its speaker drains.
    pub const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
    /// The node's network does not work. Other nodes are preferred.
    pub const NETWORK_UNAVAILABLE: &str = "node.kubernetes.io/network-unavailable";
    /// The cluster autoscaler will delete the node. Its speaker drains.
    pub const TO_BE_DELETED: &str = "ToBeDeletedByClusterAutoscaler";
}

/// The finalizer that cloud providers, such as k3s ServiceLB, set on a Service. It stays after they are removed.
pub const CLOUD_PROVIDER_FINALIZER: &str = "service.kubernetes.io/load-balancer-cleanup";

/// OpenELB's finalizers. ironlb removes them and sets none.
pub mod finalizer {
    /// On an Eip.
    pub const EIP: &str = "finalizer.ipam.kubesphere.io/v1alpha1";
    /// On a BgpConf or BgpPeer.
    pub const BGP: &str = "finalizer.lb.kubesphere.io/v1alpha1";
    /// On a Service in NodeProxy mode.
    pub const NODE_PROXY: &str = "node-proxy.openelb.kubesphere.io/finalizer";
    /// On Services. OpenELB sets [`BGP`] on each Service with an address.
    pub const OF_SERVICES: [&str; 2] = [BGP, NODE_PROXY];
}

/// Names in `managedFields`.
pub mod manager {
    /// The controller.
    pub const CONTROLLER: &str = "ironlb-controller";
}

/// Condition types. A condition that exists only during a problem has the name of its [`Reason`](crate::Reason) as its
/// type.
pub mod condition {
    /// Of a Service: it has an address.
    pub const ADDRESS_ASSIGNED: &str = "ironlb.io/AddressAssigned";
    /// Of a Service: its addresses are announced.
    pub const ANNOUNCED: &str = "ironlb.io/Announced";
    /// Of a Service with [the opt-in annotation](super::annotation::OPT_IN): whether its value selected ironlb at the
    /// last write.
    pub const OPTED_IN: &str = "ironlb.io/OptedIn";
    /// On a Service whose record lists an ignored or overridden request. Unlike the record, it outlasts
    /// `kubectl replace`.
    pub const REQUEST_IGNORED: &str = "ironlb.io/RequestIgnored";
    /// On a Service with an address: the Eips that it named when it got the address. Unlike the record, it outlasts
    /// `kubectl replace`.
    pub const REQUESTED_EIP: &str = "ironlb.io/RequestedEip";
    /// On a Service whose Eip restricts its routes, or with an address in no Eip. It outlasts the Eip.
    pub const ROUTE_RESTRICTIONS: &str = "ironlb.io/RouteRestrictions";
    /// Of an Eip, BgpConf, BgpPeer or Speaker: it works. Only users read this condition, because it changes with other
    /// objects.
    pub const READY: &str = "Ready";
    /// Of an Eip, BgpConf or BgpPeer: ironlb uses the object, perhaps without some invalid fields.
    pub const ACCEPTED: &str = "Accepted";
    /// Of a BgpPeer: every selected node has its session.
    pub const ESTABLISHED: &str = "Established";
}

/// Names of OpenELB's objects. ironlb does not take over while one of them exists. OpenELB's chart adds the release
/// name to the workloads, but not to the webhook configurations.
pub mod openelb {
    /// The Deployment of the controller.
    pub const CONTROLLER: &str = "openelb-controller";
    /// The DaemonSet of the speakers.
    pub const SPEAKER: &str = "openelb-speaker";
    /// Selects the pods of the speakers, in the chart and in the manifest.
    pub const SPEAKER_LABELS: &str = "app=openelb,component=speaker";
    /// The Deployment of version 0.5 and before.
    pub const MANAGER: &str = "openelb-manager";
    /// The DaemonSet that the manager of version 0.5 creates for keepalived. It remains after the manager is deleted.
    pub const KEEPALIVE_VIP: &str = "openelb-keepalive-vip";
    /// The webhook configurations.
    pub const ADMISSION: &str = "openelb-admission";
}
