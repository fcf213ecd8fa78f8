{{- if .Values.externalIPsPolicy.enabled }}
{{- if not (include "ironlb.hasAdmissionPolicies" .) }}
{{- fail "externalIPsPolicy.enabled requires Kubernetes 1.30 or later. Set it to false, and enable the API server's admission plugin DenyServiceExternalIPs." }}
{{- end }}
{{- $labels := dict "root" $ "component" "policy" }}
# Refuses new entries in spec.externalIPs. With an entry, a tenant can take the traffic for any address (CVE-2020-8554). Entries that
# exist may stay, so that their Services can still be changed.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: external-ips.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  failurePolicy: Fail
  {{- include "ironlb.externalIPsConstraints" . | nindent 2 }}
  validations:
    - expression: >-
        object.spec.?externalIPs.orValue([]).all(address,
          oldObject != null && address in oldObject.spec.?externalIPs.orValue([]))
      reason: Forbidden
      message: >-
        new entries in spec.externalIPs are not allowed in this namespace: use a Service of type LoadBalancer, or ask an administrator
        to add the namespace to externalIPsPolicy.namespaces of the ironlb chart
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: external-ips.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  policyName: external-ips.ironlb.io
  validationActions: [Deny]
{{- end }}
