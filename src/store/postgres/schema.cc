// SPDX-License-Identifier: Apache-2.0
#include "src/store/postgres/schema.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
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

std::string Concatenated(std::initializer_list<std::string_view> files) {
  std::string text;
  for (const std::string_view file : files) {
    text.append(file.substr(file.find('\n')));  // without the licence line
  }
  return text;
}

// PL/pgSQL that brings the schema to kRoutinesVersion. CREATE SCHEMA IF NOT EXISTS would need a
// right on the database even if the schema exists.
std::string Installation(const std::string& schema) {
  const std::string routines = Concatenated(
      {sql::kAssertHeld, sql::kExchange, sql::kRecords, sql::kInbox, sql::kRoster, sql::kRegistry});
  std::vector<std::string> names;
  for (absl::string_view line : absl::StrSplit(routines, '\n')) {
    if (absl::ConsumePrefix(&line, "CREATE OR REPLACE FUNCTION holdfast.") ||
        absl::ConsumePrefix(&line, "CREATE OR REPLACE PROCEDURE holdfast.")) {
      names.emplace_back(line.substr(0, line.find('(')));
    }
  }
  return absl::Substitute(
      R"(PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);
PERFORM pg_advisory_xact_lock(hashtextextended('holdfastd creates $0', 0));
installed := $2;
IF installed = 0 THEN
IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = '$0') THEN
  CREATE SCHEMA $1;
END IF;
IF EXISTS (SELECT FROM pg_proc WHERE pronamespace = '$1'::regnamespace AND proname = ANY ('{$4}')) THEN
  RAISE EXCEPTION 'it has a function with a name that Holdfast needs; choose another schema';
END IF;
-- An application's role then needs nothing but EXECUTE on assert_held. A shared schema keeps its rights.
IF NOT EXISTS (SELECT FROM pg_depend
               WHERE refclassid = 'pg_namespace'::regclass AND refobjid = '$1'::regnamespace AND deptype = 'n') THEN
  GRANT USAGE ON SCHEMA $1 TO PUBLIC;
END IF;
$5
END IF;
IF installed < $3 THEN
IF EXISTS (SELECT FROM pg_proc WHERE pronamespace = '$1'::regnamespace AND proname = 'require_held'
           AND prosrc NOT LIKE '%.assert_held(namespace, key, token);%') THEN
  RAISE EXCEPTION 'rename the function $0.require_held, because Holdfast needs its name';
END IF;
IF installed < 4 AND EXISTS (SELECT FROM pg_proc WHERE pronamespace = '$1'::regnamespace AND proname = ANY ('{$4}')
                             AND proname LIKE '%daemon_roster' AND prosrc !~ '!roster|[.]read_daemon_roster') THEN
  RAISE EXCEPTION 'rename the routines $0.*_daemon_roster, because Holdfast needs their names';
END IF;
$6
-- A superuser may run this, and the owner of the other routines must be able to upgrade again.
EXECUTE (SELECT string_agg(format('ALTER ROUTINE %s OWNER TO %s', added.oid::regprocedure, original.proowner::regrole), ';')
  FROM pg_proc added JOIN pg_proc original USING (pronamespace)
  WHERE original.oid = '$1.server_id()'::regprocedure AND added.proname = ANY ('{$4}')
    AND added.proname ~ 'require_held|daemon_roster');
COMMENT ON FUNCTION $1.server_id() IS 'Holdfast routines $3';
END IF;
IF installed = 0 THEN
  -- A caller can delay a key, so the right is granted role by role.
  REVOKE ALL ON FUNCTION $1.assert_held FROM PUBLIC;
END IF;)",
      schema, Identifier(schema), InstalledVersion(schema), kRoutinesVersion,
      absl::StrJoin(names, ","), InSchema(Concatenated({sql::kTables}), schema),
      InSchema(routines, schema));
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

std::string InstalledVersion(const std::string& schema) {
  return absl::Substitute(R"sql(coalesce((
  SELECT coalesce((
      SELECT pg_catalog.max(pg_catalog.substring(pg_catalog.obj_description(p.oid, 'pg_proc'), '^Holdfast routines ([0-9]+)')::bigint)
      FROM pg_catalog.pg_proc p WHERE p.pronamespace = n.oid AND p.proname = 'server_id'), 1)
  FROM pg_catalog.pg_namespace n JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid
    JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid
  WHERE n.nspname = '$0' AND c.relname = 'state' AND a.attname = 'parent_last_join'), 0))sql",
                          schema);
}

std::string SchemaScript(const std::string& schema) {
  return absl::Substitute(
      R"(-- Creates Holdfast's schema, version $0, or upgrades it beside running daemons. After creating it, grant the roles
-- their rights. If the schema has other objects, name Holdfast's instead of ALL, and grant both roles USAGE on it.
--   GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA $1 TO daemon_role;
--   GRANT SELECT, UPDATE ON ALL SEQUENCES IN SCHEMA $1 TO daemon_role;
--   GRANT EXECUTE ON ALL ROUTINES IN SCHEMA $1 TO daemon_role;
--   GRANT EXECUTE ON FUNCTION $1.assert_held TO application_role;
DO $$schema$$ DECLARE
installed bigint;
callers_path text := pg_catalog.current_setting('search_path');
BEGIN
$2
PERFORM set_config('search_path', callers_path, true);
END $$schema$$;
)",
      kSchemaVersion, Identifier(schema), Installation(schema));
}

std::string InstallSchemaStatement(const std::string& schema) {
  return absl::Substitute(R"(DO $$schema$$ DECLARE
installed bigint;
publication text;
BEGIN
COMMIT;
SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET LOCAL lock_timeout = '2s';
$1
SELECT pubname INTO publication FROM pg_publication_tables
WHERE installed = 0 AND schemaname = '$0' AND tablename = 'records';
IF FOUND THEN
  RAISE EXCEPTION 'the publication % would include the new tables, and stop subscribers that lack them. '
    'Use another database, or publish only named tables', quote_ident(publication);
END IF;
END $$schema$$)",
                          schema, Installation(schema));
}

}  // namespace holdfast::postgres
