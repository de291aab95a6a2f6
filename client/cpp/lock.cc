// SPDX-License-Identifier: Apache-2.0
#include "holdfast/lock.h"

#include <utility>

#include "client/cpp/lock_state.h"

namespace holdfast {
namespace {

absl::Status EmptyLockError() { return absl::FailedPreconditionError("the Lock holds nothing"); }

}  // namespace

Lock::Lock(std::shared_ptr<client::LockState> state) : state_(std::move(state)) {}

Lock& Lock::operator=(Lock&& other) noexcept {
  Lock previous(std::move(other));
  state_.swap(previous.state_);
  return *this;
}

Lock::~Lock() { Release().IgnoreError(); }

int64_t Lock::token() const { return state_ ? state_->claim().grants.front().fencing_token() : 0; }

std::vector<int64_t> Lock::tokens() const {
  std::vector<int64_t> tokens;
  if (state_ == nullptr) return tokens;
  for (const v1::Grant& grant : state_->claim().grants) tokens.push_back(grant.fencing_token());
  return tokens;
}

std::string Lock::owner() const { return state_ ? state_->claim().grants.front().owner() : ""; }

std::stop_token Lock::stop_token() const {
  if (state_) return state_->claim().stop.get_token();
  std::stop_source stopped;
  stopped.request_stop();
  return stopped.get_token();
}

absl::Status Lock::Check() const { return state_ ? state_->Check() : EmptyLockError(); }
absl::Status Lock::Heartbeat() { return state_ ? state_->Heartbeat() : EmptyLockError(); }
absl::Status Lock::Release() { return state_ ? state_->Release() : absl::OkStatus(); }

}  // namespace holdfast
