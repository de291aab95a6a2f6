// SPDX-License-Identifier: Apache-2.0
//
// Parses the store URL of ZooKeeper:
//   zookeeper://[user:password@]host[:port],host[:port],.../[path]
// Each host is a server of one ensemble. All nodes are below the path; the default is /holdfast.
// `?user_file=FILE&password_file=FILE` replace the user and password, and are read for each
// connection. Reserved characters in the user, password, path and file names are percent-encoded.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::zookeeper {

struct ServerAddress {
  std::string host;  // a name or an address, an IPv6 address without its brackets
  int port = 2181;

  std::string ToString() const;
  friend bool operator==(const ServerAddress&, const ServerAddress&) = default;
};

struct ZooKeeperUrl {
  std::vector<ServerAddress> servers;
  std::string root = "/holdfast";  // "/a/b"
  std::string user;
  std::string password;
  std::string user_file;
  std::string password_file;

  // Returns "user:password" for the `digest` scheme, from the current contents of the files; empty
  // if there is no login. An error names the file, and never quotes it.
  absl::StatusOr<std::string> Login() const;

  // The same URL without user, password and files: for logs.
  std::string Describe() const;
};

// INVALID_ARGUMENT names the wrong part, and never contains the password.
absl::StatusOr<ZooKeeperUrl> ParseZooKeeperUrl(absl::string_view text);

}  // namespace holdfast::zookeeper
