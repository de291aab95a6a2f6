// SPDX-License-Identifier: Apache-2.0
//
// The counters and the history of one engine. The parts write to it; no decision reads from it.
#pragma once

#include <cstdint>
#include <deque>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/base/shared_text.h"
#include "src/engine/api/events.h"
#include "src/engine/telemetry/age_tracker.h"
#include "src/engine/telemetry/history.h"
#include "src/engine/telemetry/stats.h"

namespace holdfast::engine {

class Telemetry {
 public:
  // Clients choose namespaces, so only this many are counted apart. Later ones share one entry.
  static constexpr size_t kMaxNamespaces = 64;
  static constexpr char kOtherNamespaces[] = "(other)";

  struct Namespace {
    NamespaceStats stats;
    AgeTracker holds;
    AgeTracker waiters;
  };

  // `default_namespace` is reported from the start, so that its first events show as an increase.
  explicit Telemetry(const SharedText& default_namespace);
  Telemetry(const Telemetry&) = delete;
  Telemetry& operator=(const Telemetry&) = delete;

  // Always the same entry for the same name.
  Namespace& Of(const SharedText& ns) { return ns == latest_name_ ? *latest_ : Find(ns); }

  void CountGrant(const SharedText& ns, BootTime received, BootTime now) {
    NamespaceStats& stats = Of(ns).stats;
    ++stats.acquires.of(AcquireOutcome::kAcquired);
    stats.wait.Record(now.nanos() - received.nanos());
  }
  // An acquire ended with `answer`, which is no grant.
  void CountRefusal(const SharedText& ns, const decltype(Reply::result)& answer, BootTime received,
                    BootTime now);

  // Failures are left out: most are immediate.
  void RecordLatency(StoreOperation operation, const StoreReply& reply, BootTime sent,
                     BootTime now) {
    if (std::holds_alternative<StoreFailure>(reply.result)) return;
    store.latency.of(operation).Record(now.nanos() - sent.nanos());
  }
  // The store has confirmed the renewal of a lease of which less than two thirds were left.
  void CountOverdueRenewal(int64_t lease_ns, int64_t remaining_ns, BootTime now) {
    renewals.lateness.Record((2 * lease_ns - 3 * remaining_ns) / 3);
    if (2 * remaining_ns >= lease_ns) return;
    ++renewals.late;
    renewals.last_late = now;
  }

  // Takes time in proportion to the namespaces, not to the holds.
  Stats Snapshot(BootTime now) const;
  struct Gauges {
    size_t holds = 0;
    size_t waiters = 0;
  };
  Gauges TotalGauges() const;

  StoreStats store;
  RenewalStats renewals;
  KeyName crowded_key;  // as in Stats
  RevocationStats revocations;
  History history;

 private:
  Namespace& Find(const SharedText& ns);

  std::deque<Namespace> namespaces_;
  absl::flat_hash_map<SharedText, Namespace*> by_name_;
  Namespace* other_ = nullptr;  // null until it is needed
  SharedText latest_name_;
  Namespace* latest_ = nullptr;
};

}  // namespace holdfast::engine
