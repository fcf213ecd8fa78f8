# Generated from crates/api. Change the types there, and run `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    ironlb.io/crd-version: "1"
  name: bgppeers.network.kubesphere.io
spec:
  group: network.kubesphere.io
  names:
    kind: BgpPeer
    listKind: BgpPeerList
    plural: bgppeers
    singular: bgppeer
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: >-
        .spec['conf','config']['neighborAddress','neighborDiscovery','neighborInterface']
      name: address
      type: string
    - jsonPath: .spec['conf','config']['peerAs','dynamicAs']
      name: as
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: ready
      type: string
    - jsonPath: .status.established
      name: established
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A router that speakers have BGP sessions with.
        properties:
          spec:
            default: {}
            description: A BGP peer and which nodes have a session with it.
            properties:
              addPaths:
                description: "The ADD-PATH settings of v1alpha1. They apply only if `afiSafis` is empty. Default: disabled."
                properties:
                  sendMax:
                    description: "The maximum number of paths to send for one prefix, in v1alpha1. Default: 1."
                    format: int64
                    type: integer
                type: object
              afiSafis:
                description: |-
                  The address families of the session. Default: the family of the router's address, or both families for an
                  unnumbered session.
                items:
                  description: One address family of a session.
                  properties:
                    addPaths:
                      description: "ADD-PATH (RFC 7911) for this family, which sends several next hops for one prefix. Default: disabled."
                      properties:
                        config:
                          description: The ADD-PATH settings for this family.
                          properties:
                            receive:
                              description: "Has no effect: ironlb does not use received routes."
                              type: boolean
                            sendMax:
                              description: |-
                                The maximum number of paths to send for one prefix. If greater than 1, a node also advertises nodes outside
                                `nodeSelector` as next hops. Default: 1.
                              format: int64
                              type: integer
                          type: object
                      type: object
                    config:
                      description: Selects the address family of this entry.
                      properties:
                        enabled:
                          description: "Has no effect: a family that is listed is enabled."
                          type: boolean
                        family:
                          description: "The address family. Default: the family of the router's address, or both families for an unnumbered session."
                          properties:
                            afi:
                              description: |-
                                `AFI_IP` for IPv4, or `AFI_IP6` for IPv6. An entry with another value is ignored and reported. Default: the same
                                as without `family`.
                              type: string
                            safi:
                              description: |-
                                The subsequent address family. Only unicast is supported; other entries are ignored and reported. Default:
                                `SAFI_UNICAST`.
                              type: string
                          type: object
                      type: object
                    mpGracefulRestart:
                      description: "Graceful restart for this family. Default: enabled if the session uses graceful restart."
                      properties:
                        config:
                          description: The graceful restart settings for this family.
                          properties:
                            enabled:
                              description: "If false, the router does not keep the routes of this family during a graceful restart. Default: true."
                              type: boolean
                          type: object
                      type: object
                  type: object
                type: array
              bfd:
                description: |-
                  Bidirectional Forwarding Detection (BFD, RFC 5880), which detects a failure faster than the hold timer. Default:
                  disabled.
                properties:
                  detectMultiplier:
                    description: "The number of missed packets after which the router declares the session down (`DetectMult`). Default: 3."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  enabled:
                    description: "If true, each node runs a BFD session with the router. If false, the other fields are ignored. Default: false."
                    type: boolean
                  minimumTtl:
                    description: "With `multihop`, packets that arrive with a lower TTL are dropped. Default: 254."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  multihop:
                    description: "If true, the node uses multihop BFD (RFC 5883), for a router that is not directly connected. Default: false."
                    type: boolean
                  receiveIntervalMilliseconds:
                    description: "The minimum interval between packets from the router (`RequiredMinRxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                  strict:
                    description: |-
                      If true, the BGP session starts only after BFD is up. The router must run BFD without a BGP session, or each
                      side waits for the other and no new session starts. Default: false.
                    type: boolean
                  transmitIntervalMilliseconds:
                    description: "The minimum interval between packets to the router (`DesiredMinTxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                type: object
              conf:
                description: The router's address and AS number, and the basic settings of the session.
                properties:
                  adminDown:
                    description: "If true, the session is shut down. Default: false."
                    type: boolean
                  allowOwnAs:
                    description: "Has no effect: ironlb does not use received routes."
                    format: int64
                    type: integer
                  authPassword:
                    description: "The TCP MD5 password (RFC 2385) in plain text. Prefer `passwordSecretRef`. Default: none."
                    type: string
                  description:
                    description: "A free-form note, which ironlb does not use. Default: none."
                    type: string
                  dynamicAs:
                    description: |-
                      With `External`, the router may have any AS number except the local one. `peerAs` overrides this field. Default:
                      `peerAs` is required.
                    enum:
                    - External
                    type: string
                  localAs:
                    description: "The local AS number for this session. Default: the AS number from the BgpConf."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  neighborAddress:
                    description: |-
                      The router's IPv4 or IPv6 address. Required, unless `neighborDiscovery` or `neighborInterface` is set. For a
                      link-local address, also set `neighborInterface`; a zone ID such as `%eth0` is not supported.
                    type: string
                    x-kubernetes-validations:
                    - message: "invalid neighbor address: spec.conf.neighborAddress must be an IPv4 or IPv6 address (192.0.2.1, 2001:db8::1); for a link-local address, also set spec.conf.neighborInterface"
                      optionalOldSelf: true
                      rule: >-
                        (oldSelf.hasValue() && oldSelf.value() == self) || (isIP(self) ||
                        (self.contains('%') && isIP(self.split('%', 2)[0]) && self.split('%',
                        2)[1].matches('^[^%/\\s]+$')))
                  neighborDiscovery:
                    description: |-
                      Makes each node peer with its IPv4 (`DefaultGateway`) or IPv6 (`DefaultGatewayV6`) default gateway.
                      `neighborAddress` overrides this field. Default: no discovery.
                    enum:
                    - DefaultGateway
                    - DefaultGatewayV6
                    type: string
                  neighborInterface:
                    description: |-
                      The node's interface to the router, for a link-local address or without an address (unnumbered). With
                      `neighborDiscovery`, it selects one of several default gateways. Default: none.
                    type: string
                  peerAs:
                    description: The router's AS number. Required, unless `dynamicAs` is set.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peerGroup:
                    description: "Has no effect: peer groups are not supported."
                    type: string
                  peerType:
                    description: "Has no effect: a peer is internal if it has the local AS number."
                    format: int64
                    type: integer
                  removePrivateAs:
                    description: |-
                      What happens to private AS numbers (RFC 6996) that a policy adds to the AS path for an external peer. `NONE`
                      keeps them, `ALL` removes them, and `REPLACE` replaces them with the local AS number. The local AS number is
                      never removed. Default: `NONE`.
                    type: string
                  replacePeerAs:
                    description: |-
                      If true, the local AS number replaces the AS number of an external peer in the AS paths that this peer gets.
                      Default: false.
                    type: boolean
                  routeFlapDamping:
                    description: "Has no effect: ironlb does not use received routes."
                    type: boolean
                  sendCommunity:
                    description: "Has no effect: communities are always sent."
                    format: int64
                    type: integer
                  vrf:
                    description: "Has no effect: VRFs are not supported."
                    type: string
                type: object
              config:
                description: The v1alpha1 name of `conf`. Fields in `conf` take precedence.
                properties:
                  neighborAddress:
                    description: The v1alpha1 name of `conf.neighborAddress`. Used only if that field is not set.
                    type: string
                  peerAs:
                    description: The v1alpha1 name of `conf.peerAs`. Used only if that field is not set.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              ebgpMultihop:
                description: "Allows a session with an external router that is not directly connected. Default: disabled."
                properties:
                  enabled:
                    description: |-
                      If true, the router may be several hops away. Otherwise, packets to an external peer have a TTL of 1. Default:
                      false.
                    type: boolean
                  multihopTtl:
                    description: "The TTL of packets to the router, if `enabled` is true. Default: 255."
                    format: int64
                    type: integer
                type: object
              gracefulRestart:
                description: |-
                  Graceful restart (RFC 4724) for this session. If `enabled` is true, these settings replace those of the BgpConf.
                  Otherwise the BgpConf applies, even if `enabled` is false. To turn off graceful restart for this session only,
                  set both `enabled` and `helperOnly` to true. Default: the settings of the BgpConf.
                properties:
                  deferralTime:
                    description: "Has no effect: ironlb does not use received routes."
                    format: int64
                    type: integer
                  enabled:
                    description: |-
                      If true, speakers offer graceful restart to the router, unless `helperOnly` is true. If false, the other fields
                      are ignored, and a BgpPeer uses the settings of the BgpConf. Default: false.
                    type: boolean
                  helperOnly:
                    description: "If true, speakers do not offer graceful restart, so the router does not keep their routes. Default: false."
                    type: boolean
                  localRestarting:
                    description: "Has no effect: this is a status field."
                    type: boolean
                  longlivedEnabled:
                    description: "Has no effect: long-lived graceful restart (RFC 9494) is not supported."
                    type: boolean
                  mode:
                    description: "Has no effect: use `helperOnly` and `notificationEnabled` instead."
                    type: string
                  notificationEnabled:
                    description: "If true, the router also keeps the routes after a NOTIFICATION (RFC 8538). Default: false."
                    type: boolean
                  peerRestartTime:
                    description: "Has no effect: the router sends its own restart time."
                    format: int64
                    type: integer
                  peerRestarting:
                    description: "Has no effect: this is a status field."
                    type: boolean
                  restartTime:
                    description: "How long the router keeps the routes after the session is lost, in seconds. Default: 30."
                    format: int64
                    type: integer
                  staleRoutesTime:
                    description: "Has no effect: ironlb does not use received routes."
                    format: int64
                    type: integer
                type: object
              nodeSelector:
                description: |-
                  The nodes that peer with the router. Only these nodes get traffic from it, unless `sendMax` is greater than 1.
                  Default: all.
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
              passwordSecretRef:
                description: "A Secret in ironlb's namespace that contains the TCP MD5 password. Overrides `conf.authPassword`. Default: none."
                properties:
                  key:
                    description: "The key in the Secret that contains the password. Default: `password`."
                    pattern: ^[-._a-zA-Z0-9]{1,253}$
                    type: string
                  name:
                    description: >-
                      The name of the Secret. It must be listed in the chart value
                      `speaker.passwordSecrets`.
                    pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              sourceAddress:
                description: "The local address from which the node connects. Overrides `sourceInterface`. Default: chosen by the kernel."
                pattern: >-
                  ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                type: string
              sourceInterface:
                description: "Each node connects from its address on this interface. Default: the kernel chooses the address."
                pattern: ^[^:/\s]{1,127}$
                type: string
              timers:
                description: The timers of the session.
                properties:
                  config:
                    description: >-
                      The timer values. Each is a string with a whole number of seconds, such as
                      `"9"`, `"9s"` or `"1m30s"`.
                    properties:
                      connectRetry:
                        description: "The time between connection attempts, in seconds. Default: `\"5\"`."
                        type: string
                      holdTime:
                        description: |-
                          The session goes down after this many seconds without a message from the other side. The lower value of both
                          sides applies. Must be at least 3, or 0 for no timeout. Without this field, ironlb offers 90 seconds if
                          `keepaliveInterval` is set, or if the router rejects the default. Default: `"30"`.
                        type: string
                      keepaliveInterval:
                        description: "The time between KEEPALIVE messages, in seconds. Default and maximum: a third of the negotiated hold time."
                        type: string
                      minimumAdvertisementInterval:
                        description: "Has no effect: ironlb sends each change immediately."
                        type: string
                    type: object
                type: object
              transport:
                description: Settings for the TCP connection.
                properties:
                  mtuDiscovery:
                    description: Has no effect, as in OpenELB.
                    type: boolean
                  passiveMode:
                    description: |-
                      If true, the speaker does not connect, and waits for the router to connect. A passive speaker sends no Router
                      Advertisement, so an unnumbered router must already know the node's address. An unnumbered peer with a password
                      cannot be passive. Default: false.
                    type: boolean
                  remoteAddress:
                    description: Has no effect, as in OpenELB.
                    type: string
                  remotePort:
                    description: "The TCP port of the router. Default: 179."
                    format: int64
                    type: integer
                  tcpMss:
                    description: Has no effect, as in OpenELB.
                    format: int64
                    type: integer
                type: object
              ttlSecurity:
                description: |-
                  TTL security (GTSM, RFC 5082), which drops packets from hosts that are farther away than the router. Overrides
                  `ebgpMultihop`. Default: disabled.
                properties:
                  hops:
                    description: The maximum number of hops to the router. Use 1 for a directly connected router.
                    format: int64
                    maximum: 254.0
                    minimum: 1.0
                    type: integer
                required:
                - hops
                type: object
              usingPortForward:
                description: Has no effect, as in OpenELB since 0.4 (a field of v1alpha1).
                type: boolean
            type: object
          status:
            default:
              observedGeneration: -1
            description: The sessions with a peer, by node.
            properties:
              conditions:
                description: The current state of the BgpPeer, with the reason for each problem.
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
              established:
                description: Both numbers, such as `2/3`.
                type: string
              establishedCount:
                description: The number of nodes whose session is established.
                format: int64
                type: integer
              nodesCount:
                description: The number of nodes that should have a session with this peer.
                format: int64
                type: integer
              nodesPeerStatus:
                additionalProperties:
                  description: One node's session.
                  properties:
                    peerState:
                      description: The state of the session.
                      properties:
                        adminState:
                          description: "`DOWN` if `spec.conf.adminDown` is true, otherwise absent."
                          type: string
                        authPassword:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        description:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        flops:
                          description: The number of times that the session went down.
                          format: int64
                          type: integer
                        localAs:
                          description: The local AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        messages:
                          description: Has no counters. OpenELB needs this field after a rollback.
                          properties:
                            received:
                              description: Always empty. OpenELB needs this field after a rollback.
                              properties:
                                discarded:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                keepalive:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                notification:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                open:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                refresh:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                total:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                update:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawPrefix:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawUpdate:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                              type: object
                            sent:
                              description: Never set. The field exists for compatibility with OpenELB.
                              properties:
                                discarded:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                keepalive:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                notification:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                open:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                refresh:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                total:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                update:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawPrefix:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawUpdate:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                              type: object
                          type: object
                        neighborAddress:
                          description: The peer's address.
                          type: string
                        outQ:
                          description: Never set. The field exists for compatibility with OpenELB.
                          format: int64
                          type: integer
                        peerAs:
                          description: The peer's AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peerGroup:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        peerType:
                          description: 1 for an external peer, absent for an internal one.
                          format: int64
                          type: integer
                        queues:
                          description: Never set. The field exists for compatibility with OpenELB.
                          properties:
                            input:
                              description: Never set. The field exists for compatibility with OpenELB.
                              format: int64
                              type: integer
                            output:
                              description: Never set. The field exists for compatibility with OpenELB.
                              format: int64
                              type: integer
                          type: object
                        removePrivateAs:
                          description: Never set. The field exists for compatibility with OpenELB.
                          format: int64
                          type: integer
                        routeFlapDamping:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: boolean
                        routerId:
                          description: The peer's router ID.
                          type: string
                        sendCommunity:
                          description: Never set. The field exists for compatibility with OpenELB.
                          format: int64
                          type: integer
                        sessionState:
                          description: "The BGP state: `IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`."
                          type: string
                      type: object
                    timersState:
                      description: The timers of the session.
                      properties:
                        connectRetry:
                          description: The time between connection attempts, in seconds.
                          type: string
                        downtime:
                          description: When the session went down.
                          type: string
                        holdTime:
                          description: The configured hold time, in seconds.
                          type: string
                        keepaliveInterval:
                          description: The time between KEEPALIVE messages, in seconds.
                          type: string
                        minimumAdvertisementInterval:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        negotiatedHoldTime:
                          description: The negotiated hold time, in seconds.
                          type: string
                        uptime:
                          description: When the session came up.
                          type: string
                      type: object
                  type: object
                description: >-
                  The sessions of up to 16 nodes, by name. Failed sessions take precedence.
                  `ironlb bgp` shows all sessions.
                type: object
                x-kubernetes-map-type: atomic
              observedGeneration:
                description: >-
                  The `metadata.generation` that this status describes, or -1 before the first
                  status is written.
                format: int64
                type: integer
            type: object
        title: BgpPeer
        type: object
    served: true
    storage: false
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: >-
        .spec['conf','config']['neighborAddress','neighborDiscovery','neighborInterface']
      name: address
      type: string
    - jsonPath: .spec['conf','config']['peerAs','dynamicAs']
      name: as
      type: string
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: ready
      type: string
    - jsonPath: .status.established
      name: established
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha2
    schema:
      openAPIV3Schema:
        description: A router that speakers have BGP sessions with.
        properties:
          spec:
            default: {}
            description: A BGP peer and which nodes have a session with it.
            properties:
              addPaths:
                description: "The ADD-PATH settings of v1alpha1. They apply only if `afiSafis` is empty. Default: disabled."
                properties:
                  sendMax:
                    description: "The maximum number of paths to send for one prefix, in v1alpha1. Default: 1."
                    format: int64
                    type: integer
                type: object
              afiSafis:
                description: |-
                  The address families of the session. Default: the family of the router's address, or both families for an
                  unnumbered session.
                items:
                  description: One address family of a session.
                  properties:
                    addPaths:
                      description: "ADD-PATH (RFC 7911) for this family, which sends several next hops for one prefix. Default: disabled."
                      properties:
                        config:
                          description: The ADD-PATH settings for this family.
                          properties:
                            receive:
                              description: "Has no effect: ironlb does not use received routes."
                              type: boolean
                            sendMax:
                              description: |-
                                The maximum number of paths to send for one prefix. If greater than 1, a node also advertises nodes outside
                                `nodeSelector` as next hops. Default: 1.
                              format: int64
                              type: integer
                          type: object
                      type: object
                    config:
                      description: Selects the address family of this entry.
                      properties:
                        enabled:
                          description: "Has no effect: a family that is listed is enabled."
                          type: boolean
                        family:
                          description: "The address family. Default: the family of the router's address, or both families for an unnumbered session."
                          properties:
                            afi:
                              description: |-
                                `AFI_IP` for IPv4, or `AFI_IP6` for IPv6. An entry with another value is ignored and reported. Default: the same
                                as without `family`.
                              type: string
                            safi:
                              description: |-
                                The subsequent address family. Only unicast is supported; other entries are ignored and reported. Default:
                                `SAFI_UNICAST`.
                              type: string
                          type: object
                      type: object
                    mpGracefulRestart:
                      description: "Graceful restart for this family. Default: enabled if the session uses graceful restart."
                      properties:
                        config:
                          description: The graceful restart settings for this family.
                          properties:
                            enabled:
                              description: "If false, the router does not keep the routes of this family during a graceful restart. Default: true."
                              type: boolean
                          type: object
                      type: object
                  type: object
                type: array
              bfd:
                description: |-
                  Bidirectional Forwarding Detection (BFD, RFC 5880), which detects a failure faster than the hold timer. Default:
                  disabled.
                properties:
                  detectMultiplier:
                    description: "The number of missed packets after which the router declares the session down (`DetectMult`). Default: 3."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  enabled:
                    description: "If true, each node runs a BFD session with the router. If false, the other fields are ignored. Default: false."
                    type: boolean
                  minimumTtl:
                    description: "With `multihop`, packets that arrive with a lower TTL are dropped. Default: 254."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  multihop:
                    description: "If true, the node uses multihop BFD (RFC 5883), for a router that is not directly connected. Default: false."
                    type: boolean
                  receiveIntervalMilliseconds:
                    description: "The minimum interval between packets from the router (`RequiredMinRxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                  strict:
                    description: |-
                      If true, the BGP session starts only after BFD is up. The router must run BFD without a BGP session, or each
                      side waits for the other and no new session starts. Default: false.
                    type: boolean
                  transmitIntervalMilliseconds:
                    description: "The minimum interval between packets to the router (`DesiredMinTxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                type: object
              conf:
                description: The router's address and AS number, and the basic settings of the session.
                properties:
                  adminDown:
                    description: "If true, the session is shut down. Default: false."
                    type: boolean
                  allowOwnAs:
                    description: "Has no effect: ironlb does not use received routes."
                    format: int64
                    type: integer
                  authPassword:
                    description: "The TCP MD5 password (RFC 2385) in plain text. Prefer `passwordSecretRef`. Default: none."
                    type: string
                  description:
                    description: "A free-form note, which ironlb does not use. Default: none."
                    type: string
                  dynamicAs:
                    description: |-
                      With `External`, the router may have any AS number except the local one. `peerAs` overrides this field. Default:
                      `peerAs` is required.
                    enum:
                    - External
                    type: string
                  localAs:
                    description: "The local AS number for this session. Default: the AS number from the BgpConf."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  neighborAddress:
                    description: |-
                      The router's IPv4 or IPv6 address. Required, unless `neighborDiscovery` or `neighborInterface` is set. For a
                      link-local address, also set `neighborInterface`; a zone ID such as `%eth0` is not supported.
                    type: string
                    x-kubernetes-validations:
                    - message: "invalid neighbor address: spec.conf.neighborAddress must be an IPv4 or IPv6 address (192.0.2.1, 2001:db8::1); for a link-local address, also set spec.conf.neighborInterface"
                      optionalOldSelf: true
                      rule: >-
                        (oldSelf.hasValue() && oldSelf.value() == self) || (isIP(self) ||
                        (self.contains('%') && isIP(self.split('%', 2)[0]) && self.split('%',
                        2)[1].matches('^[^%/\\s]+$')))
                  neighborDiscovery:
                    description: |-
                      Makes each node peer with its IPv4 (`DefaultGateway`) or IPv6 (`DefaultGatewayV6`) default gateway.
                      `neighborAddress` overrides this field. Default: no discovery.
                    enum:
                    - DefaultGateway
                    - DefaultGatewayV6
                    type: string
                  neighborInterface:
                    description: |-
                      The node's interface to the router, for a link-local address or without an address (unnumbered). With
                      `neighborDiscovery`, it selects one of several default gateways. Default: none.
                    type: string
                  peerAs:
                    description: The router's AS number. Required, unless `dynamicAs` is set.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peerGroup:
                    description: "Has no effect: peer groups are not supported."
                    type: string
                  peerType:
                    description: "Has no effect: a peer is internal if it has the local AS number."
                    format: int64
                    type: integer
                  removePrivateAs:
                    description: |-
                      What happens to private AS numbers (RFC 6996) that a policy adds to the AS path for an external peer. `NONE`
                      keeps them, `ALL` removes them, and `REPLACE` replaces them with the local AS number. The local AS number is
                      never removed. Default: `NONE`.
                    type: string
                  replacePeerAs:
                    description: |-
                      If true, the local AS number replaces the AS number of an external peer in the AS paths that this peer gets.
                      Default: false.
                    type: boolean
                  routeFlapDamping:
                    description: "Has no effect: ironlb does not use received routes."
                    type: boolean
                  sendCommunity:
                    description: "Has no effect: communities are always sent."
                    format: int64
                    type: integer
                  vrf:
                    description: "Has no effect: VRFs are not supported."
                    type: string
                type: object
              config:
                description: The v1alpha1 name of `conf`. Fields in `conf` take precedence.
                properties:
                  neighborAddress:
                    description: The v1alpha1 name of `conf.neighborAddress`. Used only if that field is not set.
                    type: string
                  peerAs:
                    description: The v1alpha1 name of `conf.peerAs`. Used only if that field is not set.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              ebgpMultihop:
                description: "Allows a session with an external router that is not directly connected. Default: disabled."
                properties:
                  enabled:
                    description: |-
                      If true, the router may be several hops away. Otherwise, packets to an external peer have a TTL of 1. Default:
                      false.
                    type: boolean
                  multihopTtl:
                    description: "The TTL of packets to the router, if `enabled` is true. Default: 255."
                    format: int64
                    type: integer
                type: object
              gracefulRestart:
                description: |-
                  Graceful restart (RFC 4724) for this session. If `enabled` is true, these settings replace those of the BgpConf.
                  Otherwise the BgpConf applies, even if `enabled` is false. To turn off graceful restart for this session only,
                  set both `enabled` and `helperOnly` to true. Default: the settings of the BgpConf.
                properties:
                  deferralTime:
                    description: "Has no effect: ironlb does not use received routes."
                    format: int64
                    type: integer
                  enabled:
                    description: |-
                      If true, speakers offer graceful restart to the router, unless `helperOnly` is true. If false, the other fields
                      are ignored, and a BgpPeer uses the settings of the BgpConf. Default: false.
                    type: boolean
                  helperOnly:
                    description: "If true, speakers do not offer graceful restart, so the router does not keep their routes. Default: false."
                    type: boolean
                  localRestarting:
                    description: "Has no effect: this is a status field."
                    type: boolean
                  longlivedEnabled:
                    description: "Has no effect: long-lived graceful restart (RFC 9494) is not supported."
                    type: boolean
                  mode:
                    description: "Has no effect: use `helperOnly` and `notificationEnabled` instead."
                    type: string
                  notificationEnabled:
                    description: "If true, the router also keeps the routes after a NOTIFICATION (RFC 8538). Default: false."
                    type: boolean
                  peerRestartTime:
                    description: "Has no effect: the router sends its own restart time."
                    format: int64
                    type: integer
                  peerRestarting:
                    description: "Has no effect: this is a status field."
                    type: boolean
                  restartTime:
                    description: "How long the router keeps the routes after the session is lost, in seconds. Default: 30."
                    format: int64
                    type: integer
                  staleRoutesTime:
                    description: "Has no effect: ironlb does not use received routes."
                    format: int64
                    type: integer
                type: object
              nodeSelector:
                description: |-
                  The nodes that peer with the router. Only these nodes get traffic from it, unless `sendMax` is greater than 1.
                  Default: all.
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
              passwordSecretRef:
                description: "A Secret in ironlb's namespace that contains the TCP MD5 password. Overrides `conf.authPassword`. Default: none."
                properties:
                  key:
                    description: "The key in the Secret that contains the password. Default: `password`."
                    pattern: ^[-._a-zA-Z0-9]{1,253}$
                    type: string
                  name:
                    description: >-
                      The name of the Secret. It must be listed in the chart value
                      `speaker.passwordSecrets`.
                    pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              sourceAddress:
                description: "The local address from which the node connects. Overrides `sourceInterface`. Default: chosen by the kernel."
                pattern: >-
                  ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                type: string
              sourceInterface:
                description: "Each node connects from its address on this interface. Default: the kernel chooses the address."
                pattern: ^[^:/\s]{1,127}$
                type: string
              timers:
                description: The timers of the session.
                properties:
                  config:
                    description: >-
                      The timer values. Each is a string with a whole number of seconds, such as
                      `"9"`, `"9s"` or `"1m30s"`.
                    properties:
                      connectRetry:
                        description: "The time between connection attempts, in seconds. Default: `\"5\"`."
                        type: string
                      holdTime:
                        description: |-
                          The session goes down after this many seconds without a message from the other side. The lower value of both
                          sides applies. Must be at least 3, or 0 for no timeout. Without this field, ironlb offers 90 seconds if
                          `keepaliveInterval` is set, or if the router rejects the default. Default: `"30"`.
                        type: string
                      keepaliveInterval:
                        description: "The time between KEEPALIVE messages, in seconds. Default and maximum: a third of the negotiated hold time."
                        type: string
                      minimumAdvertisementInterval:
                        description: "Has no effect: ironlb sends each change immediately."
                        type: string
                    type: object
                type: object
              transport:
                description: Settings for the TCP connection.
                properties:
                  mtuDiscovery:
                    description: Has no effect, as in OpenELB.
                    type: boolean
                  passiveMode:
                    description: |-
                      If true, the speaker does not connect, and waits for the router to connect. A passive speaker sends no Router
                      Advertisement, so an unnumbered router must already know the node's address. An unnumbered peer with a password
                      cannot be passive. Default: false.
                    type: boolean
                  remoteAddress:
                    description: Has no effect, as in OpenELB.
                    type: string
                  remotePort:
                    description: "The TCP port of the router. Default: 179."
                    format: int64
                    type: integer
                  tcpMss:
                    description: Has no effect, as in OpenELB.
                    format: int64
                    type: integer
                type: object
              ttlSecurity:
                description: |-
                  TTL security (GTSM, RFC 5082), which drops packets from hosts that are farther away than the router. Overrides
                  `ebgpMultihop`. Default: disabled.
                properties:
                  hops:
                    description: The maximum number of hops to the router. Use 1 for a directly connected router.
                    format: int64
                    maximum: 254.0
                    minimum: 1.0
                    type: integer
                required:
                - hops
                type: object
              usingPortForward:
                description: Has no effect, as in OpenELB since 0.4 (a field of v1alpha1).
                type: boolean
            type: object
          status:
            default:
              observedGeneration: -1
            description: The sessions with a peer, by node.
            properties:
              conditions:
                description: The current state of the BgpPeer, with the reason for each problem.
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
              established:
                description: Both numbers, such as `2/3`.
                type: string
              establishedCount:
                description: The number of nodes whose session is established.
                format: int64
                type: integer
              nodesCount:
                description: The number of nodes that should have a session with this peer.
                format: int64
                type: integer
              nodesPeerStatus:
                additionalProperties:
                  description: One node's session.
                  properties:
                    peerState:
                      description: The state of the session.
                      properties:
                        adminState:
                          description: "`DOWN` if `spec.conf.adminDown` is true, otherwise absent."
                          type: string
                        authPassword:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        description:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        flops:
                          description: The number of times that the session went down.
                          format: int64
                          type: integer
                        localAs:
                          description: The local AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        messages:
                          description: Has no counters. OpenELB needs this field after a rollback.
                          properties:
                            received:
                              description: Always empty. OpenELB needs this field after a rollback.
                              properties:
                                discarded:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                keepalive:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                notification:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                open:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                refresh:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                total:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                update:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawPrefix:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawUpdate:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                              type: object
                            sent:
                              description: Never set. The field exists for compatibility with OpenELB.
                              properties:
                                discarded:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                keepalive:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                notification:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                open:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                refresh:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                total:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                update:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawPrefix:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                                withdrawUpdate:
                                  description: Never set. The field exists for compatibility with OpenELB.
                                  type: string
                              type: object
                          type: object
                        neighborAddress:
                          description: The peer's address.
                          type: string
                        outQ:
                          description: Never set. The field exists for compatibility with OpenELB.
                          format: int64
                          type: integer
                        peerAs:
                          description: The peer's AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peerGroup:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        peerType:
                          description: 1 for an external peer, absent for an internal one.
                          format: int64
                          type: integer
                        queues:
                          description: Never set. The field exists for compatibility with OpenELB.
                          properties:
                            input:
                              description: Never set. The field exists for compatibility with OpenELB.
                              format: int64
                              type: integer
                            output:
                              description: Never set. The field exists for compatibility with OpenELB.
                              format: int64
                              type: integer
                          type: object
                        removePrivateAs:
                          description: Never set. The field exists for compatibility with OpenELB.
                          format: int64
                          type: integer
                        routeFlapDamping:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: boolean
                        routerId:
                          description: The peer's router ID.
                          type: string
                        sendCommunity:
                          description: Never set. The field exists for compatibility with OpenELB.
                          format: int64
                          type: integer
                        sessionState:
                          description: "The BGP state: `IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`."
                          type: string
                      type: object
                    timersState:
                      description: The timers of the session.
                      properties:
                        connectRetry:
                          description: The time between connection attempts, in seconds.
                          type: string
                        downtime:
                          description: When the session went down.
                          type: string
                        holdTime:
                          description: The configured hold time, in seconds.
                          type: string
                        keepaliveInterval:
                          description: The time between KEEPALIVE messages, in seconds.
                          type: string
                        minimumAdvertisementInterval:
                          description: Never set. The field exists for compatibility with OpenELB.
                          type: string
                        negotiatedHoldTime:
                          description: The negotiated hold time, in seconds.
                          type: string
                        uptime:
                          description: When the session came up.
                          type: string
                      type: object
                  type: object
                description: >-
                  The sessions of up to 16 nodes, by name. Failed sessions take precedence.
                  `ironlb bgp` shows all sessions.
                type: object
                x-kubernetes-map-type: atomic
              observedGeneration:
                description: >-
                  The `metadata.generation` that this status describes, or -1 before the first
                  status is written.
                format: int64
                type: integer
            type: object
        title: BgpPeer
        type: object
    served: true
    storage: true
    subresources:
      status: {}
