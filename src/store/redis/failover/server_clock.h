// SPDX-License-Identifier: Apache-2.0
//
// Estimates a Redis server's wall clock from the times in its responses, so that the daemon can
// compute deadlines for it. Jumps of that clock are logged, because they shorten or prolong leases
// (clock_watch.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "src/base/clock.h"
#include "src/store/redis/failover/cautious_clock.h"
#include "src/store/redis/failover/clock_watch.h"
#include "src/store/redis/net/log.h"

namespace holdfast::redis {

class ServerClock {
 public:
  ServerClock(const Clock& clock, absl::Duration max_lease, LogFunction log)
      : clock_(clock), log_(std::move(log)), cautious_(max_lease) {}

  // A call that was sent at `sent` has just returned this time, in ms since 1970. 0 is ignored.
  void Observe(int64_t server_ms, BootTime sent);
  // The estimate for this moment; nullopt before the first observation.
  std::optional<int64_t> Now() const { return watch_.Expect(clock_.Now()); }
  // The cautious time (cautious_clock.h), which is never later than confirmed(). Before the first
  // observation it limits nothing.
  int64_t Cautious() const {
    return cautious_.At(std::min(clock_.Now(), confirmed_)).value_or(INT64_MAX);
  }
  CautiousClock& cautious_clock() { return cautious_; }
  // When the server was last known to be the only primary. Infinite: that is not in question.
  BootTime confirmed() const { return confirmed_; }
  void set_confirmed(BootTime confirmed) { confirmed_ = confirmed; }
  // Another server responds from now on.
  void Reset() { watch_.Reset(); }

 private:
  const Clock& clock_;
  const LogFunction log_;
  ClockWatch watch_;
  CautiousClock cautious_;
  BootTime confirmed_ = BootTime::Infinite();
};

}  // namespace holdfast::redis
