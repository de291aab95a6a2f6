// SPDX-License-Identifier: Apache-2.0
#include "server/metrics/sample.h"

#include <cstdint>
#include <numeric>

namespace holdfast::server {
namespace {

struct DurationTotal {
  uint64_t count = 0;
  double seconds = 0;

  void Add(const engine::Histogram& histogram) {
    count += histogram.count();
    seconds += histogram.sum_seconds();
  }
  std::optional<double> MeanSince(const DurationTotal& before) const {
    if (count == before.count) return std::nullopt;
    return (seconds - before.seconds) / static_cast<double>(count - before.count);
  }
};

struct Totals {
  size_t waiters = 0;
  uint64_t acquires = 0;
  uint64_t acquired = 0;
  uint64_t lost = 0;
  DurationTotal wait;
  DurationTotal store;
};

Totals TotalsOf(const engine::Stats& stats) {
  Totals totals;
  for (const engine::NamespaceStats& ns : stats.namespaces) {
    totals.waiters += ns.waiters;
    totals.acquires = std::accumulate(ns.acquires.begin(), ns.acquires.end(), totals.acquires);
    totals.acquired += ns.acquires.of(engine::AcquireOutcome::kAcquired);
    totals.lost = std::accumulate(ns.losses.begin(), ns.losses.end(), totals.lost);
    totals.wait.Add(ns.wait);
  }
  for (const engine::Histogram& latency : stats.store.latency) totals.store.Add(latency);
  return totals;
}

}  // namespace

Sample SampleBetween(const LoopSnapshot& before, const LoopSnapshot& now) {
  const Totals from = TotalsOf(before.stats);
  const Totals to = TotalsOf(now.stats);
  const double seconds = absl::ToDoubleSeconds(now.at - before.at);
  const auto rate = [seconds](uint64_t events) { return static_cast<double>(events) / seconds; };
  const uint64_t acquired = to.acquired - from.acquired;
  return {.at = now.at,
          .holds = now.status.holds,
          .waiters = to.waiters,
          .acquired = rate(acquired),
          .not_acquired = rate(to.acquires - from.acquires - acquired),
          .lost = rate(to.lost - from.lost),
          .wait_seconds = to.wait.MeanSince(from.wait),
          .store_seconds = to.store.MeanSince(from.store)};
}

}  // namespace holdfast::server
