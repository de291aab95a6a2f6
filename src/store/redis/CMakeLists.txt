# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_store_redis RECURSE
  DEPS holdfast_store holdfast_base hiredis PkgConfig::libuv)

# scripts/calls/apply.lua is scripts::kApply of "src/store/redis/embedded_scripts.h".
file(GLOB_RECURSE scripts CONFIGURE_DEPENDS scripts/*.lua)
embed_files(holdfast_store_redis
  HEADER src/store/redis/embedded_scripts.h
  NAMESPACE holdfast::redis::scripts
  FILES ${scripts})
