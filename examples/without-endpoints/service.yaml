# This Service has no pods, because a proxy on each node takes its traffic, as with Cilium's Gateway.
apiVersion: v1
kind: Service
metadata:
  name: node-proxy
  annotations:
    ironlb.io/eip: proxy-pool
    ironlb.io/announce: Always
spec:
  type: LoadBalancer
  ports:
    - name: http
      port: 80
