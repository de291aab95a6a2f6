// SPDX-License-Identifier: Apache-2.0
//
// Parses the store URL of etcd:
//   etcd://[user:password@]host[:port],host[:port],.../[prefix]
//   etcds://...       the same over TLS; ?cacert=FILE&cert=FILE&key=FILE
// Each host is a member. All keys begin with the prefix and a slash; the default is holdfast/.
// `?user_file=FILE&password_file=FILE` replace the user and password, and are read for each
// connection. Reserved characters in the user, password, prefix and file names are percent-encoded.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::etcd {

struct EtcdUrl {
  bool tls = false;
  std::vector<std::string> servers;  // "h1:2379", "[::1]:2379"
  std::string prefix = "holdfast/";
  std::string user;
  std::string password;
  std::string user_file;
  std::string password_file;
  // Files for TLS; empty: the system's authorities, no client certificate.
  std::string ca_file;
  std::string cert_file;
  std::string key_file;

  // The same URL without user, password and files: for logs.
  std::string Describe() const;
};

// INVALID_ARGUMENT names the wrong part, and never contains the password.
absl::StatusOr<EtcdUrl> ParseEtcdUrl(absl::string_view text);

}  // namespace holdfast::etcd
