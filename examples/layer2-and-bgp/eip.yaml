# One node answers ARP requests for each address, and every node advertises the address to the routers.
# BGP needs a BgpConf and a BgpPeer, such as bgpconf.yaml and bgppeer.yaml in ../bgp.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: layer2-and-bgp-pool
spec:
  address: 192.168.0.81-192.168.0.90
  protocol: layer2
  bgp: {enabled: true}
