{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* The variables that the chart sets. */}}
{{- define "holdfast.ownEnv" -}}
{{- $central := eq .Values.shape "central" -}}
{{- $tls := and $central .Values.central.tls.secretName -}}
env:
  - name: HOLDFAST_CONFIG
    value: /etc/holdfast/holdfastd.yaml
  - name: HOLDFAST_STORE
    valueFrom:
      secretKeyRef:
        {{- if .Values.store.existingSecret }}
        name: {{ .Values.store.existingSecret | quote }}
        key: {{ .Values.store.existingSecretKey | quote }}
        {{- else }}
        name: {{ include "holdfast.fullname" . }}-store
        key: HOLDFAST_STORE
        optional: true # a running pod has its own copy, and must restart after this Secret is removed
        {{- end }}
  - name: HOLDFAST_KEEP_SETTINGS
    value: /run/holdfast-pod
  {{- $options := dict "require-shared-store" "true" }}
  {{- if not $central }}{{/* its clients have no other daemon, so their locks must outlast the kubelet's back-off */}}
  {{- $_ := set $options "session-lease" "1m" }}
  {{- end }}
  {{- if eq .Values.shape "sidecar" }}
  {{- $options = merge $options (dict "startup-wait" "30s" "startup-marker" "/run/holdfast-pod/started" "drain-linger" "2s") }}
  {{- end }}
  {{- range $option, $default := $options }}
  {{- if not (hasKey ($.Values.config | default dict) $option) }}
  - name: HOLDFAST_{{ $option | upper | replace "-" "_" }}
    value: {{ quote $default }}
  {{- end }}
  {{- end }}
  - name: HOLDFAST_LISTEN
    value: unix:///run/holdfast/holdfast.sock{{ if $central }},0.0.0.0:7420{{ end }}
  - name: HOLDFAST_ADMIN
    value: 0.0.0.0:{{ .Values.adminPort | default 7421 | int }}
  {{- if (.Values.http).enabled }}
  - name: HOLDFAST_HTTP
    {{- if or $central .Values.http.port }}
    value: {{ $central | ternary "0.0.0.0" "127.0.0.1" }}:{{ .Values.http.port | default 7422 | int }}
    {{- else }}
    value: unix:///run/holdfast/http.sock
    {{- end }}
  {{- end }}
  - name: HOLDFAST_ADDRESS
    value: unix:///run/holdfast/holdfast.sock
  {{- if $tls }}
  - name: HOLDFAST_TLS_CERT
    value: /run/secrets/holdfast/tls.crt
  - name: HOLDFAST_TLS_KEY
    value: /run/secrets/holdfast/tls.key
  {{- if .Values.central.tls.requireClientCertificate }}
  - name: HOLDFAST_TLS_CLIENT_CA
    value: /run/secrets/holdfast/ca.crt
  {{- end }}
  {{- end }}
  {{- if or .Values.policy .Values.existingPolicySecret }}
  - name: HOLDFAST_POLICY
    value: /run/secrets/holdfast-policy/policy.yaml
  {{- end }}
{{- end }}

{{- /* The fields of the daemon's container that all shapes share. */}}
{{- define "holdfast.container" -}}
{{- $central := eq .Values.shape "central" -}}
{{- $tls := and $central .Values.central.tls.secretName -}}
{{- $defaults := .Files.Get "defaults.yaml" | fromYaml -}}
name: holdfastd
{{ include "holdfast.image" . }}
env:
  {{- $replaced := dict }}
  {{- range .Values.extraEnv }}
  {{- $_ := set $replaced .name true }}
  {{- end }}
  {{- range (include "holdfast.ownEnv" . | fromYaml).env }}
  {{- if not (hasKey $replaced .name) }}
  {{- list . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .Values.extraEnvFrom }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
ports:
  {{- if $central }}
  - name: holdfast
    containerPort: 7420
  {{- if (.Values.http).enabled }}
  - name: holdfast-http
    containerPort: {{ .Values.http.port | default 7422 | int }}
  {{- end }}
  {{- end }}
  - name: holdfast-admin
    containerPort: {{ .Values.adminPort | default 7421 | int }}
{{- range $name := list "startupProbe" "readinessProbe" "livenessProbe" }}
{{- $probe := get (include "holdfast.reusesOldValues" $ | empty | ternary $.Values $defaults) $name | default dict }}
{{- $probe = mergeOverwrite (deepCopy $probe) (get $.Values $name | default dict) }}
{{- if and $probe (dig "enabled" true $probe) }}
{{ $name }}:
  {{- omit $probe "enabled" (or $probe.exec $probe.tcpSocket $probe.grpc | empty | ternary "" "httpGet") | toYaml | nindent 2 }}
{{- end }}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
resources:
  {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  {{- include "holdfast.securityContext" . | nindent 2 }}
volumeMounts:
  - name: holdfast
    mountPath: /run/holdfast
  - name: holdfast-pod
    mountPath: /run/holdfast-pod
  - name: holdfast-config
    mountPath: /etc/holdfast
    readOnly: true
  {{- if $tls }}
  - name: holdfast-tls
    mountPath: /run/secrets/holdfast
    readOnly: true
  {{- end }}
  {{- if or .Values.policy .Values.existingPolicySecret }}
  - name: holdfast-policy
    mountPath: /run/secrets/holdfast-policy
    readOnly: true
  {{- end }}
  {{- if .Values.store.filesSecret }}
  - name: holdfast-store
    mountPath: /run/secrets/holdfast-store
    readOnly: true
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- /* The volumes of the daemon's pod. The one named holdfast has the socket. An emptyDir on disk would block the autoscaler. */}}
{{- define "holdfast.volumes" -}}
- name: holdfast
  {{- if eq .Values.shape "node" }}
  hostPath:
    path: {{ .Values.node.hostPath | quote }}
    type: DirectoryOrCreate
  {{- else }}
  emptyDir:
    medium: Memory
  {{- end }}
- name: holdfast-pod
  emptyDir:
    medium: Memory
- name: holdfast-config
  configMap:
    name: {{ include "holdfast.fullname" . | quote }}
{{- if and (eq .Values.shape "central") .Values.central.tls.secretName }}
- name: holdfast-tls
  secret:
    secretName: {{ .Values.central.tls.secretName | quote }}
{{- end }}
{{- if or .Values.policy .Values.existingPolicySecret }}
- name: holdfast-policy
  secret:
    secretName: {{ .Values.existingPolicySecret | default (printf "%s-policy" (include "holdfast.fullname" .)) | quote }}
{{- end }}
{{- with .Values.store.filesSecret }}
- name: holdfast-store
  secret:
    secretName: {{ quote . }}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /* A container's fields override its pod's, so defaults give way to podSecurityContext, and to OpenShift. */}}
{{- define "holdfast.securityContext" -}}
{{- $defaults := (.Files.Get "defaults.yaml" | fromYaml).securityContext }}
{{- $context := .Values.securityContext | default dict | deepCopy }}
{{- if include "holdfast.reusesOldValues" . }}
{{- $context = mergeOverwrite (deepCopy $defaults) $context }}
{{- end }}
{{- $openshift := .Values.openshift }}
{{- if not (kindIs "bool" $openshift) }}
{{- $openshift = and (ne .Values.shape "node") (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
{{- end }}
{{- $assigned := $openshift | ternary (dict "runAsUser" true "runAsGroup" true) dict }}
{{- range $key, $value := $context }}
{{- $setElsewhere := or (hasKey $assigned $key) (hasKey ($.Values.podSecurityContext | default dict) $key) }}
{{- if or (kindIs "invalid" $value) (and $setElsewhere (eq (toJson $value) (toJson (get $defaults $key)))) }}
{{- $_ := unset $context $key }}
{{- end }}
{{- end }}
{{- toYaml $context }}
{{- end }}

{{- /* The daemon's runAsUser and runAsGroup, as far as the values say. */}}
{{- define "holdfast.account" -}}
{{- $pod := pick (.Values.podSecurityContext | default dict) "runAsUser" "runAsGroup" }}
{{- pick (include "holdfast.securityContext" . | fromYaml) "runAsUser" "runAsGroup" | mergeOverwrite $pod | toYaml }}
{{- end }}
