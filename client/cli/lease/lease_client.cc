// SPDX-License-Identifier: Apache-2.0
#include "client/cli/lease/lease_client.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/lib/sessionless_hold.h"
#include "src/base/durations.h"

namespace holdfast::cli {
namespace {

using client::HoldIsGone;
using client::RequestAbout;

}  // namespace

absl::Status ReleaseLease(client::UnaryCalls& calls, const v1::Grant& grant, BootTime valid_until,
                          const Report& report) {
  bool told = false;
  const auto policy = [&] {
    const absl::Duration period =
        std::max(valid_until - MachineClock().Now(), calls.dialer().options().connect_timeout);
    return [&, period](const absl::Status&) {
      if (!std::exchange(told, true)) {
        report.Progress(
            "releasing",
            absl::StrCat("waiting up to ", DurationText(absl::Ceil(period, absl::Seconds(1))),
                         " for a daemon to release the lock ", grant.key()));
      }
      return period;
    };
  };
  // The renewal shows that the lock lasted until now. A repeated release could not.
  const auto renewal =
      client::RenewHold(calls, RequestAbout<v1::RenewRequest>(grant), BootTime(), policy());
  if (!renewal.ok() && !HoldIsGone(renewal.status())) return renewal.status();
  if (renewal.ok()) valid_until = renewal->valid_until;
  // A force-released lock still needs this to be free before its lease ends.
  const absl::Status status =
      client::ReleaseHold(calls, RequestAbout<v1::ReleaseRequest>(grant), policy()).status();
  return status.ok() || HoldIsGone(status) ? renewal.status() : status;
}

}  // namespace holdfast::cli
