// SPDX-License-Identifier: Apache-2.0
#include "server/front/call_loop.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

namespace holdfast::server {

CallLoop::CallLoop(const Clock* clock)
    : clock_(*clock), epoll_(epoll_create1(EPOLL_CLOEXEC)), wake_(eventfd(0, EFD_CLOEXEC)) {
  Watch(wake_, EPOLLIN | EPOLLET);  // each write is an edge, so it is never read
}

CallLoop::~CallLoop() {
  close(wake_);
  close(epoll_);
}

void CallLoop::Post(Task task) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    posted_.push_back(std::move(task));
    if (!std::exchange(sleeping_, false)) return;
  }
  eventfd_write(wake_, 1);
}

void CallLoop::After(absl::Duration delay, Task task) {
  timers_.emplace(Now() + delay, std::move(task));
}

bool CallLoop::Watch(int file, uint32_t events) const {
  epoll_event event = {events, {.fd = file}};
  return epoll_ctl(epoll_, EPOLL_CTL_ADD, file, &event) == 0;
}

void CallLoop::Rewatch(int file, uint32_t events) const {
  epoll_event event = {events, {.fd = file}};
  epoll_ctl(epoll_, EPOLL_CTL_MOD, file, &event);
}

void CallLoop::RunOnce(bool may_sleep, absl::FunctionRef<void(int)> on_event) {
  constexpr int kMaxEvents = 256;
  constexpr int64_t kMaxSleepMs = 1000;
  int64_t sleep_ms = -1;  // until an event
  if (!timers_.empty()) {
    const int64_t until_timer = absl::ToInt64Milliseconds(timers_.begin()->first - Now()) + 1;
    sleep_ms = std::clamp<int64_t>(until_timer, 0, kMaxSleepMs);
  }
  std::unique_lock<std::mutex> lock(mutex_);
  sleeping_ = may_sleep && posted_.empty();
  if (!sleeping_) sleep_ms = 0;
  lock.unlock();

  epoll_event events[kMaxEvents];
  const int count = epoll_wait(epoll_, events, kMaxEvents, static_cast<int>(sleep_ms));

  lock.lock();
  sleeping_ = false;
  const std::vector<Task> tasks = std::exchange(posted_, {});
  lock.unlock();
  for (int i = 0; i < count; ++i) {
    if (events[i].data.fd != wake_) on_event(events[i].data.fd);
  }
  for (const Task& task : tasks) task();
  for (const BootTime now = Now(); !timers_.empty() && timers_.begin()->first <= now;) {
    timers_.extract(timers_.begin()).mapped()();
  }
}

}  // namespace holdfast::server
