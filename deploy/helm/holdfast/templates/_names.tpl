{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- define "holdfast.name" -}}
{{ .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- /* At most 56 characters, which leaves room for the suffixes of the Secrets. */}}
{{- define "holdfast.fullname" -}}
{{- $name := include "holdfast.name" . }}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $full | trunc 56 | trimSuffix "-" }}
{{- end }}

{{- /* The label of every pod with this release's daemon. It cannot collide with an application's own. */}}
{{- define "holdfast.podLabels" -}}
holdfast.example/daemon: {{ include "holdfast.fullname" . | quote }}
{{- end }}

{{- define "holdfast.labels" -}}
app.kubernetes.io/name: {{ include "holdfast.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "holdfast.metadata" -}}
name: {{ include "holdfast.fullname" . | quote }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "holdfast.labels" . | nindent 2 }}
{{- end }}

{{- define "holdfast.image" -}}
{{- $image := .Values.image }}
{{- $name := $image.repository }}
{{- with (.Values.global).imageRegistry | default $image.registry }}
{{- /* As in Docker, the first component is a host if it has a dot or a port, or is localhost. */}}
{{- $name = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $name "") }}
{{- end }}
{{- if or $image.tag (not $image.digest) }}
{{- $name = printf "%s:%s" $name ($image.tag | default .Chart.AppVersion) }}
{{- end -}}
image: {{ list $name $image.digest | compact | join "@" | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- end }}

{{- /* The namespaces in which this release's daemons run, as a JSON list. */}}
{{- define "holdfast.namespaces" -}}
{{ (.Values.injection).namespaces | default (list .Release.Namespace) | toJson }}
{{- end }}
