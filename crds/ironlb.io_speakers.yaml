# Generated from crates/api. Change the types there, and run `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    ironlb.io/crd-version: "1"
  name: speakers.ironlb.io
spec:
  group: ironlb.io
  names:
    kind: Speaker
    listKind: SpeakerList
    plural: speakers
    singular: speaker
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.ready
      name: ready
      type: boolean
    - jsonPath: .status.layer2.ownedCount
      name: vips
      type: integer
    - jsonPath: .status.bgp.established
      name: bgp
      type: string
    - jsonPath: .status.withheldCount
      name: withheld
      type: integer
    - jsonPath: .status.membersCount
      name: members
      type: integer
    - jsonPath: .status.forwarding.receiving
      name: forwarded
      type: boolean
    - jsonPath: .status.version
      name: version
      type: string
    - jsonPath: .status.drain
      name: drain
      type: string
    - jsonPath: .status.expiredTime
      name: expired
      type: date
    - jsonPath: .status.bgp.advertisedCount
      name: advertised
      priority: 1
      type: integer
    - jsonPath: .status.bgp.routerId
      name: router-id
      priority: 1
      type: string
    - jsonPath: .status.keyId
      name: key
      priority: 1
      type: string
    - jsonPath: .status.observedTime
      name: observed
      priority: 1
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          The state of the ironlb speaker on one node. The speaker writes this object,
          which has the node's name.
        properties:
          status:
            description: The speaker's report. It is updated after a change, at most every few seconds.
            properties:
              bgp:
                description: The sessions and routes of the node.
                properties:
                  advertised:
                    description: The first 1000 addresses that the node advertises.
                    items:
                      type: string
                    maxItems: 1000
                    type: array
                  advertisedCount:
                    description: The number of addresses that the node advertises in an established session.
                    format: int64
                    type: integer
                  as:
                    description: The node's AS number.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  booting:
                    description: |-
                      True if the node has just booted. It then advertises only the addresses that its routers do not have from other
                      nodes.
                    type: boolean
                  established:
                    description: The number of established sessions and of all sessions, such as `2/2`.
                    type: string
                  listeners:
                    description: The addresses on which the speaker accepts connections from routers.
                    items:
                      description: An address that routers can connect to.
                      properties:
                        address:
                          description: The local address. `0.0.0.0` and `::` mean all addresses of the family.
                          type: string
                        message:
                          description: Why the speaker does not listen on this address.
                          type: string
                        port:
                          description: The TCP port. Absent if the speaker does not listen on this address.
                          format: int64
                          type: integer
                      required:
                      - address
                      type: object
                    maxItems: 64
                    type: array
                  loopingAggregates:
                    description: |-
                      The first 100 aggregates for which the node lacks a discard route. Packets for their unused addresses loop
                      between the node and a router.
                    items:
                      type: string
                    maxItems: 100
                    type: array
                  message:
                    description: Why the node has no sessions.
                    type: string
                  moreAdvertised:
                    description: Up to 9000 further addresses, such as `192.0.2.1-192.0.2.7 192.0.2.9`.
                    maxLength: 512000
                    type: string
                  routerId:
                    description: The node's router ID.
                    type: string
                  sessions:
                    description: The node's BGP sessions.
                    items:
                      description: A BGP session of this node.
                      properties:
                        bfd:
                          description: The BFD session. Absent if BFD is disabled.
                          properties:
                            detectionMilliseconds:
                              description: The session goes down after this time without a packet from the router.
                              format: int64
                              type: integer
                            diagnostic:
                              description: Why the local state last changed.
                              type: string
                            downs:
                              description: The number of times that the session went down.
                              format: int64
                              type: integer
                            message:
                              description: Why the node cannot send BFD packets. Absent if it can.
                              type: string
                            remoteDiagnostic:
                              description: The reason that the router reports for its last state change.
                              type: string
                            remoteState:
                              description: The state that the router reports.
                              type: string
                            state:
                              description: "The local state: `AdminDown`, `Down`, `Init` or `Up`."
                              type: string
                            transmitMilliseconds:
                              description: The interval at which packets are sent.
                              format: int64
                              type: integer
                          type: object
                        establishedTime:
                          description: When the session was established. Absent while it is down.
                          format: date-time
                          type: string
                        families:
                          description: The negotiated address families, while the session is established.
                          items:
                            description: One address family of a session.
                            properties:
                              advertised:
                                description: The number of prefixes that are advertised to the router.
                                format: int64
                                type: integer
                              family:
                                description: "The address family: `ipv4-unicast` or `ipv6-unicast`."
                                type: string
                              received:
                                description: >-
                                  The number of prefixes that the router advertises, capped at 10000. ironlb does
                                  not use them.
                                format: int64
                                type: integer
                            required:
                            - family
                            type: object
                          maxItems: 2
                          type: array
                        flaps:
                          description: The number of times that the established session went down.
                          format: int64
                          type: integer
                        gracefulRestart:
                          description: True if the router keeps the routes while this speaker restarts.
                          type: boolean
                        holdSeconds:
                          description: >-
                            The negotiated hold time, while the session is established. 0 means that it
                            never expires.
                          format: int64
                          type: integer
                        interface:
                          description: The interface through which the router is reached.
                          type: string
                        keepaliveSeconds:
                          description: The time between two KEEPALIVE messages, while the session is established.
                          format: int64
                          type: integer
                        lastEnd:
                          description: >-
                            Why the last established session went down. Later connection attempts do not
                            change this field.
                          type: string
                        lastEndTime:
                          description: The time of `lastEnd`.
                          format: date-time
                          type: string
                        lastError:
                          description: >-
                            Why the session last went down or does not come up, including any NOTIFICATION
                            that was sent or received.
                          type: string
                        lastErrorCode:
                          description: |-
                            The kind of `lastError`: `SpeakerExited`, `ConnectionRefused`, `ConnectionClosed`, `Unreachable`, `Timeout`,
                            `BadPeerAs`, `BadLocalAs`, `BfdDown`, `BadRouterId`, `HoldTimerExpired`, `PrefixLimit`, `OtherSession`,
                            `AdministrativeShutdown` or `Other`.
                          type: string
                        lastErrorTime:
                          description: The time of `lastError`.
                          format: date-time
                          type: string
                        localAddress:
                          description: The local address and port, such as `192.0.2.1:179`.
                          type: string
                        localAs:
                          description: The node's AS number in this session.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        neighbor:
                          description: >-
                            The router's address or interface, from the BgpPeer or from the node's default
                            route.
                          type: string
                        passwordError:
                          description: |-
                            Why the Secret in `spec.passwordSecretRef` of the BgpPeer is unusable. A speaker that has read the password
                            before keeps using it until the speaker restarts.
                          type: string
                        peer:
                          description: The name of the BgpPeer.
                          type: string
                        peerAs:
                          description: The router's AS number in the current or most recent session.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peerRouterId:
                          description: The peer's router ID in the current or most recent session.
                          type: string
                        reason:
                          description: >-
                            A machine-readable reason why no session is possible, although the BgpPeer
                            selects this node.
                          type: string
                        remoteAddress:
                          description: The router's address and port in the current connection or connection attempt.
                          type: string
                        since:
                          description: When the session entered this state.
                          format: date-time
                          type: string
                        sourceAddress:
                          description: >-
                            The source address of the node's most recent connection attempt. The router
                            must know it as a neighbor.
                          type: string
                        state:
                          description: "The BGP state: `IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`."
                          type: string
                      required:
                      - peer
                      type: object
                    maxItems: 1000
                    type: array
                type: object
              conditions:
                description: "`Ready`, and a condition for each problem of the node."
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
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              conflicts:
                description: The addresses that another host also uses.
                items:
                  description: An address that another host also uses.
                  properties:
                    lastSeen:
                      description: When the other host was last seen.
                      format: date-time
                      type: string
                    mac:
                      description: The other host's MAC address.
                      type: string
                    vip:
                      description: The address.
                      type: string
                  required:
                  - vip
                  type: object
                maxItems: 100
                type: array
              drain:
                description: Why the node is drained. Absent if it is not drained.
                type: string
              expiredTime:
                description: |-
                  When the controller found that the speaker no longer renews its Lease. The speaker has exited, or cannot reach
                  the API server.
                format: date-time
                type: string
              forwarding:
                description: "Connection draining: nodes forward packets to the node that has their connection."
                properties:
                  blockedPaths:
                    description: |-
                      The nodes whose forwarded packets did not reach this node in the last check. They reset moved connections
                      instead of forwarding them.
                    items:
                      description: A node that cannot forward the packets of an Eip.
                      properties:
                        address:
                          description: The address of that node on the subnet of the probes.
                          type: string
                        eip:
                          description: The name of the Eip.
                          type: string
                        node:
                          description: The node that sent the probes.
                          type: string
                      required:
                      - address
                      - eip
                      - node
                      type: object
                    maxItems: 1000
                    type: array
                  families:
                    description: "The families in which the node forwards packets of connections that it does not know: `IPv4`, `IPv6`."
                    items:
                      type: string
                    maxItems: 2
                    type: array
                  readyForHandOver:
                    description: |-
                      True if the node has loaded its forwarding rules for the addresses that ironlb waits to take over from another
                      load balancer, such as MetalLB. False if there are no such addresses.
                    type: boolean
                  receiving:
                    description: |-
                      True if other nodes have forwarded packets of this node's connections in the last 30 seconds. A reboot ends
                      these connections.
                    type: boolean
                type: object
              gateways:
                description: The node's default gateways. No Service gets one of their addresses.
                items:
                  type: string
                maxItems: 32
                type: array
              incarnation:
                description: An ID that changes each time the speaker restarts.
                type: string
              interfaces:
                description: The node's network interfaces.
                items:
                  description: A network interface of the node.
                  properties:
                    alternativeNames:
                      description: The alternative names of the interface (`ip link property`).
                      items:
                        type: string
                      maxItems: 8
                      type: array
                    canReach:
                      description: The `can_reach:` targets of Eips that the node reaches through this interface.
                      items:
                        type: string
                      maxItems: 32
                      type: array
                    hellos:
                      description: >-
                        The other speakers on this LAN. Absent if no address can be announced on this
                        interface.
                      properties:
                        heardCount:
                          description: The number of other nodes whose hellos arrive.
                          format: int64
                          type: integer
                        missing:
                          description: Up to 8 nodes whose hellos do not arrive.
                          items:
                            type: string
                          maxItems: 8
                          type: array
                        missingCount:
                          description: |-
                            The number of nodes that send hellos in a subnet of this interface, but whose hellos do not arrive. If the
                            interface has no subnet, the nodes that use an interface of the same name count instead.
                          format: int64
                          type: integer
                        unexpected:
                          description: >-
                            Up to 8 nodes whose hellos arrive, although they are in another subnet or have
                            no current report.
                          items:
                            type: string
                          maxItems: 8
                          type: array
                      type: object
                    name:
                      description: The name of the interface.
                      type: string
                    onLinkPrefixes:
                      description: |-
                        The /32 and /128 addresses whose subnet only an on-link route defines, as with DHCPv6. Each has the prefix
                        length of that route.
                      items:
                        type: string
                      maxItems: 4
                      type: array
                    prefixes:
                      description: The addresses of the interface with their prefix length, such as `192.0.2.1/24`.
                      items:
                        type: string
                      maxItems: 256
                      type: array
                    up:
                      description: True if the interface is up and has a carrier.
                      type: boolean
                  required:
                  - name
                  type: object
                maxItems: 256
                type: array
              ipForwardingDisabled:
                description: "The families in which the node passes no packets to pods, because IP forwarding is off: `IPv4`, `IPv6`."
                items:
                  type: string
                maxItems: 2
                type: array
              ipvs:
                description: True if kube-proxy has bound addresses to `kube-ipvs0`, as it does in IPVS mode.
                type: boolean
              keyId:
                description: >-
                  The ID of the newest key with which this speaker authenticates its hellos. The
                  ID is not secret.
                maxLength: 16
                type: string
              kubeProxyAnswers:
                description: |-
                  True if kube-proxy on the node responds to health checks. Otherwise, other nodes are preferred as Layer 2
                  owners.
                type: boolean
              layer2:
                description: The Service addresses that the node answers for in Layer 2.
                properties:
                  draining:
                    description: |-
                      The first 1000 other addresses that the node has owned recently. Other nodes forward packets of open connections
                      to it.
                    items:
                      type: string
                    maxItems: 1000
                    type: array
                  moreOwned:
                    description: |-
                      Up to 9000 further addresses. Each line has an interface, and its addresses with their epochs, such as
                      `eth0 192.0.2.7=1 192.0.2.9=3`.
                    maxLength: 512000
                    type: string
                  owned:
                    description: The first 1000 addresses that the node owns.
                    items:
                      description: An address that this node owns.
                      properties:
                        cause:
                          description: Why the node became the owner, such as the failure of another node.
                          type: string
                        epoch:
                          description: >-
                            Increases by one each time the address moves. Of two owners on one LAN, the one
                            with the higher epoch is newer.
                          format: int64
                          type: integer
                        interface:
                          description: The network interface that answers for the address.
                          type: string
                        service:
                          description: A Service that uses the address, as `namespace/name`.
                          type: string
                        since:
                          description: When the node became the owner.
                          format: date-time
                          type: string
                        vip:
                          description: The address.
                          type: string
                      required:
                      - vip
                      type: object
                    maxItems: 1000
                    type: array
                  ownedCount:
                    description: The number of addresses that the node owns.
                    format: int64
                    type: integer
                type: object
              macs:
                description: The MAC addresses of these interfaces, and of the ports of bonds.
                items:
                  type: string
                maxItems: 512
                type: array
              membersCount:
                description: >-
                  The number of nodes from which this speaker receives hellos, including its own
                  node.
                format: int64
                type: integer
              missingProxyRules:
                description: "The families in which the node has lost kube-proxy's nftables table: `IPv4`, `IPv6`."
                items:
                  type: string
                maxItems: 2
                type: array
              observedTime:
                description: When the speaker wrote this report.
                format: date-time
                type: string
              otherAddresses:
                description: |-
                  The node's addresses on interfaces that cannot answer ARP, such as `lo` or a tunnel. The addresses of
                  `kube-ipvs0` are left out.
                items:
                  type: string
                maxItems: 100
                type: array
              ready:
                description: True if the speaker has started and its report has not expired.
                type: boolean
              unusableGateways:
                description: The Eips whose `spec.gateways` the node cannot use.
                items:
                  description: An Eip whose replies do not return through its gateway.
                  properties:
                    eip:
                      description: The name of the Eip.
                      type: string
                    message:
                      description: The cause and the fix.
                      type: string
                  required:
                  - eip
                  - message
                  type: object
                maxItems: 32
                type: array
              version:
                description: The ironlb version that the speaker runs.
                type: string
              withheld:
                description: |-
                  Up to 100 addresses that the node could announce but does not, with the reason. Each namespace gets an equal
                  share.
                items:
                  description: An address that this node could announce but does not.
                  properties:
                    answeringNode:
                      description: "With the reason `WrongResponder`: the node whose MAC address was in the answer, if any."
                      type: string
                    message:
                      description: A human-readable explanation of the reason.
                      type: string
                    reason:
                      description: The reason, as in the condition `ironlb.io/Announced` of a Service.
                      type: string
                    service:
                      description: >-
                        Set if the address is announced, but not for this one of its Services, as
                        `namespace/name`.
                      type: string
                    vip:
                      description: The address.
                      type: string
                  required:
                  - vip
                  type: object
                maxItems: 100
                type: array
              withheldCount:
                description: The number of addresses that the node could announce but does not.
                format: int64
                type: integer
            type: object
            x-kubernetes-map-type: atomic
        title: Speaker
        type: object
    served: true
    storage: true
    subresources:
      status: {}
