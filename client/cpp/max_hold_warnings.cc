// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/max_hold_warnings.h"

#include "absl/strings/str_cat.h"
#include "client/cpp/failures.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"

namespace holdfast::client {

void MaxHoldWarnings::CheckLease(const v1::AcquireAllRequest& request,
                                 absl::Duration default_max_hold) {
  if (request.has_max_hold() || default_max_hold == absl::ZeroDuration()) return;
  if (FromMessage(request.lease()) <= default_max_hold || warned_of_lease_.exchange(true)) return;
  Warn(absl::StrCat("the lease of lock '", request.keys(0).key(),
                    "' exceeds the default max hold of ", DurationText(default_max_hold),
                    ", at which the lock is lost; set LockOptions::max_hold"));
}

void MaxHoldWarnings::OnNearMaxHold(const std::string& key, absl::Duration default_max_hold) {
  if (warned_of_age_.exchange(true)) return;
  WarnInBackground(absl::StrCat("lock '", key, "' will soon be lost at the default max hold of ",
                                DurationText(default_max_hold),
                                "; set LockOptions::max_hold for longer work"));
}

void MaxHoldWarnings::OnTooManyHolds() {
  if (warned_of_count_.exchange(true)) return;
  WarnInBackground(
      "a session holds over 4,096 keys, so a broken connection or a daemon restart now loses all "
      "its locks; spread them over several clients");
}

}  // namespace holdfast::client
