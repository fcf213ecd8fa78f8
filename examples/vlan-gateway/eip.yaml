# A pool on a VLAN in which each node has an address. Replies to clients in other networks return through the router of this VLAN.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: vlan-pool
spec:
  address: 10.77.4.100-10.77.4.110
  protocol: layer2
  gateways: [10.77.4.1]
  autoAssign: false
