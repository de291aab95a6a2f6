// SPDX-License-Identifier: Apache-2.0
//
// The cautious time: what a server's clock would show if it had not moved ahead of this machine's
// boot clock lately. The scripts take something for expired only if that time has passed it too, so
// a forward step of the server's clock frees no key early.
//
// It needs no threshold and no pause. A request that is delayed only becomes more cautious, and so
// does a daemon whose own clock has stood still.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "src/base/clock.h"

namespace holdfast::redis {

class CautiousClock {
 public:
  // A step counts for `max_lease`, by when every lease from before it has ended.
  explicit CautiousClock(absl::Duration max_lease) : max_lease_(max_lease) {}

  // The server read `server_ms` (ms since 1970) between `sent` and `received`. It may be another
  // server than before, because a replica inherits its primary's deadlines.
  void Observe(int64_t server_ms, BootTime sent, BootTime received);
  // Data has come from the server of `other`, with deadlines by that clock. If this one is ahead,
  // the difference counts as a step.
  void Inherit(const CautiousClock& other, BootTime now);
  // In ms since 1970; nullopt before the first observation.
  std::optional<int64_t> At(BootTime now) const { return Read(now, OffsetAt(now)); }
  // What the server's clock showed at a past time. Only the steps since then are left out.
  std::optional<int64_t> AtPast(BootTime time) const {
    return Read(time, OffsetAt(time + max_lease_));
  }

 private:
  // Offsets are the server's clock minus the boot clock.
  struct Bounds {
    int64_t lowest_ns;
    int64_t highest_ns;
  };
  struct Earlier {
    int64_t offset_ns;
    BootTime counts_until;
  };

  std::optional<int64_t> Read(BootTime time, int64_t offset_ns) const;
  void Remember(int64_t offset_ns, BootTime now);
  // The smallest offset that counts; INT64_MAX if there is none.
  int64_t OffsetAt(BootTime now) const;

  const absl::Duration max_lease_;
  std::optional<Bounds> current_;
  std::deque<Earlier> earlier_;  // both fields increase
};

}  // namespace holdfast::redis
