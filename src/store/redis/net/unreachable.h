// SPDX-License-Identifier: Apache-2.0
//
// Messages that say why a Redis server cannot be used, and what to do about it. Every client of the
// daemon can see them. So a server's error is quoted only if it cannot echo the login, and no
// message has a password. The only file that they name is the `password_file` of a rejected login.
//
// Pure functions.
#pragma once

#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/store/redis/net/redis_url.h"

namespace holdfast::redis {

// The socket failed to connect, or broke. `error` is from the system, OpenSSL or hiredis.
// `connected`: a login had succeeded on it.
std::string WhyNoConnection(const RedisUrl& url, absl::string_view error, bool connected);
// The same for a TLS handshake.
std::string WhyNoTls(absl::string_view error);
// `error` is from getaddrinfo.
std::string WhyNoAddress(const RedisUrl& url, absl::string_view error);
std::string WhyNoSentinel();
// Connecting, or a reply, took longer than `limit`.
std::string WhyTooSlow(const RedisUrl& url, absl::string_view doing, absl::Duration limit);

// For error responses: to AUTH, to SELECT, and to any other command of the handshake, or a script
// call that shows the server to be unusable.
std::string WhyNoLogin(const RedisUrl& url, absl::string_view answer);
std::string WhyNoSentinelLogin(const RedisUrl& url, absl::string_view answer);
std::string WhyNoDatabase(const RedisUrl& url, absl::string_view answer);
std::string WhyUnfit(absl::string_view command, absl::string_view answer);

// The server reports that it is a replica, or a node of a cluster.
std::string WhyNotPrimary();
std::string WhyInCluster();

}  // namespace holdfast::redis
