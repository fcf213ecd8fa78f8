# Generated from crates/api; change the types there and run
# cargo run -p ironlb-api --example crds -- crds/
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
                  The addresses: one address, a CIDR, a range `first-last`, or a comma-separated list of these, of IPv4 or IPv6.
                  May grow and shrink: an address that is held stays with its Service.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: "invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self.split(',', 512).all(p,
                    isCIDR(p.trim()) || p.trim().split('-', 2).all(q, isIP(q.trim()))))
              autoAssign:
                description: "False: only Services that ask for this Eip, or for an address in it, get one. Absent is true."
                type: boolean
              avoidBuggyIPs:
                description: "True: never give out an IPv4 address that ends in .0 or .255. Absent is false."
                type: boolean
              bgp:
                description: Settings for `bgp`.
                properties:
                  aggregationLength:
                    description: Prefix length of the IPv4 routes; absent is 32.
                    format: int64
                    type: integer
                  aggregationLengthV6:
                    description: Prefix length of the IPv6 routes; absent is 128.
                    format: int64
                    type: integer
                  asPathPrepend:
                    description: How many times the own AS number is put before the path once more.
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
                    description: Names of the BgpPeers to advertise to; absent is all.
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
                description: Give out no further address; those given out stay.
                type: boolean
              enforceSelectors:
                description: |-
                  True: `namespaces` and the selectors also bind Services that ask for this Eip by name. Absent is false, as in
                  OpenELB.
                type: boolean
              exclude:
                description: Addresses that are never given out, each in the grammar of `address`.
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
                      What to do when another host uses an address: `Enforce` (when absent) gives the address to no further Service,
                      `Warn` only reports, `Off` does not look.
                    type: string
                  interfaces:
                    description: >-
                      Names or alternative names of network interfaces to choose from; goes before
                      `interface`.
                    items:
                      type: string
                    type: array
                type: object
              namespaceSelector:
                additionalProperties:
                  type: string
                description: As `namespaces`, for namespaces that carry all these labels.
                type: object
              namespaces:
                description: Services of these namespaces take their address from here when they name no Eip.
                items:
                  type: string
                type: array
              nodeSelector:
                description: The nodes that may announce the addresses; absent is all.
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
                description: >-
                  Which Eip comes first when several would do; the smaller number wins, absent is
                  0.
                format: int64
                type: integer
              protocol:
                description: How the addresses of an Eip are announced.
                enum:
                - bgp
                - layer2
                - vip
                type: string
              quota:
                description: How many addresses a namespace may hold.
                properties:
                  addressesPerNamespace:
                    description: |-
                      The number for each namespace; absent is without limit. An address that several Services of a namespace share counts
                      once.
                    format: int64
                    type: integer
                type: object
              reservations:
                description: Addresses kept for certain Services, also while those do not exist.
                items:
                  description: An address, or several, kept for a Service by name, or for Services by label.
                  properties:
                    address:
                      description: The address, in the grammar of the Eip's `address`.
                      type: string
                    name:
                      description: The name of the Service it is kept for.
                      type: string
                    namespace:
                      description: >-
                        The namespace of the Service it is kept for; with `serviceSelector` it may be
                        left out, and is then any.
                      type: string
                    serviceSelector:
                      description: The labels of the Services it is kept for, instead of a name.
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
              reuseDelay:
                description: |-
                  How long an address that was given back is kept from other Services, such as `5m` or `1h30m`; the Service that had it
                  gets it back at once. Absent is no time at all.
                type: string
              serviceSelector:
                description: Services that take their address from here when they name no Eip.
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
                  The addresses: one address, a CIDR, a range `first-last`, or a comma-separated list of these, of IPv4 or IPv6.
                  May grow and shrink: an address that is held stays with its Service.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: "invalid eip address format: spec.address must be an address (192.0.2.10), a CIDR (192.0.2.0/24), a range (192.0.2.10-192.0.2.20), or a comma-separated list of these"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self.split(',', 512).all(p,
                    isCIDR(p.trim()) || p.trim().split('-', 2).all(q, isIP(q.trim()))))
              autoAssign:
                description: "False: only Services that ask for this Eip, or for an address in it, get one. Absent is true."
                type: boolean
              avoidBuggyIPs:
                description: "True: never give out an IPv4 address that ends in .0 or .255. Absent is false."
                type: boolean
              bgp:
                description: Settings for `bgp`.
                properties:
                  aggregationLength:
                    description: Prefix length of the IPv4 routes; absent is 32.
                    format: int64
                    type: integer
                  aggregationLengthV6:
                    description: Prefix length of the IPv6 routes; absent is 128.
                    format: int64
                    type: integer
                  asPathPrepend:
                    description: How many times the own AS number is put before the path once more.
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
                    description: Names of the BgpPeers to advertise to; absent is all.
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
                description: Give out no further address; those given out stay.
                type: boolean
              enforceSelectors:
                description: |-
                  True: `namespaces` and the selectors also bind Services that ask for this Eip by name. Absent is false, as in
                  OpenELB.
                type: boolean
              exclude:
                description: Addresses that are never given out, each in the grammar of `address`.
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
                      What to do when another host uses an address: `Enforce` (when absent) gives the address to no further Service,
                      `Warn` only reports, `Off` does not look.
                    type: string
                  interfaces:
                    description: >-
                      Names or alternative names of network interfaces to choose from; goes before
                      `interface`.
                    items:
                      type: string
                    type: array
                type: object
              namespaceSelector:
                additionalProperties:
                  type: string
                description: As `namespaces`, for namespaces that carry all these labels.
                type: object
              namespaces:
                description: Services of these namespaces take their address from here when they name no Eip.
                items:
                  type: string
                type: array
              nodeSelector:
                description: The nodes that may announce the addresses; absent is all.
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
                description: >-
                  Which Eip comes first when several would do; the smaller number wins, absent is
                  0.
                format: int64
                type: integer
              protocol:
                description: How the addresses of an Eip are announced.
                enum:
                - bgp
                - layer2
                - vip
                type: string
              quota:
                description: How many addresses a namespace may hold.
                properties:
                  addressesPerNamespace:
                    description: |-
                      The number for each namespace; absent is without limit. An address that several Services of a namespace share counts
                      once.
                    format: int64
                    type: integer
                type: object
              reservations:
                description: Addresses kept for certain Services, also while those do not exist.
                items:
                  description: An address, or several, kept for a Service by name, or for Services by label.
                  properties:
                    address:
                      description: The address, in the grammar of the Eip's `address`.
                      type: string
                    name:
                      description: The name of the Service it is kept for.
                      type: string
                    namespace:
                      description: >-
                        The namespace of the Service it is kept for; with `serviceSelector` it may be
                        left out, and is then any.
                      type: string
                    serviceSelector:
                      description: The labels of the Services it is kept for, instead of a name.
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
              reuseDelay:
                description: |-
                  How long an address that was given back is kept from other Services, such as `5m` or `1h30m`; the Service that had it
                  gets it back at once. Absent is no time at all.
                type: string
              serviceSelector:
                description: Services that take their address from here when they name no Eip.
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
