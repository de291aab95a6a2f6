{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* A Job that runs .container with the daemon's image and .volumes, in .namespace, at Helm's .events. .chart is the context. */}}
{{- define "holdfast.hookJob" -}}
{{- $values := .chart.Values }}
{{- $preflight := mergeOverwrite (.chart.Files.Get "defaults.yaml" | fromYaml).preflight ($values.preflight | default dict) }}
{{- $daemon := include "holdfast.container" .chart | fromYaml }}
{{- $pod := omit (include "holdfast.podFields" .chart | fromYaml) "topologySpreadConstraints" "terminationGracePeriodSeconds" }}
{{- $_ := unset ($pod.affinity | default dict) "podAntiAffinity" }}
{{- if and ($values.serviceAccount).create (not (lookup "v1" "ServiceAccount" .namespace $pod.serviceAccountName)) }}
{{- $_ = unset $pod "serviceAccountName" }}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "holdfast.fullname" .chart }}-{{ .container.name }}
  namespace: {{ quote .namespace }}
  labels:
    {{- include "holdfast.labels" .chart | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add $preflight.timeoutSeconds 180 }} # also to schedule the pod and pull the image
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- omit (merge dict ($preflight.podLabels | default dict) ($values.podLabels | default dict)) "holdfast" | toYaml | nindent 8 }}
      annotations:
        {{- $values.podAnnotations | default dict | toYaml | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- set $pod "volumes" .volumes | toYaml | nindent 6 }}
      containers:
        {{- pick $daemon "image" "imagePullPolicy" "resources" "securityContext" "terminationMessagePolicy" | merge .container | list | toYaml | nindent 8 }}
{{- end }}
