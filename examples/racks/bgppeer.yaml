# Each node peers with the router of its rack, whatever its address and AS number.
apiVersion: network.kubesphere.io/v1alpha2
kind: BgpPeer
metadata:
  name: rack-router
spec:
  conf:
    neighborDiscovery: DefaultGateway
    dynamicAs: External
  # The router notices a dead node after 9 s, or with BFD within a second. Remove bfd if the router has none.
  timers:
    config:
      holdTime: "9"
  bfd:
    enabled: true
  # Optional: each node connects from its address on this interface.
  sourceInterface: eth0
