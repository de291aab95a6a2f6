// SPDX-License-Identifier: Apache-2.0
//
// Parses the parts that the URLs of all stores have in common, and reads the files that they name.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "src/base/pem.h"

namespace holdfast {

// The syntax that all store URLs share:
//   scheme://[user[:password]@]host[:port],host[:port]/path?name=value&name=value
// Host lists and unescaped '/' or '@' in passwords are outside RFC 3986, so URL libraries reject
// them.
//
// Errors name the wrong part and never quote text that may belong to a password.
struct Url {
  struct Host {
    std::string name;  // an IPv6 address has no brackets
    int port = 0;
  };
  // An option's name and where its value goes; null if the option does not apply to this URL.
  using Option = std::pair<absl::string_view, std::string*>;

  // `forms` describes the valid URLs, for the error about a missing scheme.
  static absl::StatusOr<Url> Parse(absl::string_view text, absl::string_view forms);

  absl::StatusOr<std::vector<Host>> Hosts(int default_port) const;
  // Decodes the query. Any option not listed is an error.
  absl::Status ReadOptions(const std::vector<Option>& options) const;

  std::string scheme;
  bool has_login = false;
  std::string user;
  std::string password;
  // These three are still percent-encoded.
  std::string hosts;
  std::string path;  // without the leading slash
  std::string query;
};

// INVALID_ARGUMENT: "store URL: <part> <what>".
absl::Status UrlError(absl::string_view part, absl::string_view what);

// The file that a URL's option names. The error names the option and the path.
absl::StatusOr<PemFile> ReadUrlFile(absl::string_view option, const std::string& path);
// For a file that a library reads without limits: refuses one that is too large, or a silent pipe.
// Any other fault, such as a missing file, is left to that library. The path may be empty.
absl::Status CheckFileLimits(absl::string_view option, const std::string& path);
// As ReadUrlFile, for a user or password, without its line end. An empty path leaves `to` as it is.
absl::Status ReadLoginFile(absl::string_view option, const std::string& path, std::string* to);

absl::Status PercentDecode(absl::string_view part, absl::string_view text, std::string* out);
std::string PercentEncode(absl::string_view text);

}  // namespace holdfast
