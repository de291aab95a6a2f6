// SPDX-License-Identifier: Apache-2.0
#include "holdfast/lock.h"

#include <utility>

#include "client/cpp/lock_handle.h"

namespace holdfast {
namespace {

absl::Status HoldsNothing() { return absl::FailedPreconditionError("the Lock holds nothing"); }

}  // namespace

Lock::Lock(std::shared_ptr<LockInterface> impl) : impl_(std::move(impl)) {}

Lock& Lock::operator=(Lock&& other) noexcept {
  Lock previous(std::move(other));
  impl_.swap(previous.impl_);
  return *this;
}

Lock::~Lock() { Release().IgnoreError(); }

int64_t Lock::token() const { return impl_ ? impl_->token() : 0; }

std::vector<int64_t> Lock::tokens() const {
  return impl_ ? impl_->tokens() : std::vector<int64_t>();
}

std::string Lock::owner() const { return impl_ ? impl_->owner() : ""; }

std::stop_token Lock::stop_token() const {
  return impl_ ? impl_->stop_token() : client::StoppedToken();
}

absl::Status Lock::Check() const { return impl_ ? impl_->Check() : HoldsNothing(); }

absl::Status Lock::Heartbeat() { return impl_ ? impl_->Heartbeat() : HoldsNothing(); }

absl::Status Lock::Release() { return impl_ ? impl_->Release() : absl::OkStatus(); }

}  // namespace holdfast
