{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* podAnnotations, and one that restarts the pods when a setting changes that the daemon reads only at start. */}}
{{- define "holdfast.podAnnotations" -}}
{{- $settings := dict "holdfast.example/settings" (list .Values.config .Values.store.url | toJson | sha256sum) }}
{{- merge $settings (.Values.podAnnotations | default dict) | toYaml }}
{{- end }}

{{- /* The metadata of a pod with the daemon. A sidecar's pod keeps the application's app.kubernetes.io labels. */}}
{{- define "holdfast.podMetadata" -}}
labels:
  {{- $own := include "holdfast.podLabels" . | fromYaml }}
  {{- if ne .Values.shape "sidecar" }}
  {{- $own = merge $own (include "holdfast.labels" . | fromYaml) }}
  {{- end }}
  {{- merge (pick $own "holdfast.example/daemon") (.Values.podLabels | default dict) $own | toYaml | nindent 2 }}
annotations:
  {{- include "holdfast.podAnnotations" . | nindent 2 }}
{{- end }}

{{- /* The drain-limit that the values set, in whole seconds, or nothing. It accepts the daemon's spellings. */}}
{{- define "holdfast.drainSeconds" -}}
{{- $limit := get (.Values.config | default dict) "drain-limit" | toString }}
{{- range .Values.extraEnv }}
{{- if and (eq .name "HOLDFAST_DRAIN_LIMIT") .value }}
{{- $limit = .value }}
{{- end }}
{{- end }}
{{- if $limit }}
{{- $limit = trimAll "[]" $limit }}
{{- $part := `([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|ms|days?|d|hours?|hr|h|minutes?|mins?|m|seconds?|secs?|s)` }}
{{- if not (regexMatch (printf `^\+?(0|(%s)+)$` $part) $limit) }}
{{- fail (printf "drain-limit must be a duration such as 30s or 2m, not %q" $limit) }}
{{- end }}
{{- $units := dict "ns" 1e-9 "us" 1e-6 "ms" 1e-3 "s" 1 "m" 60 "h" 3600 "d" 86400 }}
{{- $seconds := 0.0 }}
{{- range regexFindAll $part $limit -1 }}
{{- $unit := regexFind "[a-z]+" . }}
{{- $seconds = addf $seconds (mulf (trimSuffix $unit .) (get $units $unit | default (get $units (trunc 1 $unit)))) }}
{{- end }}
{{- ceil $seconds | int }}
{{- end }}
{{- end }}

{{- /* The drain, 5 s for preStop, and time to exit. */}}
{{- define "holdfast.terminationGracePeriodSeconds" -}}
{{- $given := .Values.terminationGracePeriodSeconds | int }}
{{- if and (include "holdfast.reusesOldValues" .) (eq $given 30) }}
{{- $given = 0 }}
{{- end }}
{{- $drain := include "holdfast.drainSeconds" . }}
{{- $needed := add ($drain | int) (eq .Values.shape "central" | ternary 6 1) }}
{{- if and $given $drain (lt $given $needed) }}
{{- fail (printf "terminationGracePeriodSeconds: %d would kill the daemon during its drain-limit of %s s; remove it, or set at least %d" $given $drain $needed) }}
{{- end }}
{{- $given | default (add ($drain | int) 20 | max 30) }}
{{- end }}

{{- /* The fields of the pod's spec that come from the values, in every shape. */}}
{{- define "holdfast.podValues" -}}
{{- $node := eq .Values.shape "node" | ternary .Values.node dict }}
{{- $secrets := list }}
{{- range concat ((.Values.global).imagePullSecrets | default list) (.Values.imagePullSecrets | default list) }}
{{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- $spread := list }}
{{- $selector := dict "labelSelector" (dict "matchLabels" (include "holdfast.podLabels" . | fromYaml)) }}
{{- range .Values.topologySpreadConstraints }}
{{- $spread = append $spread (hasKey . "labelSelector" | ternary . (merge dict . $selector)) }}
{{- end }}
{{- range $field, $value := dict
  "imagePullSecrets" (uniq $secrets)
  "securityContext" .Values.podSecurityContext
  "serviceAccountName" (include "holdfast.serviceAccountName" .)
  "automountServiceAccountToken" (.Values.serviceAccount).automount
  "priorityClassName" (.Values.priorityClassName | default $node.priorityClassName)
  "nodeSelector" .Values.nodeSelector
  "tolerations" (.Values.tolerations | default $node.tolerations)
  "affinity" .Values.affinity
  "topologySpreadConstraints" $spread }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
terminationGracePeriodSeconds: {{ include "holdfast.terminationGracePeriodSeconds" . }}
volumes:
  {{- include "holdfast.volumes" . | nindent 2 }}
{{- end }}

{{- /* The fields of the pod that the central and node shapes share. */}}
{{- define "holdfast.podFields" -}}
{{- $own := dict "automountServiceAccountToken" false "enableServiceLinks" false }}
{{- include "holdfast.podValues" . | fromYaml | mergeOverwrite $own | toYaml }}
{{- end }}

{{- define "holdfast.serviceAccountName" -}}
{{- with .Values.serviceAccount }}
{{- .name | default (.create | empty | ternary "" (include "holdfast.fullname" $)) }}
{{- end }}
{{- end }}
