{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /*
Runs the new image with the new settings before Helm changes anything. A hook precedes the release's own objects, so
it brings its own copy of the settings.
*/}}
{{- $preflight := mergeOverwrite (.Files.Get "defaults.yaml" | fromYaml).preflight (.Values.preflight | default dict) }}
{{- $injection := (.Values.injection).enabled }}
{{- $enabled := $preflight.enabled }}
{{- if not (kindIs "bool" $enabled) }}
{{- $enabled = or $injection (and (eq .Values.shape "sidecar") .Release.IsUpgrade (not .Chart.IsRoot)) }}
{{- end }}
{{- $name := printf "%s-check" (include "holdfast.fullname" .) }}
{{- range $namespace := include "holdfast.namespaces" . | fromJsonArray }}
{{- $installed := lookup "v1" "ConfigMap" $namespace (include "holdfast.fullname" $) }}
{{- /* A store outage must not block an application's own upgrades. */}}
{{- $unchanged := eq (dig "metadata" "annotations" "holdfast.example/values" "" $installed) (include "holdfast.valuesDigest" $) }}
{{- if and $enabled (or $.Chart.IsRoot (not $unchanged)) }}
{{- $daemon := include "holdfast.container" $ | fromYaml }}

{{- /* At the first install the store may not exist yet. A proxy or a volume of the application's pod is out of reach. */}}
{{- $local := regexMatch `^[\w+]*unix:|(://|@)(localhost\b|127\.|\[::1\]|/)` (include "holdfast.storeUrl" (list $ $namespace)) }}
{{- $connects := and $preflight.checkStore $installed (not $local) }}
{{- $available := dict }}
{{- range include "holdfast.volumes" $ | fromYamlArray }}
{{- if not (hasKey . "emptyDir") }}
{{- $_ := set $available .name . }}
{{- end }}
{{- end }}
{{- range $.Values.extraVolumeMounts }}
{{- $connects = and $connects (hasKey $available .name) }}
{{- end }}

{{- $volumes := list (dict "name" "holdfast-config" "secret" (dict "secretName" $name)) }}
{{- $mounts := list (dict "name" "holdfast-config" "mountPath" "/etc/holdfast" "readOnly" true) }}
{{- range $daemon.volumeMounts }}
{{- if and $connects (not (has .name (list "holdfast" "holdfast-pod" "holdfast-config" "holdfast-policy" "holdfast-tls"))) }}
{{- $mounts = append $mounts . }}
{{- $volumes = append $volumes (get $available .name) | uniq }}
{{- end }}
{{- end }}
{{- $env := list }}
{{- range $daemon.env }}
{{- if and (eq .name "HOLDFAST_STORE") (.valueFrom).secretKeyRef }}{{/* or a missing key would leave the pod pending, with no log */}}
{{- $_ := set .valueFrom.secretKeyRef "optional" true }}
{{- end }}
{{- $literal := and .value (not (contains "$(" (toString .value))) }}
{{- if and $.Values.store.url (eq (dig "valueFrom" "secretKeyRef" "name" "" .) (printf "%s-store" (include "holdfast.fullname" $))) }}
{{- $_ := set .valueFrom.secretKeyRef "name" $name }}
{{- $env = append $env . }}
{{- else if regexMatch "^HOLDFAST_(POLICY$|TLS_)" .name }}
{{- else if or $connects (and $literal (not (has .name (list "HOLDFAST_REQUIRE_SHARED_STORE" "HOLDFAST_CONFIG")))) }}
{{- $env = append $env . }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote $namespace }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
data:
  holdfastd.yaml: {{ toYaml $.Values.config | b64enc | quote }}
  HOLDFAST_STORE: {{ $.Values.store.url | default "" | b64enc | quote }}
---
{{- $check := dict "name" "check" "env" $env "volumeMounts" $mounts "command" (list "holdfastd" "--check-config" "--config=/etc/holdfast/holdfastd.yaml") }}
{{- if $connects }}
{{- $_ := set $check "command" (list "sh" "-c" (include "holdfast.checkStoreScript" $preflight)) }}
{{- $_ = set $check "envFrom" ($daemon.envFrom | default list) }}
{{- end }}
{{ include "holdfast.hookJob" (dict "chart" $ "namespace" $namespace "events" "pre-install,pre-upgrade" "container" $check "volumes" $volumes) }}
{{- end }}
{{- end }}

{{- /* Images before 0.3.0 can check only their settings. */}}
{{- define "holdfast.checkStoreScript" -}}
holdfastd --check-config || exit
case $(holdfastd --help) in *--check-store*)
  exec holdfastd --check-store --startup-wait={{ .timeoutSeconds | int }}s
esac
{{- end }}
