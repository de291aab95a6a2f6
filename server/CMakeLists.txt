# SPDX-License-Identifier: Apache-2.0
# Everything but main, so that tests can run a daemon inside their own process.
holdfast_library(holdfast_server RECURSE EXCLUDE main.cc
  DEPS holdfast_engine holdfast_store holdfast_store_memory holdfast_store_redis holdfast_store_redlock
       holdfast_store_versioned holdfast_store_zookeeper holdfast_store_etcd
       holdfast_proto holdfast_base gRPC::grpc++ spdlog::spdlog CLI11::CLI11
       yaml-cpp::yaml-cpp nlohmann_json::nlohmann_json PkgConfig::libuv PkgConfig::libsystemd
       PkgConfig::microhttpd PkgConfig::prometheus)
target_compile_definitions(holdfast_server PRIVATE HOLDFAST_VERSION="${PROJECT_VERSION}")
holdfast_program(holdfastd SOURCE main.cc DEPS holdfast_server allocator)
