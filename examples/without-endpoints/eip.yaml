apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: proxy-pool
spec:
  address: 192.168.0.56
  protocol: layer2
  autoAssign: false
