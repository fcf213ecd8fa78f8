# Generated from crates/api. Change the types there, and run `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    ironlb.io/crd-version: "1"
  name: eips.network.kubesphere.io
spec:
  group: network.kubesphere.io
  names:
    categories:
    - networking
    kind: Eip
    listKind: EipList
    plural: eips
    singular: eip
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.address
      name: cidr
      type: string
    - jsonPath: .status.usage
      name: usage
      type: integer
    - jsonPath: .status.poolSize
      name: total
      type: integer
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: ready
      type: string
    - jsonPath: .spec.protocol
      name: protocol
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A pool of addresses for Services of type LoadBalancer, and how they are
          announced.
        properties:
          spec:
            description: >-
              The addresses of the pool, the Services that may use them, and how they are
              announced.
            properties:
              address:
                description: |-
                  The IPv4 and IPv6 addresses of the pool: an address, a CIDR, a range `first-last`, or a list of these,
                  separated by commas or line breaks. You can change this field: Services keep their addresses.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: "invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these"
                  messageExpression: "'invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these; the entry \"%s\" is invalid'.format([self.replace(',\\n', ',').replace('\\n', ',').split(',', 512).map(p, !(p.trim() == '' || isCIDR(p.trim()) || p.split('-', 2).all(q, isIP(q.trim()))), p.trim())[0]])"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self.matches('[^,\\s]') &&
                    self.replace(',\n', ',').replace('\n', ',').split(',', 512).all(p, p.trim() == ''
                    || isCIDR(p.trim()) || p.split('-', 2).all(q, isIP(q.trim()))))
              allowNodeAddresses:
                description: |-
                  If true, a Service can get the address of a node, provided that `address` lists it individually and not only in
                  a range. ironlb does not announce such an address, so there is no failover. The Service can take over a port of
                  the node, such as SSH. Default: false.
                type: boolean
              announcedServiceSelectors:
                description: |-
                  An address is announced only while one of these selectors matches the labels of a Service that has the address.
                  Other Services get and keep their addresses as usual. This is not a security boundary. Default: all Services.
                items:
                  description: >-
                    A label selector is a label query over a set of resources. The result of
                    matchLabels and matchExpressions are ANDed. An empty label selector matches all
                    objects. A null label selector matches no objects.
                  properties:
                    matchExpressions:
                      description: >-
                        matchExpressions is a list of label selector requirements. The requirements are
                        ANDed.
                      items:
                        anyOf:
                        - properties:
                            values:
                              minItems: 1
                          required:
                          - values
                        - properties:
                            operator:
                              enum:
                              - Exists
                              - DoesNotExist
                          required:
                          - operator
                        description: >-
                          A label selector requirement is a selector that contains values, a key, and an
                          operator that relates the key and values.
                        properties:
                          key:
                            description: key is the label key that the selector applies to.
                            type: string
                          operator:
                            description: >-
                              operator represents a key's relationship to a set of values. Valid operators
                              are In, NotIn, Exists and DoesNotExist.
                            enum:
                            - In
                            - NotIn
                            - Exists
                            - DoesNotExist
                            type: string
                          values:
                            description: >-
                              values is an array of string values. If the operator is In or NotIn, the values
                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                              array must be empty. This array is replaced during a strategic merge patch.
                            items:
                              type: string
                            type: array
                        required:
                        - key
                        - operator
                        type: object
                      type: array
                    matchLabels:
                      additionalProperties:
                        type: string
                      description: >-
                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                        "key", the operator is "In", and the values array contains only "value". The
                        requirements are ANDed.
                      type: object
                  type: object
                maxItems: 64
                type: array
              autoAssign:
                description: |-
                  If false, a Service gets an address only if it requests this Eip or one of its addresses, or has a reservation.
                  Default: true.
                type: boolean
              avoidBuggyIPs:
                description: "If true, no Service gets an IPv4 address that ends in .0 or .255. Default: false."
                type: boolean
              bgp:
                description: Settings for the BGP routes to the addresses.
                not:
                  anyOf:
                  - required:
                    - aggregationLength
                  - required:
                    - aggregationLengthV6
                  - required:
                    - asPathPrepend
                  - required:
                    - communities
                  - required:
                    - largeCommunities
                  - required:
                    - localPref
                  - required:
                    - med
                  - required:
                    - peers
                  required:
                  - advertisements
                properties:
                  advertisements:
                    description: |-
                      Up to 16 kinds of routes, each with its own peers, prefix lengths and attributes. Every entry applies. If
                      several entries give a peer the same prefix, the route has the communities of all, and each other attribute from
                      the first entry that sets it. With this list, the only other fields allowed in `bgp` are `enabled` and
                      `weighted`. Default: one entry, made of the fields of the same names in `bgp`.
                    items:
                      description: One kind of route to the addresses, and the peers that get it.
                      properties:
                        aggregationLength:
                          description: "The prefix length of the IPv4 routes. With a shorter prefix, one route covers several addresses. Default: 32."
                          format: int64
                          maximum: 32.0
                          minimum: 1.0
                          type: integer
                        aggregationLengthV6:
                          description: "The prefix length of the IPv6 routes. With a shorter prefix, one route covers several addresses. Default: 128."
                          format: int64
                          maximum: 128.0
                          minimum: 1.0
                          type: integer
                        asPathPrepend:
                          description: |-
                            How many extra times the local AS number is prepended to the AS path for external (eBGP) peers. Routers prefer
                            the shorter path. Default: 0.
                          format: int64
                          maximum: 32.0
                          minimum: 0.0
                          type: integer
                        communities:
                          description: |-
                            The communities (RFC 1997) of the routes, such as `65000:1` or a well-known name like `no-export`. Default:
                            none.
                          items:
                            pattern: >-
                              ^(no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr|((6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4}):?\b){2})$
                            type: string
                          maxItems: 128
                          type: array
                        largeCommunities:
                          description: "The large communities (RFC 8092) of the routes, such as `64496:1:2`. Default: none."
                          items:
                            pattern: >-
                              ^((429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9}):?\b){3}$
                            type: string
                          maxItems: 128
                          type: array
                        localPref:
                          description: |-
                            The local preference of the routes. Routers prefer the higher value. It is sent only to internal (iBGP) peers.
                            Use 2 or more, because a drain lowers the value to 1 or 0 to move traffic away from a node. Default: 100.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        med:
                          description: "The multi-exit discriminator (MED) of the routes. Routers prefer the lower value. Default: not sent."
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peers:
                          description: "The names of the BgpPeers that get the routes. An empty list means none. Default: all."
                          items:
                            pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                            type: string
                          maxItems: 10000
                          type: array
                      type: object
                    maxItems: 16
                    minItems: 1
                    type: array
                  aggregationLength:
                    description: "The prefix length of the IPv4 routes. With a shorter prefix, one route covers several addresses. Default: 32."
                    format: int64
                    maximum: 32.0
                    minimum: 1.0
                    type: integer
                  aggregationLengthV6:
                    description: "The prefix length of the IPv6 routes. With a shorter prefix, one route covers several addresses. Default: 128."
                    format: int64
                    maximum: 128.0
                    minimum: 1.0
                    type: integer
                  asPathPrepend:
                    description: |-
                      How many extra times the local AS number is prepended to the AS path for external (eBGP) peers. Routers prefer
                      the shorter path. Default: 0.
                    format: int64
                    maximum: 32.0
                    minimum: 0.0
                    type: integer
                  communities:
                    description: |-
                      The communities (RFC 1997) of the routes, such as `65000:1` or a well-known name like `no-export`. Default:
                      none.
                    items:
                      pattern: >-
                        ^(no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr|((6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4}):?\b){2})$
                      type: string
                    maxItems: 128
                    type: array
                  enabled:
                    description: |-
                      If true, the nodes advertise the addresses by BGP, even with protocol `layer2` or `vip`. If false with protocol
                      `bgp`, ironlb only allocates the addresses, and other software must announce them. Default: true with protocol
                      `bgp`, otherwise false.
                    type: boolean
                  largeCommunities:
                    description: "The large communities (RFC 8092) of the routes, such as `64496:1:2`. Default: none."
                    items:
                      pattern: >-
                        ^((429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9}):?\b){3}$
                      type: string
                    maxItems: 128
                    type: array
                  localPref:
                    description: |-
                      The local preference of the routes. Routers prefer the higher value. It is sent only to internal (iBGP) peers.
                      Use 2 or more, because a drain lowers the value to 1 or 0 to move traffic away from a node. Default: 100.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  med:
                    description: "The multi-exit discriminator (MED) of the routes. Routers prefer the lower value. Default: not sent."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peers:
                    description: "The names of the BgpPeers that get the routes. An empty list means none. Default: all."
                    items:
                      pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                      type: string
                    maxItems: 10000
                    type: array
                  weighted:
                    description: |-
                      If true, the routes of Services with `externalTrafficPolicy: Local` carry the node's number of endpoints in a
                      link bandwidth community, so that routers can weight the nodes. Default: false.
                    type: boolean
                type: object
              disable:
                description: "If true, no Service gets a new address. Services keep the addresses that they have. Default: false."
                type: boolean
              enforceSelectors:
                description: |-
                  If true, a Service that does not match `namespaces` and the selectors gets no address, even if it requests this
                  Eip or one of its addresses. If false, any Service can request them. If unset, the Eip refuses new requests from
                  other namespaces, unless it is the default Eip or the Service has an annotation of OpenELB.
                type: boolean
              exclude:
                description: "Addresses that are not allocated, in the format of `address`. Default: none."
                items:
                  maxLength: 4096
                  pattern: >-
                    ^[\s,]*((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                    *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?)\s*([,\n][\s,]*|$))+$
                  type: string
                maxItems: 10000
                type: array
              gateways:
                anyOf:
                - maxItems: 1
                - allOf:
                  - not:
                      items:
                        pattern: "[.]"
                  - not:
                      items:
                        pattern: ":"
                description: |-
                  The router through which replies return, at most one for each IP family. It applies to connections that arrive
                  on the node's interface to this router, except from the subnet of the Service's address. Default: replies use
                  the node's routing table.
                items:
                  pattern: >-
                    ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                  type: string
                maxItems: 2
                type: array
              interface:
                description: |-
                  The network interface that answers for the addresses, with `layer2` and `vip`. Use a name, an alternative name,
                  or `can_reach:<address>` for the interface of each node's route to that address. Default: the interface whose
                  subnet contains the address.
                type: string
              layer2:
                description: Settings for the protocols `layer2` and `vip`.
                properties:
                  conflictDetection:
                    description: |-
                      What happens if another host uses an address. With `Enforce`, no new Service gets the address, and a node
                      probes each new address first. If that probe finds a conflict, the Service gets another address; a requested
                      address stays assigned but is not announced. With `Warn`, ironlb only reports the conflict. With `Disabled`,
                      ironlb ignores it. Default: `Enforce`.
                    enum:
                    - Enforce
                    - Warn
                    - Disabled
                    type: string
                  interfaces:
                    description: |-
                      Names or alternative names of the interfaces that answer for the addresses, for nodes whose interface names
                      differ. Overrides `spec.interface`. Default: `spec.interface` applies.
                    items:
                      pattern: ^[^:/\s]{1,127}$
                      type: string
                    maxItems: 256
                    type: array
                  preferredNodeSelectors:
                    description: |-
                      The nodes that should own the addresses, most preferred first. A healthy node takes precedence over any
                      preference. An address returns to a preferred node only with `ironlb rebalance`. Default: all nodes are equal.
                    items:
                      description: >-
                        A label selector is a label query over a set of resources. The result of
                        matchLabels and matchExpressions are ANDed. An empty label selector matches all
                        objects. A null label selector matches no objects.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
                            anyOf:
                            - properties:
                                values:
                                  minItems: 1
                              required:
                              - values
                            - properties:
                                operator:
                                  enum:
                                  - Exists
                                  - DoesNotExist
                              required:
                              - operator
                            description: >-
                              A label selector requirement is a selector that contains values, a key, and an
                              operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                type: string
                              operator:
                                description: >-
                                  operator represents a key's relationship to a set of values. Valid operators
                                  are In, NotIn, Exists and DoesNotExist.
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                description: >-
                                  values is an array of string values. If the operator is In or NotIn, the values
                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                  array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: >-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                            "key", the operator is "In", and the values array contains only "value". The
                            requirements are ANDed.
                          type: object
                      type: object
                    maxItems: 64
                    type: array
                type: object
              namespaceSelector:
                additionalProperties:
                  type: string
                description: "Like `namespaces`, for the namespaces that have all of these labels. Default: no selector."
                type: object
              namespaces:
                description: |-
                  Services in these namespaces get an address from this Eip, unless they request another Eip. Default: all
                  namespaces, unless `namespaceSelector` is set.
                items:
                  type: string
                type: array
              nodeSelector:
                description: "The nodes that may announce the addresses. Default: all."
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
                      anyOf:
                      - properties:
                          values:
                            minItems: 1
                        required:
                        - values
                      - properties:
                          operator:
                            enum:
                            - Exists
                            - DoesNotExist
                        required:
                        - operator
                      description: >-
                        A label selector requirement is a selector that contains values, a key, and an
                        operator that relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies to.
                          type: string
                        operator:
                          description: >-
                            operator represents a key's relationship to a set of values. Valid operators
                            are In, NotIn, Exists and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: >-
                            values is an array of string values. If the operator is In or NotIn, the values
                            array must be non-empty. If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: >-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the
                      matchLabels map is equivalent to an element of matchExpressions, whose key field is
                      "key", the operator is "In", and the values array contains only "value". The
                      requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              priority:
                description: "If several Eips match a Service, the Eip with the lowest number is used first. Default: 0."
                format: int64
                type: integer
              protocol:
                default: bgp
                description: |-
                  How the addresses are announced: by BGP (`bgp`), or by ARP and NDP (`layer2`). `vip` is treated as `layer2`.
                  Default: `bgp`.
                enum:
                - bgp
                - layer2
                - vip
                type: string
              quota:
                description: "Limits the number of addresses per namespace. Default: no limit."
                properties:
                  addressesPerNamespace:
                    description: |-
                      The maximum number of addresses that each namespace gets from this Eip. A shared address counts once. Default:
                      no limit.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              reservations:
                description: "Addresses that are reserved for specific Services, even if those Services do not exist yet. Default: none."
                items:
                  description: Addresses that are reserved for one Service by name, or for Services by label.
                  oneOf:
                  - required:
                    - name
                    - namespace
                  - required:
                    - serviceSelector
                  properties:
                    address:
                      description: The reserved addresses, in the format of the Eip's `address`.
                      maxLength: 4096
                      pattern: >-
                        ^[\s,]*((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                        *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?)\s*([,\n][\s,]*|$))+$
                      type: string
                    name:
                      description: The name of the Service. Set either `name` or `serviceSelector`.
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    namespace:
                      description: "The namespace of the Service. Required with `name`. Default with `serviceSelector`: all namespaces."
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    serviceSelector:
                      description: Selects the Services by label. Set either `name` or `serviceSelector`.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
                            anyOf:
                            - properties:
                                values:
                                  minItems: 1
                              required:
                              - values
                            - properties:
                                operator:
                                  enum:
                                  - Exists
                                  - DoesNotExist
                              required:
                              - operator
                            description: >-
                              A label selector requirement is a selector that contains values, a key, and an
                              operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                type: string
                              operator:
                                description: >-
                                  operator represents a key's relationship to a set of values. Valid operators
                                  are In, NotIn, Exists and DoesNotExist.
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                description: >-
                                  values is an array of string values. If the operator is In or NotIn, the values
                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                  array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: >-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                            "key", the operator is "In", and the values array contains only "value". The
                            requirements are ANDed.
                          type: object
                      type: object
                      x-kubernetes-map-type: atomic
                  required:
                  - address
                  type: object
                maxItems: 10000
                type: array
              serviceSelector:
                description: "Services with these labels get an address from this Eip, unless they request another Eip. Default: all Services."
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
                      anyOf:
                      - properties:
                          values:
                            minItems: 1
                        required:
                        - values
                      - properties:
                          operator:
                            enum:
                            - Exists
                            - DoesNotExist
                        required:
                        - operator
                      description: >-
                        A label selector requirement is a selector that contains values, a key, and an
                        operator that relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies to.
                          type: string
                        operator:
                          description: >-
                            operator represents a key's relationship to a set of values. Valid operators
                            are In, NotIn, Exists and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: >-
                            values is an array of string values. If the operator is In or NotIn, the values
                            array must be non-empty. If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: >-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the
                      matchLabels map is equivalent to an element of matchExpressions, whose key field is
                      "key", the operator is "In", and the values array contains only "value". The
                      requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              sharing:
                description: |-
                  Which Services may share an address: those in the same namespace (`Namespace`), those in any namespace
                  (`Cluster`), or none (`Never`). The Services must request the address or have the same sharing key, and must use
                  different ports. Default: `Namespace`.
                enum:
                - Namespace
                - Cluster
                - Never
                type: string
              usingKnownIPs:
                description: Has no effect, as in OpenELB.
                type: boolean
            required:
            - address
            type: object
          status:
            default:
              observedGeneration: -1
            description: The usage of the pool, in OpenELB's format, and its conditions.
            properties:
              conditions:
                description: The current state of the Eip, with the reason for each problem.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              firstIP:
                description: The first address of the pool.
                type: string
              lastIP:
                description: The last address of the pool.
                type: string
              observedGeneration:
                description: >-
                  The `metadata.generation` that this status describes, or -1 before the first
                  status is written.
                format: int64
                type: integer
              occupied:
                description: True if all addresses are in use.
                type: boolean
              poolSize:
                description: The number of addresses in the pool, capped at 9223372036854775807.
                format: int64
                type: integer
              ready:
                description: |-
                  True if ironlb has accepted the Eip. The field exists for compatibility with OpenELB 0.5; use `conditions`
                  instead.
                type: boolean
              usage:
                description: The number of addresses in use.
                format: int64
                type: integer
              used:
                additionalProperties:
                  type: string
                description: The Services that use each address, as `namespace/name`, separated by `;`.
                type: object
                x-kubernetes-map-type: atomic
              v4:
                description: True if the first address of the pool is an IPv4 address.
                type: boolean
            type: object
        required:
        - spec
        title: Eip
        type: object
    served: true
    storage: false
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.address
      name: cidr
      type: string
    - jsonPath: .status.usage
      name: usage
      type: integer
    - jsonPath: .status.poolSize
      name: total
      type: integer
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: ready
      type: string
    - jsonPath: .spec.protocol
      name: protocol
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha2
    schema:
      openAPIV3Schema:
        description: >-
          A pool of addresses for Services of type LoadBalancer, and how they are
          announced.
        properties:
          spec:
            description: >-
              The addresses of the pool, the Services that may use them, and how they are
              announced.
            properties:
              address:
                description: |-
                  The IPv4 and IPv6 addresses of the pool: an address, a CIDR, a range `first-last`, or a list of these,
                  separated by commas or line breaks. You can change this field: Services keep their addresses.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: "invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these"
                  messageExpression: "'invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these; the entry \"%s\" is invalid'.format([self.replace(',\\n', ',').replace('\\n', ',').split(',', 512).map(p, !(p.trim() == '' || isCIDR(p.trim()) || p.split('-', 2).all(q, isIP(q.trim()))), p.trim())[0]])"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self.matches('[^,\\s]') &&
                    self.replace(',\n', ',').replace('\n', ',').split(',', 512).all(p, p.trim() == ''
                    || isCIDR(p.trim()) || p.split('-', 2).all(q, isIP(q.trim()))))
              allowNodeAddresses:
                description: |-
                  If true, a Service can get the address of a node, provided that `address` lists it individually and not only in
                  a range. ironlb does not announce such an address, so there is no failover. The Service can take over a port of
                  the node, such as SSH. Default: false.
                type: boolean
              announcedServiceSelectors:
                description: |-
                  An address is announced only while one of these selectors matches the labels of a Service that has the address.
                  Other Services get and keep their addresses as usual. This is not a security boundary. Default: all Services.
                items:
                  description: >-
                    A label selector is a label query over a set of resources. The result of
                    matchLabels and matchExpressions are ANDed. An empty label selector matches all
                    objects. A null label selector matches no objects.
                  properties:
                    matchExpressions:
                      description: >-
                        matchExpressions is a list of label selector requirements. The requirements are
                        ANDed.
                      items:
                        anyOf:
                        - properties:
                            values:
                              minItems: 1
                          required:
                          - values
                        - properties:
                            operator:
                              enum:
                              - Exists
                              - DoesNotExist
                          required:
                          - operator
                        description: >-
                          A label selector requirement is a selector that contains values, a key, and an
                          operator that relates the key and values.
                        properties:
                          key:
                            description: key is the label key that the selector applies to.
                            type: string
                          operator:
                            description: >-
                              operator represents a key's relationship to a set of values. Valid operators
                              are In, NotIn, Exists and DoesNotExist.
                            enum:
                            - In
                            - NotIn
                            - Exists
                            - DoesNotExist
                            type: string
                          values:
                            description: >-
                              values is an array of string values. If the operator is In or NotIn, the values
                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                              array must be empty. This array is replaced during a strategic merge patch.
                            items:
                              type: string
                            type: array
                        required:
                        - key
                        - operator
                        type: object
                      type: array
                    matchLabels:
                      additionalProperties:
                        type: string
                      description: >-
                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                        "key", the operator is "In", and the values array contains only "value". The
                        requirements are ANDed.
                      type: object
                  type: object
                maxItems: 64
                type: array
              autoAssign:
                description: |-
                  If false, a Service gets an address only if it requests this Eip or one of its addresses, or has a reservation.
                  Default: true.
                type: boolean
              avoidBuggyIPs:
                description: "If true, no Service gets an IPv4 address that ends in .0 or .255. Default: false."
                type: boolean
              bgp:
                description: Settings for the BGP routes to the addresses.
                not:
                  anyOf:
                  - required:
                    - aggregationLength
                  - required:
                    - aggregationLengthV6
                  - required:
                    - asPathPrepend
                  - required:
                    - communities
                  - required:
                    - largeCommunities
                  - required:
                    - localPref
                  - required:
                    - med
                  - required:
                    - peers
                  required:
                  - advertisements
                properties:
                  advertisements:
                    description: |-
                      Up to 16 kinds of routes, each with its own peers, prefix lengths and attributes. Every entry applies. If
                      several entries give a peer the same prefix, the route has the communities of all, and each other attribute from
                      the first entry that sets it. With this list, the only other fields allowed in `bgp` are `enabled` and
                      `weighted`. Default: one entry, made of the fields of the same names in `bgp`.
                    items:
                      description: One kind of route to the addresses, and the peers that get it.
                      properties:
                        aggregationLength:
                          description: "The prefix length of the IPv4 routes. With a shorter prefix, one route covers several addresses. Default: 32."
                          format: int64
                          maximum: 32.0
                          minimum: 1.0
                          type: integer
                        aggregationLengthV6:
                          description: "The prefix length of the IPv6 routes. With a shorter prefix, one route covers several addresses. Default: 128."
                          format: int64
                          maximum: 128.0
                          minimum: 1.0
                          type: integer
                        asPathPrepend:
                          description: |-
                            How many extra times the local AS number is prepended to the AS path for external (eBGP) peers. Routers prefer
                            the shorter path. Default: 0.
                          format: int64
                          maximum: 32.0
                          minimum: 0.0
                          type: integer
                        communities:
                          description: |-
                            The communities (RFC 1997) of the routes, such as `65000:1` or a well-known name like `no-export`. Default:
                            none.
                          items:
                            pattern: >-
                              ^(no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr|((6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4}):?\b){2})$
                            type: string
                          maxItems: 128
                          type: array
                        largeCommunities:
                          description: "The large communities (RFC 8092) of the routes, such as `64496:1:2`. Default: none."
                          items:
                            pattern: >-
                              ^((429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9}):?\b){3}$
                            type: string
                          maxItems: 128
                          type: array
                        localPref:
                          description: |-
                            The local preference of the routes. Routers prefer the higher value. It is sent only to internal (iBGP) peers.
                            Use 2 or more, because a drain lowers the value to 1 or 0 to move traffic away from a node. Default: 100.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        med:
                          description: "The multi-exit discriminator (MED) of the routes. Routers prefer the lower value. Default: not sent."
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peers:
                          description: "The names of the BgpPeers that get the routes. An empty list means none. Default: all."
                          items:
                            pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                            type: string
                          maxItems: 10000
                          type: array
                      type: object
                    maxItems: 16
                    minItems: 1
                    type: array
                  aggregationLength:
                    description: "The prefix length of the IPv4 routes. With a shorter prefix, one route covers several addresses. Default: 32."
                    format: int64
                    maximum: 32.0
                    minimum: 1.0
                    type: integer
                  aggregationLengthV6:
                    description: "The prefix length of the IPv6 routes. With a shorter prefix, one route covers several addresses. Default: 128."
                    format: int64
                    maximum: 128.0
                    minimum: 1.0
                    type: integer
                  asPathPrepend:
                    description: |-
                      How many extra times the local AS number is prepended to the AS path for external (eBGP) peers. Routers prefer
                      the shorter path. Default: 0.
                    format: int64
                    maximum: 32.0
                    minimum: 0.0
                    type: integer
                  communities:
                    description: |-
                      The communities (RFC 1997) of the routes, such as `65000:1` or a well-known name like `no-export`. Default:
                      none.
                    items:
                      pattern: >-
                        ^(no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr|((6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4}):?\b){2})$
                      type: string
                    maxItems: 128
                    type: array
                  enabled:
                    description: |-
                      If true, the nodes advertise the addresses by BGP, even with protocol `layer2` or `vip`. If false with protocol
                      `bgp`, ironlb only allocates the addresses, and other software must announce them. Default: true with protocol
                      `bgp`, otherwise false.
                    type: boolean
                  largeCommunities:
                    description: "The large communities (RFC 8092) of the routes, such as `64496:1:2`. Default: none."
                    items:
                      pattern: >-
                        ^((429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9}):?\b){3}$
                      type: string
                    maxItems: 128
                    type: array
                  localPref:
                    description: |-
                      The local preference of the routes. Routers prefer the higher value. It is sent only to internal (iBGP) peers.
                      Use 2 or more, because a drain lowers the value to 1 or 0 to move traffic away from a node. Default: 100.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  med:
                    description: "The multi-exit discriminator (MED) of the routes. Routers prefer the lower value. Default: not sent."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peers:
                    description: "The names of the BgpPeers that get the routes. An empty list means none. Default: all."
                    items:
                      pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                      type: string
                    maxItems: 10000
                    type: array
                  weighted:
                    description: |-
                      If true, the routes of Services with `externalTrafficPolicy: Local` carry the node's number of endpoints in a
                      link bandwidth community, so that routers can weight the nodes. Default: false.
                    type: boolean
                type: object
              disable:
                description: "If true, no Service gets a new address. Services keep the addresses that they have. Default: false."
                type: boolean
              enforceSelectors:
                description: |-
                  If true, a Service that does not match `namespaces` and the selectors gets no address, even if it requests this
                  Eip or one of its addresses. If false, any Service can request them. If unset, the Eip refuses new requests from
                  other namespaces, unless it is the default Eip or the Service has an annotation of OpenELB.
                type: boolean
              exclude:
                description: "Addresses that are not allocated, in the format of `address`. Default: none."
                items:
                  maxLength: 4096
                  pattern: >-
                    ^[\s,]*((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                    *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?)\s*([,\n][\s,]*|$))+$
                  type: string
                maxItems: 10000
                type: array
              gateways:
                anyOf:
                - maxItems: 1
                - allOf:
                  - not:
                      items:
                        pattern: "[.]"
                  - not:
                      items:
                        pattern: ":"
                description: |-
                  The router through which replies return, at most one for each IP family. It applies to connections that arrive
                  on the node's interface to this router, except from the subnet of the Service's address. Default: replies use
                  the node's routing table.
                items:
                  pattern: >-
                    ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                  type: string
                maxItems: 2
                type: array
              interface:
                description: |-
                  The network interface that answers for the addresses, with `layer2` and `vip`. Use a name, an alternative name,
                  or `can_reach:<address>` for the interface of each node's route to that address. Default: the interface whose
                  subnet contains the address.
                type: string
              layer2:
                description: Settings for the protocols `layer2` and `vip`.
                properties:
                  conflictDetection:
                    description: |-
                      What happens if another host uses an address. With `Enforce`, no new Service gets the address, and a node
                      probes each new address first. If that probe finds a conflict, the Service gets another address; a requested
                      address stays assigned but is not announced. With `Warn`, ironlb only reports the conflict. With `Disabled`,
                      ironlb ignores it. Default: `Enforce`.
                    enum:
                    - Enforce
                    - Warn
                    - Disabled
                    type: string
                  interfaces:
                    description: |-
                      Names or alternative names of the interfaces that answer for the addresses, for nodes whose interface names
                      differ. Overrides `spec.interface`. Default: `spec.interface` applies.
                    items:
                      pattern: ^[^:/\s]{1,127}$
                      type: string
                    maxItems: 256
                    type: array
                  preferredNodeSelectors:
                    description: |-
                      The nodes that should own the addresses, most preferred first. A healthy node takes precedence over any
                      preference. An address returns to a preferred node only with `ironlb rebalance`. Default: all nodes are equal.
                    items:
                      description: >-
                        A label selector is a label query over a set of resources. The result of
                        matchLabels and matchExpressions are ANDed. An empty label selector matches all
                        objects. A null label selector matches no objects.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
                            anyOf:
                            - properties:
                                values:
                                  minItems: 1
                              required:
                              - values
                            - properties:
                                operator:
                                  enum:
                                  - Exists
                                  - DoesNotExist
                              required:
                              - operator
                            description: >-
                              A label selector requirement is a selector that contains values, a key, and an
                              operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                type: string
                              operator:
                                description: >-
                                  operator represents a key's relationship to a set of values. Valid operators
                                  are In, NotIn, Exists and DoesNotExist.
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                description: >-
                                  values is an array of string values. If the operator is In or NotIn, the values
                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                  array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: >-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                            "key", the operator is "In", and the values array contains only "value". The
                            requirements are ANDed.
                          type: object
                      type: object
                    maxItems: 64
                    type: array
                type: object
              namespaceSelector:
                additionalProperties:
                  type: string
                description: "Like `namespaces`, for the namespaces that have all of these labels. Default: no selector."
                type: object
              namespaces:
                description: |-
                  Services in these namespaces get an address from this Eip, unless they request another Eip. Default: all
                  namespaces, unless `namespaceSelector` is set.
                items:
                  type: string
                type: array
              nodeSelector:
                description: "The nodes that may announce the addresses. Default: all."
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
                      anyOf:
                      - properties:
                          values:
                            minItems: 1
                        required:
                        - values
                      - properties:
                          operator:
                            enum:
                            - Exists
                            - DoesNotExist
                        required:
                        - operator
                      description: >-
                        A label selector requirement is a selector that contains values, a key, and an
                        operator that relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies to.
                          type: string
                        operator:
                          description: >-
                            operator represents a key's relationship to a set of values. Valid operators
                            are In, NotIn, Exists and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: >-
                            values is an array of string values. If the operator is In or NotIn, the values
                            array must be non-empty. If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: >-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the
                      matchLabels map is equivalent to an element of matchExpressions, whose key field is
                      "key", the operator is "In", and the values array contains only "value". The
                      requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              priority:
                description: "If several Eips match a Service, the Eip with the lowest number is used first. Default: 0."
                format: int64
                type: integer
              protocol:
                default: bgp
                description: |-
                  How the addresses are announced: by BGP (`bgp`), or by ARP and NDP (`layer2`). `vip` is treated as `layer2`.
                  Default: `bgp`.
                enum:
                - bgp
                - layer2
                - vip
                type: string
              quota:
                description: "Limits the number of addresses per namespace. Default: no limit."
                properties:
                  addressesPerNamespace:
                    description: |-
                      The maximum number of addresses that each namespace gets from this Eip. A shared address counts once. Default:
                      no limit.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              reservations:
                description: "Addresses that are reserved for specific Services, even if those Services do not exist yet. Default: none."
                items:
                  description: Addresses that are reserved for one Service by name, or for Services by label.
                  oneOf:
                  - required:
                    - name
                    - namespace
                  - required:
                    - serviceSelector
                  properties:
                    address:
                      description: The reserved addresses, in the format of the Eip's `address`.
                      maxLength: 4096
                      pattern: >-
                        ^[\s,]*((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                        *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?)\s*([,\n][\s,]*|$))+$
                      type: string
                    name:
                      description: The name of the Service. Set either `name` or `serviceSelector`.
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    namespace:
                      description: "The namespace of the Service. Required with `name`. Default with `serviceSelector`: all namespaces."
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    serviceSelector:
                      description: Selects the Services by label. Set either `name` or `serviceSelector`.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
                            anyOf:
                            - properties:
                                values:
                                  minItems: 1
                              required:
                              - values
                            - properties:
                                operator:
                                  enum:
                                  - Exists
                                  - DoesNotExist
                              required:
                              - operator
                            description: >-
                              A label selector requirement is a selector that contains values, a key, and an
                              operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                type: string
                              operator:
                                description: >-
                                  operator represents a key's relationship to a set of values. Valid operators
                                  are In, NotIn, Exists and DoesNotExist.
                                enum:
                                - In
                                - NotIn
                                - Exists
                                - DoesNotExist
                                type: string
                              values:
                                description: >-
                                  values is an array of string values. If the operator is In or NotIn, the values
                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                  array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          description: >-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                            "key", the operator is "In", and the values array contains only "value". The
                            requirements are ANDed.
                          type: object
                      type: object
                      x-kubernetes-map-type: atomic
                  required:
                  - address
                  type: object
                maxItems: 10000
                type: array
              serviceSelector:
                description: "Services with these labels get an address from this Eip, unless they request another Eip. Default: all Services."
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
                      anyOf:
                      - properties:
                          values:
                            minItems: 1
                        required:
                        - values
                      - properties:
                          operator:
                            enum:
                            - Exists
                            - DoesNotExist
                        required:
                        - operator
                      description: >-
                        A label selector requirement is a selector that contains values, a key, and an
                        operator that relates the key and values.
                      properties:
                        key:
                          description: key is the label key that the selector applies to.
                          type: string
                        operator:
                          description: >-
                            operator represents a key's relationship to a set of values. Valid operators
                            are In, NotIn, Exists and DoesNotExist.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: >-
                            values is an array of string values. If the operator is In or NotIn, the values
                            array must be non-empty. If the operator is Exists or DoesNotExist, the values
                            array must be empty. This array is replaced during a strategic merge patch.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: >-
                      matchLabels is a map of {key,value} pairs. A single {key,value} in the
                      matchLabels map is equivalent to an element of matchExpressions, whose key field is
                      "key", the operator is "In", and the values array contains only "value". The
                      requirements are ANDed.
                    type: object
                type: object
                x-kubernetes-map-type: atomic
              sharing:
                description: |-
                  Which Services may share an address: those in the same namespace (`Namespace`), those in any namespace
                  (`Cluster`), or none (`Never`). The Services must request the address or have the same sharing key, and must use
                  different ports. Default: `Namespace`.
                enum:
                - Namespace
                - Cluster
                - Never
                type: string
              usingKnownIPs:
                description: Has no effect, as in OpenELB.
                type: boolean
            required:
            - address
            type: object
            x-kubernetes-validations:
            - fieldPath: .interface
              message: "invalid interface: spec.interface must be the name of a network interface (eth0), or can_reach:<address> (can_reach:192.0.2.1) for the interface of the route to that address"
              optionalOldSelf: true
              rule: "(oldSelf.hasValue() && oldSelf.value() == self) || (!has(self.protocol) || !(self.protocol in ['layer2', 'vip']) || !has(self.interface) || self.interface == '' || (self.interface.startsWith('can_reach:') ? isIP(self.interface.substring(10)) : self.interface.matches('^[^:/\\\\s]+$')))"
          status:
            default:
              observedGeneration: -1
            description: The usage of the pool, in OpenELB's format, and its conditions.
            properties:
              conditions:
                description: The current state of the Eip, with the reason for each problem.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              firstIP:
                description: The first address of the pool.
                type: string
              lastIP:
                description: The last address of the pool.
                type: string
              observedGeneration:
                description: >-
                  The `metadata.generation` that this status describes, or -1 before the first
                  status is written.
                format: int64
                type: integer
              occupied:
                description: True if all addresses are in use.
                type: boolean
              poolSize:
                description: The number of addresses in the pool, capped at 9223372036854775807.
                format: int64
                type: integer
              ready:
                description: |-
                  True if ironlb has accepted the Eip. The field exists for compatibility with OpenELB 0.5; use `conditions`
                  instead.
                type: boolean
              usage:
                description: The number of addresses in use.
                format: int64
                type: integer
              used:
                additionalProperties:
                  type: string
                description: The Services that use each address, as `namespace/name`, separated by `;`.
                type: object
                x-kubernetes-map-type: atomic
              v4:
                description: True if the first address of the pool is an IPv4 address.
                type: boolean
            type: object
        required:
        - spec
        title: Eip
        type: object
    served: true
    storage: true
    subresources:
      status: {}
