// SPDX-License-Identifier: Apache-2.0
//
// User and password that lie in files (of a secret that is mounted, say), so that they can change
// while the daemon runs.
#pragma once

#include "absl/status/status.h"
#include "src/store/redis/net/redis_url.h"

namespace holdfast::redis {

// Sets `user` and `password` to what the URL's files have now, without a line's end. A failure
// names the file, and nothing of what is in it.
absl::Status ReadLogin(RedisUrl* url);

}  // namespace holdfast::redis
