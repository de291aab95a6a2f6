// SPDX-License-Identifier: Apache-2.0
//
// Why a Redis server cannot be used, in words for whoever waits for a lock: the
// class of it, and what to do. They go to every client of the daemon, so what
// the server says is quoted only where it cannot repeat what it was sent with
// the login; no function here returns a password or a path of the URL's files.
//
// Pure functions.
#pragma once

#include <string>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/store/redis/net/redis_url.h"

namespace holdfast::redis {

// The socket could not be connected, or broke: what the system, OpenSSL or hiredis say of it.
// `connected`: a login had succeeded on it.
std::string WhyNoConnection(const RedisUrl& url, absl::string_view error, bool connected);
// The same, of a handshake.
std::string WhyNoTls(absl::string_view error);
// getaddrinfo's words for it.
std::string WhyNoAddress(const RedisUrl& url, absl::string_view error);
std::string WhyNoSentinel();
// Connecting, or a reply, took longer than `limit`.
std::string WhyTooSlow(const RedisUrl& url, absl::string_view doing, absl::Duration limit);

// Error answers: to AUTH, to SELECT, and to any other command while the connection is opened or
// where a script call shows that this is no server to ask.
std::string WhyNoLogin(const RedisUrl& url, absl::string_view answer);
std::string WhyNoSentinelLogin(const RedisUrl& url, absl::string_view answer);
std::string WhyNoDatabase(const RedisUrl& url, absl::string_view answer);
std::string WhyUnfit(absl::string_view command, absl::string_view answer);

// It says of itself that it is a replica, or one of a cluster.
std::string WhyNotPrimary();
std::string WhyNotAlone();

}  // namespace holdfast::redis
