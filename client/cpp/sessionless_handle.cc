// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/sessionless_handle.h"

#include <algorithm>
#include <random>

#include "absl/strings/str_format.h"
#include "client/cpp/failures.h"
#include "client/lib/convert.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

template <typename Request>
Request RequestFor(const HoldName& name) {
  Request request;
  request.set_namespace_(name.key_namespace);
  request.set_key(name.key);
  request.set_owner(name.owner);
  request.set_hold_id(name.hold_id);
  return request;
}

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

absl::Status SessionlessHandle::Check() const {
  if (unary_->inherited()) return ForkError();
  const std::lock_guard lock(mutex_);
  absl::Status status = Ended();
  if (!status.ok() || MachineClock().Now() < valid_until_) return status;
  return Lost("this object has no valid renewal; see Renew");
}

absl::Status SessionlessHandle::Renew(std::optional<std::chrono::milliseconds> lease) {
  if (unary_->inherited()) return ForkError();
  auto request = RequestFor<v1::RenewRequest>(name_);
  if (lease.has_value()) *request.mutable_lease() = ToMessage(absl::FromChrono(*lease));
  if (lease.has_value() && absl::FromChrono(*lease) < limits::kMinLease) {
    return absl::InvalidArgumentError("lease must be at least 100 ms");
  }
  std::unique_lock lock(mutex_);
  if (absl::Status ended = Ended(); !ended.ok()) return ended;
  absl::Duration limit = FirstRenewalLimit(valid_until_);
  lock.unlock();

  v1::RenewResponse response;
  const auto rpc = [&](auto& stub, auto& context) {
    return stub.Renew(&context, request, &response);
  };
  UnaryCalls::Outcome last;
  const UnaryCalls::Operation operation = unary_->Begin();
  size_t attempts = 0;
  absl::Duration least_period;
  const auto attempt = [&] {
    const BootTime start = MachineClock().Now();
    last = unary_->Once(rpc, {}, unary_->closed(), limit);
    // A daemon that is only slow gets as long as for any other call.
    if (MachineClock().Now() - start >= limit) least_period = kResponseTimeout;
    if (++attempts % unary_->options().addresses.size() == 0) {
      limit = std::min(2 * limit, kResponseTimeout);
    }
    return last.status;
  };
  const absl::Status status = unary_->Retry(attempt, {}, unary_->closed(), least_period);

  lock.lock();
  if (status.ok()) valid_until_ = std::max(valid_until_, RenewedUntil(last.sent, response));
  if (HoldIsGone(status)) loss_ = Lost(status.message());
  absl::Status result = Ended();
  result.Update(status);
  return result;
}

absl::Status SessionlessHandle::ReleaseUnless(const std::stop_token& stop) {
  if (unary_->inherited()) return ForkError();
  auto request = RequestFor<v1::ReleaseRequest>(name_);
  {
    const std::lock_guard lock(mutex_);
    if (released_) return absl::OkStatus();
    if (release_id_.empty()) {
      release_id_ = NewCommandId();
      held_at_release_ = MachineClock().Now() < valid_until_;
      released_ = !loss_.ok();
      if (released_) return loss_;
    }
  }
  v1::ReleaseResponse response;
  const auto rpc = [&](auto& stub, auto& context) {
    std::unique_lock lock(mutex_);
    request.set_command_id(release_id_);
    lock.unlock();
    return stub.Release(&context, request, &response);
  };
  const UnaryCalls::Operation operation = unary_->Begin();
  return unary_->Retry([&] { return OnReleaseOutcome(unary_->Once(rpc, {}, stop)); }, {}, stop);
}

absl::Status SessionlessHandle::OnReleaseOutcome(const UnaryCalls::Outcome& outcome) {
  const std::lock_guard lock(mutex_);
  if (!outcome.status.ok() && !HoldIsGone(outcome.status)) {
    release_may_have_run_ |= outcome.reached;
    if (ReasonOf(outcome.status) != Reason::kCommandForgotten) return outcome.status;
    // The release may not have run. If it has, the next finds the hold gone.
    release_id_ = NewCommandId();
    return absl::UnavailableError(outcome.status.message());
  }
  released_ = true;
  // An earlier attempt may have ended the hold. If it was valid then, nothing else had.
  const bool ended_by_us = release_may_have_run_ && held_at_release_;
  return outcome.status.ok() || ended_by_us ? absl::OkStatus() : Lost(outcome.status.message());
}

absl::Status SessionlessHandle::Ended() const {
  return release_id_.empty() ? loss_ : absl::FailedPreconditionError("the lock was released");
}

absl::Status SessionlessHandle::Lost(absl::string_view detail) const {
  return LostError(name_.key,
                   {.reason = v1::LOSS_REASON_LEASE_EXPIRED, .message = std::string(detail)});
}

std::string NewCommandId() {
  std::random_device random;
  return absl::StrFormat("%08x%08x%08x%08x", random(), random(), random(), random());
}

}  // namespace holdfast::client
