// SPDX-License-Identifier: Apache-2.0
//
// Detects jumps of the server's wall clock, by which Redis expires keys, against this machine's
// boot clock. A forward jump ends leases early. A backward jump prolongs those of dead holders.
#pragma once

#include <cstdint>
#include <optional>

#include "absl/time/time.h"
#include "src/base/clock.h"

namespace holdfast::redis {

class ClockWatch {
 public:
  // The server read `server_ms` (ms since 1970) between `sent` and `received`. Returns how far its
  // clock has jumped since the previous observation, if that exceeds the round trip's uncertainty
  // by 200 ms. Slow drift is followed and not reported.
  std::optional<absl::Duration> Observe(int64_t server_ms, BootTime sent, BootTime received);

  // The server's clock at that time; nullopt before the first observation.
  std::optional<int64_t> Expect(BootTime now) const {
    if (!known_) return std::nullopt;
    return (now.nanos() + offset_ns_) / 1'000'000;
  }

  // Another server responds from now on.
  void Reset() { known_ = false; }

 private:
  bool known_ = false;
  int64_t offset_ns_ = 0;  // server clock - boot clock
};

}  // namespace holdfast::redis
