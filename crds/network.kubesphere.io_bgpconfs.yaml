# Generated from crates/api; change the types there and run
# cargo run -p ironlb-api --example crds -- crds/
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
        description: The cluster's own BGP settings; only the object named default is used.
        properties:
          spec:
            default: {}
            description: The cluster's own BGP settings.
            properties:
              as:
                description: "The own AS number; absent or 0: BGP is off."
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
                description: "The own AS number by rack: value of the node's label `openelb.kubesphere.io/rack` to AS number."
                type: object
              families:
                description: "Address families as numbers of GoBGP's list: 0 is IPv4 unicast, 1 is IPv6 unicast; empty: all."
                items:
                  format: int64
                  type: integer
                type: array
              gracefulRestart:
                description: Graceful restart (RFC 4724) for all sessions.
                properties:
                  deferralTime:
                    description: "Accepted and without effect: no routes are chosen, so that nothing waits for the peer's."
                    format: int64
                    type: integer
                  enabled:
                    description: Negotiate it.
                    type: boolean
                  helperOnly:
                    description: Help a restarting peer, and do not ask for help.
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
                    description: Keep routes also over a NOTIFICATION (RFC 8538).
                    type: boolean
                  peerRestartTime:
                    description: "Accepted and without effect: the peer's restart time is what the peer says."
                    format: int64
                    type: integer
                  peerRestarting:
                    description: "Accepted and without effect: a state, not a setting."
                    type: boolean
                  restartTime:
                    description: "How long the peer keeps our routes after the session is lost; absent or 0: 30."
                    format: int64
                    type: integer
                  staleRoutesTime:
                    description: "Accepted and without effect: no routes of the peer's are kept."
                    format: int64
                    type: integer
                type: object
              listenAddresses:
                description: "The addresses to listen on; empty: all."
                items:
                  type: string
                type: array
              listenPort:
                description: "The TCP port to listen on; absent or 0: 179, negative: none."
                format: int64
                type: integer
              policy:
                description: >-
                  The name of a ConfigMap in ironlb's namespace whose key `gobgp.conf` holds an
                  export policy.
                type: string
              port:
                description: The spelling of `listenPort` in v1alpha1.
                format: int64
                type: integer
              routerID:
                description: The spelling of `routerId` in v1alpha1.
                type: string
              routerId:
                description: "The BGP identifier, an IPv4 address; empty: each node's first InternalIP."
                type: string
                x-kubernetes-validations:
                - message: "invalid router id: spec.routerId must be an IPv4 address (192.0.2.1), or empty for each node's own address"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self == '' || (isIP(self)
                    && ip(self).family() == 4))
              useMultiplePaths:
                description: "Accepted and without effect: ironlb imports no routes, so that there is nothing to choose among."
                type: boolean
            type: object
          status:
            description: What each node runs BGP with.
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
              nodesConfStatus:
                additionalProperties:
                  description: What one node runs BGP with.
                  properties:
                    as:
                      description: Its AS number.
                      format: int64
                      maximum: 4294967295.0
                      minimum: 0.0
                      type: integer
                    routerId:
                      description: Its BGP identifier.
                      type: string
                  type: object
                description: By node name.
                type: object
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
        description: The cluster's own BGP settings; only the object named default is used.
        properties:
          spec:
            default: {}
            description: The cluster's own BGP settings.
            properties:
              as:
                description: "The own AS number; absent or 0: BGP is off."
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
                description: "The own AS number by rack: value of the node's label `openelb.kubesphere.io/rack` to AS number."
                type: object
              families:
                description: "Address families as numbers of GoBGP's list: 0 is IPv4 unicast, 1 is IPv6 unicast; empty: all."
                items:
                  format: int64
                  type: integer
                type: array
              gracefulRestart:
                description: Graceful restart (RFC 4724) for all sessions.
                properties:
                  deferralTime:
                    description: "Accepted and without effect: no routes are chosen, so that nothing waits for the peer's."
                    format: int64
                    type: integer
                  enabled:
                    description: Negotiate it.
                    type: boolean
                  helperOnly:
                    description: Help a restarting peer, and do not ask for help.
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
                    description: Keep routes also over a NOTIFICATION (RFC 8538).
                    type: boolean
                  peerRestartTime:
                    description: "Accepted and without effect: the peer's restart time is what the peer says."
                    format: int64
                    type: integer
                  peerRestarting:
                    description: "Accepted and without effect: a state, not a setting."
                    type: boolean
                  restartTime:
                    description: "How long the peer keeps our routes after the session is lost; absent or 0: 30."
                    format: int64
                    type: integer
                  staleRoutesTime:
                    description: "Accepted and without effect: no routes of the peer's are kept."
                    format: int64
                    type: integer
                type: object
              listenAddresses:
                description: "The addresses to listen on; empty: all."
                items:
                  type: string
                type: array
              listenPort:
                description: "The TCP port to listen on; absent or 0: 179, negative: none."
                format: int64
                type: integer
              policy:
                description: >-
                  The name of a ConfigMap in ironlb's namespace whose key `gobgp.conf` holds an
                  export policy.
                type: string
              port:
                description: The spelling of `listenPort` in v1alpha1.
                format: int64
                type: integer
              routerID:
                description: The spelling of `routerId` in v1alpha1.
                type: string
              routerId:
                description: "The BGP identifier, an IPv4 address; empty: each node's first InternalIP."
                type: string
                x-kubernetes-validations:
                - message: "invalid router id: spec.routerId must be an IPv4 address (192.0.2.1), or empty for each node's own address"
                  optionalOldSelf: true
                  rule: >-
                    (oldSelf.hasValue() && oldSelf.value() == self) || (self == '' || (isIP(self)
                    && ip(self).family() == 4))
              useMultiplePaths:
                description: "Accepted and without effect: ironlb imports no routes, so that there is nothing to choose among."
                type: boolean
            type: object
          status:
            description: What each node runs BGP with.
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
              nodesConfStatus:
                additionalProperties:
                  description: What one node runs BGP with.
                  properties:
                    as:
                      description: Its AS number.
                      format: int64
                      maximum: 4294967295.0
                      minimum: 0.0
                      type: integer
                    routerId:
                      description: Its BGP identifier.
                      type: string
                  type: object
                description: By node name.
                type: object
            type: object
        title: BgpConf
        type: object
    served: true
    storage: true
    subresources:
      status: {}
