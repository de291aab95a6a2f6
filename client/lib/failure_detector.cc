// SPDX-License-Identifier: Apache-2.0
#include "client/lib/failure_detector.h"

#include "client/lib/client.h"
#include "client/lib/stop.h"

namespace holdfast::client {
namespace {

constexpr absl::Duration kProbeInterval = absl::Seconds(2);
constexpr absl::Duration kProbeTimeout = absl::Seconds(3);

}  // namespace

std::shared_ptr<void> FailureDetector::Watch() {
  const std::lock_guard lock(mutex_);
  if (!thread_.joinable()) {
    thread_ = std::jthread([this](const std::stop_token& stop) { Run(stop); });
  }
  ++watches_;
  watched_.notify_one();
  return {this, [](FailureDetector* self) {
            const std::lock_guard ending(self->mutex_);
            --self->watches_;
          }};
}

void FailureDetector::Run(const std::stop_token& stop) {
  while (AwaitNextProbe(stop)) {
    if (IsSilent(stop) || HasSuccessor(stop)) {
      failed_.request_stop();
      return;
    }
  }
}

bool FailureDetector::IsSilent(const std::stop_token& stop) const {
  StoppableCall call(kProbeTimeout, stop);
  v1::WhoAmIResponse response;
  // Any other error is a response too, such as that of a daemon without this method.
  return v1::LockService::Stub(channel_).WhoAmI(&call.context, {}, &response).error_code() ==
         grpc::DEADLINE_EXCEEDED;
}

// If no daemon serves, as in a grace period, a waiter keeps its queue entry where it is.
bool FailureDetector::HasSuccessor(const std::stop_token& stop) const {
  return dialer_.MayHaveAlternatives() &&
         !Client(channel_, kProbeTimeout).IsServing(stop).value_or(true) &&
         dialer_.FindServing(turn_ + 1, stop).has_value();
}

bool FailureDetector::AwaitNextProbe(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  do {
    watched_.wait(lock, stop, [&] { return watches_ > 0; });
    lock.unlock();
    Pause(kProbeInterval, stop);
    lock.lock();
  } while (watches_ == 0 && !stop.stop_requested());
  return !stop.stop_requested();
}

}  // namespace holdfast::client
