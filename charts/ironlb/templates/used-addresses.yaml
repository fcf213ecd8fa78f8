{{- if include "ironlb.hasAdmissionPolicies" . }}
{{- $labels := dict "root" $ "component" "policy" }}
# Refuses a new entry in spec.externalIPs if an Eip has given the address only to other namespaces, because kube-proxy could send
# their traffic to this Service. The API server evaluates the policy once for each Eip.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: used-addresses.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  # With Fail, nobody could write a Service while the API server cannot read the Eips.
  failurePolicy: Ignore
  paramKind: {apiVersion: network.kubesphere.io/v1alpha2, kind: Eip}
  {{- include "ironlb.externalIPsConstraints" . | nindent 2 }}
  # Only one, because each condition adds to the cost of all writes of Services.
  matchConditions:
    - name: changes-external-ips
      expression: has(object.spec.externalIPs) && (oldObject == null || object.spec.?externalIPs != oldObject.spec.?externalIPs)
  variables:
    # The new entries in lower case and without leading zeros, which kube-proxy ignores and ip() rejects.
    - name: entries
      expression: >-
        object.spec.externalIPs.filter(entry, oldObject == null || !(entry in oldObject.spec.?externalIPs.orValue([])))
        .map(entry, entry.lowerAscii().findAll(r'[1-9a-f][0-9a-f]*|0\b|[:.]').join(''))
    # The entries in the form of the keys of status.used.
    - name: addresses
      {{- if semverCompare ">=1.31.0-0" .Capabilities.KubeVersion.Version }}
      # kube-proxy reads an IPv4-mapped address as IPv4, but ip() rejects it. With another prefix, ip() returns ::fffe:X:Y. Only
      # double() parses hexadecimal digits.
      expression: >-
        variables.entries.map(entry, isIP(entry) ? string(ip(entry))
          : string(ip(entry.replace('ffff', 'fffe', 1))).substring(7).split(':')
            .map(group, int(double('0x' + group + 'p0'))).map(n, string(n / 256) + '.' + string(n % 256)).join('.'))
      {{- else }}
      # Kubernetes 1.30 rejects a policy that calls ip().
      expression: variables.entries
      {{- end }}
    - name: taken
      expression: >-
        variables.addresses.filter(address, params.?status.used[?address].orValue('').contains('/')
          && !(';' + params.status.used[address]).contains(';' + request.namespace + '/'))
  validations:
    - expression: >-
        params.spec.?sharing.orValue('') == 'Cluster' || params.spec.?allowNodeAddresses.orValue(false) || size(variables.taken) == 0
      reason: Forbidden
      messageExpression: >-
        'spec.externalIPs lists ' + variables.taken[0] + ', which a Service in another namespace uses: remove the entry, and request '
        + 'the address with annotation ironlb.io/addresses if this Service should get it once it is free; to share it on other ports, '
        + 'also give both Services the same annotation ironlb.io/sharing-key, and ask an administrator to set spec.sharing of its Eip to Cluster'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: used-addresses.ironlb.io
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  policyName: used-addresses.ironlb.io
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
{{- end }}
