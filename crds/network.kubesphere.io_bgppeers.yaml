# Generated from crates/api. Change the types there, and run `make crds`.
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
    - jsonPath: .status.conditions[?(@.type=='Established')].status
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
                description: ADD-PATH as v1alpha1 spells it; in v1alpha2 it stands under `afiSafis`.
                properties:
                  sendMax:
                    description: "The number of paths for one prefix in v1alpha1. Default: 1."
                    format: int64
                    type: integer
                type: object
              afiSafis:
                description: "The address families. Default: the family of the router's address."
                items:
                  description: One address family of a session.
                  properties:
                    addPaths:
                      description: ADD-PATH (RFC 7911) in this family.
                      properties:
                        config:
                          description: The settings of ADD-PATH.
                          properties:
                            receive:
                              description: "Accepted and without effect: no routes of the peer's are used."
                              type: boolean
                            sendMax:
                              description: "How many paths to send for one prefix. Above 1, a node also advertises nodes outside `nodeSelector` as next hops. Default: 1."
                              format: int64
                              type: integer
                          type: object
                      type: object
                    config:
                      description: The family of this entry.
                      properties:
                        enabled:
                          description: "Accepted and without effect: a family that is listed is enabled."
                          type: boolean
                        family:
                          description: "The family. Default: unicast of the neighbour address' own family."
                          properties:
                            afi:
                              description: "`AFI_IP` or `AFI_IP6`; others are accepted and reported."
                              type: string
                            safi:
                              description: "`SAFI_UNICAST`; others are accepted and reported."
                              type: string
                          type: object
                      type: object
                    mpGracefulRestart:
                      description: Graceful restart in this family, where the session has it.
                      properties:
                        config:
                          description: The settings of graceful restart.
                          properties:
                            enabled:
                              description: "Ask the peer to keep this family's routes over a restart. Default: true."
                              type: boolean
                          type: object
                      type: object
                  type: object
                type: array
              bfd:
                description: Bidirectional forwarding detection (RFC 5880) beside the session.
                properties:
                  detectMultiplier:
                    description: "The number of missing packets that ends the session (`DetectMult`). Default: 3."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  enabled:
                    description: "True: use BFD."
                    type: boolean
                  minimumTtl:
                    description: "The smallest TTL a packet of a multihop session may arrive with. Default: 254."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  multihop:
                    description: The peer is not directly connected (RFC 5883).
                    type: boolean
                  receiveIntervalMilliseconds:
                    description: "The shortest interval between packets of the router (`RequiredMinRxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                  strict:
                    description: "True: no BGP session before BFD is up."
                    type: boolean
                  transmitIntervalMilliseconds:
                    description: "The shortest interval between packets of the node (`DesiredMinTxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                type: object
              conf:
                description: The router.
                properties:
                  adminDown:
                    description: "True: no session."
                    type: boolean
                  allowOwnAs:
                    description: "Accepted and without effect: no routes of the peer's are used."
                    format: int64
                    type: integer
                  authPassword:
                    description: >-
                      TCP MD5 password (RFC 2385) in clear text; `passwordSecretRef` is the better
                      place.
                    type: string
                  description:
                    description: A note. It appears in the status.
                    type: string
                  dynamicAs:
                    description: "Instead of `peerAs`: `External` accepts any AS number except the node's own."
                    enum:
                    - External
                    type: string
                  localAs:
                    description: "ironlb's AS number towards this peer. Default: that of the BgpConf."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  neighborAddress:
                    description: "The router's address, IPv4 or IPv6. Default: the router at the other end of `neighborInterface`."
                    type: string
                    x-kubernetes-validations:
                    - message: "invalid neighbor address: spec.conf.neighborAddress must be an IPv4 or IPv6 address (192.0.2.1, 2001:db8::1, fe80::1%eth0)"
                      optionalOldSelf: true
                      rule: >-
                        (oldSelf.hasValue() && oldSelf.value() == self) || (isIP(self) ||
                        (self.contains('%') && isIP(self.split('%', 2)[0]) && self.split('%',
                        2)[1].matches('^[^%/\\s]+$')))
                  neighborDiscovery:
                    description: "Instead of `neighborAddress`: each node peers with its default gateway, of IPv4 (`DefaultGateway`) or IPv6 (`DefaultGatewayV6`)."
                    enum:
                    - DefaultGateway
                    - DefaultGatewayV6
                    type: string
                  neighborInterface:
                    description: |-
                      The node's interface to the router, for a link-local address or without an address (unnumbered). With `neighborDiscovery`, it
                      selects one of several default gateways.
                    type: string
                  peerAs:
                    description: The router's AS number. Required, unless `dynamicAs` is set.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peerGroup:
                    description: "Accepted and without effect: there are no peer groups."
                    type: string
                  peerType:
                    description: "Accepted and without effect: equal AS numbers make an internal peer."
                    format: int64
                    type: integer
                  removePrivateAs:
                    description: |-
                      Private AS numbers (RFC 6996) that a policy has added to paths to an external peer: `NONE` keeps them, `ALL` removes them, `REPLACE`
                      puts ironlb's AS number in their place. ironlb's own AS number always stays.
                    type: string
                  replacePeerAs:
                    description: "For an external peer: replace the peer's AS number in paths by ironlb's AS number."
                    type: boolean
                  routeFlapDamping:
                    description: "Accepted and without effect: no routes of the peer's are used."
                    type: boolean
                  sendCommunity:
                    description: "Accepted and without effect: communities are always sent."
                    format: int64
                    type: integer
                  vrf:
                    description: "Accepted and without effect: there are no VRFs."
                    type: string
                type: object
              config:
                description: The spelling of `conf` in v1alpha1.
                properties:
                  neighborAddress:
                    description: The spelling of `conf.neighborAddress` in v1alpha1.
                    type: string
                  peerAs:
                    description: The spelling of `conf.peerAs` in v1alpha1.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              ebgpMultihop:
                description: For a router that is several hops away.
                properties:
                  enabled:
                    description: "True: allow several hops. Otherwise packets to an external peer have the TTL 1."
                    type: boolean
                  multihopTtl:
                    description: "The TTL. Default: 255."
                    format: int64
                    type: integer
                type: object
              gracefulRestart:
                description: "Graceful restart (RFC 4724) for this session. Default: that of the BgpConf."
                properties:
                  deferralTime:
                    description: "Accepted and without effect: ironlb uses no routes of the router."
                    format: int64
                    type: integer
                  enabled:
                    description: "True: offer graceful restart to the router."
                    type: boolean
                  helperOnly:
                    description: "True: do not ask the router to keep the routes."
                    type: boolean
                  localRestarting:
                    description: "Accepted and without effect: a state, not a setting."
                    type: boolean
                  longlivedEnabled:
                    description: "Accepted and without effect: long-lived graceful restart (RFC 9494) is not served."
                    type: boolean
                  mode:
                    description: Accepted and without effect.
                    type: string
                  notificationEnabled:
                    description: "True: the router also keeps the routes after a NOTIFICATION (RFC 8538)."
                    type: boolean
                  peerRestartTime:
                    description: "Accepted and without effect: the peer's restart time is what the peer says."
                    format: int64
                    type: integer
                  peerRestarting:
                    description: "Accepted and without effect: a state, not a setting."
                    type: boolean
                  restartTime:
                    description: "How long the router keeps the routes after the session is lost, in seconds. Default: 30."
                    format: int64
                    type: integer
                  staleRoutesTime:
                    description: "Accepted and without effect: ironlb uses no routes of the router."
                    format: int64
                    type: integer
                type: object
              nodeSelector:
                description: "The nodes that have this session. Only they get traffic from the router, unless `sendMax` is above 1. Default: all."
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
                description: >-
                  A Secret in ironlb's namespace with the password (TCP MD5). With it,
                  `conf.authPassword` has no effect.
                properties:
                  key:
                    description: "The key. Default: `password`."
                    pattern: ^[-._a-zA-Z0-9]{1,253}$
                    type: string
                  name:
                    description: The Secret's name.
                    pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              sourceAddress:
                description: "The node's address for the connection. Default: the kernel chooses."
                pattern: >-
                  ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                type: string
              sourceInterface:
                description: >-
                  Each node connects from its address on this interface. An alternative to
                  `sourceAddress`.
                pattern: ^[^:/\s]{1,127}$
                type: string
              timers:
                description: The timers of the session.
                properties:
                  config:
                    description: Whole seconds as strings, such as `"9"`.
                    properties:
                      connectRetry:
                        description: "The time between two attempts to connect. Default: `\"5\"`."
                        type: string
                      holdTime:
                        description: "The session ends after this time without a message of the router. Default: `\"90\"`."
                        type: string
                      keepaliveInterval:
                        description: "The time between two KEEPALIVEs. Default: a third of `holdTime`."
                        type: string
                      minimumAdvertisementInterval:
                        description: "Accepted and without effect: the peer hears of a change at once."
                        type: string
                    type: object
                type: object
              transport:
                description: The TCP connection.
                properties:
                  mtuDiscovery:
                    description: Accepted and without effect, as in OpenELB.
                    type: boolean
                  passiveMode:
                    description: "True: the speaker waits until the router connects."
                    type: boolean
                  remoteAddress:
                    description: Accepted and without effect, as in OpenELB.
                    type: string
                  remotePort:
                    description: "The peer's port. Default: 179."
                    format: int64
                    type: integer
                  tcpMss:
                    description: Accepted and without effect, as in OpenELB.
                    format: int64
                    type: integer
                type: object
              ttlSecurity:
                description: "TTL security (GTSM, RFC 5082): refuse packets from hosts that are further away than the router."
                properties:
                  hops:
                    description: The distance to the router. 1 is a directly connected router.
                    format: int64
                    maximum: 254.0
                    minimum: 1.0
                    type: integer
                required:
                - hops
                type: object
              usingPortForward:
                description: Accepted and without effect, as in OpenELB since 0.4 (a field of v1alpha1).
                type: boolean
            type: object
          status:
            description: The sessions with a peer, by node.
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
                      description: The session.
                      properties:
                        adminState:
                          description: Present only when the session is not administratively up.
                          type: string
                        authPassword:
                          description: Never written; in the form because OpenELB's has it.
                          type: string
                        description:
                          description: The description.
                          type: string
                        flops:
                          description: How often the session went down.
                          format: int64
                          type: integer
                        localAs:
                          description: The own AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        messages:
                          description: Messages by type and direction.
                          properties:
                            received:
                              description: From the peer.
                              properties:
                                discarded:
                                  description: Not understood.
                                  type: string
                                keepalive:
                                  description: KEEPALIVE.
                                  type: string
                                notification:
                                  description: NOTIFICATION.
                                  type: string
                                open:
                                  description: OPEN.
                                  type: string
                                refresh:
                                  description: ROUTE-REFRESH.
                                  type: string
                                total:
                                  description: All types.
                                  type: string
                                update:
                                  description: UPDATE.
                                  type: string
                                withdrawPrefix:
                                  description: Prefixes withdrawn.
                                  type: string
                                withdrawUpdate:
                                  description: UPDATEs that withdraw.
                                  type: string
                              type: object
                            sent:
                              description: To the peer.
                              properties:
                                discarded:
                                  description: Not understood.
                                  type: string
                                keepalive:
                                  description: KEEPALIVE.
                                  type: string
                                notification:
                                  description: NOTIFICATION.
                                  type: string
                                open:
                                  description: OPEN.
                                  type: string
                                refresh:
                                  description: ROUTE-REFRESH.
                                  type: string
                                total:
                                  description: All types.
                                  type: string
                                update:
                                  description: UPDATE.
                                  type: string
                                withdrawPrefix:
                                  description: Prefixes withdrawn.
                                  type: string
                                withdrawUpdate:
                                  description: UPDATEs that withdraw.
                                  type: string
                              type: object
                          type: object
                        neighborAddress:
                          description: The peer's address.
                          type: string
                        outQ:
                          description: Messages that wait to be sent.
                          format: int64
                          type: integer
                        peerAs:
                          description: The peer's AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peerGroup:
                          description: The peer group.
                          type: string
                        peerType:
                          description: 1 for an external peer, absent for an internal one.
                          format: int64
                          type: integer
                        queues:
                          description: Lengths of the queues.
                          properties:
                            input:
                              description: Received and not yet handled.
                              format: int64
                              type: integer
                            output:
                              description: Waiting to be sent.
                              format: int64
                              type: integer
                          type: object
                        removePrivateAs:
                          description: GoBGP's number for `removePrivateAs`.
                          format: int64
                          type: integer
                        routeFlapDamping:
                          description: Route flap damping is on.
                          type: boolean
                        routerId:
                          description: The peer's BGP identifier.
                          type: string
                        sendCommunity:
                          description: GoBGP's number for `sendCommunity`.
                          format: int64
                          type: integer
                        sessionState:
                          description: "`IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`."
                          type: string
                      type: object
                    timersState:
                      description: Its timers.
                      properties:
                        connectRetry:
                          description: Between attempts to connect.
                          type: string
                        downtime:
                          description: When the session went down.
                          type: string
                        holdTime:
                          description: The configured hold time.
                          type: string
                        keepaliveInterval:
                          description: Between KEEPALIVEs.
                          type: string
                        minimumAdvertisementInterval:
                          description: Between two advertisements of one prefix.
                          type: string
                        negotiatedHoldTime:
                          description: The hold time both sides agreed on.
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
    - jsonPath: .status.conditions[?(@.type=='Established')].status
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
                description: ADD-PATH as v1alpha1 spells it; in v1alpha2 it stands under `afiSafis`.
                properties:
                  sendMax:
                    description: "The number of paths for one prefix in v1alpha1. Default: 1."
                    format: int64
                    type: integer
                type: object
              afiSafis:
                description: "The address families. Default: the family of the router's address."
                items:
                  description: One address family of a session.
                  properties:
                    addPaths:
                      description: ADD-PATH (RFC 7911) in this family.
                      properties:
                        config:
                          description: The settings of ADD-PATH.
                          properties:
                            receive:
                              description: "Accepted and without effect: no routes of the peer's are used."
                              type: boolean
                            sendMax:
                              description: "How many paths to send for one prefix. Above 1, a node also advertises nodes outside `nodeSelector` as next hops. Default: 1."
                              format: int64
                              type: integer
                          type: object
                      type: object
                    config:
                      description: The family of this entry.
                      properties:
                        enabled:
                          description: "Accepted and without effect: a family that is listed is enabled."
                          type: boolean
                        family:
                          description: "The family. Default: unicast of the neighbour address' own family."
                          properties:
                            afi:
                              description: "`AFI_IP` or `AFI_IP6`; others are accepted and reported."
                              type: string
                            safi:
                              description: "`SAFI_UNICAST`; others are accepted and reported."
                              type: string
                          type: object
                      type: object
                    mpGracefulRestart:
                      description: Graceful restart in this family, where the session has it.
                      properties:
                        config:
                          description: The settings of graceful restart.
                          properties:
                            enabled:
                              description: "Ask the peer to keep this family's routes over a restart. Default: true."
                              type: boolean
                          type: object
                      type: object
                  type: object
                type: array
              bfd:
                description: Bidirectional forwarding detection (RFC 5880) beside the session.
                properties:
                  detectMultiplier:
                    description: "The number of missing packets that ends the session (`DetectMult`). Default: 3."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  enabled:
                    description: "True: use BFD."
                    type: boolean
                  minimumTtl:
                    description: "The smallest TTL a packet of a multihop session may arrive with. Default: 254."
                    format: int64
                    maximum: 255.0
                    minimum: 1.0
                    type: integer
                  multihop:
                    description: The peer is not directly connected (RFC 5883).
                    type: boolean
                  receiveIntervalMilliseconds:
                    description: "The shortest interval between packets of the router (`RequiredMinRxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                  strict:
                    description: "True: no BGP session before BFD is up."
                    type: boolean
                  transmitIntervalMilliseconds:
                    description: "The shortest interval between packets of the node (`DesiredMinTxInterval`). Default: 300."
                    format: int64
                    maximum: 60000.0
                    minimum: 1.0
                    type: integer
                type: object
              conf:
                description: The router.
                properties:
                  adminDown:
                    description: "True: no session."
                    type: boolean
                  allowOwnAs:
                    description: "Accepted and without effect: no routes of the peer's are used."
                    format: int64
                    type: integer
                  authPassword:
                    description: >-
                      TCP MD5 password (RFC 2385) in clear text; `passwordSecretRef` is the better
                      place.
                    type: string
                  description:
                    description: A note. It appears in the status.
                    type: string
                  dynamicAs:
                    description: "Instead of `peerAs`: `External` accepts any AS number except the node's own."
                    enum:
                    - External
                    type: string
                  localAs:
                    description: "ironlb's AS number towards this peer. Default: that of the BgpConf."
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  neighborAddress:
                    description: "The router's address, IPv4 or IPv6. Default: the router at the other end of `neighborInterface`."
                    type: string
                    x-kubernetes-validations:
                    - message: "invalid neighbor address: spec.conf.neighborAddress must be an IPv4 or IPv6 address (192.0.2.1, 2001:db8::1, fe80::1%eth0)"
                      optionalOldSelf: true
                      rule: >-
                        (oldSelf.hasValue() && oldSelf.value() == self) || (isIP(self) ||
                        (self.contains('%') && isIP(self.split('%', 2)[0]) && self.split('%',
                        2)[1].matches('^[^%/\\s]+$')))
                  neighborDiscovery:
                    description: "Instead of `neighborAddress`: each node peers with its default gateway, of IPv4 (`DefaultGateway`) or IPv6 (`DefaultGatewayV6`)."
                    enum:
                    - DefaultGateway
                    - DefaultGatewayV6
                    type: string
                  neighborInterface:
                    description: |-
                      The node's interface to the router, for a link-local address or without an address (unnumbered). With `neighborDiscovery`, it
                      selects one of several default gateways.
                    type: string
                  peerAs:
                    description: The router's AS number. Required, unless `dynamicAs` is set.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  peerGroup:
                    description: "Accepted and without effect: there are no peer groups."
                    type: string
                  peerType:
                    description: "Accepted and without effect: equal AS numbers make an internal peer."
                    format: int64
                    type: integer
                  removePrivateAs:
                    description: |-
                      Private AS numbers (RFC 6996) that a policy has added to paths to an external peer: `NONE` keeps them, `ALL` removes them, `REPLACE`
                      puts ironlb's AS number in their place. ironlb's own AS number always stays.
                    type: string
                  replacePeerAs:
                    description: "For an external peer: replace the peer's AS number in paths by ironlb's AS number."
                    type: boolean
                  routeFlapDamping:
                    description: "Accepted and without effect: no routes of the peer's are used."
                    type: boolean
                  sendCommunity:
                    description: "Accepted and without effect: communities are always sent."
                    format: int64
                    type: integer
                  vrf:
                    description: "Accepted and without effect: there are no VRFs."
                    type: string
                type: object
              config:
                description: The spelling of `conf` in v1alpha1.
                properties:
                  neighborAddress:
                    description: The spelling of `conf.neighborAddress` in v1alpha1.
                    type: string
                  peerAs:
                    description: The spelling of `conf.peerAs` in v1alpha1.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                type: object
              ebgpMultihop:
                description: For a router that is several hops away.
                properties:
                  enabled:
                    description: "True: allow several hops. Otherwise packets to an external peer have the TTL 1."
                    type: boolean
                  multihopTtl:
                    description: "The TTL. Default: 255."
                    format: int64
                    type: integer
                type: object
              gracefulRestart:
                description: "Graceful restart (RFC 4724) for this session. Default: that of the BgpConf."
                properties:
                  deferralTime:
                    description: "Accepted and without effect: ironlb uses no routes of the router."
                    format: int64
                    type: integer
                  enabled:
                    description: "True: offer graceful restart to the router."
                    type: boolean
                  helperOnly:
                    description: "True: do not ask the router to keep the routes."
                    type: boolean
                  localRestarting:
                    description: "Accepted and without effect: a state, not a setting."
                    type: boolean
                  longlivedEnabled:
                    description: "Accepted and without effect: long-lived graceful restart (RFC 9494) is not served."
                    type: boolean
                  mode:
                    description: Accepted and without effect.
                    type: string
                  notificationEnabled:
                    description: "True: the router also keeps the routes after a NOTIFICATION (RFC 8538)."
                    type: boolean
                  peerRestartTime:
                    description: "Accepted and without effect: the peer's restart time is what the peer says."
                    format: int64
                    type: integer
                  peerRestarting:
                    description: "Accepted and without effect: a state, not a setting."
                    type: boolean
                  restartTime:
                    description: "How long the router keeps the routes after the session is lost, in seconds. Default: 30."
                    format: int64
                    type: integer
                  staleRoutesTime:
                    description: "Accepted and without effect: ironlb uses no routes of the router."
                    format: int64
                    type: integer
                type: object
              nodeSelector:
                description: "The nodes that have this session. Only they get traffic from the router, unless `sendMax` is above 1. Default: all."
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
                description: >-
                  A Secret in ironlb's namespace with the password (TCP MD5). With it,
                  `conf.authPassword` has no effect.
                properties:
                  key:
                    description: "The key. Default: `password`."
                    pattern: ^[-._a-zA-Z0-9]{1,253}$
                    type: string
                  name:
                    description: The Secret's name.
                    pattern: ^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              sourceAddress:
                description: "The node's address for the connection. Default: the kernel chooses."
                pattern: >-
                  ^(((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.?\b){4}|(([\da-fA-F]{1,4}:?\b){8}|([\da-fA-F]{1,4}:?\b){0,7}::([\da-fA-F]{1,4}:?\b){0,7}))$
                type: string
              sourceInterface:
                description: >-
                  Each node connects from its address on this interface. An alternative to
                  `sourceAddress`.
                pattern: ^[^:/\s]{1,127}$
                type: string
              timers:
                description: The timers of the session.
                properties:
                  config:
                    description: Whole seconds as strings, such as `"9"`.
                    properties:
                      connectRetry:
                        description: "The time between two attempts to connect. Default: `\"5\"`."
                        type: string
                      holdTime:
                        description: "The session ends after this time without a message of the router. Default: `\"90\"`."
                        type: string
                      keepaliveInterval:
                        description: "The time between two KEEPALIVEs. Default: a third of `holdTime`."
                        type: string
                      minimumAdvertisementInterval:
                        description: "Accepted and without effect: the peer hears of a change at once."
                        type: string
                    type: object
                type: object
              transport:
                description: The TCP connection.
                properties:
                  mtuDiscovery:
                    description: Accepted and without effect, as in OpenELB.
                    type: boolean
                  passiveMode:
                    description: "True: the speaker waits until the router connects."
                    type: boolean
                  remoteAddress:
                    description: Accepted and without effect, as in OpenELB.
                    type: string
                  remotePort:
                    description: "The peer's port. Default: 179."
                    format: int64
                    type: integer
                  tcpMss:
                    description: Accepted and without effect, as in OpenELB.
                    format: int64
                    type: integer
                type: object
              ttlSecurity:
                description: "TTL security (GTSM, RFC 5082): refuse packets from hosts that are further away than the router."
                properties:
                  hops:
                    description: The distance to the router. 1 is a directly connected router.
                    format: int64
                    maximum: 254.0
                    minimum: 1.0
                    type: integer
                required:
                - hops
                type: object
              usingPortForward:
                description: Accepted and without effect, as in OpenELB since 0.4 (a field of v1alpha1).
                type: boolean
            type: object
          status:
            description: The sessions with a peer, by node.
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
                      description: The session.
                      properties:
                        adminState:
                          description: Present only when the session is not administratively up.
                          type: string
                        authPassword:
                          description: Never written; in the form because OpenELB's has it.
                          type: string
                        description:
                          description: The description.
                          type: string
                        flops:
                          description: How often the session went down.
                          format: int64
                          type: integer
                        localAs:
                          description: The own AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        messages:
                          description: Messages by type and direction.
                          properties:
                            received:
                              description: From the peer.
                              properties:
                                discarded:
                                  description: Not understood.
                                  type: string
                                keepalive:
                                  description: KEEPALIVE.
                                  type: string
                                notification:
                                  description: NOTIFICATION.
                                  type: string
                                open:
                                  description: OPEN.
                                  type: string
                                refresh:
                                  description: ROUTE-REFRESH.
                                  type: string
                                total:
                                  description: All types.
                                  type: string
                                update:
                                  description: UPDATE.
                                  type: string
                                withdrawPrefix:
                                  description: Prefixes withdrawn.
                                  type: string
                                withdrawUpdate:
                                  description: UPDATEs that withdraw.
                                  type: string
                              type: object
                            sent:
                              description: To the peer.
                              properties:
                                discarded:
                                  description: Not understood.
                                  type: string
                                keepalive:
                                  description: KEEPALIVE.
                                  type: string
                                notification:
                                  description: NOTIFICATION.
                                  type: string
                                open:
                                  description: OPEN.
                                  type: string
                                refresh:
                                  description: ROUTE-REFRESH.
                                  type: string
                                total:
                                  description: All types.
                                  type: string
                                update:
                                  description: UPDATE.
                                  type: string
                                withdrawPrefix:
                                  description: Prefixes withdrawn.
                                  type: string
                                withdrawUpdate:
                                  description: UPDATEs that withdraw.
                                  type: string
                              type: object
                          type: object
                        neighborAddress:
                          description: The peer's address.
                          type: string
                        outQ:
                          description: Messages that wait to be sent.
                          format: int64
                          type: integer
                        peerAs:
                          description: The peer's AS number.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peerGroup:
                          description: The peer group.
                          type: string
                        peerType:
                          description: 1 for an external peer, absent for an internal one.
                          format: int64
                          type: integer
                        queues:
                          description: Lengths of the queues.
                          properties:
                            input:
                              description: Received and not yet handled.
                              format: int64
                              type: integer
                            output:
                              description: Waiting to be sent.
                              format: int64
                              type: integer
                          type: object
                        removePrivateAs:
                          description: GoBGP's number for `removePrivateAs`.
                          format: int64
                          type: integer
                        routeFlapDamping:
                          description: Route flap damping is on.
                          type: boolean
                        routerId:
                          description: The peer's BGP identifier.
                          type: string
                        sendCommunity:
                          description: GoBGP's number for `sendCommunity`.
                          format: int64
                          type: integer
                        sessionState:
                          description: "`IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`."
                          type: string
                      type: object
                    timersState:
                      description: Its timers.
                      properties:
                        connectRetry:
                          description: Between attempts to connect.
                          type: string
                        downtime:
                          description: When the session went down.
                          type: string
                        holdTime:
                          description: The configured hold time.
                          type: string
                        keepaliveInterval:
                          description: Between KEEPALIVEs.
                          type: string
                        minimumAdvertisementInterval:
                          description: Between two advertisements of one prefix.
                          type: string
                        negotiatedHoldTime:
                          description: The hold time both sides agreed on.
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
            type: object
        title: BgpPeer
        type: object
    served: true
    storage: true
    subresources:
      status: {}
