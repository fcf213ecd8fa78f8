# Only a node with a ready pod of this Service announces the address, and only the pods of this node answer. So connections
# do not pass through a second node, and the pods see the clients' addresses.
apiVersion: v1
kind: Service
metadata:
  name: web-local
  annotations:
    ironlb.io/eip: local-pool
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
