{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- range $namespace := include "holdfast.namespaces" . | fromJsonArray }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "holdfast.fullname" $ | quote }}
  namespace: {{ quote $namespace }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
  annotations:
    holdfast.example/values: {{ include "holdfast.valuesDigest" $ | quote }}
data:
  store-digest: {{ include "holdfast.confirmedStore" (list $ $namespace) | quote }}
  holdfastd.yaml: |
    {{- toYaml $.Values.config | nindent 4 }}
{{- with $.Values.store.url }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "holdfast.fullname" $ }}-store
  namespace: {{ quote $namespace }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
data:
  HOLDFAST_STORE: {{ b64enc . | quote }}
{{- end }}
{{- with $.Values.policy }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "holdfast.fullname" $ }}-policy
  namespace: {{ quote $namespace }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
data:
  policy.yaml: {{ kindIs "string" . | ternary . (toYaml .) | b64enc | quote }}
{{- end }}
{{- end }}
