# SPDX-License-Identifier: Apache-2.0
#
# Gives each workload with the label `holdfast: sidecar` the daemon, the socket's mount and group, and HOLDFAST_ADDRESS.
#
# The daemon starts after the pod's own init containers, because one of them may be its proxy to the store. With the
# annotation `holdfast.example/start: first` it starts before them, so that they can take locks.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - client.yaml
patches:
  - path: sidecar.yaml
    target:
      kind: Deployment|StatefulSet|DaemonSet|ReplicaSet|Job
      labelSelector: holdfast=sidecar
  - path: sidecar-cronjob.yaml
    target:
      kind: CronJob
      labelSelector: holdfast=sidecar
  # A strategic merge puts its entry first.
  - patch: |
      - op: move
        from: /spec/template/spec/initContainers/0
        path: /spec/template/spec/initContainers/-
    target:
      kind: Deployment|StatefulSet|DaemonSet|ReplicaSet|Job
      labelSelector: holdfast=sidecar
      annotationSelector: holdfast.example/start!=first
  - patch: |
      - op: move
        from: /spec/jobTemplate/spec/template/spec/initContainers/0
        path: /spec/jobTemplate/spec/template/spec/initContainers/-
    target:
      kind: CronJob
      labelSelector: holdfast=sidecar
      annotationSelector: holdfast.example/start!=first
replacements:
  - path: replacements.yaml
# Transformers run last. If client.yaml stayed, two bases with this component could not be combined.
transformers:
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata:
      name: remove-sidecar-client
    patch: '{apiVersion: holdfast.example/v1, kind: SidecarClient, metadata: {name: holdfast}, $patch: delete}'
