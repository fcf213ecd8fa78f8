# Gets the next free address of the pool that it names.
apiVersion: v1
kind: Service
metadata:
  name: web
  annotations:
    ironlb.io/eip: layer2-pool
spec:
  type: LoadBalancer
  externalTrafficPolicy: Cluster
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
