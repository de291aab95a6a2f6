// SPDX-License-Identifier: Apache-2.0
#include "client/lib/sessionless_hold.h"

#include <sys/random.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <random>

#include "absl/strings/str_format.h"
#include "client/lib/convert.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

BootTime RenewedUntil(BootTime sent, const v1::RenewResponse& renewal) {
  GrantTimes times{.waited = FromMessage(renewal.waited()),
                   .lease = FromMessage(renewal.lease()),
                   .max_hold_remaining = std::nullopt,
                   .safety_margin = FromMessage(renewal.safety_margin())};
  if (renewal.has_max_hold_remaining()) {
    times.max_hold_remaining = FromMessage(renewal.max_hold_remaining());
  }
  return HoldValidity(sent, times).until();
}

// The time for a renewal's first attempts, which leaves the rest of the validity to other daemons.
absl::Duration FirstRenewalLimit(BootTime valid_until) {
  const BootTime now = MachineClock().Now();
  if (valid_until <= now) return absl::Seconds(1);
  return std::clamp((valid_until - now) / 3, absl::Milliseconds(250), kResponseTimeout);
}

}  // namespace

std::string NewCommandId() {
  std::array<uint64_t, 2> random = {};
  // std::random_device is too slow for every acquire.
  if (getentropy(random.data(), sizeof random) != 0) {
    std::random_device device;
    for (uint64_t& part : random) part = uint64_t{device()} << 32 | device();
  }
  return absl::StrFormat("%016x%016x", random[0], random[1]);
}

bool HoldIsGone(const absl::Status& status) {
  return ReasonOf(status) == Reason::kLeaseExpired || ReasonOf(status) == Reason::kNotOwner;
}

absl::StatusOr<Renewal> RenewHold(UnaryCalls& calls, const v1::RenewRequest& request,
                                  BootTime valid_until, const RetryPolicy& policy,
                                  const std::stop_token& stop) {
  Renewal renewal;
  const auto rpc = [&](auto& stub, auto& context) {
    return stub.Renew(&context, request, &renewal.response);
  };
  absl::Duration limit = FirstRenewalLimit(valid_until);
  size_t attempts = 0;
  absl::Duration least_period;
  const auto attempt = [&] {
    const BootTime start = MachineClock().Now();
    const UnaryCalls::Outcome outcome = calls.Once(rpc, {}, stop, limit);
    if (outcome.status.ok()) renewal.valid_until = RenewedUntil(outcome.sent, renewal.response);
    // A daemon that is only slow gets as long as for any other call.
    if (MachineClock().Now() - start >= limit) least_period = kResponseTimeout;
    if (++attempts % calls.dialer().options().addresses.size() == 0) {
      limit = std::min(2 * limit, kResponseTimeout);
    }
    return outcome.status;
  };
  const auto period = [&](const absl::Status& failure) {
    return policy ? std::max(policy(failure), least_period) : least_period;
  };
  if (absl::Status status = calls.dialer().Retry(attempt, period, stop); !status.ok())
    return status;
  return renewal;
}

absl::StatusOr<v1::ReleaseResponse> ReleaseHold(UnaryCalls& calls, v1::ReleaseRequest request,
                                                const RetryPolicy& policy,
                                                const std::stop_token& stop,
                                                std::atomic<bool>* may_have_run) {
  if (request.command_id().empty()) request.set_command_id(NewCommandId());
  v1::ReleaseResponse response;
  const auto rpc = [&](auto& stub, auto& context) {
    return stub.Release(&context, request, &response);
  };
  const auto attempt = [&] {
    const UnaryCalls::Outcome outcome = calls.Once(rpc, {}, stop);
    if (outcome.status.ok() || HoldIsGone(outcome.status)) return outcome.status;
    if (outcome.reached && may_have_run != nullptr) *may_have_run = true;
    if (ReasonOf(outcome.status) != Reason::kCommandForgotten) return outcome.status;
    // The release may not have run. If it has, the next finds the hold gone.
    request.set_command_id(NewCommandId());
    return absl::UnavailableError(outcome.status.message());
  };
  if (absl::Status status = calls.dialer().Retry(attempt, policy, stop); !status.ok())
    return status;
  return response;
}

}  // namespace holdfast::client
