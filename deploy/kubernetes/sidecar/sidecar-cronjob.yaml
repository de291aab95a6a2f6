# SPDX-License-Identifier: Apache-2.0
#
# sidecar.yaml at the depth of a CronJob. `make check-deploy` checks that both add the same.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: whatever-the-target-is
spec:
  jobTemplate:
    spec:
      template:
        metadata:
          labels:
            holdfast: sidecar
        spec:
          initContainers:
            - name: holdfastd
              image: holdfast:dev
              restartPolicy: Always
              env:
                - name: HOLDFAST_LISTEN
                  value: unix:///run/holdfast/holdfast.sock
                - name: HOLDFAST_ADMIN
                  value: 0.0.0.0:7421
                - name: HOLDFAST_ADDRESS
                  value: unix:///run/holdfast/holdfast.sock
                - name: HOLDFAST_REQUIRE_SHARED_STORE
                  value: "true"
                - name: HOLDFAST_SESSION_LEASE
                  value: 1m
                - name: HOLDFAST_KEEP_SETTINGS
                  value: /run/holdfast-pod
                - name: HOLDFAST_STARTUP_WAIT
                  value: 30s
                - name: HOLDFAST_STARTUP_MARKER
                  value: /run/holdfast-pod/started
                - name: HOLDFAST_DRAIN_LINGER
                  value: 2s
              envFrom:
                - secretRef:
                    name: holdfast-store
              ports:
                - name: holdfast-admin
                  containerPort: 7421
              terminationMessagePolicy: FallbackToLogsOnError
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
                periodSeconds: 2
                failureThreshold: 8
                timeoutSeconds: 5
              livenessProbe:
                httpGet:
                  path: /livez
                  port: holdfast-admin
                periodSeconds: 2
                failureThreshold: 15
                timeoutSeconds: 5
              resources:
                requests:
                  cpu: 20m
                  memory: 32Mi
                limits:
                  memory: 256Mi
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
                - name: holdfast-pod
                  mountPath: /run/holdfast-pod
          volumes:
            - name: holdfast
              emptyDir:
                medium: Memory
            - name: holdfast-pod
              emptyDir:
                medium: Memory
