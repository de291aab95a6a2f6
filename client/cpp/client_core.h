// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "client/cpp/dialer.h"
#include "client/cpp/fork_guard.h"
#include "client/cpp/held_locks.h"
#include "client/cpp/key_queues.h"
#include "client/cpp/session_pool.h"
#include "holdfast/lock_client.h"

namespace holdfast::client {

// What is behind a LockClient and its semaphores. Thread-safe.
class ClientCore final : public LockClientInterface {
 public:
  // Validates the options, and reads no environment variable.
  static absl::StatusOr<std::shared_ptr<ClientCore>> Create(ClientOptions options);
  ~ClientCore() override { Close(); }

  absl::StatusOr<Lock> Acquire(const std::vector<std::string>& keys, LockOptions options) override;
  absl::StatusOr<Lock> AcquireScoped(const std::vector<std::string>& keys,
                                     LockOptions options) override;
  absl::Status Observe(const std::string& election, const LeaderCallback& on_change,
                       const std::stop_token& stop) override;
  void Close() override;

  // The unreleased locks on a key.
  std::vector<std::shared_ptr<LockState>> LocksOn(const std::string& key) { return held_->On(key); }

 private:
  struct Call;
  using StateOr = absl::StatusOr<std::shared_ptr<LockState>>;

  explicit ClientCore(ClientOptions options);

  // Whether this is a forked child's copy, which must not be destroyed.
  bool inherited() const { return fork_guard_.inherited(); }
  // `scoped`: the caller releases the lock when its work returns, so Close must not.
  absl::StatusOr<Lock> AcquireLock(const std::vector<std::string>& keys, LockOptions options,
                                   bool scoped);
  StateOr AcquireInTurn(Call& call);
  StateOr AcquireWithRetries(Call& call);
  // Null: other work has a borrowed key under the call's owner.
  StateOr AcquireOnce(Call& call);
  void WarnOfPermitReentry(const std::string& key);

  const ForkGuard fork_guard_;
  Dialer dialer_;
  SessionPool pool_{dialer_};
  KeyQueues queues_;
  const std::shared_ptr<HeldLocks> held_ = std::make_shared<HeldLocks>();
  std::stop_source closed_;
  std::atomic<bool> warned_of_permits_ = false;
};

// Runs the work if the acquire succeeded; see LockClient::WithLock.
absl::Status RunLocked(absl::StatusOr<Lock> lock, const LockedWork& work);

}  // namespace holdfast::client
