# SPDX-License-Identifier: Apache-2.0
#
# Clients use the socket. The port serves only metrics and probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-node
spec:
  podSelector:
    matchLabels:
      app: holdfast-node
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: holdfast-admin
