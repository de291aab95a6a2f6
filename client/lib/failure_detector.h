// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <stop_token>
#include <thread>
#include <utility>

#include "client/lib/dialer.h"

namespace holdfast::client {

// Probes a connection while calls run on it, because to them a daemon that is frozen or has lost
// its store looks like a busy key or a quiet watch. Thread-safe.
class FailureDetector {
 public:
  // `dialer` made the channel on this turn, and must outlive the detector.
  FailureDetector(const Dialer& dialer, std::shared_ptr<grpc::Channel> channel, size_t turn)
      : dialer_(dialer), channel_(std::move(channel)), turn_(turn) {}

  // The connection is probed while the result exists.
  std::shared_ptr<void> Watch();
  // Stops when a probe has gone unanswered, or the daemon cannot serve and another one can.
  std::stop_token failed() const { return failed_.get_token(); }

 private:
  void Run(const std::stop_token& stop);
  bool IsSilent(const std::stop_token& stop) const;
  bool HasSuccessor(const std::stop_token& stop) const;
  bool AwaitNextProbe(const std::stop_token& stop);

  const Dialer& dialer_;
  const std::shared_ptr<grpc::Channel> channel_;
  const size_t turn_;
  std::stop_source failed_;

  std::mutex mutex_;
  std::condition_variable_any watched_;  // awaited by AwaitNextProbe
  // Guarded by mutex_.
  int watches_ = 0;
  std::jthread thread_;  // starts with the first watch
};

}  // namespace holdfast::client
