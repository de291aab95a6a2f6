{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /* alerts.yaml with the changes in monitoring.rules.alerts. */}}
{{- define "holdfast.alerts" -}}
{{- $file := .Files.Get "alerts.yaml" | required "alerts.yaml is missing from the chart" | fromYaml }}
{{- $changes := .Values.monitoring.rules.alerts | default dict }}
{{- $names := list }}
{{- range $group := $file.groups }}
{{- $kept := list }}
{{- range $rule := $group.rules }}
{{- $names = append $names $rule.alert }}
{{- $change := get $changes ($rule.alert | default "") | default dict }}
{{- if hasKey $change "threshold" }}
{{- include "holdfast.setThreshold" (list $rule (float64 $change.threshold | toJson)) }}
{{- end }}
{{- if dig "enabled" true $change }}
{{- $kept = append $kept (mergeOverwrite $rule (omit $change "enabled" "threshold")) }}
{{- end }}
{{- end }}
{{- $_ := set $group "rules" $kept }}
{{- end }}
{{- range $name, $_ := $changes }}
{{- include "holdfast.checkWord" (list "monitoring.rules.alerts" "alert" $name (compact $names)) }}
{{- end }}
{{- toYaml $file }}
{{- end }}

{{- /*
(list RULE NUMBER). A rule's threshold is the first number other than 0 that follows <, <=, > or >=, or that selects a
histogram bucket. Failing that, it is the 0 of the only such comparison. So a new alert needs no change here.
*/}}
{{- define "holdfast.setThreshold" -}}
{{- $rule := first . }}{{ $new := last . }}
{{- $comparisons := regexFindAll `([<>]=? |\ble=~")[0-9.]+( \* [0-9]+)*` $rule.expr -1 }}
{{- $numbers := list }}
{{- range $comparisons }}
{{- $numbers = append $numbers (regexFind "[0-9].*" .) }}
{{- end }}
{{- $old := without $numbers "0" | first | default (eq (len $numbers) 1 | ternary "0" "") }}
{{- if not $old }}
{{- fail (printf "monitoring.rules.alerts.%s has no threshold; set `for` instead" $rule.alert) }}
{{- end }}
{{- $bucket := printf `le=~"%s(\\.0)?"` $old }}
{{- if contains $bucket $rule.expr }}
{{- $bounds := splitList " " "0.00025 0.001 0.0025 0.01 0.025 0.1 0.25 0.5 1 2.5 5 10 30 60 300 1800" }}
{{- if not (has $new $bounds) }}
{{- fail (printf "monitoring.rules.alerts.%s.threshold must be a bound of the histogram: %s" $rule.alert (join ", " $bounds)) }}
{{- end }}
{{- $_ := set $rule "expr" (replace $bucket (printf `le=~"%s(\\.0)?"` $new) $rule.expr) }}
{{- end }}
{{- $comparison := printf `([<>]=? )%s([^0-9.]|$)` (regexQuoteMeta $old) }}
{{- $_ := set $rule "expr" (regexReplaceAll $comparison $rule.expr (printf "${1}%s${2}" $new)) }}
{{- $duration := `than (an?|[0-9.]+) (s|(second|minute|hour|day|week)s?)\b` }}
{{- $_ = set $rule.annotations "summary" (regexReplaceAll $duration $rule.annotations.summary (printf "than %s s" $new)) }}
{{- end }}
