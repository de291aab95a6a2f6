// SPDX-License-Identifier: Apache-2.0
//
// The C++ client of the Holdfast distributed lock service.
//
//   absl::StatusOr<holdfast::Lock> lock = client.Acquire("order:1001", {.wait = 5s});
//   if (!lock.ok()) return lock.status();
//   Submit(lock->token(), lock->stop_token());
//   return lock->Release();
//
// The daemon renews a lock while the process lives, up to its max hold of 3 minutes by default.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "holdfast/errors.h"
#include "holdfast/key_state.h"
#include "holdfast/lock.h"
#include "holdfast/options.h"
#include "holdfast/semaphore.h"
#include "holdfast/sessionless_lock.h"

namespace holdfast {

struct Leader {
  std::string value;
  int64_t token = 0;  // identifies the term
};

// Receives nullopt while there is no leader. Returns whether to continue.
using LeaderCallback = std::function<bool(const std::optional<Leader>&)>;

// What a LockClient and its semaphores call. Implement it to mock a client.
class LockClientInterface {
 public:
  virtual ~LockClientInterface() = default;

  // Every acquire ends here. TryAcquire sets `wait` to zero, a semaphore sets `permits`, and
  // Campaign passes its value as `note`.
  virtual absl::StatusOr<Lock> Acquire(const std::vector<std::string>& keys,
                                       LockOptions options) = 0;
  // The acquire of WithLock and WithPermit, whose lock Close must not release.
  virtual absl::StatusOr<Lock> AcquireScoped(const std::vector<std::string>& keys,
                                             LockOptions options) {
    return Acquire(keys, std::move(options));
  }
  virtual absl::Status Observe(const std::string& /*election*/, const LeaderCallback& /*on_change*/,
                               const std::stop_token& /*stop*/) {
    return absl::UnimplementedError("this client does not implement Observe");
  }
  virtual absl::Status Lead(const std::string& /*election*/, const std::string& /*value*/,
                            const LockedWork& /*work*/, const std::stop_token& /*stop*/) {
    return absl::UnimplementedError("this client does not implement Lead");
  }
  virtual absl::StatusOr<KeyState> Inspect(const std::string& /*key*/,
                                           const std::stop_token& /*stop*/) {
    return absl::UnimplementedError("this client does not implement Inspect");
  }
  virtual absl::StatusOr<SessionlessLock> AcquireSessionless(const std::string& /*key*/,
                                                             const LockOptions& /*options*/) {
    return absl::UnimplementedError("this client does not implement AcquireSessionless");
  }
  virtual absl::StatusOr<SessionlessLock> Restore(const std::string& /*serialized*/) {
    return absl::UnimplementedError("this client does not implement Restore");
  }
  // The LockClient's destructor calls it too.
  virtual void Close() {}
};

// Acquires locks over one shared session, which it replaces if it ends. Thread-safe: create one
// for the whole process. After a failed or cancelled acquire, nothing stays held. In a forked
// child its calls fail, and closing or destroying it leaves the parent's locks alone.
class LockClient {
 public:
  // Validates the options. The client connects on first use.
  static absl::StatusOr<LockClient> Create(ClientOptions options = {});

  // For tests: a client that calls a mock, which must not be null.
  explicit LockClient(std::shared_ptr<LockClientInterface> impl);

  LockClient(LockClient&&) noexcept;
  LockClient& operator=(LockClient&&) noexcept;
  ~LockClient();

  absl::StatusOr<Lock> Acquire(const std::string& key, LockOptions options = {});
  // Fails with IsBusy instead of waiting for another holder.
  absl::StatusOr<Lock> TryAcquire(const std::string& key, LockOptions options = {});
  // 1 to 16 keys, all or none, without deadlock in any order. The lock is lost if any key is.
  absl::StatusOr<Lock> AcquireAll(const std::vector<std::string>& keys, LockOptions options = {});

  // Runs `work` under the lock and then releases it. Returns the acquire's failure, else the loss
  // of the lock, else the work's status. Close signals the work, but keeps the key until the work
  // returns.
  absl::Status WithLock(const std::string& key, const LockedWork& work, LockOptions options = {});

  // A semaphore with 1 to 1,000 permits. All users of the key must give the same number.
  holdfast::Semaphore Semaphore(std::string key, uint32_t permits);

  // Waits until the caller leads the election, and publishes `value` to observers. Candidates are
  // elected in order of arrival. Leadership has no max hold: release the lock to resign.
  absl::StatusOr<Lock> Campaign(const std::string& election, std::string value,
                                std::stop_token stop = {});
  // Campaigns, and runs `work` on the calling thread while this process leads. The lock's stop
  // token fires if the term is lost, `stop` fires or the client is closed. Nothing is released
  // before the work returns. After a loss it logs the work's failure and campaigns again. It
  // outlasts outages of any length, also if no daemon has started yet. It resigns and returns:
  //   the work's status, if the work returns while it leads
  //   kCancelled after `stop` or Close
  //   kInvalidArgument, kUnauthenticated or kPermissionDenied, which a retry would not fix
  // A call on the work's thread that would wait for the election's key fails; see IsSelfWait.
  absl::Status Lead(const std::string& election, const std::string& value, const LockedWork& work,
                    const std::stop_token& stop = {});
  // Reports the current leader and then each change, on the calling thread. It reconnects by
  // itself, and can miss terms that ended meanwhile. OK once `on_change` returns false.
  absl::Status Observe(const std::string& election, const LeaderCallback& on_change,
                       const std::stop_token& stop = {});

  // Who holds the key and who waits for it. It takes no lock and opens no session. During an outage
  // it fails with kUnavailable after the connect timeout.
  absl::StatusOr<KeyState> Inspect(const std::string& key, const std::stop_token& stop = {});

  // Waits like Acquire for a lock that another process can take over. Each call is a new owner. The
  // lock lasts for its lease unless it is renewed, and at most for its max hold. The options
  // `owner`, `min_hold` and `heartbeat` are errors.
  absl::StatusOr<SessionlessLock> AcquireSessionless(const std::string& key,
                                                     const LockOptions& options = {});
  // Fails with IsBusy instead of waiting for another holder.
  absl::StatusOr<SessionlessLock> TryAcquireSessionless(const std::string& key,
                                                        LockOptions options = {});
  // The lock that SessionlessLock::Serialize wrote, in any Holdfast library. It does no I/O, so the
  // lock does not count as held until it has been renewed.
  absl::StatusOr<SessionlessLock> Restore(const std::string& serialized);

  // Cancels waiting calls and releases all locks, which report themselves as lost. It does not wait
  // for work under WithLock or Lead, whose key stays locked, and leaves sessionless locks held. The
  // destructor does the same, but must not run while calls other than those two are in progress.
  void Close();

 private:
  std::shared_ptr<LockClientInterface> impl_;
};

}  // namespace holdfast
