// SPDX-License-Identifier: Apache-2.0
#include <utility>

#include "src/base/status.h"
#include "src/store/redis/cluster/cluster_store.h"
#include "src/store/redis/factory.h"
#include "src/store/redis/node/redis_store.h"

namespace holdfast {

absl::StatusOr<std::unique_ptr<Store>> MakeRedisStore(RedisStoreOptions options, uv_loop_t* loop) {
  absl::StatusOr<redis::RedisUrl> url = redis::ParseRedisUrl(options.url);
  if (!url.ok()) return url.status();
  if (!url->seeds.empty()) {
    // Redis uses the first hash tag of a key, which must be the lock's own.
    if (options.prefix.find('{') != std::string::npos) {
      return Fail(Reason::kInvalidField, "redis-prefix",
                  "a prefix cannot have a hash tag with redis+cluster://; remove the braces");
    }
    return std::make_unique<redis::ClusterStore>(std::move(options), *url, loop);
  }
  return std::make_unique<redis::RedisStore>(options, *url, loop);
}

}  // namespace holdfast
