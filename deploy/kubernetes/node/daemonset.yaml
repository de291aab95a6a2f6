# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: holdfast-node
spec:
  selector:
    matchLabels:
      app: holdfast-node
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
      maxSurge: 0 # two daemons cannot listen on one socket
  template:
    metadata:
      labels:
        app: holdfast-node
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Pods on any node may need their agent, and lose their locks if it is evicted before them.
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      initContainers:
        - name: own-folder # the kubelet makes it as root
          image: holdfast:dev
          command: [chown, "7420:7420", /run/holdfast]
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [CHOWN]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: holdfast
              mountPath: /run/holdfast
      containers:
        - name: holdfastd
          image: holdfast:dev
          env:
            - name: HOLDFAST_LISTEN
              value: unix:///run/holdfast/holdfast.sock
            - name: HOLDFAST_ADMIN # probes and metrics
              value: 0.0.0.0:7421
            - name: HOLDFAST_ADDRESS # for `kubectl exec ... -- holdfast doctor`
              value: unix:///run/holdfast/holdfast.sock
            - name: HOLDFAST_REQUIRE_SHARED_STORE
              value: "true"
            - name: HOLDFAST_SESSION_LEASE
              value: 1m
          envFrom:
            - secretRef:
                name: holdfast-store
          ports:
            - name: holdfast-admin
              containerPort: 7421
          # Ready once the store has been reached, so a wrong URL stops a rollout. Later outages fail no probe:
          # a restart does not repair the store, and it drops sessions.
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
          resources: # no limit of the processor: a daemon that is throttled renews late
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 512Mi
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
          hostPath:
            path: /run/holdfast
            type: DirectoryOrCreate
