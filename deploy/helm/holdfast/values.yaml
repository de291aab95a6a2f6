# SPDX-License-Identifier: Apache-2.0

# central: a Deployment behind a Service.
# node:    a DaemonSet on the host socket /run/holdfast/holdfast.sock. Needs a privileged namespace.
# sidecar: no workload. A parent chart adds the daemon to its own pods with the holdfast.sidecar templates.
shape: central

image:
  repository: holdfast
  tag: "" # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Set one of url and existingSecret. The embedded store cannot be shared, so it is not accepted.
store:
  url: "" # for example redis://redis:6379/0; the chart puts it into a Secret
  existingSecret: ""
  existingSecretKey: HOLDFAST_STORE

# Any other option of holdfastd, by its YAML key (docs/configuration.md). A change restarts the daemons.
config: {}
#  max-lease: 30s
#  replication: acked:2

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

# There is no CPU limit, because a throttled daemon renews late.
resources:
  requests:
    cpu: 50m
    memory: 64Mi
  limits:
    memory: 1Gi

# For the store's TLS and password files.
extraVolumes: []
extraVolumeMounts: []
extraEnv: []

# The following apply to the central and node shapes.
terminationGracePeriodSeconds: 30 # more than drain-limit plus 10 s
podLabels: {}
podAnnotations: {}
priorityClassName: "" # overrides node.priorityClassName
nodeSelector: {}
tolerations: [] # overrides node.tolerations
affinity: {} # default for central: prefer different nodes

nameOverride: ""
fullnameOverride: ""
