// SPDX-License-Identifier: Apache-2.0
//
// Provides the SQL in sql/, which creates Holdfast's tables and routines, for a schema of any name.
// The name is pasted into the SQL, so `schema` must have passed ParsePostgresUrl.
#pragma once

#include <cstdint>
#include <string>

#include "absl/strings/string_view.h"

namespace holdfast::postgres {

// The version of the tables, as in holdfast.state. A daemon refuses any other.
inline constexpr int64_t kSchemaVersion = 1;
// The version of the functions and procedures, which daemons of all releases with that schema
// version can call. It is stored as a comment, because no table can be altered without blocking
// running daemons.
inline constexpr int64_t kRoutinesVersion = 4;

// Puts `schema` in the place of each "holdfast." in `sql`.
std::string InSchema(absl::string_view sql, const std::string& schema);

// An SQL expression for the installed kRoutinesVersion; 0 if Holdfast's tables do not exist.
std::string InstalledVersion(const std::string& schema);

// A script that creates or upgrades the schema, for an administrator or a migration tool.
std::string SchemaScript(const std::string& schema);

// One statement that does the same, unless new tables would be published to logical replicas. Any
// number of daemons may run it at once.
std::string InstallSchemaStatement(const std::string& schema);

// The statements that carry a daemon's batches (sql/exchange.sql).
std::string WriteBatchCall(const std::string& schema);
std::string ReadBatchCall(const std::string& schema);

}  // namespace holdfast::postgres
