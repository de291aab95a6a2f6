// SPDX-License-Identifier: Apache-2.0
#include "server/admin/startup_wait.h"

#include <unistd.h>

#include <fstream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/process/log.h"

namespace holdfast::server {

std::string StartupFailure(const LoopSnapshot& loop) {
  if (loop.stats.store.connects == 0) {
    return absl::StrCat("the store has never been reached: ",
                        loop.store_error.empty() ? "connecting" : loop.store_error);
  }
  if (!loop.awaits_first_grant) return "";
  return absl::StrCat("the store has not yet granted a lock with this --replication",
                      loop.store_refusing ? ": " : "", loop.store_refusal);
}

StartupWait::StartupWait(const Clock* clock, absl::Duration limit, std::string marker)
    : clock_(*clock),
      started_(clock->Now()),
      limit_(limit),
      marker_(std::move(marker)),
      over_(access(marker_.c_str(), F_OK) == 0) {}

bool StartupWait::IsOver(const LoopSnapshot& loop) {
  if (over_) return true;
  const std::string failure = StartupFailure(loop);
  if (!failure.empty()) {
    if (clock_.Now() - started_ < limit_) return false;
    LogWarn("--startup-wait has passed; the startup probe passes, but no lock can be granted yet",
            {{"cause", failure}});
  }
  if (!marker_.empty() && !std::ofstream(marker_, std::ios::app)) {
    LogWarn("cannot create --startup-marker, so a restart will wait for the store again",
            {{"file", marker_}});
  }
  over_ = true;
  return true;
}

}  // namespace holdfast::server
