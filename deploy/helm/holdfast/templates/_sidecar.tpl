{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* What a pod gains, in holdfast.pod and in injection alike. env and mount are for the application's containers. */}}
{{- define "holdfast.sidecarParts" -}}
{{- if ne .Values.shape "sidecar" }}
{{- fail "adding the daemon to a pod, by injection.enabled or by a template, needs shape: sidecar" }}
{{- end -}}
container:
  restartPolicy: Always
  {{- include "holdfast.container" . | nindent 2 }}
env:
  name: HOLDFAST_ADDRESS
  value: unix:///run/holdfast/holdfast.sock
mount:
  name: holdfast
  mountPath: /run/holdfast
  readOnly: true
groups: {{ pick (include "holdfast.account" . | fromYaml) "runAsGroup" | values | toJson }}
metadata:
  {{- include "holdfast.podMetadata" . | nindent 2 }}
spec:
  {{- include "holdfast.podValues" . | nindent 2 }}
{{- end }}

{{- /*
For parent charts: takes (list .Subcharts.holdfast POD), where POD is the YAML of a pod template, and returns the
template with the daemon. The daemon follows the pod's last native sidecar, which may be its proxy to the store.
*/}}
{{- define "holdfast.pod" -}}
{{- $parts := include "holdfast.sidecarParts" (first .) | fromYaml }}
{{- $pod := last . | fromYaml }}
{{- if not ($pod.spec).containers }}
{{- fail (printf "holdfast.pod needs a pod template with spec.containers: %s" ($pod.Error | default "it has none")) }}
{{- end }}
{{- $spec := $pod.spec }}
{{- $last := eq (get (($pod.metadata).annotations | default dict) "holdfast.example/start") "last" }}
{{- $before := list }}
{{- $after := list }}
{{- range $spec.initContainers }}
{{- $after = append $after . }}
{{- if or $last (eq (get . "restartPolicy") "Always") }}
{{- $before = concat $before $after }}
{{- $after = list }}
{{- end }}
{{- end }}
{{- range concat $after $spec.containers }}
{{- include "holdfast.addEntry" (list . "env" "name" $parts.env) }}
{{- include "holdfast.addEntry" (list . "volumeMounts" "mountPath" $parts.mount) }}
{{- end }}
{{- $_ := set $spec "initContainers" (concat $before (list $parts.container) $after) }}
{{- $grace := max $parts.spec.terminationGracePeriodSeconds ($spec.terminationGracePeriodSeconds | default 0) }}
{{- $_ = set $spec "terminationGracePeriodSeconds" $grace }}
{{- $added := dict "metadata" $parts.metadata "spec" (omit $parts.spec "terminationGracePeriodSeconds") }}
{{- include "holdfast.mergePod" (list $pod $added "") }}
{{- with $parts.groups }}
{{- include "holdfast.mergePod" (list $spec (dict "securityContext" (dict "supplementalGroups" .)) "") }}
{{- end }}
{{- toYaml $pod }}
{{- end }}

{{- /* (list CONTAINER FIELD KEY ENTRY): puts the entry first in a list, unless one has the same key. */}}
{{- define "holdfast.addEntry" -}}
{{- $container := index . 0 }}{{ $field := index . 1 }}{{ $key := index . 2 }}{{ $entry := index . 3 }}
{{- $entries := get $container $field | default list }}
{{- $keys := list }}
{{- range $entries }}
{{- $keys = append $keys (get . $key) }}
{{- end }}
{{- if not (has (get $entry $key) $keys) }}
{{- $_ := set $container $field (prepend $entries $entry) }}
{{- end }}
{{- end }}

{{- /* (list TARGET ADDED PATH): merges maps and joins lists. If both set a scalar, neither may win silently. */}}
{{- define "holdfast.mergePod" -}}
{{- $target := index . 0 }}{{ $path := index . 2 }}
{{- range $key, $value := index . 1 }}
{{- $own := index $target $key }}
{{- if kindIs "invalid" $own }}
{{- $_ := set $target $key $value }}
{{- else if kindIs "map" $value }}
{{- include "holdfast.mergePod" (list $own $value (printf "%s%s." $path $key)) }}
{{- else if and (kindIs "slice" $value) (ne $key "nodeSelectorTerms") }}{{/* more terms would allow more nodes */}}
{{- $_ := set $target $key (concat $own $value | uniq) }}
{{- else if ne (toJson $own) (toJson $value) }}
{{- fail (printf "the pod sets %s%s to %s, and Holdfast's values set it to %s; remove one" $path $key (toJson $own) (toJson $value)) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* For parent charts that assemble the pod themselves: the daemon as an entry of initContainers. */}}
{{- define "holdfast.sidecar" -}}
{{- range list "podSecurityContext" "serviceAccount" "topologySpreadConstraints" }}
{{- if include "holdfast.isSet" (list $ .) }}
{{- fail (printf "%s is a setting of the pod, which holdfast.sidecar cannot reach; use the holdfast.pod template" .) }}
{{- end }}
{{- end }}
{{- (include "holdfast.sidecarParts" . | fromYaml).container | list | toYaml }}
{{- end }}
