// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <stop_token>
#include <thread>
#include <vector>

#include "client/cpp/shared_session.h"
#include "client/lib/dialer.h"
#include "holdfast/options.h"

namespace holdfast::client {

// Provides the session for new acquires. Its own thread opens sessions, so that callers can stop
// waiting, and drops a retired one, so that an idle client does not delay a drain. Thread-safe.
class SessionPool {
 public:
  SessionPool(const ClientOptions& options, Dialer& dialer,
              std::shared_ptr<BackgroundReleases> releases);

  // If there is no usable session, waits for one attempt at each address.
  absl::StatusOr<std::shared_ptr<SharedSession>> Get(const std::stop_token& stop);
  // Ends the claims of all sessions as lost, and waits for no daemon. Stop the calls of Get first.
  void Revoke();
  // Closes all sessions. Call it once, after Revoke and before the destructor.
  void Close();

 private:
  // Sessions keep it alive, because a lock's session can outlive the pool.
  struct Monitor {
    std::mutex mutex;
    std::condition_variable_any changed;  // awaited by Get and Run
  };

  void Run(const std::stop_token& stop);
  // Retires the session if it is elsewhere and the daemon at the first address serves.
  void ReturnToLocal(SharedSession& session, const std::stop_token& stop);
  absl::StatusOr<std::shared_ptr<SharedSession>> OpenAny(const std::stop_token& stop);
  absl::Status Open(SharedSession& session, size_t turn) const;
  std::vector<std::weak_ptr<SharedSession>> Sessions();

  const ClientOptions& options_;
  Dialer& dialer_;
  const std::shared_ptr<BackgroundReleases> releases_;
  const std::shared_ptr<MaxHoldWarnings> warnings_ = std::make_shared<MaxHoldWarnings>();
  const std::shared_ptr<Monitor> monitor_ = std::make_shared<Monitor>();

  // Guarded by the monitor.
  std::shared_ptr<SharedSession> current_;
  bool wanted_ = false;
  uint64_t rounds_ = 0;
  absl::Status last_failure_;
  std::vector<std::weak_ptr<SharedSession>> sessions_;

  size_t turn_ = 0;  // used by the thread only
  std::jthread thread_;
};

}  // namespace holdfast::client
