// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <stop_token>

namespace holdfast::client {

// Requests stops on threads of its own, because the application's stop callbacks may block, and the
// session's threads must not. A thread exists only while it has work. Thread-safe.
class LossNotifier : public std::enable_shared_from_this<LossNotifier> {
 public:
  void Post(std::stop_source stop);

 private:
  // So many callbacks can block before they delay the notification of another lock.
  static constexpr int kMaxThreads = 16;

  void Run();

  std::mutex mutex_;
  std::deque<std::stop_source> due_;  // at most one for each lock and key
  int threads_ = 0;
};

}  // namespace holdfast::client
