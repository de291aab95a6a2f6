# SPDX-License-Identifier: Apache-2.0
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast
spec:
  replicas: 2
  selector:
    matchLabels:
      app: holdfast
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        app: holdfast
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30 # more than preStop and --drain-limit together
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: holdfast
      containers:
        - name: holdfastd
          image: holdfast:dev
          env:
            - name: HOLDFAST_LISTEN
              value: unix:///run/holdfast/holdfast.sock,0.0.0.0:7420
            - name: HOLDFAST_ADMIN # probes and metrics
              value: 0.0.0.0:7421
            - name: HOLDFAST_TLS_CERT
              value: /run/secrets/holdfast/tls.crt
            - name: HOLDFAST_TLS_KEY
              value: /run/secrets/holdfast/tls.key
            - name: HOLDFAST_TLS_CLIENT_CA
              value: /run/secrets/holdfast/ca.crt
            - name: HOLDFAST_ADDRESS # for `kubectl exec deploy/holdfast -- holdfast ls`
              value: unix:///run/holdfast/holdfast.sock
            - name: HOLDFAST_REQUIRE_SHARED_STORE
              value: "true"
          envFrom:
            - secretRef:
                name: holdfast-store
          ports:
            - name: holdfast
              containerPort: 7420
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
          lifecycle:
            preStop: # until the Service sends no new clients here
              exec:
                command: [sleep, "5"]
          resources: # no limit of the processor: a daemon that is throttled renews late
            requests:
              cpu: 100m
              memory: 128Mi
            limits:
              memory: 1Gi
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
            - name: socket
              mountPath: /run/holdfast
            - name: tls
              mountPath: /run/secrets/holdfast
              readOnly: true
      volumes:
        - name: socket
          emptyDir:
            medium: Memory
        - name: tls
          secret:
            secretName: holdfast-tls
