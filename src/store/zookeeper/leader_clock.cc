// SPDX-License-Identifier: Apache-2.0
#include "src/store/zookeeper/leader_clock.h"

#include <algorithm>

namespace holdfast::zookeeper {
namespace {

// Smaller steps are covered by the allowance that the versioned store subtracts.
constexpr absl::Duration kClockStep = absl::Milliseconds(500);
constexpr absl::Duration kSampleInterval = absl::Minutes(2);

}  // namespace

void LeaderClock::NoteWrite(int64_t revision, int64_t stamp_ms, BootTime sent, BootTime received) {
  const absl::Duration elapsed = absl::Milliseconds(stamp_ms - stamp_ms_);
  const bool stepped =
      elapsed > received - sent_ + kClockStep || elapsed < sent - received_ - kClockStep;
  if (stamp_ms_ != 0 && stepped) trusted_from_ = revision;
  stamp_ms_ = stamp_ms;
  sent_ = sent;
  received_ = received;
}

absl::Duration LeaderClock::AgeOf(int64_t revision, int64_t stamp_ms, BootTime now) const {
  if (stamp_ms_ == 0 || revision < trusted_from_) return absl::ZeroDuration();
  const absl::Duration age = absl::Milliseconds(stamp_ms_ - stamp_ms) + (now - received_) * 0.999;
  return std::max(age, absl::ZeroDuration());
}

bool LeaderClock::NeedsSample(BootTime now) const {
  return stamp_ms_ == 0 || now - received_ > kSampleInterval;
}

}  // namespace holdfast::zookeeper
