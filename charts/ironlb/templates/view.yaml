{{- if .Values.aggregateToView }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ironlb-view
  # The cluster's role view includes these rules; edit and admin include view.
  {{- $aggregate := dict "rbac.authorization.k8s.io/aggregate-to-view" "true" }}
  {{- include "ironlb.metadata" (dict "root" $ "component" "view" "labels" $aggregate) | nindent 2 }}
rules:
  # No bgppeers: spec.conf.authPassword of a BgpPeer is a password in clear text.
  - apiGroups: [network.kubesphere.io]
    resources: [eips, bgpconfs]
    verbs: [get, list, watch]
  - apiGroups: [ironlb.io]
    resources: [speakers, speakersummaries]
    verbs: [get, list, watch]
{{- end }}
