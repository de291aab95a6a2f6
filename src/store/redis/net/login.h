// SPDX-License-Identifier: Apache-2.0
//
// Reads the user and password from files, such as a mounted secret, so that they can change while
// the daemon runs.
#pragma once

#include "absl/status/status.h"
#include "src/store/redis/net/redis_url.h"

namespace holdfast::redis {

// Sets `user` and `password` to the current contents of the URL's files, without the trailing
// newline. An error names the file, but never its contents.
absl::Status ReadLogin(RedisUrl* url);

}  // namespace holdfast::redis
