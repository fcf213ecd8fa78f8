# The team shop can use both pools.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels:
    pod-security.kubernetes.io/enforce: baseline
    public-addresses: allowed
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: services
  namespace: shop
spec:
  hard:
    services: 20
    count/endpointslices.discovery.k8s.io: 100
    services.loadbalancers: 5
    # A node port would bypass the allowlist of a Service.
    services.nodeports: 0
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: team
  namespace: shop
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: edit
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: shop
---
# The team data can use only the private pool.
apiVersion: v1
kind: Namespace
metadata:
  name: data
  labels:
    pod-security.kubernetes.io/enforce: baseline
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: services
  namespace: data
spec:
  hard:
    services: 20
    count/endpointslices.discovery.k8s.io: 100
    services.loadbalancers: 3
    services.nodeports: 0
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: team
  namespace: data
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: edit
subjects:
  - apiGroup: rbac.authorization.k8s.io
    kind: Group
    name: data
