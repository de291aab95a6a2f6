# SPDX-License-Identifier: Apache-2.0
holdfast_library(holdfast_store_postgres
  DEPS holdfast_store_versioned holdfast_store holdfast_base PkgConfig::libpq PkgConfig::libuv)
file(GLOB sql_files CONFIGURE_DEPENDS sql/*.sql)
embed_files(holdfast_store_postgres HEADER src/store/postgres/embedded_sql.h NAMESPACE holdfast::postgres::sql
  FILES ${sql_files})
