{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- if eq .Values.shape "node" }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "holdfast.metadata" . | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "holdfast.podLabels" . | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
      maxSurge: 0 # two daemons cannot listen on one socket
  template:
    metadata:
      {{- include "holdfast.podMetadata" . | nindent 6 }}
    spec:
      {{- include "holdfast.podFields" . | nindent 6 }}
      {{- with .Values.priorityClassName | default .Values.node.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.tolerations | default .Values.node.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      initContainers:
        - name: own-folder # the kubelet creates it as root
          {{- include "holdfast.image" . | nindent 10 }}
          command: [chown, "7420:7420", /run/holdfast]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [CHOWN]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: holdfast
              mountPath: /run/holdfast
      containers:
        - {{ include "holdfast.container" . | indent 10 | trim }}
{{- end }}
