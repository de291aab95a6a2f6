// SPDX-License-Identifier: Apache-2.0
//
// PostgreSQL (13 and later) as a RecordService (src/store/versioned/record_service.h). It has one
// connection, to the primary. A record is a row, and a revision comes from a sequence.
#pragma once

#include <uv.h>

#include <memory>

#include "absl/status/statusor.h"
#include "src/store/postgres/options.h"
#include "src/store/versioned/record_service.h"

namespace holdfast {

// Fails if the URL is invalid. `loop` must run once more after the service is destroyed.
absl::StatusOr<std::unique_ptr<versioned::RecordService>> MakePostgresService(
    const PostgresServiceOptions& options, uv_loop_t* loop);

}  // namespace holdfast
