# Two Services with one address. Their ports differ, and they have the same sharing key and externalTrafficPolicy.
apiVersion: v1
kind: Service
metadata:
  name: web-shared
  annotations:
    ironlb.io/eip: shared-pool
    ironlb.io/sharing-key: web
spec:
  type: LoadBalancer
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
---
apiVersion: v1
kind: Service
metadata:
  name: web-shared-other-port
  annotations:
    ironlb.io/eip: shared-pool
    ironlb.io/sharing-key: web
spec:
  type: LoadBalancer
  selector:
    app: web
  ports:
    - name: http-other
      port: 8080
      targetPort: 8080
