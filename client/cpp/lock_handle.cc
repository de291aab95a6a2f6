// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/lock_handle.h"

#include <utility>

namespace holdfast::client {
namespace {

class LockHandle final : public LockInterface {
 public:
  explicit LockHandle(std::shared_ptr<LockState> state) : state_(std::move(state)) {}
  ~LockHandle() override {
    if (state_->inherited()) Leak(std::move(state_));
  }

  int64_t token() const override { return state_->claim().first_grant().fencing_token(); }

  std::vector<int64_t> tokens() const override {
    std::vector<int64_t> tokens;
    for (const auto& share : state_->claim().shares) tokens.push_back(share->grant.fencing_token());
    return tokens;
  }

  std::string owner() const override { return state_->claim().first_grant().owner(); }

  std::stop_token stop_token() const override {
    return state_->inherited() ? StoppedToken() : state_->claim().stop.get_token();
  }

  absl::Status Check() const override {
    return state_->inherited() ? ForkError() : state_->Check();
  }

  absl::Status Heartbeat() override {
    return state_->inherited() ? ForkError() : state_->Heartbeat();
  }

  absl::Status Release() override {
    return state_->inherited() ? absl::OkStatus() : state_->Release();
  }

 private:
  std::shared_ptr<LockState> state_;
};

}  // namespace

Lock MakeLock(std::shared_ptr<LockState> state) {
  return Lock(std::make_shared<LockHandle>(std::move(state)));
}

std::stop_token StoppedToken() {
  std::stop_source stopped;
  stopped.request_stop();
  return stopped.get_token();
}

}  // namespace holdfast::client
