# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_store_zookeeper RECURSE
  DEPS holdfast_store_versioned holdfast_store holdfast_base zookeeper PkgConfig::libuv)
