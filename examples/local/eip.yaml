# This directory has its own pool, so that you can apply it alone. Any other pool works, too.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: local-pool
spec:
  address: 192.168.0.71-192.168.0.80
  protocol: layer2
