# Each Service gets an address from this pool, unless it requests another one.
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: private
  annotations:
    # This rules out your other pools without selectors.
    eip.openelb.kubesphere.io/is-default-eip: "true"
spec:
  address: 192.168.0.41-192.168.0.50
  protocol: layer2
  quota:
    addressesPerNamespace: 2
---
apiVersion: network.kubesphere.io/v1alpha2
kind: Eip
metadata:
  name: public
spec:
  address: 203.0.113.8-203.0.113.15
  protocol: bgp
  # A Service gets a public address only if it requests one.
  autoAssign: false
  # Only namespaces with this label can request one.
  namespaceSelector:
    public-addresses: allowed
  enforceSelectors: true
  quota:
    addressesPerNamespace: 1
  # No other Service gets this address, and it does not count toward the quota.
  reservations:
    - address: 203.0.113.8
      namespace: shop
      name: web
