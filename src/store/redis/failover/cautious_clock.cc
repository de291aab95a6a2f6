// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/cautious_clock.h"

#include <algorithm>

namespace holdfast::redis {
namespace {

constexpr int64_t kNanosPerMilli = 1'000'000;
// For rounding and the request's way to the server, so that a steady clock delays no expiry. Every
// holder's safety margin is greater.
constexpr int64_t kAllowanceMillis = 4;
// A clock that runs fast makes many small steps.
constexpr size_t kMaxEarlierOffsets = 64;

}  // namespace

void CautiousClock::Observe(int64_t server_ms, BootTime sent, BootTime received) {
  const Bounds seen{.lowest_ns = server_ms * kNanosPerMilli - received.nanos(),
                    .highest_ns = (server_ms + 1) * kNanosPerMilli - sent.nanos()};
  const Bounds known = current_.value_or(seen);
  const Bounds both{std::max(known.lowest_ns, seen.lowest_ns),
                    std::min(known.highest_ns, seen.highest_ns)};
  current_ = both.lowest_ns <= both.highest_ns ? both : seen;
  while (!earlier_.empty() && earlier_.front().counts_until <= received) earlier_.pop_front();
  if (seen.lowest_ns > known.highest_ns) Remember(known.lowest_ns, received);
}

void CautiousClock::Inherit(const CautiousClock& other, BootTime now) {
  while (!earlier_.empty() && earlier_.front().counts_until <= now) earlier_.pop_front();
  if (const int64_t offset_ns = other.OffsetAt(now); offset_ns != INT64_MAX) {
    Remember(offset_ns, now);
  }
}

std::optional<int64_t> CautiousClock::Read(BootTime time, int64_t offset_ns) const {
  if (!current_.has_value()) return std::nullopt;
  return (time.nanos() + offset_ns) / kNanosPerMilli + kAllowanceMillis;
}

void CautiousClock::Remember(int64_t offset_ns, BootTime now) {
  while (!earlier_.empty() && earlier_.back().offset_ns >= offset_ns) earlier_.pop_back();
  if (earlier_.size() < kMaxEarlierOffsets) earlier_.push_back({offset_ns, {}});
  earlier_.back().counts_until = now + max_lease_;
}

int64_t CautiousClock::OffsetAt(BootTime now) const {
  const int64_t offset_ns = current_.has_value() ? current_->lowest_ns : INT64_MAX;
  const auto counts = std::ranges::upper_bound(earlier_, now, {}, &Earlier::counts_until);
  return counts == earlier_.end() ? offset_ns : std::min(offset_ns, counts->offset_ns);
}

}  // namespace holdfast::redis
