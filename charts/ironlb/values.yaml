# You must set image.repository. The other defaults suit most clusters. A cluster can have only one ironlb: the names of its objects
# are fixed, so Helm refuses a second one.

image:
  # Required: ironlb has no public image yet. README.md explains how to build the image and load it on the nodes. The name is then
  # localhost/ironlb/ironlb.
  repository: ""
  # The image tag. Defaults to the chart's appVersion.
  tag: ""
  # For example sha256:0123... If set, nodes run only the image with this digest, regardless of the tag. Change it with each upgrade.
  digest: ""
  # The image pull policy: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
# Secrets in the release's namespace, for a registry that requires authentication: [{name: registry}]
imagePullSecrets: []

# Labels for all objects of the chart, and for its pods. They do not replace the chart's own labels. The CRDs do not get them.
commonLabels: {}
# Annotations for all objects of the chart. Pods and CRDs do not get them.
commonAnnotations: {}

# ironlb serves Services with this spec.loadBalancerClass. The class of a
# Service cannot be changed, so a list also takes over the classes of a former load balancer: `[ironlb.io/ironlb, io.cilium/l2-announcer]`.
loadBalancerClass: ironlb.io/ironlb
# Which Services without a class ironlb serves. `annotated`: those with the annotation lb.kubesphere.io/v1alpha1: ironlb or openelb. `all`: every
# Service of type LoadBalancer. If another load balancer serves Services without a class, ironlb does not allocate new addresses to them.
# Changing this value or the class never removes an address from a Service. Empty means `all`, but Helm asks you to choose in a cluster with
# OpenELB's CRDs, and if ironlb runs with `annotated`.
serviceSelection: ""
# The namespaces in which ironlb looks for OpenELB and other load balancers. It also looks in its own. List only namespaces in which
# no tenant can create objects, and which no tenant can create.
otherLoadBalancerNamespaces: [openelb-system, metallb-system, purelb, purelb-system, cilium, kube-system]

# Eips by name, each with `spec`, and optionally `labels` and `annotations`: `{pool: {spec: {address: 192.0.2.0/28, protocol: layer2}}}`.
# A hook applies them after the CRDs. They are kept if you remove them here, and after `helm uninstall`. See docs/gitops.md.
eips: {}
# The BgpConf, in the same form but without a name: `{spec: {as: 50000}}`.
bgpConf: {}
# BgpPeers by name, in the same form. A password must be in a Secret.
bgpPeers: {}

# The log format: json or text.
logFormat: json
# The log level: error, warn, info, debug or trace; or a filter such as `info,ironlb_layer2=debug`.
logLevel: info

crds:
  # Installs the CRDs before an install or an upgrade. They replace OpenELB's CRDs, but never newer ironlb CRDs. `helm uninstall` does not
  # delete the CRDs or your Eips. Set it to false only if you apply the files in crds/ yourself.
  apply: true

# Adds Eips, BgpConfs and Speakers to the default ClusterRoles view, edit and admin. `kubectl ironlb status` and `kubectl ironlb explain`
# read them. BgpPeers are not included, because they may contain passwords.
aggregateToView: true

# Required on Kubernetes 1.23 to 1.29: installs ironlb without the admission policies that limit its tokens. See docs/security.md for the
# risks. On 1.30 and later, this value has no effect.
allowMissingAdmissionPolicies: false

# With an entry in spec.externalIPs of a Service, a tenant can intercept the traffic for any address (CVE-2020-8554). From Kubernetes 1.30,
# an admission policy always rejects a new entry if an Eip has given the address only to other namespaces. Existing entries are not affected.
externalIPsPolicy:
  # Adds a policy that rejects all new entries. Enable it in a cluster with tenants.
  enabled: false
  # The namespaces that are exempt from both policies, also if `enabled` is false.
  namespaces: []

# NetworkPolicies for the controller and the hooks: they may connect only to the API server's ports, and accept connections only to the
# metrics. No policy applies to the speakers, because they use the node's network. Tested only with kube-router.
networkPolicy:
  # Installs the policies.
  enabled: false
  # The ports of the Service `kubernetes` and of the API server itself. `kubectl get endpointslice kubernetes` shows the latter.
  apiServerPorts: [443, 6443]
  # Who may read the controller's metrics, in the form of `from` in a NetworkPolicy. If empty, all sources are allowed.
  metricsFrom: []

openshift:
  # Adds SecurityContextConstraints for the speakers, and lets OpenShift choose the user of the other pods. Checked against OpenShift's
  # schema, but not run on OpenShift.
  enabled: false

controller:
  # The number of controller replicas. One is the leader, and the others are on standby.
  replicas: 2
  # Adds a PodDisruptionBudget with `maxUnavailable: 1`.
  podDisruptionBudget: false
  # Address and port of /metrics for Prometheus. Leave empty to disable metrics.
  metricsAddress: ":7487"
  # Additional command-line arguments.
  extraArgs: []
  # Additional environment variables for the controller and the hooks, in the form of `env` in a container.
  extraEnv: []
  # The PriorityClass of the pods.
  priorityClassName: system-cluster-critical
  # The resources of the controller and the hooks. No limits by default: an OOM-killed controller cannot allocate addresses.
  resources:
    requests: {cpu: 20m, memory: 32Mi}
  # The labels of the nodes on which the controller and the hooks may run.
  nodeSelector: {kubernetes.io/os: linux}
  # The taints that the controller and the hooks tolerate. kubeadm sets the last one before Kubernetes 1.25.
  tolerations:
    - {key: CriticalAddonsOnly, operator: Exists}
    - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
    - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule}
  # The affinity of the pods. If empty, the replicas run on different nodes if possible.
  affinity: {}
  # Additional pod annotations.
  podAnnotations: {}
  # Additional pod labels.
  podLabels: {}

speaker:
  # The interval between a speaker's hello messages on a LAN, from 50ms to 500ms.
  helloInterval: 100ms
  # The number of missed hellos (3 to 50) after which a node's addresses fail over, provided that its kernel does not respond either.
  helloMultiplier: 3
  # The maximum number of Layer 2 addresses that a node announces per second on each interface. Lower it if a switch rate-limits ARP.
  announceRate: 500
  # How often the owner of a Layer 2 address announces it again, such as 30s, 5m or 1h. This corrects wrong ARP and NDP entries in routers.
  # A node sends at most one such frame per second. 0s disables this.
  announceRefresh: 60s
  # What the node label node.kubernetes.io/exclude-from-external-load-balancers does, with any value. `lastResort`: a node that gets
  # the label hands its addresses over. It takes an address only if no other node can, and keeps a BGP route with a low preference
  # while a router has only one other path. `strict`: it hands its addresses over and never announces. `ignore`: the label has no effect.
  # kubeadm labels every control-plane node.
  excludeLabel: lastResort
  # After a boot, a node waits for the health check of kube-proxy and then for this time (0s to 600s, or 1m to 10m) before it advertises by BGP.
  # The delay applies only to addresses that other nodes advertise. Raise the value if your network plugin needs longer to forward traffic.
  bootDelay: 10s
  # Address and port of /metrics for Prometheus. Leave empty to disable metrics. The speaker uses the host network, so any host that can
  # reach the node can read them, unless you set `monitoring.tls.clientCaSecretName`.
  metricsAddress: ":7487"
  # A directory on the node. A speaker that restarts while the API server is down reads its saved state from there. During an upgrade, the old
  # speaker uses it to hand over to the new one. Use a directory that is empty after a reboot.
  stateDirectory: /run/ironlb
  # The SELinux context of the pods: `user`, `role`, `type` and `level`. If your nodes enforce SELinux, set `{type: spc_t, level: s0}`, so that
  # the speaker can use its `stateDirectory`. This value is ignored with `openshift.enabled`.
  seLinuxOptions: {}
  # The Secrets in the release's namespace that speakers may read, for `passwordSecretRef` of the BgpPeers. One Secret can have a key
  # for each peer. The only other Secret that speakers can read is ironlb-hello-key.
  passwordSecrets: [ironlb-bgp]
  # The speaker gets the capability SYS_NICE and real-time priority, so that its hellos, ARP replies and BFD packets are on time even on a busy
  # node. With `false`, a node that is starved of CPU can briefly stop responding.
  realtime: true
  nftables:
    # The speaker gets the capability NET_ADMIN and loads nftables rules. They preserve open connections when an address moves, avoid
    # the pods of a dead node (pod failover and SYN retry), answer ping and reject closed ports. With `false`, each move resets the open
    # connections, and `spec.gateways` of the Eips has no effect.
    enabled: true
  # Whether open TCP connections survive a planned move of their address. `auto`: yes, unless a check finds that the network drops forwarded
  # packets. `always`: yes, without that check. `never`: no, and nodes send no packets with a foreign source address to each other.
  connectionDraining: auto
  # Whether connections avoid the pods of a dead node until Kubernetes notices the failure. In Layer 2, open connections end after 10 s without a reply.
  # With `false`, kube-proxy alone chooses the pods, and the speaker pings no nodes and deletes no conntrack entries.
  podFailover: true
  # How many speakers an upgrade replaces at once: a number, or a percentage such as `10%`. With BGP and more than one, enable graceful
  # restart first. Without it, an address is unreachable if all nodes that advertise it are upgraded at once.
  maxSurge: 1
  gateways:
    # The bits of packet marks and connection marks that `spec.gateways` of the Eips uses: five or more adjacent bits, as a string.
    markMask: "0xff"
    # The first of 31 routing tables for `spec.gateways`.
    firstTable: 7401
    # The priority of the routing rules for `spec.gateways`.
    rulePriority: 740
  # Additional command-line arguments.
  extraArgs: []
  # Additional environment variables for the speaker, in the form of `env` in a container.
  extraEnv: []
  # The PriorityClass of the pods.
  priorityClassName: system-node-critical
  # The resources of the speaker. No limits by default: if a speaker is OOM-killed, the node stops announcing addresses. On a busy node,
  # a higher CPU request gives the speaker more CPU time.
  resources:
    requests: {cpu: 100m, memory: 32Mi}
  # The nodes that run a speaker. Other nodes announce nothing. To choose nodes for one pool, use `nodeSelector` of the Eip.
  nodeSelector: {kubernetes.io/os: linux}
  # Speakers also run on tainted nodes. To stop announcing on a node, set the annotation ironlb.io/drain: "true" on the Node.
  tolerations:
    - operator: Exists
  # The affinity of the pods.
  affinity: {}
  # Additional pod annotations.
  podAnnotations: {}
  # Additional pod labels.
  podLabels: {}

# Prometheus and Grafana. See docs/monitoring.md for the setup.
monitoring:
  # Metrics with a series for each address: its Service and its owner. Set it to false if thousands of addresses are too
  # many for your Prometheus, or if other pods must not read the names of all Services.
  addressMetrics: true
  # Also exports OpenELB's metric names, such as `session_up`, for its dashboards and alerts.
  openelbMetrics: false
  # Puts prometheus.io/scrape and prometheus.io/port on the pods, for a Prometheus without the operator. HTTPS adds prometheus.io/scheme.
  scrapeAnnotations: false
  tls:
    # A Secret with `tls.crt` and `tls.key` in the release's namespace. If set, the pods serve metrics only over HTTPS.
    secretName: ""
    # A Secret with `ca.crt` in the release's namespace. If set, clients need a certificate from this CA. Every node can read the whole
    # Secret, so it should contain no private key.
    clientCaSecretName: ""
  serviceMonitor:
    # Installs a ServiceMonitor for the Prometheus operator, and a headless Service for each component.
    enabled: false
    # The labels by which your Prometheus selects it. kube-prometheus-stack needs `release` with the name of its own release.
    labels: {}
    # Additional fields for its endpoint, such as `interval`, `relabelings` or `metricRelabelings`. HTTPS requires `tlsConfig`.
    endpoint: {}
  prometheusRule:
    # Installs the alerts as a PrometheusRule for the Prometheus operator.
    enabled: false
    # The labels by which your Prometheus selects it.
    labels: {}
    # Additional labels for each alert, for routing in Alertmanager.
    alertLabels: {}
    # Overrides for individual alerts: `enabled`, `for`, `expr`, `labels`, `annotations`. For example `{IronlbBfdDown: {enabled: false}}`.
    alerts: {}
    # The names of Eips that may be full without an alert.
    ignoredEips: []
    # The directory with troubleshooting.md, for the link in each alert. A released chart links to the docs for its version.
    docsUrl: docs
  dashboard:
    # Installs the dashboard as a ConfigMap for Grafana's sidecar.
    enabled: false
    # The namespace of the ConfigMap. Defaults to the release's namespace.
    namespace: ""
    # The labels by which the sidecar finds it.
    labels: {grafana_dashboard: "1"}
    # Annotations for the ConfigMap, for example to set the Grafana folder.
    annotations: {}
