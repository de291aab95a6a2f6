# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_store_etcd RECURSE
  DEPS holdfast_store_versioned holdfast_store holdfast_base gRPC::grpc++ protobuf::libprotobuf PkgConfig::libuv)
holdfast_private_messages(holdfast_store_etcd rpc.proto)
