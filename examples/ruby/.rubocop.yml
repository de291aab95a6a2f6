# SPDX-License-Identifier: Apache-2.0
AllCops:
  TargetRubyVersion: 3.1
  NewCops: enable
  SuggestExtensions: false
# The gRPC example is one method, so that it can be read from top to bottom.
Metrics/MethodLength:
  Max: 15
  Exclude: [grpc_lock.rb]
Metrics/AbcSize:
  Max: 20
  Exclude: [grpc_lock.rb]
