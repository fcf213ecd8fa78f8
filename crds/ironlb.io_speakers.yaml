# Generated from crates/api. Change the types there, and run `make crds`.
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
          What the ironlb speaker of one node sees and does; written by that speaker,
          named after the node.
        properties:
          status:
            description: What a speaker reports, on change and at most every few seconds.
            properties:
              bgp:
                description: The sessions and routes of the node.
                properties:
                  advertised:
                    description: The first 1000 vips that the node advertises.
                    items:
                      type: string
                    maxItems: 1000
                    type: array
                  advertisedCount:
                    description: The number of vips that the node advertises in an established session.
                    format: int64
                    type: integer
                  as:
                    description: Its AS number.
                    format: int64
                    maximum: 4294967295.0
                    minimum: 0.0
                    type: integer
                  booting:
                    description: >-
                      True if the node has just booted. It then advertises only the vips that its
                      routers do not have from other nodes.
                    type: boolean
                  established:
                    description: "How many of its sessions are established, of how many: `2/2`."
                    type: string
                  listeners:
                    description: Where routers can connect to.
                    items:
                      description: An address that routers can connect to.
                      properties:
                        address:
                          description: The address; `0.0.0.0` and `::` are all of a family.
                          type: string
                        message:
                          description: Why the speaker does not listen on this address.
                          type: string
                        port:
                          description: The TCP port; absent where it does not listen.
                          format: int64
                          type: integer
                      required:
                      - address
                      type: object
                    maxItems: 64
                    type: array
                  loopingAggregates:
                    description: |-
                      The first 100 aggregates for which the node lacks a discard route. Packets for their unused addresses loop between the node and a
                      router.
                    items:
                      type: string
                    maxItems: 100
                    type: array
                  message:
                    description: Why it has no sessions at all.
                    type: string
                  routerId:
                    description: Its BGP identifier.
                    type: string
                  sessions:
                    description: Its sessions.
                    items:
                      description: A BGP session of this node.
                      properties:
                        bfd:
                          description: BFD beside it, where there is any.
                          properties:
                            detectionMilliseconds:
                              description: The session ends after this time without a packet of the router.
                              format: int64
                              type: integer
                            diagnostic:
                              description: Why the own state last changed.
                              type: string
                            downs:
                              description: How many times it went down after it had been up.
                              format: int64
                              type: integer
                            message:
                              description: Why no packet goes out, if none does.
                              type: string
                            remoteDiagnostic:
                              description: Why the router's state last changed, as it tells.
                              type: string
                            remoteState:
                              description: The router's state, as it tells.
                              type: string
                            state:
                              description: "`AdminDown`, `Down`, `Init` or `Up`."
                              type: string
                            transmitMilliseconds:
                              description: The interval at which packets are sent.
                              format: int64
                              type: integer
                          type: object
                        establishedTime:
                          description: Since when it is established, if it is.
                          format: date-time
                          type: string
                        families:
                          description: The families spoken, while it is established.
                          items:
                            description: One family of addresses in a session.
                            properties:
                              advertised:
                                description: How many prefixes the router was told.
                                format: int64
                                type: integer
                              family:
                                description: "`ipv4-unicast` or `ipv6-unicast`."
                                type: string
                              received:
                                description: >-
                                  How many prefixes the router has announced and not withdrawn; they are counted,
                                  up to 10000, and not used.
                                format: int64
                                type: integer
                            required:
                            - family
                            type: object
                          maxItems: 2
                          type: array
                        flaps:
                          description: How many times it went down after it had been established.
                          format: int64
                          type: integer
                        gracefulRestart:
                          description: The router keeps the routes while this speaker restarts.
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
                          description: |-
                            Why the last session that was established ended: what the router said, and what was said to it. Attempts since then leave it as
                            it is.
                          type: string
                        lastEndTime:
                          description: The time of `lastEnd`.
                          format: date-time
                          type: string
                        lastError:
                          description: "Why it last went down, or does not come up: what the router said, and what was said to it."
                          type: string
                        lastErrorCode:
                          description: "The kind of `lastError`: `SpeakerExited`, `ConnectionRefused`, `BadPeerAs`, `BadRouterId`, `HoldTimerExpired` or `Other`."
                          type: string
                        lastErrorTime:
                          description: The time of `lastError`.
                          format: date-time
                          type: string
                        localAddress:
                          description: This end of the connection, `192.0.2.1:179`.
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
                        peer:
                          description: The name of the BgpPeer.
                          type: string
                        peerAs:
                          description: The router's AS number in this session, or else in the last one.
                          format: int64
                          maximum: 4294967295.0
                          minimum: 0.0
                          type: integer
                        peerRouterId:
                          description: The router's BGP identifier in this session, or else in the last one.
                          type: string
                        reason:
                          description: >-
                            Why there can be no session although the BgpPeer selects this node; a reason
                            from a closed list.
                          type: string
                        remoteAddress:
                          description: The router's end of the connection, or the address that is tried.
                          type: string
                        since:
                          description: Since when it is in this state.
                          format: date-time
                          type: string
                        state:
                          description: "`IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`."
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
                description: Vips that another host was seen to use.
                items:
                  description: A vip that another host was seen to use.
                  properties:
                    lastSeen:
                      description: When it was last seen.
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
                description: Why the node is drained, while it is.
                type: string
              expiredTime:
                description: >-
                  When the controller found that the speaker no longer renews its Lease. The
                  speaker has exited, or cannot reach the API server.
                format: date-time
                type: string
              forwarding:
                description: "Connection draining: nodes forward packets to the node that has their connection."
                properties:
                  blockedPaths:
                    description: >-
                      The nodes whose forwarded packets did not reach this node in the last check.
                      They reset moved connections instead of forwarding them.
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
                  receiving:
                    description: >-
                      True if other nodes have forwarded packets of this node's connections in the
                      last 30 seconds. A reboot ends these connections.
                    type: boolean
                type: object
              gateways:
                description: The node's default gateways. No Service gets one of their addresses.
                items:
                  type: string
                maxItems: 32
                type: array
              incarnation:
                description: An ID of this run of the process. A restarted speaker has another.
                type: string
              interfaces:
                description: The node's network interfaces.
                items:
                  description: A network interface of the node.
                  properties:
                    alternativeNames:
                      description: Its alternative names (`ip link property`).
                      items:
                        type: string
                      maxItems: 8
                      type: array
                    hellos:
                      description: The other speakers on this LAN. Absent if no vip can be answered here.
                      properties:
                        heardCount:
                          description: The number of other nodes whose hellos arrive.
                          format: int64
                          type: integer
                        missing:
                          description: Up to 8 of the nodes that are not heard.
                          items:
                            type: string
                          maxItems: 8
                          type: array
                        missingCount:
                          description: >-
                            The number of nodes that report hellos in a subnet of this interface, and are
                            not heard.
                          format: int64
                          type: integer
                        unexpected:
                          description: >-
                            Up to 8 nodes that are heard, although they have another subnet or no current
                            report.
                          items:
                            type: string
                          maxItems: 8
                          type: array
                      type: object
                    mac:
                      description: Its MAC address, `02:00:00:00:00:01`.
                      type: string
                    name:
                      description: Its name.
                      type: string
                    prefixes:
                      description: Its addresses with prefix length, `192.0.2.1/24`.
                      items:
                        type: string
                      maxItems: 256
                      type: array
                    up:
                      description: It is up and has carrier.
                      type: boolean
                  required:
                  - name
                  type: object
                maxItems: 256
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
                description: >-
                  True if kube-proxy on the node answers. Other nodes are preferred as owners of
                  vips in Layer 2 if it does not.
                type: boolean
              layer2:
                description: The vips for which the node answers in Layer 2.
                properties:
                  draining:
                    description: >-
                      The first 1000 other vips that the node has owned recently. Other nodes forward
                      packets of open connections to it.
                    items:
                      type: string
                    maxItems: 1000
                    type: array
                  owned:
                    description: The first 1000 vips that the node owns.
                    items:
                      description: A vip this node owns.
                      properties:
                        cause:
                          description: Why the node took the vip, such as `node n1 did not answer any more`.
                          type: string
                        epoch:
                          description: >-
                            Grows by one with each move of the vip. Of two owners on one LAN, the one with
                            the higher epoch is the newer.
                          format: int64
                          type: integer
                        interface:
                          description: The network interface it is answered on.
                          type: string
                        service:
                          description: A Service that holds it, `namespace/name`.
                          type: string
                        since:
                          description: Since when the node owns the vip.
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
                    description: The number of vips that the node owns.
                    format: int64
                    type: integer
                type: object
              membersCount:
                description: The number of nodes whose speakers this one hears, including itself.
                format: int64
                type: integer
              observedTime:
                description: When this was written.
                format: date-time
                type: string
              otherAddresses:
                description: >-
                  The node's addresses on interfaces that cannot answer ARP, such as `lo` or a
                  tunnel. The addresses of `kube-ipvs0` are left out.
                items:
                  type: string
                maxItems: 100
                type: array
              ready:
                description: "True while this report counts: the speaker has started, and its report has not expired."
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
                description: The speaker's version of ironlb.
                type: string
              withheld:
                description: >-
                  Up to 100 vips that the node could announce and does not, with the reason. Each
                  namespace gets an equal share.
                items:
                  description: A vip this node could announce and does not.
                  properties:
                    message:
                      description: The reason as a sentence.
                      type: string
                    reason:
                      description: The reason, as in the condition `ironlb.io/Announced` of a Service.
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
                description: The number of vips that the node could announce and does not.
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
