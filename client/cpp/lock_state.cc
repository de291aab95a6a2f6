// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/lock_state.h"

#include <utility>

namespace holdfast::client {

LockState::LockState(std::shared_ptr<SharedSession> session, std::shared_ptr<Claim> claim)
    : claim_(std::move(claim)), session_(std::move(session)) {}

void LockState::set_on_release(std::function<void()> on_release) {
  on_release_ = std::move(on_release);
}

std::shared_ptr<SharedSession> LockState::session() {
  const std::lock_guard lock(mutex_);
  return session_;
}

absl::Status LockState::WhileHeld(absl::Status (SharedSession::*action)(Claim&)) {
  const std::shared_ptr<SharedSession> shared = session();
  absl::Status status = shared == nullptr ? claim_->loss() : std::invoke(action, *shared, *claim_);
  if (session() == nullptr) status.Update(absl::FailedPreconditionError("the lock was released"));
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
