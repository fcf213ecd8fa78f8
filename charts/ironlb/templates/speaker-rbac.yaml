{{- $labels := dict "root" $ "component" "speaker" }}
# Every node has a speaker, so an attacker on one node has these permissions. RBAC cannot separate the objects of different
# nodes. speaker-own-node.yaml limits each speaker to the objects of its node. No speaker can write a Service.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ironlb-speaker
  {{- include "ironlb.metadata" $labels | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [services, nodes]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list, watch]
  - apiGroups: [network.kubesphere.io]
    resources: [eips, bgpconfs, bgppeers]
    verbs: [get, list, watch]
  - apiGroups: [ironlb.io]
    resources: [speakers, speakersummaries]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [ironlb.io]
    resources: [speakers/status, speakersummaries/status]
    verbs: [patch]
  {{- include "ironlb.openelbRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ironlb-speaker
  {{- include "ironlb.metadata" $labels | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ironlb-speaker}
subjects:
  - {kind: ServiceAccount, name: ironlb-speaker, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ironlb-speaker
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
rules:
  # The policy file of the BgpConf, and the record that ironlb has taken over.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get]
  # A speaker renews the Lease of its node; speaker-own-node.yaml refuses all others. A cordoned node checks which speakers run.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list, create, patch]
  # The key that authenticates hellos. The controller creates the Secret.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [ironlb-hello-key]
    verbs: [get]
  {{- with .Values.speaker.passwordSecrets }}
  # The BGP passwords. A rule without resourceNames would grant every Secret of this namespace.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ toJson . }}
    verbs: [get]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ironlb-speaker
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ironlb-speaker}
subjects:
  - {kind: ServiceAccount, name: ironlb-speaker, namespace: {{ .Release.Namespace }}}
