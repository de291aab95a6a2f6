// SPDX-License-Identifier: Apache-2.0
#include "server/process/repeater.h"

#include <utility>

namespace holdfast::server {

Repeater::Repeater(absl::Duration pause, std::function<void()> call)
    : pause_(pause), call_(std::move(call)), thread_([this] { Run(); }) {}

Repeater::~Repeater() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    ended_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

void Repeater::Suspend() {
  const std::lock_guard<std::mutex> lock(mutex_);
  suspended_ = true;
}

void Repeater::Resume() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (std::exchange(suspended_, false)) changed_.notify_one();
}

void Repeater::Run() {
  std::unique_lock<std::mutex> lock(mutex_);
  const auto pause = absl::ToChronoNanoseconds(pause_);
  while (!changed_.wait_for(lock, pause, [this] { return ended_; })) {
    lock.unlock();
    call_();
    lock.lock();
    changed_.wait(lock, [this] { return ended_ || !suspended_; });
  }
}

}  // namespace holdfast::server
