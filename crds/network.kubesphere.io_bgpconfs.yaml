# Generated from crates/api. Change the types there, and run `make generate`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    ironlb.io/crd-version: "1"
  name: bgpconfs.network.kubesphere.io
spec:
  group: network.kubesphere.io
  names:
    kind: BgpConf
    listKind: BgpConfList
    plural: bgpconfs
    singular: bgpconf
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.as
      name: as
      type: integer
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: ready
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: The cluster's BGP settings. Only the object named default is used.
        properties:
          spec:
            default: {}
            description: The cluster's own BGP settings.
            properties:
              as:
                description: |-
                  The cluster's AS number, up to 4294967295. Default: 0, which disables BGP on all nodes that `asPerRack` does not
                  cover.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                type: integer
              asPerRack:
                additionalProperties:
                  format: int64
                  maximum: 4294967295.0
                  minimum: 0.0
                  type: integer
                description: "An AS number for each value of the node label `openelb.kubesphere.io/rack`. Other nodes use `as`. Default: none."
                type: object
              families:
                description: "The address families that sessions may use: 0 is IPv4 unicast, 1 is IPv6 unicast. Default: both."
                items:
                  format: int64
                  type: integer
                type: array
              gracefulRestart:
                description: |-
                  Graceful restart (RFC 4724) for all sessions: routers keep the routes while a speaker restarts. Default:
                  disabled.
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
              listenAddresses:
                description: "The local addresses on which speakers accept connections from routers. Default: all."
                items:
                  type: string
                type: array
              listenPort:
                description: |-
                  The TCP port on which speakers accept connections from routers. A negative number disables listening. Default:
                  179.
                format: int64
                type: integer
              policy:
                description: "The name of a ConfigMap in ironlb's namespace whose key `gobgp.conf` holds an export policy. Default: no policy."
                type: string
              port:
                description: The v1alpha1 name of `listenPort`. Used only if `listenPort` is not set.
                format: int64
                type: integer
              routerID:
                description: The v1alpha1 name of `routerId`. Used only if `routerId` is not set.
                type: string
              routerId:
                description: |-
                  The BGP router ID, as an IPv4 address. Set it only in a cluster with one node, because each node needs a unique
                  ID. Default: each node's first IPv4 InternalIP. A node without one uses a hash of its name, which begins with 1
                  to 126.
                type: string
                x-kubernetes-validations:
                - message: "invalid router ID: spec.routerId must be an IPv4 address such as 192.0.2.1, or empty to use each node's own address"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self == '' || (isIP(self)
                    && ip(self).family() == 4))
              useMultiplePaths:
                description: "Has no effect: ironlb does not use received routes."
                type: boolean
            type: object
          status:
            default:
              observedGeneration: -1
            description: The BGP settings that are in effect on the nodes.
            properties:
              conditions:
                description: The current state of the BgpConf, with the reason for each problem.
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
              nodesConfStatus:
                additionalProperties:
                  description: The BGP settings that are in effect on one node.
                  properties:
                    as:
                      description: The node's AS number.
                      format: int64
                      maximum: 4294967295.0
                      minimum: 0.0
                      type: integer
                    routerId:
                      description: The node's router ID.
                      type: string
                  type: object
                description: The settings of up to 16 nodes, by node name. The Speakers show all nodes.
                type: object
                x-kubernetes-map-type: atomic
              nodesCount:
                description: The number of nodes that run BGP.
                format: int64
                type: integer
              observedGeneration:
                description: >-
                  The `metadata.generation` that this status describes, or -1 before the first
                  status is written.
                format: int64
                type: integer
            type: object
        title: BgpConf
        type: object
    served: true
    storage: false
    subresources:
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .spec.as
      name: as
      type: integer
    - jsonPath: .status.conditions[?(@.type=='Ready')].status
      name: ready
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: age
      type: date
    name: v1alpha2
    schema:
      openAPIV3Schema:
        description: The cluster's BGP settings. Only the object named default is used.
        properties:
          spec:
            default: {}
            description: The cluster's own BGP settings.
            properties:
              as:
                description: |-
                  The cluster's AS number, up to 4294967295. Default: 0, which disables BGP on all nodes that `asPerRack` does not
                  cover.
                format: int64
                maximum: 4294967295.0
                minimum: 0.0
                type: integer
              asPerRack:
                additionalProperties:
                  format: int64
                  maximum: 4294967295.0
                  minimum: 0.0
                  type: integer
                description: "An AS number for each value of the node label `openelb.kubesphere.io/rack`. Other nodes use `as`. Default: none."
                type: object
              families:
                description: "The address families that sessions may use: 0 is IPv4 unicast, 1 is IPv6 unicast. Default: both."
                items:
                  format: int64
                  type: integer
                type: array
              gracefulRestart:
                description: |-
                  Graceful restart (RFC 4724) for all sessions: routers keep the routes while a speaker restarts. Default:
                  disabled.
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
              listenAddresses:
                description: "The local addresses on which speakers accept connections from routers. Default: all."
                items:
                  type: string
                type: array
              listenPort:
                description: |-
                  The TCP port on which speakers accept connections from routers. A negative number disables listening. Default:
                  179.
                format: int64
                type: integer
              policy:
                description: "The name of a ConfigMap in ironlb's namespace whose key `gobgp.conf` holds an export policy. Default: no policy."
                type: string
              port:
                description: The v1alpha1 name of `listenPort`. Used only if `listenPort` is not set.
                format: int64
                type: integer
              routerID:
                description: The v1alpha1 name of `routerId`. Used only if `routerId` is not set.
                type: string
              routerId:
                description: |-
                  The BGP router ID, as an IPv4 address. Set it only in a cluster with one node, because each node needs a unique
                  ID. Default: each node's first IPv4 InternalIP. A node without one uses a hash of its name, which begins with 1
                  to 126.
                type: string
                x-kubernetes-validations:
                - message: "invalid router ID: spec.routerId must be an IPv4 address such as 192.0.2.1, or empty to use each node's own address"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self == '' || (isIP(self)
                    && ip(self).family() == 4))
              useMultiplePaths:
                description: "Has no effect: ironlb does not use received routes."
                type: boolean
            type: object
          status:
            default:
              observedGeneration: -1
            description: The BGP settings that are in effect on the nodes.
            properties:
              conditions:
                description: The current state of the BgpConf, with the reason for each problem.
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
              nodesConfStatus:
                additionalProperties:
                  description: The BGP settings that are in effect on one node.
                  properties:
                    as:
                      description: The node's AS number.
                      format: int64
                      maximum: 4294967295.0
                      minimum: 0.0
                      type: integer
                    routerId:
                      description: The node's router ID.
                      type: string
                  type: object
                description: The settings of up to 16 nodes, by node name. The Speakers show all nodes.
                type: object
                x-kubernetes-map-type: atomic
              nodesCount:
                description: The number of nodes that run BGP.
                format: int64
                type: integer
              observedGeneration:
                description: >-
                  The `metadata.generation` that this status describes, or -1 before the first
                  status is written.
                format: int64
                type: integer
            type: object
        title: BgpConf
        type: object
    served: true
    storage: true
    subresources:
      status: {}
