{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- /* What the schema cannot say with a useful message. Renders nothing. */}}
{{- if eq (empty .Values.store.url) (empty .Values.store.existingSecret) }}
{{- fail "set either store.url (for example redis://redis:6379/0) or store.existingSecret" }}
{{- end }}
{{- if .Values.store.url | trim | lower | hasPrefix "memory" }}
{{- fail "store.url: with the embedded store each daemon would grant the same locks; use Redis, PostgreSQL, etcd or ZooKeeper" }}
{{- end }}
{{- if and (eq .Values.shape "central") (eq (empty .Values.central.tls.secretName) (not .Values.central.plaintext)) }}
{{- fail "set either central.tls.secretName, or central.plaintext=true to serve without TLS" }}
{{- end }}
{{- if and .Values.policy .Values.existingPolicySecret }}
{{- fail "set only one of policy and existingPolicySecret" }}
{{- end }}
{{- if and (.Values.http).port (or (not .Values.http.enabled) (eq .Values.shape "node")) }}
{{- fail "http.port has no effect without http.enabled, or in the node shape" }}
{{- end }}
{{- range list "listen" "http" "admin" "store" "policy" "tls-cert" "tls-key" "tls-client-ca" }}
{{- if hasKey $.Values.config . }}
{{- fail (printf "config.%s is set by the chart; see values.yaml" .) }}
{{- end }}
{{- end }}

{{- with .Values.policy }}
{{- include "holdfast.checkPolicy" (list "policy" .) }}
{{- end }}
{{- range $namespace := include "holdfast.namespaces" . | fromJsonArray }}
{{- /* An empty file in --set-file must not turn access control off. */}}
{{- if and (kindIs "string" $.Values.policy) (not $.Values.policy) (not $.Values.existingPolicySecret) }}
{{- if lookup "v1" "Secret" $namespace (print (include "holdfast.fullname" $) "-policy") }}
{{- fail "policy is empty, which would allow everything; to remove the policy, set policy=null" }}
{{- end }}
{{- end }}
{{- /* The Secret may be created later, and `helm template` sees none. */}}
{{- with and $.Values.existingPolicySecret (lookup "v1" "Secret" $namespace $.Values.existingPolicySecret) }}
{{- $where := printf "Secret %s/%s: policy.yaml" $namespace .metadata.name }}
{{- include "holdfast.checkPolicy" (list $where (dig "data" "policy.yaml" "" . | required (print $where " is missing") | b64dec)) }}
{{- end }}
{{- end }}

{{- /* Values that would have no effect. */}}
{{- $injection := (.Values.injection).enabled }}
{{- $sidecar := eq .Values.shape "sidecar" }}
{{- range $path, $switch := dict
  "injection.namespaces" "injection.enabled"
  "serviceAccount.annotations" "serviceAccount.create"
  "monitoring.rules.alerts" "monitoring.rules.enabled" }}
{{- if and (include "holdfast.isSet" (list $ $path)) (not (include "holdfast.isSet" (list $ $switch))) }}
{{- fail (printf "%s has no effect without %s" $path $switch) }}
{{- end }}
{{- end }}
{{- range list "podSecurityContext" "serviceAccount" "priorityClassName" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
{{- if and $injection (include "holdfast.isSet" (list $ .)) }}
{{- fail (printf "%s: injection leaves this to the application; set it in the workload" .) }}
{{- end }}
{{- end }}
{{- range list "image.registry" "image.digest" "securityContext" "podSecurityContext" "serviceAccount" "openshift" "startupProbe" "readinessProbe" "livenessProbe" "extraEnvFrom" "topologySpreadConstraints" }}
{{- if and $sidecar $.Chart.IsRoot (not $injection) (include "holdfast.isSet" (list $ .)) }}
{{- fail (printf "%s reaches no pod; set injection.enabled, or make this chart a dependency of the application's" .) }}
{{- end }}
{{- end }}
{{- /* Other charts share global, so only what resembles this chart's keys is refused. */}}
{{- range $key, $_ := .Values.global }}
{{- if and $.Chart.IsRoot (regexMatch "(?i)^(image.?(re|pull.?sec)|registry$|pullsecrets?$)" $key) }}
{{- include "holdfast.checkWord" (list "global" "key" $key (list "imageRegistry" "imagePullSecrets")) }}
{{- end }}
{{- end }}

{{- $account := include "holdfast.account" . | fromYaml }}
{{- if and (ne .Values.shape "central") (hasKey $account "runAsUser") (not (hasKey $account "runAsGroup")) }}
{{- fail "with runAsUser, also set securityContext.runAsGroup: clients open the socket as members of that group" }}
{{- end }}
