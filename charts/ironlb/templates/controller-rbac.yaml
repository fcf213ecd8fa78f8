{{- $labels := dict "root" $ "component" "controller" }}
# controller-writes.yaml limits each write to the changes that the controller makes. A new permission to write needs a rule there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ironlb-controller
  {{- include "ironlb.metadata" $labels | nindent 2 }}
rules:
  # The Services. A patch of the status also sets the label and the annotations, and removes OpenELB's finalizer.
  - apiGroups: [""]
    resources: [services]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  # Eips can be bound to namespaces. Node addresses are never given to Services.
  - apiGroups: [""]
    resources: [namespaces, nodes]
    verbs: [get, list, watch]
  # Eips and the BGP configuration. The patch removes OpenELB's finalizer.
  - apiGroups: [network.kubesphere.io]
    resources: [eips, bgpconfs, bgppeers]
    verbs: [get, list, watch, patch]
  - apiGroups: [network.kubesphere.io]
    resources: [eips/status, bgpconfs/status, bgppeers/status]
    verbs: [patch]
  # The reports of the speakers. The controller deletes the report of a removed node.
  - apiGroups: [ironlb.io]
    resources: [speakers, speakersummaries]
    verbs: [get, list, watch, delete]
  # The controller marks the report of a silent speaker as expired.
  - apiGroups: [ironlb.io]
    resources: [speakers/status, speakersummaries/status]
    verbs: [patch]
  # `list` is for `ironlb doctor`: only an Event can say why the API server refuses the status of a Service.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, list]
  {{- include "ironlb.openelbRules" . | nindent 2 }}
  # To find MetalLB, kube-vip, PureLB and Cilium's LB-IPAM, which may serve the same Services.
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [speaker, metallb-speaker, kube-vip-ds, kube-vip, lbnodeagent, cilium]
    verbs: [list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [plndr-svcs-lock]
    verbs: [list]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cilium-config]
    verbs: [get]
  - apiGroups: [cilium.io]
    resources: [ciliumloadbalancerippools]
    verbs: [list]
  # For `ironlb explain` by kubectl exec: whether a Service has ready pods.
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ironlb-controller
  {{- include "ironlb.metadata" $labels | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ironlb-controller}
subjects:
  - {kind: ServiceAccount, name: ironlb-controller, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ironlb-controller
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
rules:
  # The Lease that elects the leader. RBAC cannot limit `create` to a name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [ironlb-controller]
    verbs: [get, watch, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  # The Leases of the speakers.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list]
  # The key that authenticates hellos. The controller creates the Secret by a server-side apply, which RBAC can limit to a name.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [ironlb-hello-key]
    verbs: [get, create, patch]
  # The policy file of the BgpConf. The controller reports its errors.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
  # The record that ironlb has taken over.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [ironlb-take-over]
    verbs: [patch]
  # For `ironlb status` and `ironlb doctor` by kubectl exec: the settings, and whether the pods run.
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [ironlb-controller]
    verbs: [get]
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [ironlb-speaker]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ironlb-controller
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ironlb-controller}
subjects:
  - {kind: ServiceAccount, name: ironlb-controller, namespace: {{ .Release.Namespace }}}
