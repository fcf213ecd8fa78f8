# Each node peers with the router of its rack, whatever its address and AS number.
apiVersion: network.kubesphere.io/v1alpha2
kind: BgpPeer
metadata:
  name: rack-router
spec:
  conf:
    neighborDiscovery: DefaultGateway
    dynamicAs: External
  # Optional: each node connects from its address on this interface.
  sourceInterface: eth0
