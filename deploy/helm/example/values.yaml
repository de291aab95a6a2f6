# SPDX-License-Identifier: Apache-2.0
holdfast:
  shape: sidecar
  store:
    url: redis://redis:6379/0
