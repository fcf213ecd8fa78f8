{{- if include "ironlb.hasAdmissionPolicies" . }}
{{- $labels := dict "root" $ "component" "policy" }}
# Limits the controller's token to the changes that the controller makes. RBAC grants whole objects: with an owner that does not exist, a
# patch deletes its object, and a Secret of another type gets the token of any ServiceAccount. docs/design/chart.md has the rules as a table.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: controller-writes.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  # With Ignore, a request could pass by exceeding the cost limit.
  failurePolicy: Fail
  # All defaults are written out. Otherwise Argo CD would report them as a difference.
  matchConstraints:
    # With Equivalent, the API server would also convert and check each Event of the core API.
    matchPolicy: Exact
    namespaceSelector: {}
    objectSelector: {}
    # eips/status needs no rule: the controller writes the whole status, and this subresource changes nothing else.
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [services/status]
        operations: [UPDATE]
        scope: "*"
      - apiGroups: [network.kubesphere.io]
        apiVersions: ["*"]
        resources: [eips, bgpconfs, bgppeers, bgpconfs/status, bgppeers/status]
        operations: [UPDATE]
        scope: "*"
      - apiGroups: [ironlb.io]
        apiVersions: ["*"]
        resources: [speakers/status, speakersummaries/status]
        operations: [UPDATE]
        scope: "*"
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [secrets, configmaps]
        resourceNames: [ironlb-hello-key, ironlb-take-over]
        operations: [CREATE, UPDATE]
        scope: "*"
      - apiGroups: [coordination.k8s.io, events.k8s.io]
        apiVersions: ["*"]
        resources: [leases, events]
        operations: [CREATE]
        scope: "*"
      - apiGroups: [coordination.k8s.io]
        apiVersions: ["*"]
        resources: [leases]
        resourceNames: [ironlb-controller]
        operations: [UPDATE]
        scope: "*"
  matchConditions:
    - name: is-controller
      expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:ironlb-controller'
  variables:
    - name: resource
      expression: request.resource.resource
    - name: isStatus
      expression: request.?subResource.orValue('') == 'status'
    # The controller writes these objects whole. It patches all others.
    - name: isOwn
      expression: variables.resource in ['secrets', 'leases', 'events']
    - name: finalizersOfOpenElb
      expression: >-
        ['finalizer.lb.kubesphere.io/v1alpha1', 'finalizer.ipam.kubesphere.io/v1alpha1', 'node-proxy.openelb.kubesphere.io/finalizer']
    {{- range $name, $value := dict
      "labels" "?metadata.labels.orValue({})"
      "annotations" "?metadata.annotations.orValue({})"
      "finalizers" "?metadata.finalizers.orValue([])"
      "otherConditions" "?status.conditions.orValue([]).filter(one, !one.?type.orValue('').startsWith('ironlb.io/'))"
      "status" "?status.orValue({})"
      "data" "?data.orValue({})" }}
    - {name: {{ $name }}Before, expression: "oldObject.{{ $value }}"}
    - {name: {{ $name }}After, expression: "object.{{ $value }}"}
    {{- end }}
  # A loop over a very long list would exceed the cost limit of CEL, and the real controller could not write. So in such a list only the
  # number of entries is checked. The token cannot make a list that long.
  validations:
    # Labels and annotations are not checked here, because mutating webhooks add them to new objects.
    - expression: "!variables.isOwn || !has(object.metadata.ownerReferences) && !has(object.metadata.finalizers)"
      reason: Forbidden
      message: the controller may not set owner references or finalizers
    - expression: >-
        variables.resource != 'secrets'
        || request.operation == 'CREATE' && object.type == 'Opaque' && object.?immutable.orValue(false)
           && variables.dataAfter.all(key, key == 'keys')
      reason: Forbidden
      message: the controller may only create an immutable Secret of type Opaque that contains the hello key
    - expression: variables.resource != 'leases' || request.name == 'ironlb-controller'
      reason: Forbidden
      message: the controller may only write Lease ironlb-controller
    - expression: >-
        variables.resource != 'events'
        || object.reportingController == 'ironlb-controller'
           && object.regarding.kind in ['Service', 'Node', 'Eip', 'BgpConf', 'BgpPeer', 'Speaker']
      reason: Forbidden
      message: the controller may only create Events in its own name, about Services, Nodes and ironlb's objects

    - expression: >-
        variables.isOwn
        || ['ownerReferences', 'generateName'].all(field, object.metadata[?field] == oldObject.metadata[?field])
      reason: Forbidden
      message: the controller may not change the owners or the generateName of an object
    {{- range $field, $key := dict "labels" "eip.openelb.kubesphere.io/v1alpha2" "annotations" "ironlb.io/allocation" }}
    {{- $before := printf "variables.%sBefore" $field }}
    {{- $after := printf "variables.%sAfter" $field }}
    - expression: >-
        variables.isOwn || {{ $after }} == {{ $before }}
        || variables.resource == 'services'
           && size({{ $after }}) - ('{{ $key }}' in {{ $after }} ? 1 : 0)
              == size({{ $before }}) - ('{{ $key }}' in {{ $before }} ? 1 : 0)
           && (size({{ $before }}) > 1000
               || {{ $before }}.all(key, key == '{{ $key }}' || {{ $after }}[?key] == {{ $before }}[?key]))
      reason: Forbidden
      message: the controller may not change {{ $field }} other than {{ $key }} on a Service
    {{- end }}
    - expression: >-
        variables.isOwn || variables.finalizersAfter == variables.finalizersBefore
        || size(variables.finalizersAfter) <= size(variables.finalizersBefore)
           && (size(variables.finalizersBefore) > 100
               || sets.contains(variables.finalizersBefore, variables.finalizersAfter)
                  && variables.finalizersBefore.all(name, name in variables.finalizersAfter || name in variables.finalizersOfOpenElb))
      reason: Forbidden
      message: the controller may only remove OpenELB's finalizers
    # So an object without such a finalizer cannot be patched at all, and its managedFields cannot be replaced.
    - expression: >-
        request.resource.group != 'network.kubesphere.io' || variables.isStatus
        || object.?spec == oldObject.?spec && size(variables.finalizersAfter) < size(variables.finalizersBefore)
      reason: Forbidden
      message: the controller may only write the status of this object, and remove OpenELB's finalizers
    - expression: >-
        variables.resource != 'services'
        || size(variables.otherConditionsAfter) == size(variables.otherConditionsBefore)
           && (size(variables.otherConditionsBefore) > 100
               || sets.equivalent(variables.otherConditionsBefore, variables.otherConditionsAfter))
      reason: Forbidden
      message: the controller may only change Service conditions whose type begins with ironlb.io/
    - expression: >-
        !(variables.resource in ['speakers', 'speakersummaries'])
        || variables.statusAfter.?ready == optional.of(false)
           && variables.statusAfter.?conditions.orValue([]).all(one, one.type == 'Ready' && one.status == 'False')
           && [variables.statusBefore, variables.statusAfter].all(status, status.all(field,
                field in ['ready', 'expiredTime', 'conditions'] || variables.statusAfter[?field] == variables.statusBefore[?field]))
      reason: Forbidden
      message: the controller may only mark a speaker's report as expired
    - expression: >-
        variables.resource != 'configmaps'
        || variables.dataAfter.?takenOver == optional.of('true')
           && [variables.dataBefore, variables.dataAfter].all(data, data.all(key,
                key == 'takenOver' || variables.dataAfter[?key] == variables.dataBefore[?key]))
           && object.?binaryData == oldObject.?binaryData && object.?immutable == oldObject.?immutable
      reason: Forbidden
      message: the controller may only record the takeover from OpenELB in this ConfigMap
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: controller-writes.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  policyName: controller-writes.ironlb.io
  validationActions: [Deny]
{{- end }}
