# The router. Every node opens a session with it, so the router needs every node as a neighbor.
apiVersion: network.kubesphere.io/v1alpha2
kind: BgpPeer
metadata:
  name: router
spec:
  conf:
    peerAs: 50001
    neighborAddress: 192.168.0.241
