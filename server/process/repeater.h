// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

#include "absl/time/time.h"

namespace holdfast::server {

// Calls a function again and again, on a thread of its own, until it is destroyed.
class Repeater {
 public:
  // `call` for the first time when `pause` has passed.
  Repeater(absl::Duration pause, std::function<void()> call);
  // Waits for a call that is under way.
  ~Repeater();
  Repeater(const Repeater&) = delete;
  Repeater& operator=(const Repeater&) = delete;

  // From within a call: no other follows until Resume(), and the thread does not wake up.
  void Suspend();
  // Any thread. If it is suspended, the next call follows a whole pause later.
  void Resume();

 private:
  void Run();

  const absl::Duration pause_;
  const std::function<void()> call_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool ended_ = false;      // guarded by mutex_
  bool suspended_ = false;  // guarded by mutex_
  std::thread thread_;
};

}  // namespace holdfast::server
