# SPDX-License-Identifier: Apache-2.0

# central: a Deployment behind a Service.
# node:    a DaemonSet on the host socket /run/holdfast/holdfast.sock. Needs a privileged namespace.
# sidecar: no workload. The daemon joins pods by injection, or through the holdfast.pod template in a parent chart.
shape: central

# Adds the sidecar to every new pod with the label `holdfast: sidecar`. Needs shape: sidecar, and
# MutatingAdmissionPolicy (Kubernetes 1.36, or 1.34 with its feature gate).
injection:
  enabled: false
  namespaces: [] # default: the release's. Each must exist, and gets a copy of the ConfigMap and the Secrets.

global: {}
#  imageRegistry: mirror.example # overrides image.registry
#  imagePullSecrets: [mirror] # added to imagePullSecrets

image:
  registry: "" # replaces the host in repository, if that has one
  repository: holdfast
  tag: "" # default: the chart's appVersion
  digest: "" # sha256:...
  pullPolicy: IfNotPresent
imagePullSecrets: [] # names, or {name: NAME}

# Set one of url and existingSecret. The embedded store cannot be shared, so it is not accepted.
store:
  url: "" # for example redis://redis:6379/0 or postgresql://holdfast@db/shop; the chart puts it into a Secret
  existingSecret: ""
  existingSecretKey: HOLDFAST_STORE
  # A Secret that is mounted at /run/secrets/holdfast-store, for files that the URL names. For example:
  # postgresql://holdfast@db/shop?password_file=/run/secrets/holdfast-store/password&sslmode=verify-full&sslrootcert=/run/secrets/holdfast-store/ca.crt
  filesSecret: ""
  # An upgrade to another store fails until this has the code from its error message.
  confirmChange: ""

# A hook Job tries the new settings and the store before an upgrade changes anything.
# With injection or `enabled: true`, another one refuses a change of store by `helm rollback` or Argo CD.
preflight:
  enabled: auto # only for sidecars; the other shapes stop their own rollout
  checkStore: true # false checks only the settings
  timeoutSeconds: 30 # for reaching the store
  podLabels: {} # for example to pass a network policy, or to stay out of a service mesh

# Any other option of holdfastd, by its YAML key (docs/configuration.md). A change restarts the daemons.
config: {}
#  max-lease: 2m
#  replication: acked:2
#  startup-wait: forever # how long a new pod waits for the store; the default for sidecars is 30s

adminPort: 7421 # metrics and probes

# The HTTP API (docs/http.md): port 7422 of the central Service, or else the socket /run/holdfast/http.sock.
http:
  enabled: false
  port: null # another port; a sidecar then listens on loopback instead of the socket. Not for the node shape.

# The access policy (--policy), as YAML or as text. Or the name of a Secret with the key policy.yaml.
policy: null
existingPolicySecret: ""

central:
  replicas: 2
  tls:
    # A Secret with tls.crt and tls.key, and with ca.crt if clients must present certificates.
    secretName: ""
    requireClientCertificate: true
  # Serve without TLS, for example inside a service mesh. Then also set config.behind-proxy.
  plaintext: false
  service:
    type: ClusterIP
    port: 7420
    annotations: {}
  # NetworkPolicy peers that may reach the lock port. The default is all pods of this namespace.
  allowFrom:
    - podSelector: {}

node:
  hostPath: /run/holdfast
  priorityClassName: system-node-critical
  tolerations:
    - operator: Exists

networkPolicy:
  enabled: true # not created for sidecars, where it would also restrict the application

monitoring: # both need the Prometheus operator's CRDs
  podMonitor:
    enabled: false
    interval: 30s
    labels: {}
  rules:
    enabled: false
    labels: {}
    # Changes to the rules in alerts.yaml, by name: enabled, threshold, for, labels and annotations.
    alerts: {}
    #  HoldfastLongHold: {threshold: 7200, for: 5m, labels: {severity: critical}}
    #  HoldfastLateRenewals: {enabled: false}

# There is no CPU limit, because a throttled daemon renews late.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 1Gi

# The daemon's container.
securityContext:
  runAsNonRoot: true
  runAsUser: 7420
  runAsGroup: 7420 # owns the socket
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
  seccompProfile:
    type: RuntimeDefault
# true leaves out the default user and group, which OpenShift assigns. auto asks the cluster.
openshift: auto

# Ready once the store has been reached or config.startup-wait has passed. Later outages fail no probe.
# Longer periods delay the restart after a second crash: a probe that notices it late resets the kubelet's retry timer.
# Each takes the fields of a Kubernetes probe. exec, tcpSocket or grpc replaces httpGet.
startupProbe:
  enabled: true
  httpGet:
    path: /startupz
    port: holdfast-admin
  periodSeconds: 1
  failureThreshold: 300
readinessProbe:
  enabled: true
  httpGet:
    path: /readyz?exclude=store
    port: holdfast-admin
  periodSeconds: 2
  failureThreshold: 8
  timeoutSeconds: 5
livenessProbe:
  enabled: true
  httpGet:
    path: /livez
    port: holdfast-admin
  periodSeconds: 2
  failureThreshold: 15
  timeoutSeconds: 5

# For example for the store's TLS and password files.
extraVolumes: []
extraVolumeMounts: []
extraEnv: [] # an entry replaces the chart's variable of the same name
extraEnvFrom: []

# The pod. A sidecar's pod is the application's, and keeps a longer grace period of its own.
terminationGracePeriodSeconds: null # default: drain-limit plus 20 s, and at least 30 s
podLabels: {}
podAnnotations: {}

# Injection refuses the following, because they would change who the application is and where it runs.
podSecurityContext: {} # its user, group and seccomp profile replace the defaults of securityContext
serviceAccount:
  create: false
  name: "" # default: the release's full name if create is set, else the namespace's default account
  annotations: {}
  automount: false # the daemon does not call the Kubernetes API
priorityClassName: "" # overrides node.priorityClassName
nodeSelector: {}
tolerations: [] # overrides node.tolerations
affinity: {} # default for central: prefer different nodes
topologySpreadConstraints: [] # an entry without labelSelector selects the pods with this release's daemon

nameOverride: ""
fullnameOverride: ""
