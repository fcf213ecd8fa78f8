# Generated from crates/api. Change the types there, and run `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    ironlb.io/crd-version: "1"
  name: speakersummaries.ironlb.io
spec:
  group: ironlb.io
  names:
    kind: SpeakerSummary
    listKind: SpeakerSummaryList
    plural: speakersummaries
    singular: speakersummary
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.ready
      name: ready
      type: boolean
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          What other speakers need to know of a Speaker. It is internal to ironlb; read
          the Speaker instead.
        properties:
          status:
            description: The summary of the speaker's report.
            properties:
              answeredByOtherNode:
                description: >-
                  The addresses whose only answer had the MAC address of a node other than the
                  owner.
                items:
                  type: string
                maxItems: 100
                type: array
              blockedPaths:
                description: The nodes whose forwarded packets did not reach this node in the last check.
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
              booting:
                description: True if the node has just booted, and waits with its BGP routes.
                type: boolean
              failedProbes:
                description: >-
                  The addresses of other nodes for which the probes of this node got no answer,
                  several, or one from outside the cluster.
                items:
                  type: string
                maxItems: 100
                type: array
              forwards:
                description: "The families in which the node forwards packets of connections that it does not know: `IPv4`, `IPv6`."
                items:
                  type: string
                maxItems: 2
                type: array
              interfaces:
                description: The interfaces on which the speaker could answer.
                items:
                  description: A network interface of the node.
                  properties:
                    alternativeNames:
                      description: The alternative names of the interface.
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
                    name:
                      description: The name of the interface.
                      type: string
                    onLinkPrefixes:
                      description: >-
                        The /32 and /128 addresses whose subnet only an on-link route defines, each
                        with the length of that route.
                      items:
                        type: string
                      maxItems: 4
                      type: array
                    prefixes:
                      description: The addresses of the interface with their prefix length.
                      items:
                        type: string
                      maxItems: 256
                      type: array
                    sendsHellos:
                      description: True if the speaker sends hellos on the interface.
                      type: boolean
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
              keyId:
                description: The ID of the newest key with which this speaker authenticates its hellos.
                maxLength: 16
                type: string
              kubeProxyAnswers:
                description: True if kube-proxy on the node responds to health checks.
                type: boolean
              macs:
                description: The MAC addresses of these interfaces, and of the ports of bonds.
                items:
                  type: string
                maxItems: 512
                type: array
              missingProxyRules:
                description: "The families in which the node has lost kube-proxy's nftables table: `IPv4`, `IPv6`."
                items:
                  type: string
                maxItems: 2
                type: array
              otherAddresses:
                description: The addresses on the other interfaces.
                items:
                  type: string
                maxItems: 100
                type: array
              ready:
                description: True if the speaker has started and its report has not expired.
                type: boolean
              recentlyOwned:
                description: The addresses that the node owns in Layer 2, or has owned recently.
                items:
                  type: string
                maxItems: 2000
                type: array
              sessions:
                description: The BGP sessions that are or were established.
                items:
                  description: A BGP session of the node.
                  properties:
                    families:
                      description: "The negotiated families: `IPv4`, `IPv6`. Absent while the session is down."
                      items:
                        type: string
                      maxItems: 2
                      type: array
                    keptFamilies:
                      description: >-
                        The families whose routes the router keeps while the speaker restarts. Without
                        `families`, it does so now.
                      items:
                        type: string
                      maxItems: 2
                      type: array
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
                  required:
                  - peer
                  type: object
                maxItems: 1000
                type: array
              unusableGateways:
                description: The Eips whose `spec.gateways` the node cannot use.
                items:
                  type: string
                maxItems: 32
                type: array
            type: object
            x-kubernetes-map-type: atomic
        title: SpeakerSummary
        type: object
    served: true
    storage: true
    subresources:
      status: {}
