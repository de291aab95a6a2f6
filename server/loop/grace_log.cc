// SPDX-License-Identifier: Apache-2.0
#include "server/loop/grace_log.h"

#include "absl/strings/str_cat.h"
#include "server/process/log.h"
#include "src/base/durations.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kResolution = absl::Seconds(1);

}  // namespace

void GraceLog::Report(absl::Duration remaining, const std::string& reason, const std::string& store,
                      BootTime now) {
  if (remaining <= absl::ZeroDuration()) {
    reasons_.clear();
    LogInfo("the store's grace period has ended", {{"store", store}});
    return;
  }
  if (now > end_) reasons_.clear();
  const bool is_new_reason = reasons_.insert(reason).second;
  if (!is_new_reason && now + remaining <= end_ + kResolution) return;
  end_ = now + remaining;
  LogWarn(absl::StrCat("the store is in its grace period for another ",
                       DurationText(absl::Ceil(remaining, kResolution)), ": ", reason,
                       ". Nothing is granted until then. If the cause is a loss of data and no "
                       "lock is in use, run `holdfast end-grace` or start with --no-grace"),
          {{"store", store}});
}

}  // namespace holdfast::server
