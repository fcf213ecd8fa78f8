apiVersion: v1
kind: Service
metadata:
  name: web-both
  annotations:
    ironlb.io/eip: layer2-and-bgp-pool
spec:
  type: LoadBalancer
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
