// SPDX-License-Identifier: Apache-2.0
//
// The connection that the checks of a Redis setup (src/store/diagnosis.h) use. It is separate from
// the store's connections, and needs no event loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "src/store/diagnosis.h"
#include "src/store/redis/net/redis_url.h"

struct redisContext;

namespace holdfast::redis {

// A reply as a tree. Integers are text; nil is empty.
struct ProbeReply {
  std::string text;
  std::vector<ProbeReply> elements;
};

// A blocking connection to one server, for a few questions. One thread at a time.
class ProbeConnection {
 public:
  // Connects, logs in and selects the database. `timer` outlives the connection.
  static absl::StatusOr<ProbeConnection> Open(RedisUrl url, const ProbeTimer* timer);

  // PERMISSION_DENIED if the user may not run the command or the server lacks it; UNAVAILABLE if
  // the connection is broken; otherwise FAILED_PRECONDITION with the server's message.
  absl::StatusOr<ProbeReply> Call(const std::vector<std::string>& command);

 private:
  struct Close {
    void operator()(redisContext* context) const;
  };

  ProbeConnection(RedisUrl url, const ProbeTimer* timer);
  absl::Status Connect();
  absl::Status LogIn();

  RedisUrl url_;
  const ProbeTimer* timer_;
  std::unique_ptr<redisContext, Close> context_;
};

}  // namespace holdfast::redis
