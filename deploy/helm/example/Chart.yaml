# SPDX-License-Identifier: Apache-2.0
#
# An application with Holdfast as its sidecar. Run `helm dependency update` here before you install it.
apiVersion: v2
name: report
description: A job that runs under a lock
version: 0.5.0
dependencies:
  - name: holdfast
    version: 0.5.0
    repository: file://../holdfast
