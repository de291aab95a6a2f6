# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: whatever-the-target-is
spec:
  template:
    metadata:
      labels:
        holdfast: sidecar
    spec:
      initContainers:
        # A native sidecar (Kubernetes 1.29): it starts before the application and is stopped after it.
        - name: holdfastd
          image: holdfast:dev
          restartPolicy: Always
          env:
            - name: HOLDFAST_LISTEN
              value: unix:///run/holdfast/holdfast.sock
            - name: HOLDFAST_ADMIN # probes and metrics
              value: 0.0.0.0:7421
            - name: HOLDFAST_ADDRESS # for `kubectl exec ... -- holdfast doctor`
              value: unix:///run/holdfast/holdfast.sock
          envFrom:
            - secretRef:
                name: holdfast-store
          ports:
            - name: holdfast-admin
              containerPort: 7421
          # Ready once the store has been reached, so a wrong URL stops a rollout. Later outages fail no probe:
          # a restart does not repair the store, and it drops sessions.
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
          resources: # no limit of the processor: a daemon that is throttled renews late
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
      volumes:
        - name: holdfast
          emptyDir: {}
