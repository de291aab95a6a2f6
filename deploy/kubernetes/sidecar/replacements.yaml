# SPDX-License-Identifier: Apache-2.0
#
# Unlike a patch, a replacement reaches containers whose names it does not know.
#
# Kustomize reads the value in [field=value] as a regular expression, and matches it against YAML text with its quotes
# (\x22, \x27) and comments. If no entry matches, it appends one with the expression as its value and searches again.
# The alternative NEW makes the expression match itself.
- source: {kind: SidecarClient, fieldPath: address}
  targets:
    - select: {group: apps, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.template.spec.containers.*.env.[name=^\W?HOLDFAST_ADDRESS\b|NEW]']
      options: {create: true}
    - select: {group: batch, kind: Job, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.template.spec.containers.*.env.[name=^\W?HOLDFAST_ADDRESS\b|NEW]']
      options: {create: true}
    - select: {group: batch, kind: CronJob, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.jobTemplate.spec.template.spec.containers.*.env.[name=^\W?HOLDFAST_ADDRESS\b|NEW]']
      options: {create: true}
- source: {kind: SidecarClient, fieldPath: mount}
  targets:
    - select: {group: apps, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.template.spec.containers.*.volumeMounts.[mountPath=^\W?/run/holdfast/?(\x22|\x27|\s|$)|NEW]']
      options: {create: true}
    - select: {group: batch, kind: Job, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.template.spec.containers.*.volumeMounts.[mountPath=^\W?/run/holdfast/?(\x22|\x27|\s|$)|NEW]']
      options: {create: true}
    - select: {group: batch, kind: CronJob, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.jobTemplate.spec.template.spec.containers.*.volumeMounts.[mountPath=^\W?/run/holdfast/?(\x22|\x27|\s|$)|NEW]']
      options: {create: true}
- source: {kind: SidecarClient, fieldPath: group}
  targets:
    - select: {group: apps, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.template.spec.securityContext.supplementalGroups.[=^7420\b|NEW]']
      options: {create: true}
    - select: {group: batch, kind: Job, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.template.spec.securityContext.supplementalGroups.[=^7420\b|NEW]']
      options: {create: true}
    - select: {group: batch, kind: CronJob, labelSelector: holdfast=sidecar}
      fieldPaths: ['spec.jobTemplate.spec.template.spec.securityContext.supplementalGroups.[=^7420\b|NEW]']
      options: {create: true}

# Init containers that start after the daemon. The daemon is one of them, so their mount is writable.
- source: {kind: SidecarClient, fieldPath: address}
  targets:
    - select: {group: apps, labelSelector: holdfast=sidecar, annotationSelector: holdfast.example/start=first}
      fieldPaths: ['spec.template.spec.initContainers.*.env.[name=^\W?HOLDFAST_ADDRESS\b|NEW]']
      options: {create: true}
    - select: {group: batch, kind: Job, labelSelector: holdfast=sidecar, annotationSelector: holdfast.example/start=first}
      fieldPaths: ['spec.template.spec.initContainers.*.env.[name=^\W?HOLDFAST_ADDRESS\b|NEW]']
      options: {create: true}
    - select: {group: batch, kind: CronJob, labelSelector: holdfast=sidecar, annotationSelector: holdfast.example/start=first}
      fieldPaths: ['spec.jobTemplate.spec.template.spec.initContainers.*.env.[name=^\W?HOLDFAST_ADDRESS\b|NEW]']
      options: {create: true}
- source: {kind: SidecarClient, fieldPath: writableMount}
  targets:
    - select: {group: apps, labelSelector: holdfast=sidecar, annotationSelector: holdfast.example/start=first}
      fieldPaths: ['spec.template.spec.initContainers.*.volumeMounts.[mountPath=^\W?/run/holdfast/?(\x22|\x27|\s|$)|NEW]']
      options: {create: true}
    - select: {group: batch, kind: Job, labelSelector: holdfast=sidecar, annotationSelector: holdfast.example/start=first}
      fieldPaths: ['spec.template.spec.initContainers.*.volumeMounts.[mountPath=^\W?/run/holdfast/?(\x22|\x27|\s|$)|NEW]']
      options: {create: true}
    - select: {group: batch, kind: CronJob, labelSelector: holdfast=sidecar, annotationSelector: holdfast.example/start=first}
      fieldPaths: ['spec.jobTemplate.spec.template.spec.initContainers.*.volumeMounts.[mountPath=^\W?/run/holdfast/?(\x22|\x27|\s|$)|NEW]']
      options: {create: true}
