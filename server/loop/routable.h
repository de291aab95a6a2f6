// SPDX-License-Identifier: Apache-2.0
//
// Whether a load balancer should send requests to this daemon.
#pragma once

#include "absl/status/status.h"
#include "src/base/status.h"
#include "src/engine/engine.h"

namespace holdfast::server {

// OK, or why not. A grace period is no failure: it affects all daemons at once, and holders must
// reach one to renew. Health checks are not authenticated, so the store's own error is left out.
inline absl::Status CheckRoutable(const engine::EngineStatus& status, bool store_silent,
                                  bool store_refusing) {
  if (status.draining) return Fail(Reason::kDraining, "", "the daemon is shutting down");
  if (!status.store_up) return Fail(Reason::kStoreUnreachable, "", "the store is unreachable");
  if (store_silent) return Fail(Reason::kStoreUnreachable, "", "the store does not respond");
  if (store_refusing) return Fail(Reason::kStoreRefused, "", "the store refuses writes");
  return absl::OkStatus();
}

}  // namespace holdfast::server
