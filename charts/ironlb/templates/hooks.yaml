{{- /* Two Jobs run before the rest of the chart. docs/design/chart.md says why. */}}
{{- $hooks := list }}

{{- if .Values.crds.apply }}
{{- $names := list "eips.network.kubesphere.io" "bgpconfs.network.kubesphere.io" "bgppeers.network.kubesphere.io" "speakers.ironlb.io" "speakersummaries.ironlb.io" }}
{{- $rule := dict "group" "apiextensions.k8s.io" "resource" "customresourcedefinitions" "names" $names "verbs" (list "get" "create" "patch") }}
{{- $hooks = append $hooks (dict "component" "crds" "events" "pre-install,pre-upgrade" "weight" -5 "retries" 3
  "args" (list "crds" "apply") "rules" (list $rule)) }}
{{- end }}

{{- with include "ironlb.objects" . | fromYamlArray }}
{{- $args := list "crds" "apply-objects" }}
{{- $rules := list }}
{{- range . }}
{{- /* The kubelet replaces $$ and $(NAME) in arguments. */}}
{{- $args = append $args (toJson . | replace "$" "$$") }}
{{- $rules = append $rules (dict "group" "network.kubesphere.io" "resource" (printf "%ss" (lower .kind)) "names" (list .metadata.name)
  "verbs" (list "create" "patch")) }}
{{- end }}
{{- /* One retry: most failures are mistakes in the values, and the user waits for the error. */}}
{{- $hooks = append $hooks (dict "component" "objects" "events" "pre-install,pre-upgrade,pre-rollback" "weight" -4 "retries" 1
  "args" $args "rules" $rules) }}
{{- end }}

{{- range $hooks }}
{{- $labels := dict "root" $ "component" .component }}
{{- $ofJob := dict "helm.sh/hook" .events "helm.sh/hook-weight" (toString .weight)
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- /* After a failure the Job stays, because it has the log. Its permissions need not stay. */}}
{{- $ofPermissions := dict "helm.sh/hook" .events "helm.sh/hook-weight" "-10"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{- $metadata := include "ironlb.metadata" (merge (dict "annotations" $ofPermissions) $labels) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ironlb-{{ .component }}
  namespace: {{ $.Release.Namespace }}
  {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ironlb-{{ .component }}
  {{- $metadata | nindent 2 }}
rules:
  # Only these objects. A server-side apply names its object even when it creates it.
  {{- range .rules }}
  - apiGroups: [{{ .group }}]
    resources: [{{ .resource }}]
    resourceNames: {{ toJson .names }}
    verbs: {{ toJson .verbs }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ironlb-{{ .component }}
  {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ironlb-{{ .component }}}
subjects:
  - {kind: ServiceAccount, name: ironlb-{{ .component }}, namespace: {{ $.Release.Namespace }}}
{{- if $.Values.networkPolicy.enabled }}
---
{{ include "ironlb.networkPolicy" (merge (dict "annotations" $ofPermissions) $labels) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: ironlb-{{ .component }}
  namespace: {{ $.Release.Namespace }}
  {{- include "ironlb.metadata" (merge (dict "annotations" $ofJob) $labels) | nindent 2 }}
spec:
  backoffLimit: {{ .retries }}
  activeDeadlineSeconds: 180
  # One day to read the log of a failure. `helm uninstall` does not delete hooks.
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "ironlb.podLabels" $labels | nindent 8 }}
    spec:
      serviceAccountName: ironlb-{{ .component }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      restartPolicy: Never
      securityContext:
        {{- include "ironlb.unprivilegedPod" $ | nindent 8 }}
      containers:
        - name: {{ .component }}
          image: {{ include "ironlb.image" $ }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args:
            {{- toYaml .args | nindent 12 }}
          {{- with $.Values.controller.extraEnv }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml $.Values.controller.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      {{- with $.Values.controller.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $.Values.controller.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
