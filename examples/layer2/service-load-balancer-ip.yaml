# Requests an address as OpenELB's documentation does. For a new Service, prefer the annotation in service-fixed-address.yaml.
apiVersion: v1
kind: Service
metadata:
  name: web-field
  annotations:
    lb.kubesphere.io/v1alpha1: openelb
    eip.openelb.kubesphere.io/v1alpha2: layer2-pool
spec:
  type: LoadBalancer
  loadBalancerIP: 192.168.0.99
  selector:
    app: web
  ports:
    - name: http
      port: 80
      targetPort: 8080
