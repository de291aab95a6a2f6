// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <atomic>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "client/cpp/background_releases.h"
#include "client/cpp/client_options.h"
#include "client/cpp/held_locks.h"
#include "client/cpp/key_queues.h"
#include "client/cpp/leader_loops.h"
#include "client/cpp/session_pool.h"
#include "client/lib/dialer.h"
#include "client/lib/fork_guard.h"
#include "client/lib/unary_calls.h"
#include "holdfast/lock_client.h"

namespace holdfast::client {

// What is behind a LockClient and its semaphores. Thread-safe.
class ClientCore final : public LockClientInterface,
                         public std::enable_shared_from_this<ClientCore> {
 public:
  // Validates the options, and reads no environment variable.
  static absl::StatusOr<std::shared_ptr<ClientCore>> Create(ClientOptions options);
  ~ClientCore() override { Close(); }

  absl::StatusOr<Lock> Acquire(const std::vector<std::string>& keys, LockOptions options) override;
  absl::StatusOr<Lock> AcquireScoped(const std::vector<std::string>& keys,
                                     LockOptions options) override;
  absl::Status Observe(const std::string& election, const LeaderCallback& on_change,
                       const std::stop_token& stop) override;
  absl::Status Lead(const std::string& election, const std::string& value, const LockedWork& work,
                    const std::stop_token& stop) override;
  absl::StatusOr<KeyState> Inspect(const std::string& key, const std::stop_token& stop) override;
  absl::StatusOr<SessionlessLock> AcquireSessionless(const std::string& key,
                                                     const LockOptions& options) override;
  absl::StatusOr<SessionlessLock> Restore(const std::string& serialized) override;
  void Close() override;

  // The unreleased locks on a key.
  std::vector<std::shared_ptr<LockState>> LocksOn(const std::string& key) { return held_->On(key); }

 private:
  struct Call;
  enum class Use {
    kHandle,
    kScope,  // the caller releases the lock when its work returns, so Close must not
    kTerm,   // the same for a leader loop, which retries outages itself
  };
  using StateOr = absl::StatusOr<std::shared_ptr<LockState>>;

  explicit ClientCore(ClientOptions options);

  // Whether this is a forked child's copy, which must not be destroyed.
  bool inherited() const { return fork_guard_.inherited(); }
  // Keeps this object alive for a sessionless lock.
  std::shared_ptr<UnaryCalls> SharedUnary() { return {shared_from_this(), &unary_}; }
  absl::StatusOr<Lock> AcquireLock(const std::vector<std::string>& keys, LockOptions options,
                                   Use use);
  StateOr AcquireState(const std::vector<std::string>& keys, LockOptions options, Use use);
  StateOr AcquireInTurn(Call& call);
  StateOr AcquireWithRetries(Call& call);
  // Null: other work has a borrowed key under the call's owner.
  StateOr AcquireOnce(Call& call);
  void WarnOfPermitReentry(const std::string& key);

  const ForkGuard fork_guard_;
  const ClientOptions options_;
  Dialer dialer_{DialOptionsOf(options_)};
  const std::shared_ptr<BackgroundReleases> releases_ = std::make_shared<BackgroundReleases>();
  SessionPool pool_{options_, dialer_, releases_};
  KeyQueues queues_;
  const std::shared_ptr<HeldLocks> held_ = std::make_shared<HeldLocks>();
  std::stop_source closed_;
  UnaryCalls unary_{dialer_, closed_.get_token()};
  LeaderLoops loops_{closed_.get_token()};
  std::atomic<bool> warned_of_permits_ = false;
};

// Runs the work if the acquire succeeded; see LockClient::WithLock.
absl::Status RunLocked(absl::StatusOr<Lock> lock, const LockedWork& work);

}  // namespace holdfast::client
