// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/loss_notifier.h"

#include <thread>
#include <utility>

namespace holdfast::client {

void LossNotifier::Post(std::stop_source stop) {
  const std::lock_guard lock(mutex_);
  due_.push_back(std::move(stop));
  if (threads_ == kMaxThreads) return;
  ++threads_;
  // Detached, because a callback may destroy the client.
  std::thread([self = shared_from_this()] { self->Run(); }).detach();
}

void LossNotifier::Run() {
  std::unique_lock lock(mutex_);
  while (!due_.empty()) {
    std::stop_source stop = std::move(due_.front());
    due_.pop_front();
    lock.unlock();
    stop.request_stop();
    lock.lock();
  }
  --threads_;
}

}  // namespace holdfast::client
