{{- if include "ironlb.hasAdmissionPolicies" . }}
{{- $labels := dict "root" $ "component" "policy" }}
# Warns a user who deletes an Eip while Services have addresses from it. The API server still deletes the Eip, and the Services
# keep their addresses.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: eip-in-use.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  failurePolicy: Ignore
  # All defaults are written out. Otherwise Argo CD would report them as a difference.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [network.kubesphere.io]
        apiVersions: ["*"]
        resources: [eips]
        operations: [DELETE]
        scope: "*"
  variables:
    - name: addresses
      expression: oldObject.?status.used.orValue({}).map(address, address)
  validations:
    - expression: size(variables.addresses) == 0
      # Three addresses, because API servers may cut a warning after 256 characters. `usage` also counts addresses that `used` does not list.
      messageExpression: >-
        'Services still use addresses from this Eip: '
        + [0, 1, 2].filter(i, i < size(variables.addresses)).map(i, variables.addresses[i]).join(', ')
        + (oldObject.status.usage > 3 ? ' and ' + string(oldObject.status.usage - 3) + ' more' : '')
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: eip-in-use.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  policyName: eip-in-use.ironlb.io
  validationActions: [Warn, Audit]
{{- end }}
