// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <stop_token>
#include <thread>

#include "holdfast/v1/lock.grpc.pb.h"

namespace holdfast::client {

// Probes a connection while calls run on it, because a frozen daemon looks like a busy key or a
// slow store to them. Thread-safe.
class SilenceDetector {
 public:
  explicit SilenceDetector(v1::LockService::Stub& stub) : stub_(stub) {}

  // The connection is probed while the result exists.
  std::shared_ptr<void> Watch();
  // Stops when a probe has gone unanswered.
  std::stop_token silent() const { return silent_.get_token(); }

 private:
  void Run(const std::stop_token& stop);
  bool AwaitNextProbe(const std::stop_token& stop);

  v1::LockService::Stub& stub_;
  std::stop_source silent_;

  std::mutex mutex_;
  std::condition_variable_any watched_;  // awaited by AwaitNextProbe
  // Guarded by mutex_.
  int watches_ = 0;
  std::jthread thread_;  // starts with the first watch
};

}  // namespace holdfast::client
