# Nodes with the label uplink=fast own these addresses. If none of them is healthy, nodes in zone-a come next, and then all others.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: preferred-pool
spec:
  address: 192.168.0.51-192.168.0.55
  protocol: layer2
  autoAssign: false
  layer2:
    preferredNodeSelectors:
      - matchLabels: {uplink: fast}
      - matchLabels: {topology.kubernetes.io/zone: zone-a}
