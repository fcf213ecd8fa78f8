# As in OpenELB's guide for Layer 2.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: openelb-pool
spec:
  address: 192.168.0.106-192.168.0.110
  interface: eth0
  protocol: layer2
---
# OpenELB's keepalived mode. ironlb serves it as Layer 2, and a condition of the Eip reports this.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: vip-pool
spec:
  address: 192.168.0.101-192.168.0.105
  interface: eth0
  protocol: vip
