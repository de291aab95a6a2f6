{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* What the schema cannot say with a useful message. Renders nothing. */}}
{{- if eq (empty .Values.store.url) (empty .Values.store.existingSecret) }}
{{- fail "set either store.url (for example redis://redis:6379/0) or store.existingSecret" }}
{{- end }}
{{- if .Values.store.url | trim | lower | hasPrefix "memory" }}
{{- fail "store.url: with the embedded store each daemon would grant the same locks; use Redis, etcd or ZooKeeper" }}
{{- end }}
{{- if and (eq .Values.shape "central") (eq (empty .Values.central.tls.secretName) (not .Values.central.plaintext)) }}
{{- fail "set either central.tls.secretName, or central.plaintext=true to serve without TLS" }}
{{- end }}
{{- if and .Values.policy .Values.existingPolicySecret }}
{{- fail "set only one of policy and existingPolicySecret" }}
{{- end }}
{{- range list "listen" "admin" "store" "policy" "tls-cert" "tls-key" "tls-client-ca" }}
{{- if hasKey $.Values.config . }}
{{- fail (printf "config.%s is set by the chart; see values.yaml" .) }}
{{- end }}
{{- end }}
