{{- if include "ironlb.hasAdmissionPolicies" . }}
{{- $labels := dict "root" $ "component" "policy" }}
# Limits each speaker to the objects of its own node: its Speaker, its SpeakerSummary and its Lease.
# The API server takes the node's name from the token of the speaker's pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: speaker-own-node.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  failurePolicy: Fail
  # All defaults are written out. Otherwise Argo CD would report them as a difference.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [ironlb.io]
        apiVersions: ["*"]
        resources: [speakers, speakers/status, speakersummaries, speakersummaries/status]
        operations: [CREATE, UPDATE]
        scope: "*"
      - apiGroups: [coordination.k8s.io]
        apiVersions: ["*"]
        resources: [leases]
        operations: [CREATE, UPDATE]
        scope: "*"
  matchConditions:
    - name: is-speaker
      expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:ironlb-speaker'
  variables:
    - name: node
      expression: request.userInfo.?extra[?'authentication.kubernetes.io/node-name'][?0].orValue('')
  validations:
    - expression: variables.node != ''
      reason: Forbidden
      message: >-
        this ironlb-speaker ServiceAccount token is not bound to a node: use the token of a speaker's pod. Before Kubernetes 1.32 the
        API server needs the feature gate ServiceAccountTokenPodNodeInfo, which is on by default
    - expression: request.resource.group != 'ironlb.io' || request.name == variables.node
      reason: Forbidden
      messageExpression: "'the speaker on node ' + variables.node + ' may only write ' + request.kind.kind + ' ' + variables.node"
    - expression: request.resource.resource != 'leases' || request.name == 'ironlb-speaker-' + variables.node
      reason: Forbidden
      messageExpression: "'the speaker on node ' + variables.node + ' may only write Lease ironlb-speaker-' + variables.node"
    # The real speaker corrects only the status. Metadata could fill the object, so that no correction fits into etcd.
    - expression: >-
        request.resource.group != 'ironlb.io'
        || ['labels', 'annotations', 'finalizers', 'ownerReferences'].all(field, oldObject == null
               ? !(field in object.metadata)
               : object.metadata[?field] == oldObject.metadata[?field])
      reason: Forbidden
      message: a speaker may write only the status of its objects
    # With a finalizer, a Lease would outlast its pod and block the deletion of the namespace.
    - expression: request.resource.resource != 'leases' || !('finalizers' in object.metadata)
      reason: Forbidden
      message: a speaker's Lease may not have finalizers
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: speaker-own-node.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  policyName: speaker-own-node.ironlb.io
  validationActions: [Deny]
{{- end }}
