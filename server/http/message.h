// SPDX-License-Identifier: Apache-2.0
//
// HTTP requests and responses as handlers see them.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"

namespace holdfast::server {

struct HttpRequest {
  using Values = std::multimap<std::string, std::string, std::less<>>;

  std::string method;
  std::string path;  // decoded, without the query
  Values query;      // decoded
  Values headers;    // names in lower case
  std::string body;
  // Only the admin endpoint sets the rest.
  std::string peer;       // "ADDRESS:PORT"
  bool loopback = false;  // both ends of the connection are loopback addresses
  bool tls = false;

  // The first value, or an empty string.
  std::string Query(absl::string_view name) const { return First(query, name); }
  std::string Header(absl::string_view name) const { return First(headers, name); }

 private:
  static std::string First(const Values& values, absl::string_view name) {
    const auto [begin, end] = values.equal_range(name);
    return begin == end ? "" : begin->second;
  }
};

struct HttpResponse {
  unsigned status = 200;
  std::string body;
  std::string content_type = "text/plain; charset=utf-8";
  std::vector<std::pair<std::string, std::string>> headers = {};
};

}  // namespace holdfast::server
