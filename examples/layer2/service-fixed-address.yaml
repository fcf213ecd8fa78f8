# Requests one address of the pool.
apiVersion: v1
kind: Service
metadata:
  name: web-fixed
  annotations:
    ironlb.io/addresses: 192.168.0.100
spec:
  type: LoadBalancer
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
