// SPDX-License-Identifier: Apache-2.0
#include "server/loop/wait_policy.h"

#include <algorithm>

namespace holdfast::server {
namespace {

// Each timeout in a row doubles the number of waits that are skipped, this many times at most.
constexpr int kMaxDoublings = 10;
constexpr int kSkipsAfterOverlap = 16;
// A wait hides the requests that it delays, so one in this many is skipped. It is odd, so that
// acquires and releases take turns.
constexpr int kSkipOneIn = 15;

}  // namespace

bool WaitPolicy::ShouldWait(bool distant, bool overlaps) {
  if (distant && overlaps) to_skip_ = std::max(to_skip_, kSkipsAfterOverlap);
  if (to_skip_ > 0) {
    --to_skip_;
    return false;
  }
  if (!distant) return true;
  distant_waits_ = (distant_waits_ + 1) % kSkipOneIn;
  return distant_waits_ != 0;
}

void WaitPolicy::OnWaited(bool responded) {
  timeouts_ = responded ? 0 : std::min(timeouts_ + 1, kMaxDoublings);
  to_skip_ = responded ? 0 : 1 << timeouts_;
}

}  // namespace holdfast::server
