// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/status.h"

namespace holdfast {

// What a Lock calls; see Lock for the methods. Implement it to mock a lock. The Lock's destructor
// calls Release, also if that was called before.
class LockInterface {
 public:
  virtual ~LockInterface() = default;

  virtual int64_t token() const = 0;
  virtual std::vector<int64_t> tokens() const { return {token()}; }
  virtual std::string owner() const { return ""; }
  virtual std::stop_token stop_token() const { return {}; }
  virtual absl::Status Check() const { return absl::OkStatus(); }
  virtual absl::Status Heartbeat() { return Check(); }
  virtual absl::Status Release() = 0;
};

// A held lock on one or more keys, released by its destructor. It may outlive its client, and is
// lost then. Methods are thread-safe. A default-constructed or moved-from Lock holds nothing, and
// neither does the copy in a forked child.
class [[nodiscard]] Lock {
 public:
  Lock() = default;
  // For tests: a lock that calls a mock.
  explicit Lock(std::shared_ptr<LockInterface> impl);
  Lock(Lock&&) noexcept = default;
  Lock& operator=(Lock&& other) noexcept;
  ~Lock();

  // The fencing token of the first key. The protected resource should reject a token smaller than
  // the largest it has seen. A semaphore's token is only an identifier.
  int64_t token() const;
  // In the order of the keys.
  std::vector<int64_t> tokens() const;
  // The secret with which another thread or service can reenter; see LockOptions::owner.
  std::string owner() const;

  // Stop is requested when the lock is lost or released. A std::stop_callback never runs on a
  // thread that keeps locks alive, so it may block, release the lock or close the client.
  std::stop_token stop_token() const;

  // OK if the lock is held at this moment; else IsLost, or kFailedPrecondition after Release. It
  // reads the clock and does no I/O, so it is right even just after a pause of the process.
  absl::Status Check() const;

  // Reports progress on a lock acquired with LockOptions::heartbeat.
  absl::Status Heartbeat();

  // Unlike the destructor, reports whether the lock was lost. Further calls return OK. If the
  // daemon is silent, the release continues in the background after 10 s; while the session moves
  // to another daemon, after the connect timeout if that is shorter. With
  // ClientOptions::background_release it does not wait for the daemon.
  absl::Status Release();

 private:
  std::shared_ptr<LockInterface> impl_;
};

// Work that runs under a lock. It should return soon after the lock's stop token fires.
using LockedWork = std::function<absl::Status(Lock&)>;

}  // namespace holdfast
