# Generated from crates/api. Change the types there, and run `make crds`.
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
            description: What the user wants of a pool of addresses.
            properties:
              address:
                description: |-
                  An address, a CIDR, a range `first-last`, or a comma-separated list of these, IPv4 or IPv6. You may change it: Services keep their
                  addresses.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: "invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self.split(',', 512).all(p,
                    isCIDR(p.trim()) || p.trim().split('-', 2).all(q, isIP(q.trim()))))
              allowNodeAddresses:
                description: |-
                  True: a Service can get an address that is on a node, if `address` lists it singly and not only in a range. ironlb does not announce
                  such an address, so there is no failover. The Service can take a port of the node, such as SSH. Default: false.
                type: boolean
              autoAssign:
                description: "False: only for Services that name this Eip, request one of its addresses, or have a reservation. Default: true."
                type: boolean
              avoidBuggyIPs:
                description: "True: no Service gets an IPv4 address that ends in .0 or .255."
                type: boolean
              bgp:
                description: Settings for BGP.
                properties:
                  aggregationLength:
                    description: "Prefix length of the IPv4 routes. Default: 32."
                    format: int64
                    maximum: 32.0
                    minimum: 1.0
                    type: integer
                  aggregationLengthV6:
                    description: "Prefix length of the IPv6 routes. Default: 128."
                    format: int64
                    maximum: 128.0
                    minimum: 1.0
                    type: integer
                  asPathPrepend:
                    description: How many more times the cluster's AS number is put before the path.
                    format: int64
                    maximum: 32.0
                    minimum: 0.0
                    type: integer
                  communities:
                    description: Communities, `65000:1` or a well-known name such as `no-export`.
                    items:
                      pattern: >-
                        ^(no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr|((6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4}):?\b){2})$
                      type: string
                    maxItems: 128
                    type: array
                  enabled:
                    description: |-
                      True: the nodes advertise the addresses by BGP, also with protocol `layer2` or `vip`. False with protocol `bgp`: ironlb only allocates,
                      and other software announces. Default: true only with protocol `bgp`.
                    type: boolean
                  largeCommunities:
                    description: Large communities, `64496:1:2`.
                    items:
                      pattern: >-
                        ^((429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9}):?\b){3}$
                      type: string
                    maxItems: 128
                    type: array
                  localPref:
                    description: "`LOCAL_PREF` towards internal peers."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  med:
                    description: "`MULTI_EXIT_DISC`."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peers:
                    description: "The names of the BgpPeers that get the routes. Default: all."
                    items:
                      pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                      type: string
                    maxItems: 10000
                    type: array
                  weighted:
                    description: |-
                      True: routes of Services with `externalTrafficPolicy: Local` carry how many endpoints the node has, as a
                      link-bandwidth community.
                    type: boolean
                type: object
              disable:
                description: "True: no Service gets a new address. Services keep the addresses that they have."
                type: boolean
              enforceSelectors:
                description: "True: a Service outside `namespaces` and the selectors gets no address, even if it names this Eip or requests one of its addresses."
                type: boolean
              exclude:
                description: Addresses that no Service gets, in the format of `address`.
                items:
                  maxLength: 4096
                  pattern: >-
                    ^ *((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                    *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?) *(, *\b|$))+$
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
                  The router through which replies return, at most one for each IP family. It applies to connections that arrive on the node's interface
                  to this router, except from the subnet of the Service's address. Default: replies follow the routes of the node.
                items:
                  pattern: >-
                    ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                  type: string
                maxItems: 2
                type: array
              interface:
                description: |-
                  The network interface that answers for the addresses. When absent: the one whose subnet contains the address.
                  A name or alternative name, or `can_reach:<address>` for the interface of each node's route to that address. For
                  `layer2` and `vip` only.
                type: string
              layer2:
                description: Settings for `layer2` and `vip`.
                properties:
                  conflictDetection:
                    description: |-
                      What happens if another host uses an address. `Enforce` (default): no further Service gets the address. `Warn`: ironlb only reports
                      the conflict. `Disabled`: ironlb does not report it.
                    enum:
                    - Enforce
                    - Warn
                    - Disabled
                    type: string
                  interfaces:
                    description: >-
                      Names or alternative names of network interfaces, for nodes with different
                      names. With this list, `interface` has no effect.
                    items:
                      pattern: ^[^:/\s]{1,127}$
                      type: string
                    maxItems: 256
                    type: array
                  preferredNodeSelectors:
                    description: |-
                      The preferred owners of the addresses, best first. A healthy node comes before any preference. An address returns to a preferred node
                      only with `ironlb rebalance`. Default: all nodes are equal.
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
                description: As `namespaces`, for namespaces that have all these labels.
                type: object
              namespaces:
                description: Services of these namespaces get an address of this Eip if they name no Eip.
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
                description: "If several Eips fit a Service, the smaller number comes first. Default: 0."
                format: int64
                type: integer
              protocol:
                default: bgp
                description: >-
                  How the addresses of an Eip are announced. The default is `bgp`. ironlb serves
                  `vip` as `layer2`.
                enum:
                - bgp
                - layer2
                - vip
                type: string
              quota:
                description: How many addresses a namespace may hold.
                properties:
                  addressesPerNamespace:
                    description: "The limit for each namespace. An address that Services of one namespace share counts once. Default: no limit."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              reservations:
                description: Addresses for certain Services, also while these Services do not exist.
                items:
                  description: An address, or several, kept for a Service by name, or for Services by label.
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
                        ^ *((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                        *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?) *(, *\b|$))+$
                      type: string
                    name:
                      description: The name of the Service.
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    namespace:
                      description: >-
                        The namespace of the Service. With `serviceSelector`, the default is any
                        namespace.
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    serviceSelector:
                      description: The labels of the Services, instead of a name.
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
                description: Services with these labels get an address of this Eip if they name no Eip.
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
                  Which Services may share an address: those of one namespace (`Namespace`, also when absent), of all namespaces (`Cluster`), or none
                  (`Never`). They request the address or have the same sharing key, and no two use the same port.
                enum:
                - Namespace
                - Cluster
                - Never
                type: string
              usingKnownIPs:
                description: Accepted and without effect, as in OpenELB.
                type: boolean
            required:
            - address
            type: object
          status:
            description: What is in use of a pool, in OpenELB's form, and conditions.
            properties:
              conditions:
                description: Conditions; OpenELB writes none.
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
                description: The first address.
                type: string
              lastIP:
                description: The last address.
                type: string
              occupied:
                description: Every address is in use.
                type: boolean
              poolSize:
                description: How many addresses the pool has; a larger pool shows 9223372036854775807.
                format: int64
                type: integer
              ready:
                description: OpenELB 0.5 set it; newer versions do not.
                type: boolean
              usage:
                description: How many addresses are in use.
                format: int64
                type: integer
              used:
                additionalProperties:
                  type: string
                description: "Which Service holds an address: `namespace/name`, several joined by `;`."
                type: object
                x-kubernetes-map-type: atomic
              v4:
                description: The pool is of IPv4 addresses.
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
            description: What the user wants of a pool of addresses.
            properties:
              address:
                description: |-
                  An address, a CIDR, a range `first-last`, or a comma-separated list of these, IPv4 or IPv6. You may change it: Services keep their
                  addresses.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: "invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self.split(',', 512).all(p,
                    isCIDR(p.trim()) || p.trim().split('-', 2).all(q, isIP(q.trim()))))
              allowNodeAddresses:
                description: |-
                  True: a Service can get an address that is on a node, if `address` lists it singly and not only in a range. ironlb does not announce
                  such an address, so there is no failover. The Service can take a port of the node, such as SSH. Default: false.
                type: boolean
              autoAssign:
                description: "False: only for Services that name this Eip, request one of its addresses, or have a reservation. Default: true."
                type: boolean
              avoidBuggyIPs:
                description: "True: no Service gets an IPv4 address that ends in .0 or .255."
                type: boolean
              bgp:
                description: Settings for BGP.
                properties:
                  aggregationLength:
                    description: "Prefix length of the IPv4 routes. Default: 32."
                    format: int64
                    maximum: 32.0
                    minimum: 1.0
                    type: integer
                  aggregationLengthV6:
                    description: "Prefix length of the IPv6 routes. Default: 128."
                    format: int64
                    maximum: 128.0
                    minimum: 1.0
                    type: integer
                  asPathPrepend:
                    description: How many more times the cluster's AS number is put before the path.
                    format: int64
                    maximum: 32.0
                    minimum: 0.0
                    type: integer
                  communities:
                    description: Communities, `65000:1` or a well-known name such as `no-export`.
                    items:
                      pattern: >-
                        ^(no-export|no-advertise|no-export-subconfed|no-peer|graceful-shutdown|blackhole|accept-own|llgr-stale|no-llgr|((6553[0-5]|655[0-2]\d|65[0-4]\d\d|6[0-4]\d{3}|[1-5]?\d{1,4}):?\b){2})$
                      type: string
                    maxItems: 128
                    type: array
                  enabled:
                    description: |-
                      True: the nodes advertise the addresses by BGP, also with protocol `layer2` or `vip`. False with protocol `bgp`: ironlb only allocates,
                      and other software announces. Default: true only with protocol `bgp`.
                    type: boolean
                  largeCommunities:
                    description: Large communities, `64496:1:2`.
                    items:
                      pattern: >-
                        ^((429496729[0-5]|42949672[0-8]\d|4294967[01]\d\d|429496[0-6]\d{3}|42949[0-5]\d{4}|4294[0-8]\d{5}|429[0-3]\d{6}|42[0-8]\d{7}|4[01]\d{8}|[1-3]?\d{1,9}):?\b){3}$
                      type: string
                    maxItems: 128
                    type: array
                  localPref:
                    description: "`LOCAL_PREF` towards internal peers."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  med:
                    description: "`MULTI_EXIT_DISC`."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peers:
                    description: "The names of the BgpPeers that get the routes. Default: all."
                    items:
                      pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                      type: string
                    maxItems: 10000
                    type: array
                  weighted:
                    description: |-
                      True: routes of Services with `externalTrafficPolicy: Local` carry how many endpoints the node has, as a
                      link-bandwidth community.
                    type: boolean
                type: object
              disable:
                description: "True: no Service gets a new address. Services keep the addresses that they have."
                type: boolean
              enforceSelectors:
                description: "True: a Service outside `namespaces` and the selectors gets no address, even if it names this Eip or requests one of its addresses."
                type: boolean
              exclude:
                description: Addresses that no Service gets, in the format of `address`.
                items:
                  maxLength: 4096
                  pattern: >-
                    ^ *((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                    *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?) *(, *\b|$))+$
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
                  The router through which replies return, at most one for each IP family. It applies to connections that arrive on the node's interface
                  to this router, except from the subnet of the Service's address. Default: replies follow the routes of the node.
                items:
                  pattern: >-
                    ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                  type: string
                maxItems: 2
                type: array
              interface:
                description: |-
                  The network interface that answers for the addresses. When absent: the one whose subnet contains the address.
                  A name or alternative name, or `can_reach:<address>` for the interface of each node's route to that address. For
                  `layer2` and `vip` only.
                type: string
              layer2:
                description: Settings for `layer2` and `vip`.
                properties:
                  conflictDetection:
                    description: |-
                      What happens if another host uses an address. `Enforce` (default): no further Service gets the address. `Warn`: ironlb only reports
                      the conflict. `Disabled`: ironlb does not report it.
                    enum:
                    - Enforce
                    - Warn
                    - Disabled
                    type: string
                  interfaces:
                    description: >-
                      Names or alternative names of network interfaces, for nodes with different
                      names. With this list, `interface` has no effect.
                    items:
                      pattern: ^[^:/\s]{1,127}$
                      type: string
                    maxItems: 256
                    type: array
                  preferredNodeSelectors:
                    description: |-
                      The preferred owners of the addresses, best first. A healthy node comes before any preference. An address returns to a preferred node
                      only with `ironlb rebalance`. Default: all nodes are equal.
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
                description: As `namespaces`, for namespaces that have all these labels.
                type: object
              namespaces:
                description: Services of these namespaces get an address of this Eip if they name no Eip.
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
                description: "If several Eips fit a Service, the smaller number comes first. Default: 0."
                format: int64
                type: integer
              protocol:
                default: bgp
                description: >-
                  How the addresses of an Eip are announced. The default is `bgp`. ironlb serves
                  `vip` as `layer2`.
                enum:
                - bgp
                - layer2
                - vip
                type: string
              quota:
                description: How many addresses a namespace may hold.
                properties:
                  addressesPerNamespace:
                    description: "The limit for each namespace. An address that Services of one namespace share counts once. Default: no limit."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              reservations:
                description: Addresses for certain Services, also while these Services do not exist.
                items:
                  description: An address, or several, kept for a Service by name, or for Services by label.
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
                        ^ *((((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}(/(3[0-2]|[12]?\d)| *-
                        *((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4})?|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7})(/(12[0-8]|1[01]\d|\d?\d)| *- *(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))?) *(, *\b|$))+$
                      type: string
                    name:
                      description: The name of the Service.
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    namespace:
                      description: >-
                        The namespace of the Service. With `serviceSelector`, the default is any
                        namespace.
                      pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                      type: string
                    serviceSelector:
                      description: The labels of the Services, instead of a name.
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
                description: Services with these labels get an address of this Eip if they name no Eip.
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
                  Which Services may share an address: those of one namespace (`Namespace`, also when absent), of all namespaces (`Cluster`), or none
                  (`Never`). They request the address or have the same sharing key, and no two use the same port.
                enum:
                - Namespace
                - Cluster
                - Never
                type: string
              usingKnownIPs:
                description: Accepted and without effect, as in OpenELB.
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
            description: What is in use of a pool, in OpenELB's form, and conditions.
            properties:
              conditions:
                description: Conditions; OpenELB writes none.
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
                description: The first address.
                type: string
              lastIP:
                description: The last address.
                type: string
              occupied:
                description: Every address is in use.
                type: boolean
              poolSize:
                description: How many addresses the pool has; a larger pool shows 9223372036854775807.
                format: int64
                type: integer
              ready:
                description: OpenELB 0.5 set it; newer versions do not.
                type: boolean
              usage:
                description: How many addresses are in use.
                format: int64
                type: integer
              used:
                additionalProperties:
                  type: string
                description: "Which Service holds an address: `namespace/name`, several joined by `;`."
                type: object
                x-kubernetes-map-type: atomic
              v4:
                description: The pool is of IPv4 addresses.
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
