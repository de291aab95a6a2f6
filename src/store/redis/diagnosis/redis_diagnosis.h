// SPDX-License-Identifier: Apache-2.0
//
// Checks whether a Redis store is reachable and set up safely for locks, and returns findings for
// the operator. src/store/diagnosis.h describes such checks.
#pragma once

#include "absl/types/span.h"
#include "src/store/diagnosis.h"
#include "src/store/redis/diagnosis/facts.h"
#include "src/store/redis/net/redis_url.h"

namespace holdfast::redis {

// `urls` is the store's URL, or one for each server of a Redlock. `settings.topology` is ignored.
Findings DiagnoseRedis(absl::Span<const RedisUrl> urls, DiagnosisSettings settings,
                       const ProbeTimer& timer);

}  // namespace holdfast::redis
