// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/server_clock.h"

#include "absl/strings/str_cat.h"
#include "src/base/durations.h"

namespace holdfast::redis {

void ServerClock::Observe(int64_t server_ms, BootTime sent) {
  if (server_ms == 0) return;
  const BootTime now = clock_.Now();
  cautious_.Observe(server_ms, sent, now);
  const std::optional<absl::Duration> jump = watch_.Observe(server_ms, sent, now);
  if (!jump.has_value()) return;
  const bool forward = *jump > absl::ZeroDuration();
  log_(LogLevel::kWarn,
       absl::StrCat("the server's clock has jumped ", forward ? "forward" : "back", " by ",
                    DurationText(absl::AbsDuration(*jump)),
                    forward ? ": leases end too early" : ": leases of dead holders last longer"));
}

}  // namespace holdfast::redis
