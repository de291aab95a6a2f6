// SPDX-License-Identifier: Apache-2.0
#include "client/lib/silence_detector.h"

#include "client/lib/stop.h"

namespace holdfast::client {
namespace {

constexpr absl::Duration kProbeInterval = absl::Seconds(2);
constexpr absl::Duration kProbeTimeout = absl::Seconds(3);

}  // namespace

std::shared_ptr<void> SilenceDetector::Watch() {
  const std::lock_guard lock(mutex_);
  if (!thread_.joinable()) {
    thread_ = std::jthread([this](const std::stop_token& stop) { Run(stop); });
  }
  ++watches_;
  watched_.notify_one();
  return {this, [](SilenceDetector* self) {
            const std::lock_guard ending(self->mutex_);
            --self->watches_;
          }};
}

void SilenceDetector::Run(const std::stop_token& stop) {
  while (AwaitNextProbe(stop)) {
    StoppableCall call(kProbeTimeout, stop);
    v1::WhoAmIResponse response;
    // Any other error is a response too, such as that of a daemon without this method.
    if (stub_.WhoAmI(&call.context, {}, &response).error_code() == grpc::DEADLINE_EXCEEDED) {
      silent_.request_stop();
      return;
    }
  }
}

bool SilenceDetector::AwaitNextProbe(const std::stop_token& stop) {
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
