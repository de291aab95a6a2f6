{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- if .Values.monitoring.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "holdfast.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- with (.Values.injection).namespaces }}
  namespaceSelector:
    matchNames: {{ toJson . }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "holdfast.podLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: holdfast-admin
      path: /metrics
      interval: {{ .Values.monitoring.podMonitor.interval }}
{{- end }}
{{- if .Values.monitoring.rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "holdfast.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.rules.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "holdfast.alerts" . | nindent 2 }}
{{- end }}
