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
              alsoBgp:
                description: "True: with protocol `layer2` or `vip`, the nodes also advertise the addresses by BGP. Default: false."
                type: boolean
              autoAssign:
                description: "False: only for Services that name this Eip, request one of its addresses, or have a reservation. Default: true."
                type: boolean
              avoidBuggyIPs:
                description: "True: no Service gets an IPv4 address that ends in .0 or .255."
                type: boolean
              bgp:
                description: Settings for `bgp` and `alsoBgp`.
                properties:
                  aggregationLength:
                    description: "Prefix length of the IPv4 routes. Default: 32."
                    format: int64
                    type: integer
                  aggregationLengthV6:
                    description: "Prefix length of the IPv6 routes. Default: 128."
                    format: int64
                    type: integer
                  asPathPrepend:
                    description: How many more times the cluster's AS number is put before the path.
                    format: int64
                    type: integer
                  communities:
                    description: Communities, `65000:1` or a well-known name such as `no-export`.
                    items:
                      type: string
                    type: array
                  largeCommunities:
                    description: Large communities, `64496:1:2`.
                    items:
                      type: string
                    type: array
                  localPref:
                    description: "`LOCAL_PREF` towards internal peers."
                    format: int64
                    type: integer
                  med:
                    description: "`MULTI_EXIT_DISC`."
                    format: int64
                    type: integer
                  peers:
                    description: "The names of the BgpPeers that get the routes. Default: all."
                    items:
                      type: string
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
                  type: string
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
                      the conflict. `Off`: ironlb does not report it.
                    type: string
                  interfaces:
                    description: >-
                      Names or alternative names of network interfaces, for nodes with different
                      names. With this list, `interface` has no effect.
                    items:
                      type: string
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
                    type: integer
                type: object
              reservations:
                description: Addresses for certain Services, also while these Services do not exist.
                items:
                  description: An address, or several, kept for a Service by name, or for Services by label.
                  properties:
                    address:
                      description: The reserved addresses, in the format of the Eip's `address`.
                      type: string
                    name:
                      description: The name of the Service.
                      type: string
                    namespace:
                      description: >-
                        The namespace of the Service. With `serviceSelector`, the default is any
                        namespace.
                      type: string
                    serviceSelector:
                      description: The labels of the Services, instead of a name.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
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
                  type: object
                type: array
              serviceSelector:
                description: Services with these labels get an address of this Eip if they name no Eip.
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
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
                  (`Never`). In every case each of them requests the address, and no two use the same port.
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
              alsoBgp:
                description: "True: with protocol `layer2` or `vip`, the nodes also advertise the addresses by BGP. Default: false."
                type: boolean
              autoAssign:
                description: "False: only for Services that name this Eip, request one of its addresses, or have a reservation. Default: true."
                type: boolean
              avoidBuggyIPs:
                description: "True: no Service gets an IPv4 address that ends in .0 or .255."
                type: boolean
              bgp:
                description: Settings for `bgp` and `alsoBgp`.
                properties:
                  aggregationLength:
                    description: "Prefix length of the IPv4 routes. Default: 32."
                    format: int64
                    type: integer
                  aggregationLengthV6:
                    description: "Prefix length of the IPv6 routes. Default: 128."
                    format: int64
                    type: integer
                  asPathPrepend:
                    description: How many more times the cluster's AS number is put before the path.
                    format: int64
                    type: integer
                  communities:
                    description: Communities, `65000:1` or a well-known name such as `no-export`.
                    items:
                      type: string
                    type: array
                  largeCommunities:
                    description: Large communities, `64496:1:2`.
                    items:
                      type: string
                    type: array
                  localPref:
                    description: "`LOCAL_PREF` towards internal peers."
                    format: int64
                    type: integer
                  med:
                    description: "`MULTI_EXIT_DISC`."
                    format: int64
                    type: integer
                  peers:
                    description: "The names of the BgpPeers that get the routes. Default: all."
                    items:
                      type: string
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
                  type: string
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
                      the conflict. `Off`: ironlb does not report it.
                    type: string
                  interfaces:
                    description: >-
                      Names or alternative names of network interfaces, for nodes with different
                      names. With this list, `interface` has no effect.
                    items:
                      type: string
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
                    type: integer
                type: object
              reservations:
                description: Addresses for certain Services, also while these Services do not exist.
                items:
                  description: An address, or several, kept for a Service by name, or for Services by label.
                  properties:
                    address:
                      description: The reserved addresses, in the format of the Eip's `address`.
                      type: string
                    name:
                      description: The name of the Service.
                      type: string
                    namespace:
                      description: >-
                        The namespace of the Service. With `serviceSelector`, the default is any
                        namespace.
                      type: string
                    serviceSelector:
                      description: The labels of the Services, instead of a name.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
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
                  type: object
                type: array
              serviceSelector:
                description: Services with these labels get an address of this Eip if they name no Eip.
                properties:
                  matchExpressions:
                    description: >-
                      matchExpressions is a list of label selector requirements. The requirements are
                      ANDed.
                    items:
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
                  (`Never`). In every case each of them requests the address, and no two use the same port.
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
