# This Service names no pool. ironlb takes the pool of its namespace, or the default pool.
apiVersion: v1
kind: Service
metadata:
  name: web-automatic
spec:
  type: LoadBalancer
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
