// SPDX-License-Identifier: Apache-2.0
#include "client/cli/lease/lease_client.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "client/lib/stop.h"
#include "src/base/durations.h"

namespace holdfast::cli {
namespace {

using client::HoldIsGone;
using client::RequestAbout;

constexpr absl::Duration kStopPollInterval = absl::Milliseconds(250);

struct Lease {
  v1::RenewRequest request;
  BootTime valid_until;
};

}  // namespace

void KeepAlive(client::UnaryCalls& calls, const std::vector<v1::Grant>& grants, BootTime sent,
               const std::function<bool()>& should_stop) {
  std::vector<Lease> leases;
  leases.reserve(grants.size());
  for (const v1::Grant& grant : grants) {
    leases.push_back({RequestAbout<v1::RenewRequest>(grant),
                      client::HoldValidity(sent, client::TimesOf(grant)).until()});
  }
  const MachineClock clock;
  const absl::Duration length = client::FromMessage(grants.front().lease());
  const absl::Duration interval = length / 6;
  const auto until_next_round = [&](const absl::Status&) { return interval; };
  BootTime renewed = clock.Now();
  BootTime next = renewed + interval;
  // A lock cannot be relied on after a whole lease without a renewal, but the store may know
  // better.
  while (!leases.empty() && clock.Now() < renewed + 2 * length && !should_stop()) {
    if (const absl::Duration left = next - clock.Now(); left > absl::ZeroDuration()) {
      client::Pause(std::min(left, kStopPollInterval), {});
      continue;
    }
    next = clock.Now() + interval;
    for (auto it = leases.begin(); it != leases.end();) {
      const auto renewal = client::RenewHold(calls, it->request, it->valid_until, until_next_round);
      if (renewal.ok()) {
        renewed = clock.Now();
        it->valid_until = renewal->valid_until;
      }
      // The other keys stay locked after one is lost, because the work may still be running.
      it = HoldIsGone(renewal.status()) ? leases.erase(it) : it + 1;
    }
  }
}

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
