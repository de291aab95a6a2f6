// SPDX-License-Identifier: Apache-2.0
//
// Which daemons live, by the signs that they write. A daemon counts as silent when its sign has not
// changed for a while on this machine's clock, so clocks need not agree.
//
// Threading: none.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "src/base/clock.h"
#include "src/base/limits.h"

namespace holdfast::versioned {

// How often signs are given, and looked at. Both, and what a daemon may be late, are within
// kDaemonSilence.
inline constexpr absl::Duration kSignInterval = absl::Milliseconds(500);
inline constexpr absl::Duration kSignSilence = absl::Seconds(2);

class DaemonSigns {
 public:
  // The daemon whose store this is. It lives.
  void SetOwn(const std::string& daemon) { own_ = daemon; }
  const std::string& own() const { return own_; }

  // What was read. Whoever is not among them gives no signs any more.
  void Note(const std::vector<std::pair<std::string, int64_t>>& signs, BootTime now);

  // Whoever nothing is known of lives for the time being, and so do all while signs are not read.
  bool Lives(const std::string& daemon, BootTime now);

 private:
  struct Sign {
    int64_t number = 0;
    BootTime changed;
    BootTime used;  // when it was last asked for or read
  };
  // Signs that were not read for a while say nothing of silence.
  bool IsReading(BootTime now) const { return now - last_read_ < 3 * kSignInterval; }
  void ForgetUnused(BootTime now);

  std::string own_;
  BootTime last_read_;
  absl::flat_hash_map<std::string, Sign> signs_;
};

}  // namespace holdfast::versioned
