// SPDX-License-Identifier: Apache-2.0
#include "holdfast/lock.h"

#include <utility>

#include "client/cpp/lock_state.h"

namespace holdfast {
namespace {

using State = std::shared_ptr<client::LockState>;

bool IsInherited(const State& state) { return state != nullptr && state->inherited(); }
bool IsUsable(const State& state) { return state != nullptr && !state->inherited(); }

absl::Status WhyUnusable(const State& state) {
  return state ? client::ForkError() : absl::FailedPreconditionError("the Lock holds nothing");
}

}  // namespace

Lock::Lock(std::shared_ptr<client::LockState> state) : state_(std::move(state)) {}

Lock& Lock::operator=(Lock&& other) noexcept {
  Lock previous(std::move(other));
  state_.swap(previous.state_);
  return *this;
}

Lock::~Lock() {
  if (IsInherited(state_)) client::Leak(std::exchange(state_, nullptr));
  Release().IgnoreError();
}

int64_t Lock::token() const { return state_ ? state_->claim().first_grant().fencing_token() : 0; }

std::vector<int64_t> Lock::tokens() const {
  std::vector<int64_t> tokens;
  if (state_ == nullptr) return tokens;
  for (const auto& share : state_->claim().shares) tokens.push_back(share->grant.fencing_token());
  return tokens;
}

std::string Lock::owner() const { return state_ ? state_->claim().first_grant().owner() : ""; }

std::stop_token Lock::stop_token() const {
  if (IsUsable(state_)) return state_->claim().stop.get_token();
  std::stop_source stopped;
  stopped.request_stop();
  return stopped.get_token();
}

absl::Status Lock::Check() const {
  return IsUsable(state_) ? state_->Check() : WhyUnusable(state_);
}

absl::Status Lock::Heartbeat() {
  return IsUsable(state_) ? state_->Heartbeat() : WhyUnusable(state_);
}

absl::Status Lock::Release() { return IsUsable(state_) ? state_->Release() : absl::OkStatus(); }

}  // namespace holdfast
