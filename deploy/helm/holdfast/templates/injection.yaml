{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* A value as a CEL literal. Kubernetes wants the elements of a literal to have one type, hence dyn. */}}
{{- define "holdfast.cel" -}}
{{- $elements := list }}
{{- if kindIs "map" . }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $elements = append $elements (printf "%s: dyn(%s)" (toJson $key) (include "holdfast.cel" $value)) }}
{{- end }}
{{- end }}
{{- printf "{%s}" (join ", " $elements) }}
{{- else if kindIs "slice" . }}
{{- range . }}
{{- $elements = append $elements (printf "dyn(%s)" (include "holdfast.cel" .)) }}
{{- end }}
{{- printf "[%s]" (join ", " $elements) }}
{{- else }}
{{- toJson . }}
{{- end }}
{{- end }}

{{- /* The API server does what the holdfast.pod template does. There is no webhook to run or to give a certificate. */}}
{{- if (.Values.injection).enabled }}
{{- $parts := include "holdfast.sidecarParts" . | fromYaml }}
{{- $name := printf "%s.%s.holdfast.example" (include "holdfast.fullname" .) .Release.Namespace }}
{{- $api := "admissionregistration.k8s.io/v1" }}
{{- $served := .Capabilities.APIVersions }}
{{- if and ($served.Has (print $api "beta1/MutatingAdmissionPolicy")) (not ($served.Has (print $api "/MutatingAdmissionPolicy"))) }}
{{- $api = print $api "beta1" }}
{{- end }}
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: {{ include "holdfast.namespaces" . }}
    objectSelector:
      matchLabels:
        holdfast: sidecar
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
  matchConditions:
    - name: has-no-daemon
      expression: "!object.spec.?initContainers.orValue([]).exists(c, c.name == 'holdfastd')"
  variables:
    - name: position # after the last native sidecar
      expression: |
        object.metadata.?annotations[?'holdfast.example/start'].orValue('') == 'last' ? size(object.spec.?initContainers.orValue([])) :
        object.spec.?initContainers.orValue([]).map(c, c.?restartPolicy.orValue('')).lastIndexOf('Always') + 1
  # Each mutation sees the result of the one before.
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}]) +
          (has(object.spec.securityContext) ? [] : [JSONPatch{op: "add", path: "/spec/securityContext", value: {}}]) +
          {{- range list "initContainers" "volumes" "imagePullSecrets" "securityContext.supplementalGroups" }}
          (object.spec.?{{ . }}.hasValue() ? [] : [JSONPatch{op: "add", path: "/spec/{{ replace "." "/" . }}", value: []}]) +
          {{- end }}
          {{- range $field, $entries := $parts.metadata }}
          {{- range $key, $value := $entries }}
          (object.metadata.?{{ $field }}[?{{ toJson $key }}].hasValue() ? [] : [JSONPatch{op: "add",
            path: "/metadata/{{ $field }}/" + jsonpatch.escapeKey({{ toJson $key }}), value: {{ toJson $value }}}]) +
          {{- end }}
          {{- end }}
          {{- range $parts.spec.imagePullSecrets }}
          (object.spec.?imagePullSecrets.orValue([]).exists(s, s.name == {{ toJson .name }}) ? [] :
            [JSONPatch{op: "add", path: "/spec/imagePullSecrets/-", value: {{ include "holdfast.cel" . }}}]) +
          {{- end }}
          {{- range $parts.groups }}
          ({{ toJson . }} in object.spec.?securityContext.supplementalGroups.orValue([]) ? [] :
            [JSONPatch{op: "add", path: "/spec/securityContext/supplementalGroups/-", value: {{ toJson . }}}]) +
          {{- end }}
          {{- $grace := toJson $parts.spec.terminationGracePeriodSeconds }}
          (object.spec.?terminationGracePeriodSeconds.orValue(30) >= {{ $grace }} ? [] :
            [JSONPatch{op: "add", path: "/spec/terminationGracePeriodSeconds", value: {{ $grace }}}]) +
          [
            {{- range $parts.spec.volumes }}
            JSONPatch{op: "add", path: "/spec/volumes/-", value: {{ include "holdfast.cel" . }}},
            {{- end }}
            JSONPatch{op: "add", path: "/spec/initContainers/" + string(variables.position),
              value: {{ include "holdfast.cel" $parts.container }}}
          ]
    # Pods on the host's network need different ports to share a node.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          {{- $daemon := `"/spec/initContainers/" + string(object.spec.initContainers.map(c, c.name).indexOf("holdfastd"))` }}
          {{- $port := `object.metadata.annotations["holdfast.example/admin-port"]` }}
          !("holdfast.example/admin-port" in object.metadata.annotations) ? [] : [
            {{- range $index, $variable := $parts.container.env }}
            {{- if and (eq $variable.name "HOLDFAST_ADMIN") $variable.value }}
            JSONPatch{op: "add", path: {{ $daemon }} + "/env/{{ $index }}/value",
              value: {{ regexReplaceAll "[0-9]+$" $variable.value "" | toJson }} + {{ $port }}},
            {{- end }}
            {{- end }}
            JSONPatch{op: "replace", path: {{ $daemon }} + "/ports/0",
              value: {"name": dyn("holdfast-admin"), "containerPort": dyn(int({{ $port }}))}}
          ]
    {{- range $list := list "initContainers" "containers" }}
    {{- range list (list "env" "name" $parts.env) (list "volumeMounts" "mountPath" $parts.mount) }}
    {{- $field := index . 0 }}{{ $key := index . 1 }}{{ $entry := index . 2 }}
    {{- $index := printf "object.spec.%s.map(other, other.name).indexOf" $list }}
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          object.spec.{{ $list }}
            .filter(c, {{ $index }}(c.name) > {{ $index }}("holdfastd"))
            .filter(c, !c.?{{ $field }}.orValue([]).exists(entry, entry.{{ $key }} == {{ get $entry $key | toJson }}))
            .map(c, JSONPatch{op: "add",
              path: "/spec/{{ $list }}/" + string({{ $index }}(c.name)) + (has(c.{{ $field }}) ? "/{{ $field }}/0" : "/{{ $field }}"),
              value: has(c.{{ $field }}) ? dyn({{ include "holdfast.cel" $entry }}) : dyn({{ include "holdfast.cel" (list $entry) }})})
    {{- end }}
    {{- end }}
---
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "holdfast.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
{{- end }}
