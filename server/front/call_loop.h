// SPDX-License-Identifier: Apache-2.0
//
// The event loop on which an API runs its EngineCalls, and the HTTP API also its connections. It is
// not the engine's, so that parsing and TLS handshakes delay no renewal or probe. libuv cannot
// watch a socket that libmicrohttpd closes behind its back.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <vector>

#include "absl/functional/function_ref.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Used by one thread, except for Post.
class CallLoop {
 public:
  using Task = std::function<void()>;

  explicit CallLoop(const Clock* clock);
  ~CallLoop();
  CallLoop(const CallLoop&) = delete;
  CallLoop& operator=(const CallLoop&) = delete;

  BootTime Now() const { return clock_.Now(); }

  // Tasks run in the order of the calls.
  void Post(Task task);
  void After(absl::Duration delay, Task task);
  // Reports these epoll events until the file is closed. False: the kernel refused.
  bool Watch(int file, uint32_t events) const;
  // Replaces the events of a file that is watched.
  void Rewatch(int file, uint32_t events) const;

  // Reports the files that have events, and then runs the tasks that are due.
  void RunOnce(bool may_sleep, absl::FunctionRef<void(int file)> on_event);

 private:
  const Clock& clock_;
  const int epoll_;
  const int wake_;  // an eventfd
  std::multimap<BootTime, Task> timers_;
  std::mutex mutex_;
  // Guarded by mutex_.
  std::vector<Task> posted_;
  bool sleeping_ = false;
};

}  // namespace holdfast::server
