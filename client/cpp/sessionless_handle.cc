// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/sessionless_handle.h"

#include <algorithm>
#include <thread>

#include "client/cpp/failures.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_acquire.h"
#include "client/lib/sessionless_hold.h"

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
  const BootTime valid_until = valid_until_;
  lock.unlock();

  const UnaryCalls::Operation operation = unary_->Begin();
  const Dialer& dialer = unary_->dialer();
  const auto renewal =
      RenewHold(*unary_, request, valid_until, dialer.DefaultPolicy(), unary_->closed());
  const absl::Status status = PublicCallError(dialer, renewal.status());

  lock.lock();
  if (renewal.ok()) valid_until_ = std::max(valid_until_, renewal->valid_until);
  if (HoldIsGone(status)) loss_ = Lost(status.message());
  absl::Status result = Ended();
  result.Update(status);
  return result;
}

absl::Status SessionlessHandle::Release() {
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
    request.set_command_id(release_id_);
  }
  const UnaryCalls::Operation operation = unary_->Begin();
  const Dialer& dialer = unary_->dialer();
  const absl::Status status = ReleaseHold(*unary_, request, dialer.DefaultPolicy(),
                                          unary_->closed(), &release_may_have_run_)
                                  .status();
  if (!status.ok() && !HoldIsGone(status)) return PublicCallError(dialer, status);
  const std::lock_guard lock(mutex_);
  released_ = true;
  // An earlier attempt may have ended the hold. If it was valid then, nothing else had.
  const bool ended_by_us = release_may_have_run_ && held_at_release_;
  return status.ok() || ended_by_us ? absl::OkStatus() : Lost(status.message());
}

absl::Status SessionlessHandle::Ended() const {
  return release_id_.empty() ? loss_ : absl::FailedPreconditionError("the lock was released");
}

absl::Status SessionlessHandle::Lost(absl::string_view detail) const {
  return LostError(name_.key,
                   {.reason = v1::LOSS_REASON_LEASE_EXPIRED, .message = std::string(detail)});
}

absl::StatusOr<SessionlessLock> AcquireWithoutSession(const std::shared_ptr<UnaryCalls>& unary,
                                                      const v1::AcquireRequest& request,
                                                      const std::string& client_name,
                                                      absl::Duration wait,
                                                      const std::stop_token& stop) {
  UnaryCalls::Operation operation = unary->Begin();
  auto acquire = std::make_unique<SessionlessAcquire>(*unary, request, client_name);
  const auto result = acquire->Run(wait, unary->dialer().DefaultPolicy(wait), stop);
  const auto* const response = result.ok() ? &std::get<v1::AcquireResponse>(*result) : nullptr;
  if (response != nullptr && response->has_grant()) {
    const v1::Grant& grant = response->grant();
    HoldName name{grant.fencing_token(), grant.namespace_(), grant.key(), grant.owner(),
                  grant.hold_id()};
    return SessionlessLock(
        std::make_shared<SessionlessHandle>(unary, std::move(name), acquire->valid_until()));
  }
  if (acquire->may_hold()) {
    // The client lives while its Close waits for the operation, so this thread needs no reference.
    std::thread([acquire = std::move(acquire), policy = unary->dialer().DefaultPolicy(),
                 operation = std::move(operation)] {
      acquire->Undo(policy);
    }).detach();
  }
  if (response == nullptr) return PublicCallError(unary->dialer(), result.status());
  return BusyError(request.key(), response->reason(), response->holders());
}

}  // namespace holdfast::client
