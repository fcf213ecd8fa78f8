# The router. Every node opens a session with it, so the router needs every node as a neighbor.
apiVersion: network.kubesphere.io/v1alpha2
kind: BgpPeer
metadata:
  name: router
spec:
  conf:
    peerAs: 50001
    neighborAddress: 192.168.0.241
  # The router notices a dead node after 9 s, or with BFD within a second. Remove bfd if the router has none.
  timers:
    config:
      holdTime: "9"
  bfd:
    enabled: true
