{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /*
A rollback renders nothing, and Argo CD renders without the cluster, so holdfast.confirmedStore sees neither change.
This Job compares the digests when the release is applied. It does not contact the store.
*/}}
{{- $enabled := (.Values.preflight).enabled }}
{{- if kindIs "bool" $enabled | ternary $enabled (.Values.injection).enabled }}
{{- $name := include "holdfast.fullname" . }}
{{- range $namespace := include "holdfast.namespaces" . | fromJsonArray }}
{{- with include "holdfast.confirmedStore" (list $ $namespace) }}
{{- $unchecked := lookup "v1" "ConfigMap" $namespace $name | empty }}
{{- $env := list
  (dict "name" "OLD" "valueFrom" (dict "configMapKeyRef" (dict "name" $name "key" "store-digest" "optional" true)))
  (dict "name" "NEW" "value" .)
  (dict "name" "CONFIRMED" "value" (and $unchecked $.Values.store.confirmChange | default "")) }}
{{- $guard := dict "name" "guard" "env" $env "command" (list "sh" "-c" (include "holdfast.guardScript" $namespace)) }}
{{- $events := $unchecked | ternary "pre-upgrade,pre-rollback" "pre-rollback" }}
---
{{ include "holdfast.hookJob" (dict "chart" $ "namespace" $namespace "events" $events "container" $guard "volumes" list) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "holdfast.guardScript" -}}
[ "${OLD:-$NEW}" != "$NEW" ] || exit 0
code=$(printf %.6s-to-%.6s "$OLD" "$NEW")
case $CONFIRMED in *"$code"*) exit 0 ;; esac
echo "this revision {{ include "holdfast.storeChange" . }}" \
  "Then set store.confirmChange=${CONFIRMED:+$CONFIRMED.}$code for an upgrade." \
  "A rollback stays pending: repeat it with its revision and --no-hooks, or roll back to the deployed revision."
exit 1
{{- end }}
