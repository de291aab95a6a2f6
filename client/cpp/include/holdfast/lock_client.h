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
#include "holdfast/lock.h"
#include "holdfast/options.h"
#include "holdfast/semaphore.h"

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
  // Reports the current leader and then each change, on the calling thread. It reconnects by
  // itself, and can miss terms that ended meanwhile. OK once `on_change` returns false.
  absl::Status Observe(const std::string& election, const LeaderCallback& on_change,
                       const std::stop_token& stop = {});

  // Cancels waiting calls and releases all locks, which report themselves as lost. It does not wait
  // for work under WithLock, whose key stays locked. The destructor does the same, but must not run
  // while other calls than WithLock are in progress.
  void Close();

 private:
  std::shared_ptr<LockClientInterface> impl_;
};

}  // namespace holdfast
