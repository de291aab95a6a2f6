// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <utility>

#include "client/lib/unary_calls.h"
#include "holdfast/sessionless_lock.h"
#include "src/base/hold_name.h"

namespace holdfast::client {

// What is behind a SessionlessLock. Its copy in a forked child holds nothing. Thread-safe.
class SessionlessHandle final : public SessionlessLockInterface {
 public:
  SessionlessHandle(std::shared_ptr<UnaryCalls> unary, HoldName name, BootTime valid_until)
      : unary_(std::move(unary)), name_(std::move(name)), valid_until_(valid_until) {}

  std::string key() const override { return name_.key; }
  int64_t token() const override { return name_.token; }
  std::string Serialize() const override { return name_.Serialize(); }
  absl::Status Check() const override;
  absl::Status Renew(std::optional<std::chrono::milliseconds> lease) override;
  absl::Status Release() override;

 private:
  absl::Status Ended() const;  // with mutex_ held
  absl::Status Lost(absl::string_view detail) const;

  const std::shared_ptr<UnaryCalls> unary_;
  const HoldName name_;
  std::atomic<bool> release_may_have_run_ = false;

  mutable std::mutex mutex_;
  // Guarded by mutex_.
  BootTime valid_until_;
  absl::Status loss_;       // reported by the daemon, and final
  std::string release_id_;  // set when the first release begins
  bool held_at_release_ = false;
  bool released_ = false;
};

// Implements LockClient::AcquireSessionless for a valid request. `stop` must also stop when the
// client is closed.
absl::StatusOr<SessionlessLock> AcquireWithoutSession(const std::shared_ptr<UnaryCalls>& unary,
                                                      const v1::AcquireRequest& request,
                                                      const std::string& client_name,
                                                      absl::Duration wait,
                                                      const std::stop_token& stop);

}  // namespace holdfast::client
