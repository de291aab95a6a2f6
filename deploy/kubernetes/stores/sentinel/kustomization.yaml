# SPDX-License-Identifier: Apache-2.0
#
# The sentinels, and their name for the primary. HOLDFAST_REPLICATION=acked:N closes the gap that a partition leaves, where
# N is all replicas that may be promoted, and has its price: docs/stores/sentinel.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
secretGenerator:
  - name: holdfast-store
    literals:
      - HOLDFAST_STORE=redis+sentinel://sentinel-0.sentinel:26379,sentinel-1.sentinel:26379,sentinel-2.sentinel:26379/mymaster
      - HOLDFAST_REPLICATION=async
