{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- if eq .Values.shape "central" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "holdfast.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.central.replicas | int }}
  selector:
    matchLabels:
      {{- include "holdfast.podLabels" . | nindent 6 }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      {{- include "holdfast.podMetadata" . | nindent 6 }}
    spec:
      {{- include "holdfast.podFields" . | nindent 6 }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "holdfast.podLabels" . | nindent 20 }}
      {{- end }}
      containers:
        - lifecycle:
            preStop: # until the Service sends no new clients here
              exec:
                command: [sleep, "5"]
          {{- include "holdfast.container" . | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" . | nindent 2 }}
  {{- with .Values.central.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.central.service.type }}
  selector:
    {{- include "holdfast.podLabels" . | nindent 4 }}
  ports:
    - name: grpc
      port: {{ .Values.central.service.port | int }}
      targetPort: holdfast
      appProtocol: {{ .Values.central.plaintext | ternary "grpc" "tls" }}
    {{- if (.Values.http).enabled }}
    - name: http
      port: {{ .Values.http.port | default 7422 | int }}
      targetPort: holdfast-http
      appProtocol: {{ .Values.central.plaintext | ternary "http" "tls" }}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "holdfast.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "holdfast.podLabels" . | nindent 6 }}
{{- end }}
