// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>
#include <memory>
#include <mutex>

#include "client/cpp/shared_session.h"

namespace holdfast::client {

// What is behind a Lock: a claim, and its session until the release. Thread-safe.
class LockState {
 public:
  LockState(std::shared_ptr<SharedSession> session, std::shared_ptr<Claim> claim);

  Claim& claim() const { return *claim_; }
  // Whether this is a forked child's copy. Then nothing else may be called but claim().
  bool inherited() const { return fork_guard_.inherited(); }
  // Null once released.
  std::shared_ptr<SharedSession> session();
  // Set it before the lock is returned to its user.
  void set_on_release(std::function<void()> on_release);

  absl::Status Check() { return WhileHeld(&SharedSession::Check); }
  absl::Status Heartbeat() { return WhileHeld(&SharedSession::Feed); }
  absl::Status Release();

 private:
  absl::Status WhileHeld(absl::Status (SharedSession::*action)(Claim&));

  const ForkGuard fork_guard_;
  const std::shared_ptr<Claim> claim_;
  std::function<void()> on_release_;
  std::mutex mutex_;
  std::shared_ptr<SharedSession> session_;  // guarded by mutex_; null once released
};

}  // namespace holdfast::client
