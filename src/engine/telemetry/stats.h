// SPDX-License-Identifier: Apache-2.0
//
// What an engine has counted since it started. These are plain values, which a reader gets as a
// copy. docs/monitoring.md defines the metrics that are made from them. `crowded_key` and the times
// of the latest events are not metrics: they are for diagnosis.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/base/key_news.h"
#include "src/base/names.h"
#include "src/engine/telemetry/histogram.h"

namespace holdfast::engine {

// An array with one element for each value of an enum.
template <typename Enum, typename Value, size_t kSize>
struct EnumArray : std::array<Value, kSize> {
  Value& of(Enum key) { return (*this)[static_cast<size_t>(key)]; }
  const Value& of(Enum key) const { return (*this)[static_cast<size_t>(key)]; }
};

enum class AcquireOutcome : uint8_t {
  kAcquired,
  kBusy,
  kTimeout,
  kDeadlock,
  kCancelled,    // by the client, or its session ended
  kUnavailable,  // the store is down, refuses or is in a grace period
  kDraining,
  kLimited,   // a limit of the daemon or the store
  kRejected,  // the request is invalid
};
inline constexpr std::array<absl::string_view, 9> kAcquireOutcomeNames = {
    "acquired",    "busy",     "timeout", "deadlock", "cancelled",
    "unavailable", "draining", "limited", "rejected"};

// Indexed by LossReason, which has no value 0.
inline constexpr std::array<absl::string_view, 9> kLossReasonNames = {
    "",           "lease_expired", "max_hold",       "forced", "store_lost_it",
    "taken_over", "feed_missed",   "session_closed", "drained"};
static_assert(static_cast<size_t>(LossReason::kDrained) + 1 == kLossReasonNames.size());
using LossCounts = EnumArray<LossReason, uint64_t, kLossReasonNames.size()>;

enum class StoreOperation : uint8_t { kAcquire, kRelease, kRenew, kOther };
inline constexpr std::array<absl::string_view, 4> kStoreOperationNames = {"acquire", "release",
                                                                          "renew", "other"};

struct NamespaceStats {
  std::string name;
  EnumArray<AcquireOutcome, uint64_t, kAcquireOutcomeNames.size()> acquires = {};
  LossCounts losses = {};
  Histogram wait = {};  // from receiving an acquire to its grant or timeout
  Histogram hold = {};  // of sessions' holds that have ended
  // These are set in a copy only (Telemetry::Snapshot).
  size_t holds = 0;
  size_t waiters = 0;
  absl::Duration oldest_hold = {};
  absl::Duration oldest_wait = {};
};

struct StoreStats {
  EnumArray<StoreOperation, Histogram, kStoreOperationNames.size()> latency = {};
  uint64_t errors = 0;
  uint64_t connects = 0;  // changes from unreachable to reachable, the first one included
  uint64_t grace_periods = 0;
  uint64_t data_losses = 0;
};

struct RenewalStats {
  // How long after a third of the lease had passed the store confirmed the renewal.
  Histogram lateness;
  uint64_t late = 0;  // confirmed after half of the lease
  BootTime last_late = {};
};

struct RevocationStats {
  uint64_t holds = 0;  // of sessions, ended by a new policy
  BootTime last = {};
};

// A wait queue of this length makes its key a hot one.
inline constexpr size_t kCrowdedQueue = 16;

struct Stats {
  std::vector<NamespaceStats> namespaces;
  StoreStats store;
  RenewalStats renewals;
  // The last key whose queue had at least kCrowdedQueue waiters after one joined; empty: none yet.
  KeyName crowded_key = {};
  RevocationStats revocations = {};
};

}  // namespace holdfast::engine
