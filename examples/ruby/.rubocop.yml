# SPDX-License-Identifier: Apache-2.0
AllCops:
  TargetRubyVersion: 3.1
  NewCops: enable
  SuggestExtensions: false
Metrics/MethodLength:
  Max: 15
Metrics/AbcSize:
  Max: 20
