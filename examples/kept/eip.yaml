# A pool with addresses for certain Services, and a quota for each namespace.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: kept-pool
spec:
  address: 192.168.0.64-192.168.0.70
  protocol: layer2
  reservations:
    # Only this Service gets the address, each time that it is created.
    - address: 192.168.0.67
      namespace: default
      name: web-reserved
    # Only Services with this label get these two addresses, in any namespace.
    - address: 192.168.0.68-192.168.0.69
      serviceSelector:
        matchLabels:
          tier: edge
  quota:
    addressesPerNamespace: 3
