// SPDX-License-Identifier: Apache-2.0
//
// Checks whether a PostgreSQL store is reachable and set up safely for locks, and returns findings
// for `holdfast doctor`. src/store/diagnosis.h describes such checks.
#pragma once

#include <cstddef>

#include "src/store/diagnosis.h"
#include "src/store/postgres/postgres_url.h"

namespace holdfast::postgres {

// `required_standbys`: as in PostgresServiceOptions. It has one connection open at a time.
Findings DiagnosePostgres(const PostgresUrl& url, size_t required_standbys,
                          const ProbeTimer& timer);

}  // namespace holdfast::postgres
