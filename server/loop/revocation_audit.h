// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>

#include "src/engine/telemetry/history.h"

namespace holdfast::server {

// Writes an audit line for each lock and session that a policy change ended. Used on the loop's
// thread only.
class RevocationAudit {
 public:
  // `revocations` outlives it.
  explicit RevocationAudit(const engine::EventRing* revocations) : revocations_(*revocations) {}

  // Called in each turn.
  void Poll() {
    if (revocations_.end() != next_) WriteNew();
  }

 private:
  void WriteNew();

  const engine::EventRing& revocations_;
  uint64_t next_ = 0;  // the first one without a line
};

}  // namespace holdfast::server
