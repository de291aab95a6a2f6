{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* Not empty after `helm upgrade --reuse-values` from chart 0.1.0, which hides the defaults of newer values. */}}
{{- define "holdfast.reusesOldValues" -}}
{{- if not (and (hasKey .Values "openshift") (hasKey .Values "extraEnvFrom")) }}true{{ end }}
{{- end }}

{{- /* (list . PATH): not empty if the value at a dotted path differs from its default. */}}
{{- define "holdfast.isSet" -}}
{{- $value := (first .).Values }}
{{- $default := (first .).Files.Get "defaults.yaml" | fromYaml }}
{{- range splitList "." (last .) }}
{{- $value = get ($value | default dict) . }}
{{- $default = get $default . }}
{{- end }}
{{- if and $value (ne (toJson $value) (toJson $default)) }}true{{ end }}
{{- end }}

{{- /* (list WHERE KIND WORD KNOWN): fails unless WORD is in the list KNOWN. A long word may be a token, and is cut. */}}
{{- define "holdfast.checkWord" -}}
{{- $word := index . 2 }}
{{- if not (has $word (last .)) }}
{{- $shown := and (gt (len $word) 24) (ne (index . 1) "alert") | ternary (abbrev 11 $word) $word }}
{{- fail (printf "%s: unknown %s %q; expected one of: %s" (first .) (index . 1) $shown (join ", " (last .))) }}
{{- end }}
{{- end }}
