// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/renewal_times.h"

#include <algorithm>
#include <bit>

#include "absl/numeric/int128.h"
#include "src/base/limits.h"

namespace holdfast::engine {
namespace {

constexpr size_t kManyHolds = 2048;
constexpr int64_t kTicksPerLease = 64;  // with fewer than kManyHolds
// The greatest average, so that no renewal of a tick has to wait for the responses to others.
constexpr size_t kHoldsPerTick = limits::kRenewalsAtOnce / 2;
// Multiples of it are spread evenly, however many there are (Knuth's Fibonacci hashing).
constexpr uint64_t kGolden = 0x9E37'79B9'7F4A'7C15;

}  // namespace

BootTime NextRenewal(BootTime last, int64_t lease_ns, uint64_t hold, size_t holds) {
  const int64_t period = std::max<int64_t>(lease_ns / 3, 1);
  const int64_t latest = last.nanos() + period;
  if (holds < kManyHolds) {
    const int64_t tick = std::max<int64_t>(lease_ns / kTicksPerLease, 1);
    return BootTime::FromNanos(latest / tick * tick);
  }
  const auto bits = std::bit_width(holds / kHoldsPerTick);
  // Holds with neighbouring ids share a call. They are close together in memory, here and in the
  // store.
  const auto tick = static_cast<int64_t>(hold / limits::kRenewalsPerCall * kGolden >> (64 - bits));
  // Counted backwards, so that no hold moves to just after its last renewal when the number of
  // ticks grows.
  const auto offset = static_cast<int64_t>(absl::int128(period) * tick >> static_cast<int>(bits));
  return BootTime::FromNanos(latest - (latest + offset) % period);
}

}  // namespace holdfast::engine
