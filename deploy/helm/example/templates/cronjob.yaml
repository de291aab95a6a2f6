{{- /* SPDX-License-Identifier: Apache-2.0 */ -}}
{{- $holdfast := .Subcharts.holdfast -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}
spec:
  schedule: "0 * * * *"
  jobTemplate:
    spec:
      template:
        metadata:
          labels:
            {{- include "holdfast.podLabels" $holdfast | nindent 12 }}
          annotations:
            {{- include "holdfast.podAnnotations" $holdfast | nindent 12 }}
        spec:
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            supplementalGroups: [7420] # may open the socket
            seccompProfile:
              type: RuntimeDefault
          initContainers:
            {{- include "holdfast.sidecar" $holdfast | nindent 12 }}
          containers:
            - name: report
              {{- include "holdfast.image" $holdfast | nindent 14 }}
              command: [holdfast, run, report, --, sh, -c, 'echo "token $HOLDFAST_TOKEN"']
              env:
                - name: HOLDFAST_ADDRESS
                  value: unix:///run/holdfast/holdfast.sock
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: holdfast
                  mountPath: /run/holdfast
                  readOnly: true
          volumes:
            {{- include "holdfast.volumes" $holdfast | nindent 12 }}
