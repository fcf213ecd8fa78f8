# Gets 203.0.113.8, which is reserved for this namespace and name.
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: shop
  annotations:
    ironlb.io/eip: public
spec:
  type: LoadBalancer
  allocateLoadBalancerNodePorts: false
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
---
# Gets a private address, and admits only one client.
apiVersion: v1
kind: Service
metadata:
  name: admin
  namespace: shop
spec:
  type: LoadBalancer
  loadBalancerSourceRanges:
    - 192.168.0.201/32
  # The allowlist does not apply to node ports.
  allocateLoadBalancerNodePorts: false
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
