# Gets 192.168.0.67, which is reserved for this namespace and name.
apiVersion: v1
kind: Service
metadata:
  name: web-reserved
  annotations:
    ironlb.io/eip: kept-pool
spec:
  type: LoadBalancer
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
