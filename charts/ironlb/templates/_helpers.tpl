{{/* The image reference. */}}
{{- define "ironlb.image" -}}
{{- if not .Values.image.repository }}
{{- fail (include "ironlb.noImage" .) }}
{{- end }}
{{- /* A colon before the last slash belongs to the port of a registry. */}}
{{- if regexMatch ":[^/]*$" .Values.image.repository }}
{{- fail "image.repository must be only the name of the image: move its tag to image.tag, and its digest to image.digest" }}
{{- end }}
{{- .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* The error message if no image is set. */}}
{{- define "ironlb.noImage" }}

ironlb has no public image yet. Build the image and set its name:

  1. In a checkout of ironlb, run:
       docker build --tag localhost/ironlb/ironlb:{{ .Chart.AppVersion }} .
       docker save --output ironlb.tar localhost/ironlb/ironlb:{{ .Chart.AppVersion }}
     Without Docker or Podman, make image writes image/ironlb.tar.
  2. Load the file on every node, for example with kubeadm:
       ctr -n k8s.io images import ironlb.tar
     docs/install.md has the steps for k3s, RKE2, kind, Talos and your own registry.
  3. Run helm again with:
       --set image.repository=localhost/ironlb/ironlb
     or with the name in your registry.
{{ end }}

{{/* "true" if the cluster has ValidatingAdmissionPolicies. Otherwise nothing, or an error if the user has not accepted that. */}}
{{- define "ironlb.hasAdmissionPolicies" -}}
{{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version -}}
true
{{- else if not .Values.allowMissingAdmissionPolicies }}
{{- fail (include "ironlb.noAdmissionPolicies" .) }}
{{- end }}
{{- end }}

{{/* The error message for a cluster without admission policies. */}}
{{- define "ironlb.noAdmissionPolicies" }}

Kubernetes {{ .Capabilities.KubeVersion.Version }} does not support admission policies, which require 1.30. ironlb works without them, but an attacker
who controls one node can do more harm. See docs/security.md for details. To accept this risk, set:

  allowMissingAdmissionPolicies=true

Use --set with Helm, or SET= with make manifests.
{{ end }}

{{/* The requests that both policies for spec.externalIPs check. */}}
{{- define "ironlb.externalIPsConstraints" -}}
# All defaults are written out. Otherwise Argo CD would report them as a difference.
matchConstraints:
  matchPolicy: Equivalent
  objectSelector: {}
  resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [services]
      operations: [CREATE, UPDATE]
      scope: "*"
  {{- with .Values.externalIPsPolicy.namespaces }}
  namespaceSelector:
    matchExpressions:
      - {key: kubernetes.io/metadata.name, operator: NotIn, values: {{ toJson . }}}
  {{- else }}
  namespaceSelector: {}
  {{- end }}
{{- end }}

{{/* Labels and annotations of every object. Call with (dict "root" $ "component" "controller"), and indent by 2. The keys
     "labels" and "annotations" add more. The chart's own labels win over these, and these over the common ones. */}}
{{- define "ironlb.metadata" -}}
{{- $release := dict
  "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_")
  "app.kubernetes.io/version" .root.Chart.AppVersion
  "app.kubernetes.io/managed-by" .root.Release.Service
  "app.kubernetes.io/instance" .root.Release.Name -}}
labels:
  {{- merge $release (include "ironlb.podLabels" . | fromYaml) | toYaml | nindent 2 }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Labels of pods. Call like ironlb.metadata. They have no version, because a new chart would then restart every pod. */}}
{{- define "ironlb.podLabels" -}}
{{- $selector := include "ironlb.selectorLabels" . | fromYaml }}
{{- merge $selector (.labels | default dict) (.root.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/* Selectors of pods. They must never change, because an upgrade cannot change a selector. */}}
{{- define "ironlb.selectorLabels" -}}
app.kubernetes.io/name: ironlb
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* "annotated" or "all". The user must choose if an empty value could expose Services:
     - Eips without ironlb's controller and Speakers are OpenELB's. The check needs kinds, because KubeSphere has other kinds in the same API group.
       It also applies to an upgrade, which can add ironlb to another chart's release.
     - The controller runs with "annotated". Argo CD and `helm template` cannot read that. */}}
{{- define "ironlb.serviceSelection" -}}
{{- if not .Values.serviceSelection }}
{{- $apis := .Capabilities.APIVersions }}
{{- $hasEips := or ($apis.Has "network.kubesphere.io/v1alpha2/Eip") ($apis.Has "network.kubesphere.io/v1alpha1/Eip") }}
{{- range dig "spec" "template" "spec" "containers" list (lookup "apps/v1" "Deployment" .Release.Namespace "ironlb-controller") }}
{{- if has "--service-selection=annotated" .args }}
{{- fail (include "ironlb.noServiceSelection" "ironlb runs with serviceSelection=annotated, but this upgrade does not set the value.") }}
{{- end }}
{{- else }}
{{- if and $hasEips (not ($apis.Has "ironlb.io/v1alpha1/Speaker")) }}
{{- fail (include "ironlb.noServiceSelection" "This cluster has OpenELB's CRDs. See docs/migration-from-openelb.md for the steps of a migration.") }}
{{- end }}
{{- end }}
{{- end }}
{{- .Values.serviceSelection | default "all" }}
{{- end }}

{{/* The error message for an empty serviceSelection. The argument is the cause. */}}
{{- define "ironlb.noServiceSelection" }}

{{ . }}
Choose which Services without a class ironlb serves:

  --set serviceSelection=annotated
      Only Services with the annotation lb.kubesphere.io/v1alpha1: openelb or ironlb. As with OpenELB, no other Service is exposed.
  --set serviceSelection=all
      Every Service of type LoadBalancer. Services that are pending without that annotation get an address and are exposed.
{{ end }}

{{/* The arguments of both the controller and the speaker. */}}
{{- define "ironlb.commonArgs" -}}
- --other-load-balancer-namespaces={{ join "," .Values.otherLoadBalancerNamespaces }}
- --log-format={{ .Values.logFormat }}
- --log-level={{ .Values.logLevel }}
- --address-metrics={{ .Values.monitoring.addressMetrics }}
- --openelb-metrics={{ .Values.monitoring.openelbMetrics }}
- --load-balancer-class={{ join "," .Values.loadBalancerClass }}
- --service-selection={{ include "ironlb.serviceSelection" . }}
{{- end }}

{{/* The port of the metrics, or nothing. Call with .Values.controller or .Values.speaker. */}}
{{- define "ironlb.metricsPort" -}}
{{- .metricsAddress | default "" | splitList ":" | last }}
{{- end }}

{{/* "true" if the component serves metrics over HTTPS, or nothing. Call like ironlb.metadata. */}}
{{- define "ironlb.hasMetricsTls" -}}
{{- $tls := .root.Values.monitoring.tls | default dict }}
{{- if and $tls.clientCaSecretName (not $tls.secretName) }}
{{- fail "monitoring.tls.clientCaSecretName requires HTTPS: set monitoring.tls.secretName" }}
{{- end }}
{{- if and $tls.secretName (index .root.Values .component).metricsAddress }}true{{ end }}
{{- end }}

{{/* The arguments for HTTPS. Call this and the next two only if ironlb.hasMetricsTls is true. */}}
{{- define "ironlb.metricsTlsArgs" -}}
- --metrics-cert-dir=/etc/ironlb/metrics-tls
{{- if .Values.monitoring.tls.clientCaSecretName }}
- --metrics-client-ca-file=/etc/ironlb/metrics-tls/client-ca.crt
{{- end }}
{{- end }}

{{/* The mount has no subPath, because the kubelet would not update the files. */}}
{{- define "ironlb.metricsTlsMount" -}}
- {name: metrics-tls, mountPath: /etc/ironlb/metrics-tls, readOnly: true}
{{- end }}

{{/* The Secrets are optional, because their issuer may need a load balancer first. The volume is projected, because openshift.yaml
     allows that type. The CA's Secret may also contain a private key, so only its certificate is mounted. */}}
{{- define "ironlb.metricsTlsVolume" -}}
- name: metrics-tls
  projected:
    sources:
      - secret:
          name: {{ quote .Values.monitoring.tls.secretName }}
          optional: true
          items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
      {{- with .Values.monitoring.tls.clientCaSecretName }}
      - secret:
          name: {{ quote . }}
          optional: true
          items: [{key: ca.crt, path: client-ca.crt}]
      {{- end }}
{{- end }}

{{/* Annotations of pods, or nothing. Call like ironlb.metadata. */}}
{{- define "ironlb.podAnnotations" -}}
{{- $values := index .root.Values .component }}
{{- $all := merge (dict) ($values.podAnnotations | default dict) }}
{{- with and .root.Values.monitoring.scrapeAnnotations (include "ironlb.metricsPort" $values) }}
{{- $all = merge $all (dict "prometheus.io/scrape" "true" "prometheus.io/port" .) }}
{{- if include "ironlb.hasMetricsTls" $ }}
{{- $all = merge $all (dict "prometheus.io/scheme" "https") }}
{{- end }}
{{- end }}
{{- with $all }}
{{- toYaml . }}
{{- end }}
{{- end }}

{{/* The probes use the socket in the pod. During an upgrade two speakers share the node's ports, so an HTTP probe could
     reach the other one. */}}
{{- define "ironlb.probes" -}}
startupProbe:
  exec:
    command: [/usr/local/bin/ironlb, probe, ready]
  periodSeconds: 2
  timeoutSeconds: 15
  # No limit: a pod that waits for the API server must not restart.
  failureThreshold: 1000000000
livenessProbe:
  exec:
    command: [/usr/local/bin/ironlb, probe, live]
  periodSeconds: 20
  # As for the control plane of kubeadm. A restart does not help a process on an overloaded node.
  timeoutSeconds: 15
  failureThreshold: 8
  # A stuck loop cannot hand anything over, so a longer wait only delays the restart.
  terminationGracePeriodSeconds: 2
{{- end }}

{{/* Environment variables with the names of the node, the pod and the namespace. */}}
{{- define "ironlb.podEnv" -}}
- name: NODE_NAME
  valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
- name: POD_NAME
  valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}
{{- end }}

{{/* The security context of all pods but the speakers. OpenShift chooses the user itself, and refuses another one. */}}
{{- define "ironlb.unprivilegedPod" -}}
runAsNonRoot: true
{{- if not .Values.openshift.enabled }}
runAsUser: 65532
runAsGroup: 65532
{{- end }}
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The capabilities of the speaker. speaker.yaml says what each is for. */}}
{{- define "ironlb.speakerCapabilities" -}}
[NET_RAW, NET_BIND_SERVICE{{ if .Values.speaker.realtime }}, SYS_NICE{{ end }}{{ if .Values.speaker.nftables.enabled }}, NET_ADMIN{{ end }}]
{{- end }}

{{/* The NetworkPolicy of a component: it may connect to the API server. Call like ironlb.metadata. With the key "metricsPort", it
     accepts connections to this port. */}}
{{- define "ironlb.networkPolicy" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ironlb-{{ .component }}
  namespace: {{ .root.Release.Namespace }}
  {{- include "ironlb.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ironlb.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    - ports:
        {{- range .root.Values.networkPolicy.apiServerPorts }}
        - {protocol: TCP, port: {{ . }}}
        {{- end }}
  {{- if .metricsPort }}
  ingress:
    - ports: [{protocol: TCP, port: {{ .metricsPort }}}]
      {{- with .root.Values.networkPolicy.metricsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- end }}
{{- end }}

{{/* Rules for controller and speaker: they look for OpenELB by the names of its objects. */}}
{{- define "ironlb.openelbRules" -}}
# To find OpenELB. ironlb takes over only after OpenELB is removed. A workload counts only in ironlb's namespace and in those of the
# value otherLoadBalancerNamespaces.
- apiGroups: [apps]
  resources: [deployments]
  resourceNames: [openelb-controller, openelb-manager]
  verbs: [get, list, watch]
- apiGroups: [apps]
  resources: [daemonsets]
  resourceNames: [openelb-speaker, openelb-keepalive-vip]
  verbs: [get, list, watch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations, mutatingwebhookconfigurations]
  resourceNames: [openelb-admission]
  verbs: [get, list]
{{- end }}
