{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- define "report.pod" -}}
spec:
  restartPolicy: OnFailure
  automountServiceAccountToken: false
  containers:
    - name: report
      {{- include "holdfast.image" .Subcharts.holdfast | nindent 6 }}
      command: [holdfast, run, report, --, sh, -c, 'echo "token $HOLDFAST_TOKEN"']
      securityContext:
        runAsNonRoot: true
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
        seccompProfile:
          type: RuntimeDefault
{{- end -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}
spec:
  schedule: "0 * * * *"
  jobTemplate:
    spec:
      template:
        {{- include "holdfast.pod" (list .Subcharts.holdfast (include "report.pod" .)) | nindent 8 }}
