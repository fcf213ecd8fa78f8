# The BGP settings of the nodes. ironlb uses only the BgpConf named default. The nodes listen on port 17900, because a CNI
# plugin with BGP, such as Calico, uses port 179. Without routerId, each node uses its own IPv4 address as router ID.
apiVersion: network.kubesphere.io/v1alpha2
kind: BgpConf
metadata:
  name: default
spec:
  as: 50000
  listenPort: 17900
  # The router keeps the routes while a speaker restarts.
  gracefulRestart:
    enabled: true
