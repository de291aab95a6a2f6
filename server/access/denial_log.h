// SPDX-License-Identifier: Apache-2.0
//
// Audits denials and quota refusals: up to 10 lines a second for each principal, so that one
// client can neither flood the log nor crowd out another's lines. The rest are counted.
#pragma once

#include <cstdint>
#include <mutex>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/access/credentials.h"
#include "server/access/denial_counts.h"

namespace holdfast::server {

// Thread-safe.
class DenialLog {
 public:
  // Ignores a status that is neither a denial nor a quota's refusal.
  void Note(const Principal& principal, absl::string_view peer, const absl::Status& status);
  // To be called once a second. Logs how many lines were suppressed, and allows new ones.
  void EndInterval();
  DenialCounts totals() const;

 private:
  MachineClock clock_;
  mutable std::mutex mutex_;
  DenialCounts totals_;  // guarded by mutex_
  // In this interval, by principal. Guarded by mutex_; the policy's identities bound its size.
  absl::flat_hash_map<SharedText, uint64_t> counts_;
};

}  // namespace holdfast::server
