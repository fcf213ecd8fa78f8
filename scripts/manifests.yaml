# The objects that scripts/manifests.sh adds between the namespace and the chart.
# kubectl works in the order of the file. So this policy still exists when `kubectl delete -f` reaches the CRDs and the namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: keep-data.ironlb.io
  labels:
    app.kubernetes.io/name: ironlb
    app.kubernetes.io/component: policy
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: ["*"]
        resources: [customresourcedefinitions]
        resourceNames:
          - eips.network.kubesphere.io
          - bgpconfs.network.kubesphere.io
          - bgppeers.network.kubesphere.io
          - speakers.ironlb.io
          - speakersummaries.ironlb.io
        operations: [UPDATE, DELETE]
      - apiGroups: [""]
        apiVersions: ["*"]
        resources: [namespaces]
        resourceNames: [ironlb-system]
        operations: [DELETE]
  validations:
    - expression: request.operation != 'DELETE'
      reason: Forbidden
      message: >-
        ironlb keeps its CRDs and its namespace, because they hold your Eips, BGP settings and Secrets. `kubectl delete -f` removes the
        rest of ironlb, and also this policy. Run it a second time only to delete all this data
    # An older CRD would remove the newer fields from the users' objects.
    - expression: >-
        request.operation != 'UPDATE'
        || !object.metadata.?annotations[?'ironlb.io/crd-version'].hasValue()
        || int(object.metadata.annotations['ironlb.io/crd-version'])
           >= int(oldObject.metadata.?annotations[?'ironlb.io/crd-version'].orValue('0'))
      reason: Forbidden
      message: the cluster has a newer version of this CRD, and keeps it. An older ironlb works with it, so you need to do nothing
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: keep-data.ironlb.io
  labels:
    app.kubernetes.io/name: ironlb
    app.kubernetes.io/component: policy
spec:
  policyName: keep-data.ironlb.io
  validationActions: [Deny]
