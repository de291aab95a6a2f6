// SPDX-License-Identifier: Apache-2.0
//
// A libuv loop that any thread may turn, one at a time. It has a thread of its own, which sees to
// sockets and timers; who has work for the loop may do it himself instead, and may wait for what
// comes of it, because waking another thread takes longer than most turns do.
//
// libuv waits for events within uv_run(), where nobody else could use the loop meanwhile. So the
// waiting is done here, on uv_backend_fd(), as libuv's documentation has it for embedding a loop.
#pragma once

#include <uv.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <thread>

namespace holdfast::server {

class SharedLoop {
 public:
  SharedLoop() = default;
  SharedLoop(const SharedLoop&) = delete;
  SharedLoop& operator=(const SharedLoop&) = delete;

  // ---- The thread of its own, which calls these in this order.
  uv_loop_t* Open();
  // Until Stop(). `turn` is called in every turn, when libuv's callbacks have run: what is to be
  // done with what they brought, and with what was handed over by other threads.
  void Run(std::function<void()> turn);
  // Ends the loop with all that still closes on it; `between` may close more.
  void Close(const std::function<void()>& between);

  // ---- Any thread.
  // Has a turn made by the loop's own thread, soon.
  void Wake();
  // Makes a turn on this thread, or wakes the loop's own if somebody else is in a turn. Not to be
  // called with a lock that is taken within turns.
  void TurnHere();
  // The same, and waits for what comes of it: while `expects` says so after a turn, for the loop's
  // next event, to make the turn for it, too. Meanwhile the loop's own thread sleeps on. Gives up
  // soon; false: nothing came. `at_once`: it will hardly take longer than to go to sleep.
  bool TurnAndWaitHere(const std::function<bool()>& expects, bool at_once);
  void Stop();

 private:
  bool LockTurn();
  // With turn_mutex_ held.
  void Turn(bool with_events);
  void Watch(bool by_own_thread);
  bool WaitForEvent(bool at_once);
  // When the next timer is due, by uv_now(); at once where libuv has something else to do.
  uint64_t NextTimerMs() const;

  std::atomic<bool> stopping_{false};
  std::mutex wake_mutex_;  // guards running_, and wake_ against being used while it is closed
  bool running_ = false;
  uv_async_t wake_{};

  // The loop's thread waits for turn_mutex_. Who comes often would have it again and again before
  // that is awake.
  std::atomic<bool> own_turn_is_due_{false};
  std::mutex turn_mutex_;                 // held by who makes a turn, or waits; guards what follows
  std::atomic<std::thread::id> turning_;  // who that is
  std::function<void()> turn_;            // none: no turns are made
  uint64_t wakes_at_ms_ = 0;              // when the loop's thread does if nothing happens
  int waits_without_look_ = 0;
  int own_events_ = -1;  // what the loop's thread waits for: an epoll of the loop's
  uv_loop_t loop_{};
};

}  // namespace holdfast::server
