// SPDX-License-Identifier: Apache-2.0
#include <utility>

#include "src/store/redis/cluster/cluster_store.h"
#include "src/store/redis/factory.h"
#include "src/store/redis/node/redis_store.h"

namespace holdfast {

absl::StatusOr<std::unique_ptr<Store>> MakeRedisStore(RedisStoreOptions options, uv_loop_t* loop) {
  absl::StatusOr<redis::RedisUrl> url = redis::ParseRedisUrl(options.url);
  if (!url.ok()) return url.status();
  if (!url->seeds.empty()) {
    return std::make_unique<redis::ClusterStore>(std::move(options), *url, loop);
  }
  return std::make_unique<redis::RedisStore>(options, *url, loop);
}

}  // namespace holdfast
