# Every value differs from its default, so that `make check` renders each branch of the templates.
enabled: true
image:
  repository: registry.example/mirror/ironlb
  tag: 9.9.9
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  pullPolicy: Always
imagePullSecrets: [{name: mirror}]
commonLabels: {common-label: "1", app.kubernetes.io/name: not-ironlb}
commonAnnotations: {common-annotation: "1"}
loadBalancerClass: [example.org/mine, metallb]
serviceSelection: annotated
otherLoadBalancerNamespaces: [load-balancers]
allowMissingAdmissionPolicies: true
externalIPsPolicy: {enabled: true, namespaces: [ingress]}
networkPolicy:
  enabled: true
  apiServerPorts: [16443]
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
openshift: {enabled: true}
eips:
  pool: {labels: {tier: infra}, annotations: {example.org/a: b}, spec: {address: 192.0.2.0/28}}
bgpConf: {spec: {as: 4200000000}}
bgpPeers:
  router: {spec: {conf: {peerAs: 50001, neighborAddress: 192.0.2.254}, passwordSecretRef: {name: ironlb-bgp}}}
logFormat: text
controller:
  replicas: 1
  podDisruptionBudget: true
  extraArgs: [--conflict-quarantine=60s]
  extraEnv: [{name: KUBERNETES_SERVICE_HOST, value: 192.0.2.1}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions: [{key: rack, operator: In, values: [a]}]
  podAnnotations: {example.org/a: b}
  podLabels: {tier: infra}
speaker:
  realtime: false
  nftables: {enabled: false}
  connectionDraining: never
  podFailover: false
  maxSurge: 10%
  gateways: {markMask: "0x1f00", firstTable: 1000000, rulePriority: 50}
  excludeLabel: strict
  bootDelay: 2m
  announceRate: 100000
  announceRefresh: 5m
  extraArgs: [--node-name=n1]
  extraEnv: [{name: KUBERNETES_SERVICE_HOST, value: 192.0.2.1}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions: [{key: rack, operator: In, values: [a]}]
  podAnnotations: {example.org/a: b}
  podLabels: {tier: infra}
monitoring:
  addressMetrics: false
  openelbMetrics: true
  scrapeAnnotations: true
  tls: {secretName: metrics-tls, clientCaSecretName: metrics-client-ca}
  serviceMonitor: {enabled: true, labels: {release: monitoring}, endpoint: {interval: 10s, tlsConfig: {serverName: ironlb-metrics}}}
  prometheusRule:
    enabled: true
    labels: {release: monitoring}
    alertLabels: {team: network}
    alerts: {IronlbBfdDown: {enabled: false}, IronlbNoLeader: {for: 7m, labels: {severity: page}}}
    ignoredEips: [dmz.a, lab]
    docsUrl: https://wiki.example/ironlb/
  dashboard: {enabled: true, namespace: default, annotations: {grafana_folder: Network}}
