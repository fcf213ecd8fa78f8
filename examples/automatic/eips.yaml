# The default pool, for Services that name none. Several pools can be the default, such as one for each IP family.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: default-pool
  annotations:
    eip.openelb.kubesphere.io/is-default-eip: "true"
spec:
  address: 192.168.0.111-192.168.0.120
  protocol: layer2
---
# A pool for certain namespaces, by name or label. It comes before the default pool. If several pools fit, the one with the
# smaller priority comes first.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: team-pool
spec:
  address: 192.168.0.121-192.168.0.130
  protocol: layer2
  priority: 10
  namespaces:
    - team-a
  namespaceSelector:
    team: a
