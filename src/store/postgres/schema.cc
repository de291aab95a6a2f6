// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/schema.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/substitute.h"
#include "src/store/postgres/embedded_sql.h"
#include "src/store/postgres/postgres_url.h"
#include "src/store/postgres/statement.h"

namespace holdfast::postgres {
namespace {

// The name may be a reserved word.
std::string Identifier(const std::string& schema) {
  return schema == kDefaultSchema ? schema : absl::StrCat("\"", schema, "\"");
}

std::string Definitions(const std::string& schema) {
  std::string text;
  for (const std::string_view file : {sql::kTables, sql::kAssertHeld, sql::kExchange, sql::kRecords,
                                      sql::kInbox, sql::kRegistry}) {
    text.append(file.substr(file.find('\n')));  // without the licence line
  }
  // So that an application's role needs nothing but EXECUTE on assert_held.
  return absl::StrCat("GRANT USAGE ON SCHEMA ", Identifier(schema), " TO PUBLIC;\n",
                      InSchema(text, schema));
}

}  // namespace

std::string InSchema(absl::string_view sql, const std::string& schema) {
  return absl::StrReplaceAll(sql, {{"holdfast.", absl::StrCat(Identifier(schema), ".")}});
}

std::string WriteBatchCall(const std::string& schema) {
  return InSchema(CallText("holdfast.write_batch", /*inputs=*/18, /*outputs=*/5), schema);
}

std::string ReadBatchCall(const std::string& schema) {
  return InSchema(CallText("holdfast.read_batch", /*inputs=*/10, /*outputs=*/6), schema);
}

std::string SchemaScript(const std::string& schema) {
  return absl::Substitute(
      R"(-- Holdfast's schema, version $0. Run it in one transaction. Then grant the roles their rights:
--   GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA $1 TO daemon_role;
--   GRANT SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA $1 TO daemon_role;
--   GRANT EXECUTE ON ALL ROUTINES IN SCHEMA $1 TO daemon_role;
--   GRANT EXECUTE ON FUNCTION $1.assert_held TO application_role;
CREATE SCHEMA IF NOT EXISTS $1;
$2)",
      kSchemaVersion, Identifier(schema), Definitions(schema));
}

// CREATE SCHEMA IF NOT EXISTS would need a right on the database even if the schema exists.
std::string CreateSchemaStatement(const std::string& schema) {
  return absl::Substitute(R"(DO $$schema$$ BEGIN
COMMIT;
SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET LOCAL lock_timeout = '2s';
PERFORM pg_advisory_xact_lock(hashtextextended('holdfastd creates $0', 0));
IF EXISTS (SELECT FROM pg_tables WHERE schemaname = '$0' AND tablename = 'state') THEN
  RETURN;
END IF;
IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = '$0') THEN
  CREATE SCHEMA $1;
END IF;
$2
END $$schema$$)",
                          schema, Identifier(schema), Definitions(schema));
}

}  // namespace holdfast::postgres
