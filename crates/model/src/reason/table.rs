//! The table of reasons.

/// How much a reason matters. The worst comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Something does not work.
    Error,
    /// Something could not be checked.
    Unknown,
    /// It may be intended, and it has a cost.
    Warning,
    /// Nothing is wrong.
    Info,
}

macro_rules! reasons {
    ($($chapter:literal {
        $($name:ident: $severity:ident, $summary:literal, $fix:literal $(, $page:literal)?;)*
    })*) => {
        /// Why an object is in its state.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Reason {
            $($(#[doc = $summary] $name,)*)*
        }

        impl Reason {
            /// All reasons, by the title of their chapter in the docs.
            pub const CHAPTERS: &[(&str, &[Self])] = &[$(($chapter, &[$(Self::$name),*])),*];

            /// The name in conditions, Events, metric labels and the output of the commands.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $($(Self::$name => stringify!($name),)*)* }
            }

            /// How much the reason matters.
            #[must_use]
            pub const fn severity(self) -> Severity {
                match self { $($(Self::$name => Severity::$severity,)*)* }
            }

            /// What the reason means, in one sentence.
            #[must_use]
            pub const fn summary(self) -> &'static str {
                match self { $($(Self::$name => $summary,)*)* }
            }

            /// What the user can do. Empty if nothing is wrong.
            #[must_use]
            pub const fn fix(self) -> &'static str {
                match self { $($(Self::$name => $fix,)*)* }
            }

            /// The page in `docs/` with the details, and its anchor. Empty if there is none.
            #[must_use]
            pub const fn page(self) -> &'static str {
                match self { $($(Self::$name => concat!($($page)?),)*)* }
            }
        }
    };
}

// Causes come before their effects, because `doctor` lists its findings in this order. `Reason::causes` has the
// exceptions.
reasons! {
    "The installation" {
        Forbidden: Unknown, "You are missing permissions, so some checks did not run.",
            "Ask for these permissions, or run the command in the controller pod with `kubectl exec`.",
            "command-line.md";
        RequestFailed: Unknown, "Requests to the API server failed, so some checks did not run.",
            "Check that the API server is healthy and not overloaded, and try again. If `kubectl` works but the command \
             fails in a pod, check the network plugin, the node firewalls, and NetworkPolicies. If the error is 401, the \
             API server refuses the token: log in again, or, for an error in one of ironlb's pods, \
             run `kubectl rollout restart deployment,daemonset` in their namespace.",
            "troubleshooting.md#pods-cannot-reach-the-api-server";
        CrdMissing: Error, "Some ironlb CRDs are not installed. Deleting a CRD also deletes its objects.",
            "Run `helm upgrade` with your values, or apply `ironlb.yaml` again. Then recreate your Eips and BGP \
             objects. Services keep their addresses.",
            "install.md#upgrade";
        PodSecurityViolation: Error, "Pod Security rejects new speaker pods, because they need the host network.",
            "Label ironlb's namespace with `pod-security.kubernetes.io/enforce=privileged`. Then run `kubectl \
             rollout restart daemonset/ironlb-speaker` in that namespace, because Kubernetes can take minutes to retry.";
        ControllerNotReady: Error, "Controllers are missing. Without a leader, no Service gets an address and \
             conditions are out of date.",
            "Check the `ironlb-controller` pods and their logs. Verify that their nodes can reach the API server. If \
             all speakers are silent too, check that the API server accepts writes, which it refuses while etcd is \
             full. If the logs show the error 401, run `kubectl rollout restart deployment,daemonset` in ironlb's \
             namespace.",
            "troubleshooting.md#the-pods-do-not-start";
        PodNotReady: Error, "ironlb pods are missing, not ready, or not upgraded yet.",
            "Read the Events of the pod and of its DaemonSet or Deployment with `kubectl describe`, and check the \
             pod's logs.",
            "troubleshooting.md#the-pods-do-not-start";
        OOMKilled: Warning, "ironlb pods ran out of memory.",
            "Raise or remove the memory limit in the chart values `controller.resources` and `speaker.resources`.";
        OpenElbRunning: Error, "Parts of OpenELB are still in the cluster.",
            "Remove the objects listed in the message, in the order of the guide. Until then, ironlb gives no new \
             addresses to Services with OpenELB's annotation.",
            "migration-from-openelb.md";
        OtherLoadBalancer: Error, "Another load balancer also serves the Service, or has written its address.",
            "Follow the message so that only one load balancer serves the Service.", "other-load-balancers.md";
        SourceRangesIncomplete: Warning, "`loadBalancerSourceRanges` has no range for one IP family of the Service, or \
             the ranges are only in an annotation that kube-proxy ignores. The Service gets no new address that would \
             admit every client. The message says what happens to an address that it has.",
            "Add the ranges of your clients to `spec.loadBalancerSourceRanges`, for each IP family of the Service.",
            "services.md#networkpolicy-and-loadbalancersourceranges";
        NodePortsBypassAllowlist: Warning, "The Service has `loadBalancerSourceRanges`, but its node ports admit every \
             client that reaches a node.",
            "Unless a proxy uses the node ports, set `spec.allocateLoadBalancerNodePorts: false` and remove the `nodePort` \
             of each port, also in the manifest.",
            "services.md#node-ports-bypass-the-allowlist";
        OtherLoadBalancerFound: Warning, "Another load balancer serves Services without a class, so ironlb would not \
             assign addresses to them.",
            "Follow the message so that only one load balancer serves each Service.",
            "other-load-balancers.md";
        StatusNotWritten: Error, "ironlb has not written the status of the object.",
            "If the message names an admission policy or a webhook, start the webhook or let it allow the write. \
             Otherwise wait half a minute, and then check the logs of the leading controller.";
        WritesReverted: Error, "Another controller keeps reverting what ironlb writes, so ironlb is backing off.",
            "Configure that controller to ignore the status and ironlb's label and annotation, or stop it if nothing \
             else needs it. Restart ironlb's controller to reset the backoff.",
            "troubleshooting.md#another-controller-reverts-writes";
        Unrecognized: Error, "A newer version of ironlb reports a reason that this version does not recognize.",
            "Follow the instructions in the message, or use the `ironlb` binary of that version.";
    }
    "Fields of objects" {
        Ready: Info, "The object is valid and working.", "";
        InvalidField: Error, "A field has an invalid value, or ironlb cannot read the object.",
            "Correct the field as described in the message.";
        FieldIgnored: Warning, "A field, an annotation or the whole object has no effect, or can never match.",
            "Follow the message. Correct a selector or a list of namespaces instead of removing it, because the object \
             would then select everything.";
        StatusTruncated: Warning, "The status lists only some addresses, because its size is limited. Its counters are \
             exact.",
            "No action is needed if clients can reach the addresses. This is normal in a large cluster.",
            "limits.md";
    }
    "Nodes" {
        NodeNotReady: Error, "The node that could announce the address is not Ready, or has the condition \
             `NetworkUnavailable`.",
            "Start the node. If it is running, check its connection to the API server, and the pod of its network \
             plugin. If the machine no longer exists, delete the Node.";
        SpeakerNotReady: Error, "The node's speaker is not reporting. It is starting, has exited, or cannot reach the \
             API server.",
            "Check the node's `ironlb-speaker` pod and its logs. Verify that the node is running and can reach the API \
             server, for which the speaker needs the node's default route. If no speaker reports, check that the API \
             server accepts writes, which it refuses while etcd is full. If you have removed the speaker from the \
             node, run `kubectl delete speaker NODE`.",
            "troubleshooting.md#speakers";
        ApiServerUnreachable: Error, "A speaker cannot reach the API server, so it serves its addresses from cached \
             objects.",
            "Restore the connection from the node to the API server. Check its default route, which the speaker \
             needs even if the kubelet does not. Then check its firewall and the switch. After a firewall reload, \
             restart kube-proxy, because the speaker connects through its rules.";
        ClockSkew: Warning, "The clock of a node differs from that of the API server. ironlb works, but the times in \
             its conditions and logs are wrong.",
            "Start a time service on the node, such as chrony or systemd-timesyncd.";
        DuplicateNodeAddress: Error, "Several nodes have the same InternalIP, so they cannot reach each other and have \
             the same BGP router ID.",
            "Give each kubelet the address of its own node with `--node-ip`, one node at a time. Virtual machines \
             behind NAT often share the address of their first interface.",
            "troubleshooting.md#nodes-share-one-internalip";
        NodeNotSelected: Error, "The `nodeSelector` of the Eip, or the exclude label with \
             `speaker.excludeLabel: strict`, excludes the node.",
            "Correct `spec.nodeSelector` of the Eip, or the labels of a node.";
        NodeExcluded: Warning, "The node announces no addresses, or only those that no other node can announce. This \
            includes Services with `externalTrafficPolicy: Local`.",
            "If the node should announce, change its labels or the chart values listed in the message.";
        NodeDrained: Warning, "The node is drained, so it hands over each address that another node can announce.",
            "After the maintenance, remove the annotation `ironlb.io/drain` or the taint from the Node.";
        RebootNotSafe: Warning, "A cordoned or drained node still announces addresses or serves open connections.",
            "Before you reboot the node, follow the instructions in the message.",
            "maintain-a-node.md";
        OtherNodePreferred: Info, "This node does not announce the address, because another node does.", "";
        InterfaceNotFound: Error, "The node has no interface on which it can answer for the address.",
            "If the nodes are on the subnet of the addresses, remove `spec.interface` from the Eip, so that each node \
             chooses its interface by subnet. Otherwise, set the field to the interface on the network of these \
             addresses. It applies to all nodes, so check their interfaces with `kubectl get speakers -o yaml`.",
            "eip.md#the-network-interface";
        InterfaceDown: Error, "The interface for the address, or the one with the InternalIP, is down or had no \
             carrier in the last 30 seconds.",
            "Check the cable and the switch port.";
        NodeNotOnSubnet: Error, "Only other nodes are on the subnet of the address.",
            "Start a node on that subnet, or connect this node to it.";
        KubeProxyDown: Error, "kube-proxy is not responding on the node, so its rules for Services may be out of date.",
            "Compare the node's sysctl `net.netfilter.nf_conntrack_count` with `nf_conntrack_max`, because a full \
             conntrack table also fails this health check. If it is full, raise the limit. Otherwise, restart the \
             kube-proxy pod, or on k3s the node's k3s service. To move the addresses away first, run `kubectl annotate \
             node NODE ironlb.io/drain=true`.";
        KubeProxyRulesMissing: Error, "The node has lost kube-proxy's nftables rules, so it passes no new connection to \
             a pod. The usual cause is a firewall reload with `flush ruleset`.",
            "Restart the kube-proxy pod, or on k3s the node's k3s service. Until then, ironlb prefers the nodes that \
             have the rules.",
            "troubleshooting.md#a-firewall-reload";
        StrictArpDisabled: Error, "kube-proxy runs in IPVS mode without strict ARP, so every node answers for every \
             address.",
            "Set `ipvs.strictARP: true` in the configuration of kube-proxy, and restart its pods.",
            "layer2.md#kube-proxy-in-ipvs-mode";
        NodeAddressWithIpvs: Error, "kube-proxy in IPVS mode binds the address of one node on all nodes, so they lose \
             their connection to it.",
            "Request another address for the Service, and then remove this one from the Eip. Or switch kube-proxy to \
             nftables or iptables mode. Drain each node for that, because the switch breaks its open connections.",
            "eip.md#use-an-address-of-a-node";
        AddressOnInterface: Warning, "An interface of the node has an address that a Service has or requests. The \
             node's kernel answers ARP or NDP for it, so clients may reach the wrong node.",
            "Follow the instructions in the message.",
            "eip.md#use-an-address-of-a-node";
        IpForwardingDisabled: Warning, "IP forwarding is off on the node, so it answers ping for its addresses, \
             but passes no connection to a pod.",
            "For IPv6, first set `net.ipv6.conf.INTERFACE.accept_ra` to 2 if it is 1, or the node loses the default \
             route from router advertisements. Set each sysctl in the message to 1; `net.ipv4.ip_forward=1` sets it \
             for all IPv4 interfaces. Then find what turned it off, such as a file in `/etc/sysctl.d`. Until then, \
             ironlb prefers other nodes, unless forwarding is off on only some of the interfaces that get the traffic \
             of clients.";
        DefaultRouteMissing: Warning, "The node announces addresses, but lacks the default route that other nodes \
             have, so it cannot reply to clients behind a router.",
            "Restore the node's default route. If it is there, look in `ip rule` for a rule of a VPN that overrides \
             it. If an IPv6 route comes from router advertisements, set `net.ipv6.conf.INTERFACE.accept_ra=2`, because \
             a node that forwards packets ignores them otherwise. To move the addresses away first, run `kubectl \
             annotate node NODE ironlb.io/drain=true`.";
        AsymmetricRouting: Warning, "The node drops packets from clients in some networks, or sends the replies on \
             another interface.",
            "If you have such clients, follow the instructions in the message. For clients behind a router, also set \
             `spec.gateways` of the Eip.",
            "layer2.md#addresses-on-a-second-network";
        GatewayUnusable: Warning, "The node announces the addresses of an Eip, but might be unable to serve clients \
             through the router in its `spec.gateways`.",
            "Correct the gateway or the node as described in the message.",
            "return-path.md#requirements";
        NftablesRulesMissing: Warning, "The node announces its addresses, but lacks connection draining, pod \
             failover, SYN retry, ping, or the refusal of an IP family without source ranges.",
            "Follow the instructions in the message. This is normal without kube-proxy.",
            "connections.md";
        NftablesRulesStuck: Warning, "The node announces its addresses, but no longer updates its nftables rules. Old \
             rules can send connections to pods that are gone.",
            "Run `ironlb report` for a bug report, and read the node's kernel log. Then delete the speaker's pod.";
        StateDirectoryUnusable: Warning, "The speaker cannot use its directory on the node. It announces its addresses, \
             but may be unable to hand them over in an upgrade, or to restart without the API server.",
            "If permission is denied and the node uses SELinux, set the chart value `speaker.seLinuxOptions`. Otherwise \
             check that the directory in `speaker.stateDirectory` is writable and has free space. If the warning stays, \
             delete the speaker's pod.",
            "distributions.md#selinux";
        PodFailoverActive: Warning, "The node keeps new connections away from the pods of another node, which does not \
             answer or has only just returned. The other pods get their load.",
            "Unless the node in the message is back, check its power, its links, and that its firewall allows pings. This \
             ends by itself within a minute after that node is back, or when Kubernetes marks it NotReady.",
            "connections.md#pods-of-a-dead-node";
        PodFailoverUnavailable: Info, "Pod failover and SYN retry are off, because kube-proxy runs in IPVS mode. To get \
             them, run kube-proxy in nftables or iptables mode. ironlb does not need IPVS.", "";
        PingsUnanswered: Info, "Another node does not answer pings, so pod failover does not cover it. To cover it, allow \
             ICMP echo between the InternalIPs of the nodes.", "";
        MissingHellos: Error, "Hellos (heartbeats) from other speakers are not arriving, so failover is slow.",
            "Allow unicast and broadcast traffic to UDP port 1021 between the nodes, and turn off port isolation \
             between them. Also check that no two nodes have the same MAC address.",
            "high-availability.md";
        SpeakerNotHeard: Warning, "A speaker does not receive hellos from all speakers on its LAN.",
            "Check that the speakers on these nodes run. If they do, and the nodes are on one LAN, check their links, \
             and allow unicast and broadcast traffic to UDP port 1021. Also check that no two nodes have the same MAC \
             address.";
        UnstableHellos: Error, "Speakers keep losing contact with each other, probably because a link drops frames.",
            "Find the node that reports its own link, or that all reports have in common. Check its cable, interface \
             and switch port, and whether a flood fills the link. If it keeps its addresses, annotate it with \
             `ironlb.io/drain=true`. If there is no such node, check the switch, and that no two nodes have the same \
             MAC address. Both of two nodes can report their own link if the gateway limits ARP.";
        MissingHelloKey: Error, "The speaker has no key for its hellos, so Layer 2 failover is slow.",
            "Check the logs of the controller, which creates the Secret `ironlb-hello-key`. Delete this Secret if it \
             is invalid.",
            "security.md#the-hello-key";
    }
    "BGP" {
        Established: Info, "Each node that the BgpPeer selects has an established session.", "";
        BgpNotConfigured: Error, "There is no BgpConf named `default` with an AS number, or its policy is missing or \
             invalid.",
            "Create or correct the BgpConf. `kubectl describe bgpconf default` shows its errors.",
            "bgp.md";
        NoBgpPeer: Error, "No node has a BgpPeer for these routes.",
            "For addresses on the LAN of the nodes, set `spec.protocol: layer2` in the Eip, because the default is \
             `bgp`. That withdraws any routes that the Eip has, unless you also set `spec.bgp.enabled: true`. For BGP, \
             create a BgpPeer, and check its `spec.nodeSelector` and the peers in the Eip's `spec.bgp`.",
            "bgp.md";
        DuplicateNeighbor: Error, "Two BgpPeers have the same neighbor on one node.",
            "Change `spec.nodeSelector` of the BgpPeer that has no session on the node, so that it no longer selects \
             the node. Delete a BgpPeer only if it has no session at all, because routers remove its routes at once.";
        DuplicateRouterId: Error, "Several nodes have the same router ID, so routers may refuse their sessions or use \
             only one of their routes.",
            "Give each node its own InternalIP, and remove `spec.routerId` from the BgpConf. That restarts all \
             sessions, and routers keep the routes meanwhile only with graceful restart.";
        NoDefaultGateway: Error, "The BgpPeer has `spec.conf.neighborDiscovery`, but the node has no such default \
             gateway.",
            "Add a default route on the node, or give the node a BgpPeer with `spec.conf.neighborAddress`.",
            "racks.md#one-bgppeer-for-all-racks";
        NoSourceAddress: Error, "The node has no address for the session on the BgpPeer's `spec.sourceInterface`.",
            "Give the interface an address of the router's family. Change the name only if no node has a session, \
             because the field applies to all nodes of the BgpPeer.",
            "racks.md#one-bgppeer-for-all-racks";
        BgpPasswordMissing: Error, "The speaker cannot read a valid password for the session, so it does not connect.",
            "Correct the name or the key in `spec.passwordSecretRef`, or create that Secret in ironlb's namespace. The \
             chart value `speaker.passwordSecrets` must list the Secret.",
            "bgp.md#passwords";
        BgpSessionDown: Error, "A BGP session is not established.",
            "Fix the error that the session's own finding or `ironlb bgp` shows. If that is unclear, read the \
             router's log.",
            "troubleshooting.md#bgp-has-no-session-or-no-route";
        BgpSessionFlapping: Warning, "A BGP session went down in the last ten minutes, and is up again.",
            "`ironlb bgp` shows how often. If it keeps happening, check the link, the router's logs and load, and the \
             BGP and BFD timers. Also check that no other BGP daemon on the node connects to this router.";
        BfdDown: Error, "A BFD session is down.",
            "Enable BFD for each node on the router. Both sides need the same kind: single-hop on UDP port 3784, or \
             multihop on 4784, where the router may need a lower `spec.bfd.minimumTtl`. No firewall may block that \
             port, and no other program on the node may use it. If the router has no BFD, remove `spec.bfd` from the \
             BgpPeer, which restarts its sessions on all nodes.";
        AddressFamilyNotEnabled: Error, "No session carries routes of this address family.",
            "List both families in `spec.afiSafis` of the BgpPeer and in `spec.families` of the BgpConf, and enable \
             them on the router. That restarts the sessions, and routers keep the routes meanwhile only with graceful \
             restart. The node may also need an InternalIP of this family.";
        RejectedByPolicy: Error, "The policy of the BgpConf rejects the route to every router. With \
             `externalTrafficPolicy: Local`, an aggregate does not replace the host route.",
            "Change the policy, or request another address.",
            "bgp.md#a-policy";
        DiscardRouteMissing: Error, "Packets for unused addresses of an aggregate loop between nodes and routers.",
            "Add the routing rules of the guide on each node. Do not use a blackhole route, because pods with \
             `hostNetwork` could no longer reach the Services.",
            "bgp.md#discard-routes";
        BgpEipInNodeSubnet: Warning, "The Eip uses only BGP and is in the subnet of the nodes. Clients in this subnet \
             send ARP or NDP requests, and no node answers.",
            "Set `spec.protocol: layer2` and `spec.bgp.enabled: true` in one edit, so that the routes stay. Or use a \
             range outside the subnet.",
            "troubleshooting.md#a-bgp-pool-in-the-subnet-of-the-nodes";
        BfdDisabled: Warning, "Without BFD, a router sends connections to a dead node until the hold timer expires.",
            "First set `spec.bfd.enabled: true` in the BgpPeer, and then enable BFD on the router. Or lower \
             `spec.timers.config.holdTime` to 9 seconds, if the router allows that. A new hold time restarts all \
             sessions, and routers keep the routes meanwhile only with graceful restart.";
        GracefulRestartDisabled: Warning, "Without graceful restart, each speaker restart changes the routes, and open \
             connections can break.",
            "Set `spec.gracefulRestart.enabled: true` in the BgpConf or the BgpPeer, and enable graceful restart on \
             the router. Choose a quiet time, because that restarts all sessions once, and routers remove the routes \
             meanwhile.";
        BgpPeerDisabled: Warning, "The BgpPeer is administratively down.",
            "After the maintenance, remove `spec.conf.adminDown`.";
        BgpListenFailed: Warning, "Routers cannot connect to the node. Sessions that the node opens still work.",
            "Unless a BgpPeer has `spec.transport.passiveMode`, set `spec.listenPort: -1` in the BgpConf to disable \
             listening. Otherwise, set a different port there and on the routers.";
        AffinityBehindEcmp: Warning, "`sessionAffinity: ClientIP` applies to each node separately, and routers spread \
             a client's connections across the nodes.",
            "Configure the routers to hash only by addresses, not by ports. Or give the Service an address in Layer 2. \
             Both can break open connections once.",
            "bgp.md#session-affinity";
        PasswordSecretUnusable: Warning, "The speakers can no longer read the password of a BgpPeer, and use the last one \
             that they read. A speaker that restarts loses its session, so a rollout waits.",
            "Make sure that the Secret and the key in `spec.passwordSecretRef` exist and have the router's password, and \
             that the chart value `speaker.passwordSecrets` lists the Secret. Until then, do not delete speaker pods or \
             reboot nodes.",
            "bgp.md#passwords";
        PlaintextPassword: Warning, "Anyone who can read the BgpPeer can read its password.",
            "First store the same password in a Secret that the chart value `speaker.passwordSecrets` lists. Then \
             replace `spec.conf.authPassword` with `spec.passwordSecretRef` in one edit.",
            "bgp.md#passwords";
    }
    "Eips" {
        NoEip: Warning, "The cluster has no Eip, so no Service can get an address.",
            "Create an Eip with free addresses.",
            "eip.md";
        EipOverlap: Error, "Two Eips have the same addresses, and only the older one allocates them.",
            "Remove the addresses from `spec.address` of the Eip that has not allocated them, usually the newer one, \
             and give it others if it needs them. Otherwise, the addresses in use get the protocol and the nodes of \
             the other Eip.";
        EipExhausted: Warning, "The Eip has no free address.",
            "Add addresses to `spec.address`. Another Eip does not clear the warning, and serves the same Services \
             only if it has the same selectors and default annotation.";
        AddressConflict: Error, "A host outside the cluster uses the address.",
            "Find the host by its MAC address and give it another address; the conflict clears within five minutes. Or \
             leave the address to the host: move each Service that has it with the command in its message, which ends \
             its open connections, and exclude the address from the Eip. A Service that waits without an address tries \
             again when you edit the Eip.",
            "eip.md#an-address-that-another-host-uses";
        AddressOutsideSubnet: Warning, "The Layer 2 address is not in the subnet of any node, so clients need a route \
             to it.",
            "If clients cannot reach it, use a range in a subnet of the nodes for `spec.address` of the Eip, and move \
             each Service that then shows `AddressNotInEip`. To keep the range, add a route on the router that sends \
             it directly to this LAN. If the range is on a second network, set `spec.interface`. If your provider \
             routes the address to a node, only allocate it, with `protocol: bgp` and `bgp.enabled: false`.",
            "eip.md#change-the-range";
        TakenOver: Info, "ironlb now manages the addresses that OpenELB allocated. Only Events have this reason.", "";
        ServedAsLayer2: Info, "The Eip has the protocol `vip`, which ironlb serves as Layer 2.", "";
    }
    "The address of a Service" {
        Assigned: Info, "An address is assigned to the Service.", "";
        Released: Info, "The Service no longer has the address. Only Events have this reason. The Event is a warning \
             if another host uses the address, because pods that have read it need a restart.", "";
        Shared: Info, "The Service shares its address with another Service.", "";
        OptInAnnotation: Info, "The condition `ironlb.io/OptedIn` records the annotation `lb.kubesphere.io/v1alpha1`, \
             so that ironlb can detect when it changes.",
            "";
        EipAnnotation: Info, "The condition `ironlb.io/RequestedEip` records the Eips that the Service named when it \
             got its addresses, so that ironlb can detect a change after `kubectl replace`. It is empty if the Service \
             named none.",
            "";
        CopiedFromEip: Info, "The condition `ironlb.io/RouteRestrictions` records whether an address is hidden, not \
             announced yet, restored, not served or in no Eip. It also has the peers and communities of the Eip, so \
             that they still apply if the Eip is deleted. An empty list of peers means that no router gets the address.",
            "",
            "eip.md#move-addresses-to-another-eip";
        NotServed: Error, "The Service seems to be meant for ironlb, but its class or annotation does not select \
             ironlb.",
            "Correct the class or the annotation as described in the message. For a Service without a class, you can \
             also set the chart value `serviceSelection: all`, which gives every such Service an address.",
            "concepts.md#which-services-ironlb-serves";
        ServiceIgnored: Warning, "Neither ironlb nor any other load balancer appears to serve the Service.",
            "If ironlb should serve it, follow the instructions in the message. Otherwise check the load balancer that \
             should serve it.",
            "concepts.md#which-services-ironlb-serves";
        DeletionBlocked: Warning, "The Service is being deleted, and is waiting for a finalizer. ironlb does not set \
            finalizers on Services.",
            "Check the controller that set the finalizer. If that controller is gone, run the command in the message.";
        NoLongerAdmitted: Warning, "The Eip has `enforceSelectors`, and the Service does not match its selectors. The \
             Service keeps its address and stays reachable, but would not get it back after a restore.",
            "To admit the Service, correct the labels of the Service or its namespace, or the selectors of the Eip. \
             Otherwise move it to another address as its message says, which ends its open connections.",
            "eip.md#limit-a-pool-to-namespaces";
        NoLongerSelected: Warning, "The chart values no longer select the Service, or its opt-in annotation is \
             misspelled. It keeps its address, but similar new Services get none.",
            "Correct `serviceSelection`, `loadBalancerClass` or the annotation. Or hand the Service to another load \
             balancer, which releases its address.",
            "other-load-balancers.md#hand-a-service-to-another-load-balancer";
        NoMatchingEip: Error, "No Eip has the address, or matches the namespace, labels, protocol and IP family of the \
             Service.",
            "Follow the instructions in the message. If an Eip lacks the IP family, add a range to its `spec.address`, \
             because a new Eip may not be offered to the Service.",
            "eip.md#which-pool-a-service-gets-its-address-from";
        EipNotFound: Error, "The Eip that the Service names does not exist.",
            "Create the Eip, or correct the annotation.";
        EipUnavailable: Error, "The Eip does not allocate new addresses, because it is disabled, is being deleted, has \
             an invalid field, or has no usable address.",
            "Correct the Eip as described in its conditions, or name another Eip as the message says. A restored \
             Service waits for its old address, unless you remove its annotation `ironlb.io/allocation`.";
        WaitingForEip: Error, "The Service was restored from a backup, and is waiting for an Eip with its old \
             address.",
            "Create the Eip. To give the address up and get another one, remove the annotation `ironlb.io/allocation`.",
            "eip.md#restoring-a-backup";
        NoFreeAddress: Error, "The Eips that the Service can use have no free addresses.",
            "Add addresses to `spec.address` of the Eip, or free an address by deleting its Services. Another Eip \
             helps only if it has the same selectors and default annotation as the full one, and the Service names no \
             Eip.",
            "eip.md#which-pool-a-service-gets-its-address-from";
        QuotaExceeded: Error, "The namespace has reached its quota of addresses in the Eip.",
            "Delete Services until the namespace is below the quota, or raise `spec.quota` of the Eip.";
        RequestedAddressNotInEip: Error, "The requested address is not in any Eip, is not in the Eip that the Service \
             names, or is excluded.",
            "Request another address, or put this one into `spec.address` of the Eip and do not exclude it.";
        InfrastructureAddress: Error, "The cluster or its network uses the address, for example for a node or a \
             gateway.",
            "Request another address. To use a node's address intentionally, list it as a single address in the Eip, \
             and set `spec.allowNodeAddresses`. Never do that with kube-proxy in IPVS mode, because the other nodes \
             lose their connection to that node.",
            "eip.md#addresses-that-no-service-gets";
        AddressReserved: Error, "The requested address is reserved for another Service.",
            "Request another address, or change `spec.reservations` of the Eip.",
            "eip.md#reservations-an-address-outlives-its-service";
        AddressTaken: Error, "Another Service has the requested address, and the two cannot share it.",
            "Follow the instructions in the message. To free the address instead, request another one for the Service \
             that has it, whose clients must then use the new address.",
            "eip.md#sharing-an-address";
        PortConflict: Error, "Two Services have the same address, and use the same port or need different nodes.",
            "Follow the instructions in the message. If you request another address or change a port, the clients of \
             that Service must use the new one.",
            "eip.md#sharing-an-address";
        ExternalIpConflict: Error, "One Service lists the address of another in `spec.externalIPs`, and may receive \
             its traffic.",
            "Remove the entry. To share the address on other ports instead, give both Services the same annotation \
             `ironlb.io/sharing-key`, and allow sharing in `spec.sharing` of the Eip. An administrator can find both \
             Services with `ironlb explain`.",
            "eip.md#addresses-in-externalips";
        AddressNotInEip: Warning, "The Service keeps an address that is no longer in `spec.address` of an Eip, or is \
             excluded.",
            "If clients need the old address, add it to an Eip again, and do not exclude it. Otherwise, move the \
             Service with the command in its message, which ends its open connections.",
            "eip.md#change-the-range";
        FurtherAddressNotServed: Error, "The Service has several addresses of one IP family, and ironlb does \
             not serve all of its addresses, because one is in no Eip or there are more than eight.",
            "Add the address to an Eip, or release the addresses that clients do not need.",
            "services.md#several-addresses-of-one-ip-family";
        ReservationHeld: Warning, "A Service keeps an address that is now reserved for another Service.",
            "Request another address to release it, which ends the Service's open connections.";
        SharingNotAllowed: Warning, "Two Services keep sharing an address, although a new Service could not join them.",
            "Request another address for one Service, which ends its open connections. Or give both Services the same \
             sharing key, and allow sharing in `spec.sharing` of the Eip.",
            "eip.md#sharing-an-address";
        RequestIgnored: Warning, "The Service keeps its address, although one of its fields requests something else.",
            "Correct or remove the field as described in the message.", "eip.md";
        ConflictingRequests: Warning, "OpenELB 0.5 assigned the address in `spec.loadBalancerIP`, and the annotation \
             requests another one.",
            "To keep the address, remove the annotation. If you remove `spec.loadBalancerIP` instead, the Service \
             moves.",
            "migration-from-openelb.md#4-verify-the-migration";
    }
    "The announcement of an address" {
        Layer2: Info, "A node answers ARP or NDP requests for the address.", "";
        Bgp: Info, "Nodes advertise the address to routers.", "";
        Layer2AndBgp: Info, "The address is announced in Layer 2 and by BGP.", "", "eip.md#layer-2-and-bgp-together";
        OnNode: Info, "A node has the address itself, so ironlb does not announce it.",
            "",
            "eip.md#use-an-address-of-a-node";
        External: Info, "The Eip only allocates the address. Other software or a static route makes it reachable.",
            "",
            "eip.md#allocate-without-announcing";
        AddressHidden: Info, "The Service has its address, but does not match `spec.announcedServiceSelectors` of the \
             Eip, so no node announces the address.",
            "",
            "eip.md#announce-only-services-with-a-label";
        PodsOnFailedNodes: Error, "All pods of the Service are on nodes that seem to be down, so a failover of its \
             address cannot help. `kubectl get pods` may still show them as running.",
            "Check these nodes. Kubernetes replaces a pod five minutes after its node became NotReady, and never by \
             itself for a StatefulSet. If the application allows it, run two pods on different nodes.",
            "high-availability.md";
        NotYetAnnounced: Error, "No node has reported yet that it announces the address.",
            "Wait a few seconds. If the problem persists, run `ironlb explain service NAMESPACE/NAME`, and check in \
             the speakers' logs that the API server accepts their reports.";
        NotAnnounced: Error, "No node announces the address, and the speakers do not report why.",
            "Run `ironlb explain service NAMESPACE/NAME`.";
        PortWithoutEndpoints: Warning, "The Service has ready pods, but no EndpointSlice lists one of its ports, so \
             kube-proxy refuses the clients of that port.",
            "If the `targetPort` is a name, give the pods a container port with this name and the same protocol. If you \
             write the EndpointSlices yourself, use the name and the protocol of the Service's port.";
        NoEndpoints: Error, "None of the Service's pods can accept connections.",
            "Check that the selector matches pods, that they are ready, and that they have an address of this IP \
             family. If the nodes serve the address without pods, annotate all its Services with \
             `ironlb.io/announce: Always`.";
        NoLocalEndpoint: Error, "`externalTrafficPolicy` is `Local`, and no node that could announce the address has a \
             ready pod.",
            "Run a pod on such a node, or set the policy to `Cluster`, which hides the addresses of clients. `ironlb \
             explain` lists the nodes. If Services share the address, use pod affinity to run their pods on the same \
             nodes.",
            "concepts.md#traffic-policy";
        NoArpReply: Error, "A node answers for the address, but other nodes get no ARP or NDP reply.",
            "Check the network between the nodes. On Wi-Fi, set the interface to promiscuous mode. On a hypervisor or \
             in a cloud, turn off anti-spoofing for these addresses. On a switch, exempt them from Dynamic ARP \
             Inspection, or turn off ARP and ND suppression. If only one node has the problem, drain that node.",
            "troubleshooting.md#the-address-gets-no-answer";
        MultipleResponders: Error, "Several hosts answer for the address, so clients may reach the wrong one.",
            "If several nodes own the address, let them reach each other: check their links, and turn off port \
             isolation between them. If they share no LAN and your provider routes the address to a node, only \
             allocate it, with `protocol: bgp` and `bgp.enabled: false` in the Eip. Otherwise, find the other host by \
             its MAC address, and give it another address, or \
             request another one for the Service with the annotation `ironlb.io/addresses`. If the host is a node, look \
             for `AddressOnInterface` or `StrictArpDisabled` in the output of `ironlb doctor`.";
        WrongResponder: Error, "The only answer for the address has a MAC address that is not the owner's.",
            "If the message names a node, a switch with ARP or ND suppression probably has an old entry. Clear that \
             entry, or turn off suppression for the nodes' network. Otherwise, find the other host by its MAC address, \
             and give it another address. Suppression can hide the owner's answer in that case too.",
            "layer2.md#switches-that-answer-or-filter-arp";
        NoFailover: Warning, "The Eip selects several nodes, but only one of them has a working interface for its addresses. \
             If that node fails, no other node takes over.",
            "Follow the message, or connect another node to that network. If that node is enough for all ranges \
             of the Eip, and has the pods of its `Local` Services, select only that node in `spec.nodeSelector`.",
            "eip.md#the-network-interface";
        RebalanceSuggested: Warning, "An address is not on its preferred node, or its node has the label \
             `node.kubernetes.io/exclude-from-external-load-balancers`, or one node answers for far more addresses \
             than the others.",
            "Run `kubectl ironlb rebalance` to preview the moves, and add `--yes` to apply them.",
            "layer2.md#spread-the-addresses-again";
    }
    "The connection test of doctor" {
        AddressUnreachable: Error, "A connection to the address failed.",
            "Start with the findings above. Then check the causes in the message, which lists the most likely one \
             first. In Layer 2, a switch with ARP or ND suppression may also keep clients on the previous owner. A \
             node also drops new connections while its conntrack table is full, so compare `nf_conntrack_count` with \
             `nf_conntrack_max`.",
            "troubleshooting.md#no-client-reaches-the-address";
        ServiceUnreachable: Error, "Packets seem to reach a node, but no pod accepts the connection.",
            "Check that the pods listen on the `targetPort`, and that no NetworkPolicy or firewall blocks the port.",
            "troubleshooting.md#no-client-reaches-the-address";
        ConnectionNotVerified: Unknown, "A connection got no response or could not be tried, but this machine may not be \
             meant to reach the address.",
            "If this machine is a client, check the causes in the message. Otherwise run `ironlb doctor` on a client, \
             or use `--no-connect`.";
        NodePortsDiffer: Warning, "Some connections to the Service's node port fail, and others work. Clients may be \
             delayed or lose UDP packets now, or fail after a failover.",
            "Check the causes in the message. No action is needed if a firewall closes the node ports of these nodes on \
             purpose.",
            "troubleshooting.md#compare-the-nodes";
        BgpClientInNodeSubnet: Warning, "A client in the nodes' subnet reaches BGP addresses through the router, \
             although it could reach the nodes directly.",
            "First turn off ICMP redirects on the router, then add the router to the Eip's `spec.gateways`. Or move \
             the clients to another subnet.",
            "routers.md#clients-in-the-subnet-of-the-nodes";
    }
}
