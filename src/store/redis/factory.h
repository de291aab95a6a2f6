// SPDX-License-Identifier: Apache-2.0
//
// A Store kept in one Redis server. What lies there is described in
// key_layout.h and in the scripts; the rules for incarnations and grace are in
// failover/recovery.h and open.lua.
//
//   auto store = MakeRedisStore({.url = "redis://127.0.0.1", ...}, loop);
//   if (!store.ok()) ...                       // the URL is wrong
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

// INVALID_ARGUMENT where the URL is wrong. The store runs on `loop`, which has to run once more
// after the store's end, until its closed handles are gone.
absl::StatusOr<std::unique_ptr<Store>> MakeRedisStore(RedisStoreOptions options, uv_loop_t* loop);

}  // namespace holdfast
