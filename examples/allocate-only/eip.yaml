# ironlb gives these addresses to Services, and announces nothing. Calico's BGP or a static route brings the traffic to the nodes.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: external-pool
spec:
  address: 172.23.0.0/24
  protocol: bgp
  bgp: {enabled: false}
  autoAssign: false
