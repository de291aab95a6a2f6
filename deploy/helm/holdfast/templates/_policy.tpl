{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}

{{- /*
Running daemons ignore an invalid policy and the next one does not start, so the upgrade must fail instead.
These are the checks of `holdfastd --check-policy`; tests/deploy/policy_test.py compares the two.
Takes (list WHERE POLICY), where POLICY is a map or text.
*/}}
{{- define "holdfast.checkPolicy" -}}
{{- $where := first . }}{{ $policy := last . }}
{{- if kindIs "string" $policy }}
{{- include "holdfast.checkPolicyText" . }}
{{- $policy = fromYaml $policy }}
{{- with $policy.Error }}
{{- fail (printf "%s is not a YAML mapping: %s" $where .) }}
{{- end }}
{{- end }}
{{- include "holdfast.checkKeys" (list $where $policy "identities rules default-quotas") }}
{{- if not (kindIs "slice" $policy.rules) }}
{{- fail (printf "%s must have a list of rules; to deny everything, write `rules: []`" $where) }}
{{- end }}
{{- include "holdfast.checkQuotas" (list (print $where ".default-quotas") (index $policy "default-quotas")) }}
{{- include "holdfast.checkKeys" (list (print $where ".identities") $policy.identities "") }}
{{- $names := list "*" "anonymous" }}
{{- $owners := dict }}
{{- range $name, $identity := $policy.identities }}
{{- include "holdfast.checkIdentity" (list (printf "%s.identities.%s" $where $name) $name $identity $owners) }}
{{- $names = append $names $name }}
{{- end }}
{{- range $number, $rule := $policy.rules }}
{{- include "holdfast.checkRule" (list (printf "%s.rules[%d]" $where $number) $rule $names) }}
{{- end }}
{{- end }}

{{- /* What Helm's YAML parser accepts and the daemon's does not. */}}
{{- define "holdfast.checkPolicyText" -}}
{{- $where := first . }}{{ $text := last . | trimPrefix "\ufeff" }}
{{- if regexMatch `\r([^\n]|$)` $text }}
{{- fail (printf "%s: end lines with LF or CRLF, not CR" $where) }}
{{- end }}
{{- $open := list }}{{/* the keys of the mappings that enclose this line, each with its indentation */}}
{{- $started := false }}{{ $ended := false }}
{{- range $number, $line := splitList "\n" $text }}
{{- $at := printf "%s, line %d" $where (add1 $number) }}
{{- if regexMatch `^(---|\.\.\.)(\s|$)` $line }}
{{- $ended = $started }}
{{- else if not (regexMatch `^(\s*(#|$)|%)` $line) }}
{{- if $ended }}
{{- fail (printf "%s: a second YAML document; merge it into the first" $at) }}
{{- end }}
{{- $started = true }}
{{- $enclosing := list }}
{{- range $open }}
{{- if le (first .) (regexFind "^ *" $line | len) }}
{{- $enclosing = append $enclosing . }}
{{- end }}
{{- end }}
{{- $open = $enclosing }}
{{- $lead := regexFind `^ *(- +)*` $line }}
{{- with trimPrefix $lead $line | regexFind `^["']?[\w.@/<-]+["']?:(\s|$)` | trim | trimSuffix ":" | trimAll `"'` }}
{{- if eq . "<<" }}
{{- fail (printf "%s: the daemon does not support the merge key <<" $at) }}
{{- end }}
{{- if has (list (len $lead) .) $open }}
{{- fail (printf "%s: %q is given twice" $at .) }}
{{- end }}
{{- $open = append $open (list (len $lead) .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* (list WHERE NAME IDENTITY OWNERS), where OWNERS collects the identity of each credential. */}}
{{- define "holdfast.checkIdentity" -}}
{{- $where := index . 0 }}{{ $name := index . 1 }}{{ $identity := index . 2 }}{{ $owners := index . 3 }}
{{- if not (regexMatch `^[\w.@/-]{1,64}$` $name) }}
{{- fail (printf "%s must be named with 1 to 64 letters, digits and ._-@/" $where) }}
{{- end }}
{{- include "holdfast.checkKeys" (list $where $identity "token-sha256 certificate unix-user unix-group quotas") }}
{{- $identity = $identity | default dict }}
{{- include "holdfast.checkQuotas" (list (print $where ".quotas") $identity.quotas) }}
{{- range $kind, $given := omit $identity "quotas" }}
{{- $at := printf "%s.%s" $where $kind }}
{{- if eq $name "anonymous" }}
{{- fail (printf "%s: anonymous can have quotas, but no credentials" $at) }}
{{- end }}
{{- range $value := include "holdfast.policyValues" (list $at $given) | fromJsonArray }}
{{- if eq $kind "token-sha256" }}
{{- $value = lower $value }}
{{- if or (not (regexMatch "^[0-9a-f]{64}$" $value)) (eq $value (sha256sum "")) }}
{{- fail (printf "%s must be the 64 hex digits of a token's SHA-256, not the token; quote it if it looks like a number" $at) }}
{{- end }}
{{- else if eq $kind "certificate" }}
{{- if or (regexMatch `(?i)^(uri|dns|ip|email):|^$|[[:cntrl:]]` $value) (regexMatch `/\*|\*$` (trimSuffix "/*" $value | default "-")) }}
{{- fail (printf "%s must be a subject alternative name without URI: or DNS:, or CN=NAME; only a final /* is a wildcard" $at) }}
{{- end }}
{{- else if not (regexMatch `^\+?[0-9]+$` $value) }}
{{- /* The accounts of the image: Debian's base-passwd, and holdfast. */}}
{{- $users := "holdfast root daemon bin sys sync games man lp mail news uucp proxy www-data backup list irc _apt nobody" }}
{{- $groups := "holdfast root daemon bin sys adm tty disk lp mail news uucp man proxy kmem dialout fax voice cdrom floppy tape sudo audio dip www-data backup operator list irc src shadow utmp video sasl plugdev staff games users nogroup" }}
{{- if not (eq $kind "unix-user" | ternary $users $groups | splitList " " | has $value) }}
{{- fail (printf "%s: the image has no account %q; give its number instead" $at (abbrev 24 $value)) }}
{{- end }}
{{- end }}
{{- $credential := printf "%s %s" $kind $value }}
{{- if ne (get $owners $credential | default $name) $name }}
{{- fail (printf "%s also belongs to %s" $at (get $owners $credential)) }}
{{- end }}
{{- $_ := set $owners $credential $name }}
{{- end }}
{{- end }}
{{- end }}

{{- /* (list WHERE RULE IDENTITIES) */}}
{{- define "holdfast.checkRule" -}}
{{- $where := index . 0 }}{{ $names := index . 2 }}
{{- include "holdfast.checkKeys" (list $where (index . 1) "identity namespace prefix allow") }}
{{- $rule := dict }}
{{- range $key, $given := index . 1 }}
{{- $_ := set $rule $key (include "holdfast.policyValues" (list (printf "%s.%s" $where $key) $given) | fromJsonArray) }}
{{- end }}
{{- if not (and $rule.identity $rule.allow) }}
{{- fail (printf "%s needs `identity` and `allow`" $where) }}
{{- end }}
{{- range $rule.identity }}
{{- include "holdfast.checkWord" (list $where "identity" . $names) }}
{{- end }}
{{- range $rule.allow }}
{{- include "holdfast.checkWord" (list $where "action" . (list "acquire" "inspect" "watch" "force-release" "admin")) }}
{{- end }}
{{- if and (not $rule.namespace) (without $rule.allow "admin") }}
{{- fail (printf "%s needs a `namespace`: a name, or \"*\" for all" $where) }}
{{- end }}
{{- range $rule.namespace }}
{{- if not (regexMatch `^(\*|[a-z0-9._-]{1,64})$` .) }}
{{- fail (printf "%s: the namespace %q must be \"*\", or 1 to 64 of a-z, 0-9 and ._-" $where .) }}
{{- end }}
{{- end }}
{{- range $rule.prefix }}
{{- if regexMatch `\*$|[[:cntrl:]]` . }}
{{- fail (printf "%s: the prefix %q must be literal text, without a final * or control characters" $where .) }}
{{- end }}
{{- end }}
{{- $everywhere := and (has "*" ($rule.namespace | default (list "*"))) (has "" ($rule.prefix | default (list ""))) }}
{{- if and (has "admin" $rule.allow) (not $everywhere) }}
{{- fail (printf "%s: admin applies to the whole daemon; allow it in a rule without a namespace or prefix" $where) }}
{{- end }}
{{- end }}

{{- /* (list WHERE QUOTAS) */}}
{{- define "holdfast.checkQuotas" -}}
{{- $where := first . }}
{{- include "holdfast.checkKeys" (append . "sessions holds waiters watches acquires-per-second") }}
{{- range $name, $limit := last . }}
{{- if not (regexMatch `^"?(unlimited|[0-9]{1,9}|1000000000)"?$` (toJson $limit)) }}
{{- fail (printf "%s.%s must be `unlimited` or a whole number from 0 to 1000000000" $where $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* (list WHERE VALUE): a value or a list of values, as a JSON list of strings. */}}
{{- define "holdfast.policyValues" -}}
{{- $where := first . }}{{ $texts := list }}
{{- range $value := kindIs "slice" (last .) | ternary (last .) (rest .) | default (list nil) }}
{{- if has (kindOf $value) (list "map" "slice" "invalid") }}
{{- fail (printf "%s must be a value or a list of values" $where) }}
{{- end }}
{{- $texts = append $texts (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- toJson $texts }}
{{- end }}

{{- /* (list WHERE MAP KEYS): MAP is null, or has only KEYS, which are separated by spaces. "" allows all. */}}
{{- define "holdfast.checkKeys" -}}
{{- $where := index . 0 }}{{ $map := index . 1 }}{{ $known := index . 2 }}
{{- if not (has (kindOf $map) (list "map" "invalid")) }}
{{- fail (printf "%s must be a mapping of `name: value` lines" $where) }}
{{- end }}
{{- range $key, $_ := $map }}
{{- if $known }}
{{- include "holdfast.checkWord" (list $where "key" $key (splitList " " $known)) }}
{{- end }}
{{- end }}
{{- end }}
