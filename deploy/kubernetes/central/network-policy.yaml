# SPDX-License-Identifier: Apache-2.0
#
# Clients of this namespace. Others are added to `from`, with a namespaceSelector.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
spec:
  podSelector:
    matchLabels:
      app: holdfast
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
      ports:
        - port: holdfast
    - ports: # metrics and probes
        - port: holdfast-admin
