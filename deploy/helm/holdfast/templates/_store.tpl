{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* (list NAMESPACE NAME KEY): the text in a Secret, or nothing. `helm template` sees no Secrets. */}}
{{- define "holdfast.secretText" -}}
{{- lookup "v1" "Secret" (first .) (index . 1) | dig "data" (last .) "" | b64dec }}
{{- end }}

{{- /* (list . NAMESPACE): the URL that a new pod would get, or nothing if the chart cannot know it. */}}
{{- define "holdfast.storeUrl" -}}
{{- $values := (first .).Values }}{{ $namespace := last . }}
{{- $url := $values.store.url }}
{{- with $values.store.existingSecret }}
{{- $url = include "holdfast.secretText" (list $namespace . $values.store.existingSecretKey) }}
{{- end }}
{{- range $values.extraEnv }}
{{- if eq .name "HOLDFAST_STORE" }}
{{- $url = .value | default "" }}
{{- with (.valueFrom).secretKeyRef }}
{{- $url = include "holdfast.secretText" (list $namespace .name .key) }}
{{- end }}
{{- end }}
{{- end }}
{{- $url }}
{{- end }}

{{- /* (list URL CONFIG ENV): a digest of what decides where the locks are. Passwords do not. Nothing without a URL. */}}
{{- define "holdfast.storeDigest" -}}
{{- $config := index . 1 | default dict }}
{{- $place := dict "HOLDFAST_REDIS_PREFIX" (dig "redis-prefix" "holdfast:" $config) "HOLDFAST_NAMESPACE" (dig "namespace" "default" $config) }}
{{- range last . }}
{{- if hasKey $place .name }}
{{- $_ := set $place .name (.value | default .valueFrom) }}
{{- end }}
{{- end }}
{{- with first . | trim }}
{{- $url := regexReplaceAll `(://[^:/@]*):[^/@]*@` . "${1}@" | replace "://@" "://" | replace "?" "&" }}
{{- $url = regexReplaceAll `&\w*password(_file)?=[^&,]*` $url "" }}
{{- list $url $place | toJson | sha256sum | trunc 12 }}
{{- end }}
{{- end }}

{{- /* (list . NAMESPACE): the store's digest. Fails if it differs from the installed one without a confirmation. */}}
{{- define "holdfast.confirmedStore" -}}
{{- $values := (first .).Values }}{{ $namespace := last . }}
{{- $name := include "holdfast.fullname" (first .) }}
{{- $installed := lookup "v1" "ConfigMap" $namespace $name }}
{{- $old := dig "data" "store-digest" "" $installed }}
{{- if and $installed (not $old) }}{{/* charts before 0.3.0 recorded none */}}
{{- $url := include "holdfast.secretText" (list $namespace (print $name "-store") "HOLDFAST_STORE") | default (include "holdfast.storeUrl" .) }}
{{- $old = include "holdfast.storeDigest" (list $url (dig "data" "holdfastd.yaml" "" $installed | fromYaml) $values.extraEnv) }}
{{- end }}
{{- $new := include "holdfast.storeDigest" (list (include "holdfast.storeUrl" .) $values.config $values.extraEnv) | default $old }}
{{- /* The code names one change, so a confirmation that stays in the values does not cover the next. */}}
{{- $code := printf "%s-to-%s" (trunc 6 $old) (trunc 6 $new) }}
{{- if and $old (ne $old $new) (not (contains $code ($values.store.confirmChange | default ""))) }}
{{- fail (printf "this upgrade %s Then set store.confirmChange=%s" (include "holdfast.storeChange" $namespace) (list $values.store.confirmChange $code | compact | join ".")) }}
{{- end }}
{{- $new }}
{{- end }}

{{- define "holdfast.storeChange" -}}
changes the store's URL, redis-prefix or default namespace in the Kubernetes namespace {{ . }}. Running pods keep the old one, so old and new pods could hold the same lock. Stop the applications first, unless both settings lead to the same locks.
{{- end }}

{{- define "holdfast.valuesDigest" -}}
{{- list (omit .Values "global") (include "holdfast.image" .) | toJson | sha256sum | trunc 12 }}
{{- end }}
