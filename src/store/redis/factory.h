// SPDX-License-Identifier: Apache-2.0
//
// Creates the store for a Redis URL: one primary, Sentinel or Cluster. protocol/key_layout.h
// describes what it keeps in Redis, and failover/recovery.h how it survives a loss of data.
//
//   auto store = MakeRedisStore({.url = "redis://127.0.0.1", ...}, loop);
//   if (!store.ok()) ...                       // the URL is invalid
//   (*store)->Start(&listener);                // kUp or kDown follows
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "src/base/clock.h"
#include "src/base/limits.h"
#include "src/store/redis/net/log.h"
#include "src/store/redis/node/options.h"
#include "src/store/store.h"

namespace holdfast {

// Returns INVALID_ARGUMENT if the URL is wrong. The store runs on `loop`, which must run once more
// after the store is destroyed, to close its handles.
absl::StatusOr<std::unique_ptr<Store>> MakeRedisStore(RedisStoreOptions options, uv_loop_t* loop);

}  // namespace holdfast
