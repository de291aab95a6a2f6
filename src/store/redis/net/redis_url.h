// SPDX-License-Identifier: Apache-2.0
//
// The URL of a Redis store, with its login:
//   redis://[user[:password]@]host[:port][/db]
//   rediss://...                        the same over TLS; ?cacert=FILE&cert=FILE&key=FILE
//   redis+unix://[user[:password]@]/path/to/socket[?db=N]
//   redis+sentinel://[user[:password]@]host[:port],host[:port],.../name[/db]
//       the sentinels, and their name for the primary; ?sentinel_user=U&sentinel_password=P for
//       them; ?confirm_primary=false
//   redis+cluster://[user[:password]@]host[:port],host[:port],.../
//       some of a cluster's servers, which name the others; rediss+cluster:// over TLS
// Reserved characters in user, password, path and files are percent-encoded. A lone word before the
// `@` is the user; for a password alone write `:password@`.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::redis {

struct RedisAddress {
  std::string host;  // a name or an address, an IPv6 address without its brackets
  int port = 0;

  // The name that a cluster node announces; its certificate may name this instead.
  std::string hostname = {};
  friend bool operator==(const RedisAddress& a, const RedisAddress& b) {
    return a.host == b.host && a.port == b.port;
  }
};

struct RedisUrl {
  enum class Transport { kTcp, kTls, kUnix };

  Transport transport = Transport::kTcp;
  std::string host;      // a name or an address, an IPv6 address without its brackets
  std::string hostname;  // as in RedisAddress
  int port = 6379;
  std::string path;  // of the socket
  std::string user;
  std::string password;
  // Files that replace `user` and `password`, and are read again for each connection; empty: none.
  std::string user_file;
  std::string password_file;
  int db = 0;
  // Files for TLS. Empty: the system's CA bundle, and no client certificate.
  std::string ca_file;
  std::string cert_file;
  std::string key_file;
  // If there are sentinels, `host` and `port` are unknown until one has responded.
  std::vector<RedisAddress> sentinels;
  std::string primary_name;
  std::string sentinel_user;
  std::string sentinel_password;
  bool confirm_primary = true;  // see sentinel/confirmation.h
  // If there are seeds, it is a cluster.
  std::vector<RedisAddress> seeds;
  std::string node;  // this server's node id in a cluster; otherwise empty

  // The server at that address, with this URL's login.
  RedisUrl At(const RedisAddress& address) const;
  // One of the sentinels.
  RedisUrl SentinelAt(const RedisAddress& address) const;

  // The same URL without user, password and files: for logs.
  std::string Describe() const;
};

// Returns INVALID_ARGUMENT with the part that is wrong, but never the password.
absl::StatusOr<RedisUrl> ParseRedisUrl(absl::string_view text);

}  // namespace holdfast::redis
