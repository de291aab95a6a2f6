# SPDX-License-Identifier: Apache-2.0
#
# Three pods at once, of which one works. The Job ends although the daemons would run on: they are sidecars.
apiVersion: batch/v1
kind: Job
metadata:
  name: report
  labels:
    holdfast: sidecar # adds the daemon, its socket and HOLDFAST_ADDRESS
spec:
  completions: 6
  parallelism: 3
  template:
    metadata:
      labels:
        app: report
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: report
          image: holdfast:dev # for its command line; yours has a gRPC client, or that program
          command: [holdfast, run, report, --wait=1h, --, sh, -c, 'echo "$HOSTNAME works, token $HOLDFAST_TOKEN"; sleep 5']
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 64Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
