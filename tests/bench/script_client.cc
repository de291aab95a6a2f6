// SPDX-License-Identifier: Apache-2.0
#include "tests/bench/script_client.h"

#include "src/store/redis/factory.h"

namespace holdfast::bench {

bool ScriptClient::Start(const testing::RedisServer& server, absl::Duration max_lease) {
  RedisStoreOptions options;
  options.url = server.url();
  options.no_grace = true;
  options.max_lease = max_lease;
  options.reply_timeout = absl::Minutes(10);  // a server that is measured may be slow
  options.random = [] { return uint64_t{0}; };
  options.clock = &loop_.clock();
  auto store = MakeRedisStore(options, loop_.uv());
  if (!store.ok()) return false;
  client_ = std::make_unique<testing::StoreClient>(&loop_, *std::move(store));
  // Under valgrind, loading the scripts can outlast the usual limit.
  return client_->StartAndWait() ||
         client_->WaitEvent(StoreEvent::Kind::kUp, absl::Minutes(2)).has_value();
}

}  // namespace holdfast::bench
