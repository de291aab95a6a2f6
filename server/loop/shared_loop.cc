// SPDX-License-Identifier: Apache-2.0
#include "server/loop/shared_loop.h"

#include <poll.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <utility>

#include "src/base/clock.h"

namespace holdfast::server {
namespace {

// Longer than a store nearby takes, and nobody notices if everything else waits as long.
constexpr timespec kLongestWait{0, 500'000};
constexpr absl::Duration kLook = absl::Microseconds(200);
constexpr int kWaitsWithoutLook = 20;  // after one that was in vain
// One for the answer, and one for what that may lead to.
constexpr int kMostWaits = 2;

}  // namespace

uv_loop_t* SharedLoop::Open() {
  uv_loop_init(&loop_);
  uv_async_init(&loop_, &wake_, [](uv_async_t*) {});
  own_events_ = epoll_create1(EPOLL_CLOEXEC);
  epoll_event event{EPOLLIN, {}};
  epoll_ctl(own_events_, EPOLL_CTL_ADD, uv_backend_fd(&loop_), &event);
  return &loop_;
}

void SharedLoop::Run(std::function<void()> turn) {
  {
    const std::lock_guard<std::mutex> lock(turn_mutex_);
    turn_ = std::move(turn);
  }
  {
    const std::lock_guard<std::mutex> lock(wake_mutex_);
    running_ = true;
  }
  while (!stopping_) {
    int timeout_ms = 0;
    {
      own_turn_is_due_ = true;
      const std::lock_guard<std::mutex> lock(turn_mutex_);
      own_turn_is_due_ = false;
      Turn(/*with_events=*/true);
      timeout_ms = uv_backend_timeout(&loop_);
      wakes_at_ms_ = NextTimerMs();
    }
    // The turn may have taken in Stop()'s wake-up.
    epoll_event event;
    if (timeout_ms != 0 && !stopping_) epoll_wait(own_events_, &event, 1, timeout_ms);
  }
  {
    const std::lock_guard<std::mutex> lock(wake_mutex_);
    running_ = false;
  }
  const std::lock_guard<std::mutex> lock(turn_mutex_);
  turn_ = nullptr;
}

void SharedLoop::Close(const std::function<void()>& between) {
  uv_close(reinterpret_cast<uv_handle_t*>(&wake_), nullptr);
  uv_run(&loop_, UV_RUN_NOWAIT);
  between();
  uv_run(&loop_, UV_RUN_DEFAULT);
  close(own_events_);
  uv_loop_close(&loop_);
}

void SharedLoop::Wake() {
  const std::lock_guard<std::mutex> lock(wake_mutex_);
  if (running_) uv_async_send(&wake_);
}

void SharedLoop::TurnHere() {
  if (!LockTurn()) return;
  const std::lock_guard<std::mutex> lock(turn_mutex_, std::adopt_lock);
  uv_update_time(&loop_);
  Turn(/*with_events=*/false);
  // The loop's thread sleeps for as long as it was to when it went.
  if (NextTimerMs() < wakes_at_ms_) Wake();
}

bool SharedLoop::TurnAndWaitHere(const std::function<bool()>& expects, bool at_once) {
  if (!LockTurn()) return false;
  const std::lock_guard<std::mutex> lock(turn_mutex_, std::adopt_lock);
  uv_update_time(&loop_);
  Turn(/*with_events=*/false);
  bool came = true;
  if (expects()) {
    Watch(/*by_own_thread=*/false);
    int waits = 0;
    do {
      came = WaitForEvent(at_once);
      Turn(/*with_events=*/true);
    } while (came && ++waits < kMostWaits && expects());
    Watch(/*by_own_thread=*/true);
  }
  if (NextTimerMs() < wakes_at_ms_) Wake();
  return came;
}

// Going to sleep and being woken takes as long as a store on the same machine. So it looks again
// and again at first, for as long as that helps.
bool SharedLoop::WaitForEvent(bool at_once) {
  pollfd events{uv_backend_fd(&loop_), POLLIN, 0};
  if (at_once && waits_without_look_ == 0) {
    const MachineClock clock;
    for (const BootTime end = clock.Now() + kLook; clock.Now() < end;) {
      if (poll(&events, 1, 0) > 0) return true;
    }
    waits_without_look_ = kWaitsWithoutLook;
  }
  if (at_once) --waits_without_look_;
  return ppoll(&events, 1, &kLongestWait, nullptr) > 0;
}

// Else somebody else is in a turn, or about to be, and sees to it.
bool SharedLoop::LockTurn() {
  if (own_turn_is_due_) return false;
  if (turning_ == std::this_thread::get_id() || !turn_mutex_.try_lock()) {
    Wake();
    return false;
  }
  if (turn_ != nullptr) return true;
  turn_mutex_.unlock();
  return false;
}

void SharedLoop::Turn(bool with_events) {
  turning_ = std::this_thread::get_id();
  if (with_events) uv_run(&loop_, UV_RUN_NOWAIT);
  turn_();
  turning_ = std::thread::id();
}

void SharedLoop::Watch(bool by_own_thread) {
  epoll_event event{by_own_thread ? EPOLLIN : 0U, {}};
  epoll_ctl(own_events_, EPOLL_CTL_MOD, uv_backend_fd(&loop_), &event);
}

void SharedLoop::Stop() {
  stopping_ = true;
  Wake();
}

uint64_t SharedLoop::NextTimerMs() const {
  const int timeout_ms = uv_backend_timeout(&loop_);
  return timeout_ms < 0 ? UINT64_MAX : uv_now(&loop_) + static_cast<uint64_t>(timeout_ms);
}

}  // namespace holdfast::server
