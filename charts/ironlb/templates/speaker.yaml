{{- $labels := dict "root" $ "component" "speaker" }}
{{- $hasTls := include "ironlb.hasMetricsTls" $labels }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ironlb-speaker
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ironlb-speaker
  namespace: {{ .Release.Namespace }}
  {{- include "ironlb.metadata" $labels | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "ironlb.selectorLabels" $labels | nindent 6 }}
  updateStrategy:
    # The new speaker of a node is ready before the old speaker stops. Then the new one takes over the vips. No container port
    # is declared, because two pods with the same host port cannot run on one node.
    rollingUpdate: {maxSurge: {{ toJson .Values.speaker.maxSurge }}, maxUnavailable: 0}
  template:
    metadata:
      labels:
        {{- include "ironlb.podLabels" (merge (dict "labels" .Values.speaker.podLabels) $labels) | nindent 8 }}
      {{- with include "ironlb.podAnnotations" $labels }}
      annotations:
        {{- . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: ironlb-speaker
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      priorityClassName: {{ .Values.speaker.priorityClassName }}
      # Enough for other nodes to take over every address.
      terminationGracePeriodSeconds: 30
      securityContext:
        seccompProfile: {type: RuntimeDefault}
        {{- /* On OpenShift, the SecurityContextConstraints set these options, and would refuse others. */}}
        {{- if and .Values.speaker.seLinuxOptions (not .Values.openshift.enabled) }}
        seLinuxOptions: {{ toJson .Values.speaker.seLinuxOptions }}
        {{- end }}
      containers:
        - name: speaker
          image: {{ include "ironlb.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - speaker
            {{- include "ironlb.commonArgs" . | nindent 12 }}
            - --metrics-address={{ .Values.speaker.metricsAddress }}
            {{- if $hasTls }}
            {{- include "ironlb.metricsTlsArgs" . | nindent 12 }}
            {{- end }}
            - --hello-interval={{ .Values.speaker.helloInterval }}
            - --hello-multiplier={{ .Values.speaker.helloMultiplier }}
            - --announce-rate={{ .Values.speaker.announceRate }}
            - --announce-refresh={{ .Values.speaker.announceRefresh }}
            - --exclude-label={{ .Values.speaker.excludeLabel }}
            - --boot-delay={{ .Values.speaker.bootDelay }}
            - --nftables={{ .Values.speaker.nftables.enabled }}
            - --connection-draining={{ .Values.speaker.connectionDraining }}
            - --pod-failover={{ .Values.speaker.podFailover }}
            - --gateway-mark-mask={{ .Values.speaker.gateways.markMask }}
            - --gateway-first-table={{ .Values.speaker.gateways.firstTable | int }}
            - --gateway-rule-priority={{ .Values.speaker.gateways.rulePriority }}
            {{- with .Values.speaker.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            {{- include "ironlb.podEnv" . | nindent 12 }}
            - name: POD_UID
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.uid}}
            {{- with .Values.speaker.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- include "ironlb.probes" . | nindent 10 }}
          resources:
            {{- toYaml .Values.speaker.resources | nindent 12 }}
          securityContext:
            # User 0, but only with these capabilities. Another user would get them only through file capabilities,
            # which many image tools lose. NET_RAW is for packet sockets, NET_BIND_SERVICE for the port of BGP,
            # SYS_NICE for real-time priority, NET_ADMIN for nftables and routing rules.
            runAsUser: 0
            runAsGroup: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: {{ include "ironlb.speakerCapabilities" . }}
          volumeMounts:
            - {name: state, mountPath: /run/ironlb/state}
            {{- if $hasTls }}
            {{- include "ironlb.metricsTlsMount" . | nindent 12 }}
            {{- end }}
      volumes:
        - name: state
          hostPath: {path: {{ quote .Values.speaker.stateDirectory }}, type: DirectoryOrCreate}
        {{- if $hasTls }}
        {{- include "ironlb.metricsTlsVolume" . | nindent 8 }}
        {{- end }}
      {{- with .Values.speaker.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.speaker.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.speaker.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
