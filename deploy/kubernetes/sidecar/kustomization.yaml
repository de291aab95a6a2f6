# SPDX-License-Identifier: Apache-2.0
#
# Adds the daemon to each workload with the label `holdfast: sidecar`. The workload says three things itself, as
# ../example/workload.yaml does: it mounts the volume `holdfast`, has group 7420 and knows the socket's address.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: sidecar.yaml
    target:
      kind: Deployment|StatefulSet|DaemonSet|ReplicaSet|Job
      labelSelector: holdfast=sidecar
  - path: sidecar-cronjob.yaml
    target:
      kind: CronJob
      labelSelector: holdfast=sidecar
