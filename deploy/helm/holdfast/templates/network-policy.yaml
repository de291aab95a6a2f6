{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- if and .Values.networkPolicy.enabled (ne .Values.shape "sidecar") }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "holdfast.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "holdfast.podLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: # metrics and probes
        - port: holdfast-admin
    {{- if eq .Values.shape "central" }}
    - from:
        {{- toYaml .Values.central.allowFrom | nindent 8 }}
      ports:
        - port: holdfast
        {{- if (.Values.http).enabled }}
        - port: holdfast-http
        {{- end }}
    {{- end }}
{{- end }}
