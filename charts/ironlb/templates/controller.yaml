{{- $labels := dict "root" $ "component" "controller" }}
{{- $hasTls := include "ironlb.hasMetricsTls" $labels }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ironlb-controller
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ironlb-controller
  namespace: {{ .Release.Namespace }}
  {{- /* Argo CD does not compare hooks. Without this annotation, it would not sync a change of the objects in the values. */}}
  {{- $checksum := dict "checksum/objects" (include "ironlb.objects" . | sha256sum) }}
  {{- include "ironlb.metadata" (merge (dict "annotations" $checksum) $labels) | nindent 2 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels:
      {{- include "ironlb.selectorLabels" $labels | nindent 6 }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels:
        {{- include "ironlb.podLabels" (merge (dict "labels" .Values.controller.podLabels) $labels) | nindent 8 }}
      {{- with include "ironlb.podAnnotations" $labels }}
      annotations:
        {{- . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: ironlb-controller
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      priorityClassName: {{ .Values.controller.priorityClassName }}
      # Enough for the leader to finish its writes and release the Lease.
      terminationGracePeriodSeconds: 15
      securityContext:
        {{- include "ironlb.unprivilegedPod" . | nindent 8 }}
      containers:
        - name: controller
          image: {{ include "ironlb.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - controller
            {{- include "ironlb.commonArgs" . | nindent 12 }}
            - --metrics-address={{ .Values.controller.metricsAddress }}
            {{- if $hasTls }}
            {{- include "ironlb.metricsTlsArgs" . | nindent 12 }}
            {{- end }}
            {{- with .Values.controller.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            {{- include "ironlb.podEnv" . | nindent 12 }}
            {{- with .Values.controller.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- include "ironlb.probes" . | nindent 10 }}
          resources:
            {{- toYaml .Values.controller.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      {{- if $hasTls }}
          volumeMounts:
            {{- include "ironlb.metricsTlsMount" . | nindent 12 }}
      volumes:
        {{- include "ironlb.metricsTlsVolume" . | nindent 8 }}
      {{- end }}
      {{- with .Values.controller.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.controller.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.controller.affinity }}
        {{- toYaml .Values.controller.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "ironlb.selectorLabels" $labels | nindent 20 }}
                {{- if semverCompare ">=1.31.0-0" .Capabilities.KubeVersion.Version }}
                # Otherwise the old pods of a rollout count too, and both new pods can get the same node.
                matchLabelKeys: [pod-template-hash]
                {{- end }}
        {{- end }}
{{- if .Values.controller.podDisruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ironlb-controller
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  # Not minAvailable, which would block each drain with one replica.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ironlb.selectorLabels" $labels | nindent 6 }}
{{- end }}
