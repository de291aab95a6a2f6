// SPDX-License-Identifier: Apache-2.0
//
// Parses the store URL of PostgreSQL, which is a libpq connection URI:
//   postgresql://[user[:password]@][host[:port],...][/database][?keyword=value&...]
// `postgres://` is the same. libpq fills in what is missing from the PG* variables and its files.
// Three options are Holdfast's own: `schema`, and `user_file` and `password_file`, which are read
// for each connection.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace holdfast::postgres {

inline constexpr char kDefaultSchema[] = "holdfast";

// libpq's connection parameters, by keyword.
using Parameters = std::map<std::string, std::string>;

struct PostgresUrl {
  Parameters parameters;
  std::string schema = kDefaultSchema;
  std::string user_file;
  std::string password_file;

  // Empty if the URL does not set it.
  std::string Parameter(const std::string& keyword) const;
  // Hosts, database and schema, without secrets: for logs.
  std::string Describe() const;
};

// INVALID_ARGUMENT names the wrong part. libpq's own parser is not used, because its errors quote
// the password.
absl::StatusOr<PostgresUrl> ParsePostgresUrl(absl::string_view text);

}  // namespace holdfast::postgres
