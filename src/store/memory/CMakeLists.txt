# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_store_memory
  DEPS holdfast_store_table holdfast_store holdfast_base protobuf::libprotobuf lmdb PkgConfig::libuv nlohmann_json::nlohmann_json)
holdfast_private_messages(holdfast_store_memory record.proto)
