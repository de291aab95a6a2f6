// SPDX-License-Identifier: Apache-2.0
//
// Where a Redis server is and how to log in there, as people write it:
//   redis://[user[:password]@]host[:port][/db]
//   rediss://...                        the same over TLS; ?cacert=FILE&cert=FILE&key=FILE
//   redis+unix://[user[:password]@]/path/to/socket[?db=N]
//   redis+sentinel://[user[:password]@]host[:port],host[:port],.../name[/db]
//       the sentinels, and how they call the primary; ?sentinel_user=U&sentinel_password=P for them
//   redis+cluster://[user[:password]@]host[:port],host[:port],.../
//       some of a cluster's servers, who know the others; rediss+cluster:// over TLS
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

  std::string hostname =
      {};  // that a cluster node announces; its certificate may name this instead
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
  // Where these are read anew for each connection, in place of `user` and `password`; empty:
  // nowhere.
  std::string user_file;
  std::string password_file;
  int db = 0;
  // Files for TLS; empty: the system's authorities, no client certificate.
  std::string ca_file;
  std::string cert_file;
  std::string key_file;
  // Where these are, `host` and `port` are unknown until one of them was asked.
  std::vector<RedisAddress> sentinels;
  std::string primary_name;
  std::string sentinel_user;
  std::string sentinel_password;
  // Where these are, it is a cluster.
  std::vector<RedisAddress> seeds;
  std::string node;  // the id of the cluster's server that this is; empty: it is none

  // The server at that address, logged into as the URL says.
  RedisUrl At(const RedisAddress& address) const;
  // One of the sentinels.
  RedisUrl SentinelAt(const RedisAddress& address) const;

  // The same URL without user, password and files: for logs.
  std::string Describe() const;
};

// INVALID_ARGUMENT naming the part that is wrong; never with the password in it.
absl::StatusOr<RedisUrl> ParseRedisUrl(absl::string_view text);

}  // namespace holdfast::redis
