# SPDX-License-Identifier: Apache-2.0
#
# What replacements.yaml copies into the workloads.
apiVersion: holdfast.example/v1
kind: SidecarClient
metadata:
  name: holdfast
address:
  name: HOLDFAST_ADDRESS
  value: unix:///run/holdfast/holdfast.sock
mount:
  name: holdfast
  mountPath: /run/holdfast
  readOnly: true
writableMount:
  name: holdfast
  mountPath: /run/holdfast
group: 7420
