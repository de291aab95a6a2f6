{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- if eq .Values.shape "node" }}
{{- $account := include "holdfast.account" . | fromYaml }}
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
      initContainers:
        - name: own-folder # the kubelet creates it as root
          {{- include "holdfast.image" . | nindent 10 }}
          command: [chown, "{{ dig "runAsUser" 7420 $account | int64 }}:{{ dig "runAsGroup" 7420 $account | int64 }}", /run/holdfast]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            runAsUser: 0
            {{- if (.Values.podSecurityContext).runAsNonRoot }}
            runAsNonRoot: false
            {{- end }}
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
