{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* The fields of the daemon's container that all shapes share. */}}
{{- define "holdfast.container" -}}
{{- $central := eq .Values.shape "central" -}}
{{- $tls := and $central .Values.central.tls.secretName -}}
name: holdfastd
{{ include "holdfast.image" . }}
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
        {{- end }}
  - name: HOLDFAST_LISTEN
    value: unix:///run/holdfast/holdfast.sock{{ if $central }},0.0.0.0:7420{{ end }}
  - name: HOLDFAST_ADMIN
    value: 0.0.0.0:7421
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
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
ports:
  {{- if $central }}
  - name: holdfast
    containerPort: 7420
  {{- end }}
  - name: holdfast-admin
    containerPort: 7421
{{- /* Ready once the store has been reached, so a wrong URL stops a rollout. Later outages fail no probe. */}}
startupProbe:
  httpGet:
    path: /startupz
    port: holdfast-admin
  periodSeconds: 1
  failureThreshold: 300
readinessProbe:
  httpGet:
    path: /readyz?exclude=store
    port: holdfast-admin
  periodSeconds: 5
  timeoutSeconds: 5
livenessProbe:
  httpGet:
    path: /livez
    port: holdfast-admin
  periodSeconds: 10
  timeoutSeconds: 5
resources:
  {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  runAsNonRoot: true
  runAsUser: 7420
  runAsGroup: 7420
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
  seccompProfile:
    type: RuntimeDefault
volumeMounts:
  - name: holdfast
    mountPath: /run/holdfast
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
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{- /* The volumes of the daemon's pod. The one named holdfast has the socket. */}}
{{- define "holdfast.volumes" -}}
- name: holdfast
  {{- if eq .Values.shape "node" }}
  hostPath:
    path: {{ .Values.node.hostPath | quote }}
    type: DirectoryOrCreate
  {{- else }}
  emptyDir: {}
  {{- end }}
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
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- /* Restarts the pods when a setting changes that the daemon reads only at start. */}}
{{- define "holdfast.podAnnotations" -}}
holdfast.example/settings: {{ list .Values.config .Values.store.url | toJson | sha256sum | quote }}
{{- end }}

{{- /* An entry of initContainers: a native sidecar, which starts before the application and stops after it. */}}
{{- define "holdfast.sidecar" -}}
{{- if ne .Values.shape "sidecar" }}
{{- fail "the holdfast.sidecar template needs shape: sidecar" }}
{{- end -}}
- restartPolicy: Always
  {{- include "holdfast.container" . | nindent 2 }}
{{- end }}

{{- /* The metadata of the central and node shapes' pods. */}}
{{- define "holdfast.podMetadata" -}}
labels:
  {{- $own := merge (include "holdfast.podLabels" . | fromYaml) (include "holdfast.labels" . | fromYaml) }}
  {{- merge $own .Values.podLabels | toYaml | nindent 2 }}
annotations:
  {{- merge (include "holdfast.podAnnotations" . | fromYaml) .Values.podAnnotations | toYaml | nindent 2 }}
{{- end }}

{{- /* The fields of the pod that the central and node shapes share. */}}
{{- define "holdfast.podFields" -}}
automountServiceAccountToken: false
enableServiceLinks: false
terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | int }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
volumes:
  {{- include "holdfast.volumes" . | nindent 2 }}
{{- end }}
