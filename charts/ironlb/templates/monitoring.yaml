{{- /* Limits each selector of a metric to the release's namespace. Otherwise any pod that Prometheus scrapes could export the same names,
       and so fire or silence alerts. Call with (dict "root" $ "text" TEXT). */}}
{{- define "ironlb.inOwnNamespace" }}
{{- $own := printf "namespace='%s'" .root.Release.Namespace }}
{{- $text := regexReplaceAll "\\b(ironlb_[a-z_]+|up)[{]" .text (printf "${1}{%s, " $own) }}
{{- regexReplaceAll "\\b(ironlb_[a-z_]+)([^a-z_{])" $text (printf "${1}{%s}${2}" $own) }}
{{- end }}

{{- $monitor := .Values.monitoring.serviceMonitor }}
{{- if $monitor.enabled }}
{{- $endpoint := merge (dict "port" "metrics") ($monitor.endpoint | default dict) }}
{{- if (.Values.monitoring.tls | default dict).secretName }}
{{- if not $endpoint.tlsConfig }}
{{- fail "with monitoring.tls.secretName, Prometheus must verify the certificate: set monitoring.serviceMonitor.endpoint.tlsConfig with ca and serverName (docs/monitoring.md)" }}
{{- end }}
{{- $_ := set $endpoint "scheme" "https" }}
{{- end }}
{{- range $component := list "controller" "speaker" }}
{{- with include "ironlb.metricsPort" (index $.Values $component) }}
{{- $labels := dict "root" $ "component" $component }}
---
# Only for Prometheus. The target port is a number, because a speaker declares no port.
apiVersion: v1
kind: Service
metadata:
  name: ironlb-{{ $component }}-metrics
  namespace: {{ $.Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "ironlb.selectorLabels" $labels | nindent 4 }}
  ports:
    - {name: metrics, port: {{ . }}, targetPort: {{ . }}, protocol: TCP}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: ironlb
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" (dict "root" $ "component" "monitoring" "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ironlb
  # The alert IronlbPodDown finds its targets by this label.
  targetLabels: [app.kubernetes.io/name]
  endpoints:
    - {{ toJson $endpoint }}
{{- end }}

{{- $rule := .Values.monitoring.prometheusRule }}
{{- if $rule.enabled }}
{{- if not .Values.controller.metricsAddress }}
{{- fail "monitoring.prometheusRule.enabled requires the controller's metrics: set controller.metricsAddress" }}
{{- end }}
{{- $ignored := printf "eip!~\"%s\"" (join "|" $rule.ignoredEips | replace "." "[.]") }}
{{- $file := include "ironlb.inOwnNamespace" (dict "root" $ "text" (.Files.Get "files/alerts.yaml")) | replace "eip!~\"\"" $ignored }}
{{- $file = replace "runbook_url: docs/" (printf "runbook_url: %s/" (trimSuffix "/" $rule.docsUrl)) $file }}
{{- $changes := deepCopy ($rule.alerts | default dict) }}
{{- $rules := list }}
{{- $names := list }}
{{- range (index (fromYaml $file).groups 0).rules }}
{{- $change := get $changes .alert | default dict }}
{{- $_ := unset $changes .alert }}
{{- $names = append $names .alert }}
{{- /* `absent` copies no labels from a comparison, and many sites route alerts by namespace. */}}
{{- if hasPrefix "absent(" .expr }}
{{- $_ := set .labels "namespace" $.Release.Namespace }}
{{- end }}
{{- if dig "enabled" true $change }}
{{- $rules = append $rules (mergeOverwrite . (dict "labels" ($rule.alertLabels | default dict)) (omit $change "enabled")) }}
{{- end }}
{{- end }}
{{- with keys $changes }}
{{- fail (printf "monitoring.prometheusRule.alerts: unknown alert %s. Valid alerts are: %s" (first .) (join ", " $names)) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ironlb
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" (dict "root" $ "component" "monitoring" "labels" $rule.labels) | nindent 2 }}
spec:
  groups:
    - name: ironlb
      rules:
        {{- toYaml $rules | nindent 8 }}
{{- end }}

{{- $dashboard := .Values.monitoring.dashboard }}
{{- if $dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ironlb-dashboard
  namespace: {{ $dashboard.namespace | default .Release.Namespace }}
  {{- include "ironlb.metadata" (dict "root" $ "component" "monitoring" "labels" $dashboard.labels "annotations" $dashboard.annotations) | nindent 2 }}
data:
  ironlb.json: |
    {{- include "ironlb.inOwnNamespace" (dict "root" $ "text" (.Files.Get "files/dashboard.json")) | trim | nindent 4 }}
{{- end }}
