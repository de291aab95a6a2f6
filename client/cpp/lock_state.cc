// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/lock_state.h"

#include <utility>

namespace holdfast::client {

LockState::LockState(std::shared_ptr<SharedSession> session, std::shared_ptr<Claim> claim)
    : claim_(std::move(claim)), session_(std::move(session)) {}

void LockState::set_on_release(std::function<void()> on_release) {
  on_release_ = std::move(on_release);
}

absl::Status LockState::WhileHeld(absl::Status (SharedSession::*action)(Claim&)) {
  // A stop callback must not become the session's last owner: it may run on the session's thread.
  if (claim_->stop.stop_requested() && !claim_->loss.ok()) return claim_->loss;
  std::unique_lock lock(mutex_);
  const std::shared_ptr<SharedSession> session = session_;
  lock.unlock();
  absl::Status status =
      session == nullptr ? absl::OkStatus() : std::invoke(action, *session, *claim_);
  lock.lock();
  if (session_ == nullptr) status.Update(absl::FailedPreconditionError("the lock was released"));
  lock.unlock();
  return status;
}

absl::Status LockState::Release() {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<SharedSession> session = std::exchange(session_, nullptr);
  lock.unlock();
  if (session == nullptr) return absl::OkStatus();
  if (on_release_) on_release_();
  return session->Release(*claim_);
}

}  // namespace holdfast::client
