// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"

namespace holdfast {

// What a SessionlessLock calls; see that for the methods. Implement it to mock one.
class SessionlessLockInterface {
 public:
  virtual ~SessionlessLockInterface() = default;

  virtual std::string key() const = 0;
  virtual int64_t token() const = 0;
  virtual std::string Serialize() const = 0;
  virtual absl::Status Check() const = 0;
  virtual absl::Status Renew(std::optional<std::chrono::milliseconds> lease) = 0;
  virtual absl::Status Release() = 0;
};

// A lock that outlives its client and its process. Only Renew renews it, and it ends with Release,
// its lease or its max hold. The destructor does not release it. Thread-safe; copies share their
// state. A moved-from lock may only be destroyed or assigned to.
class [[nodiscard]] SessionlessLock {
 public:
  // For tests: a lock that calls a mock, which must not be null.
  explicit SessionlessLock(std::shared_ptr<SessionlessLockInterface> impl)
      : impl_(std::move(impl)) {}

  std::string key() const { return impl_->key(); }
  // The fencing token; see Lock::token.
  int64_t token() const { return impl_->token(); }
  // The text for LockClient::Restore. It is a secret: whoever has it can renew and release the
  // lock.
  std::string Serialize() const { return impl_->Serialize(); }

  // OK if this object's grant or last renewal is still valid; else IsLost, or kFailedPrecondition
  // after Release. It does no I/O, and does not know what other processes have done.
  absl::Status Check() const { return impl_->Check(); }

  // Extends the lease to this long from now, by default to the lease of the acquire. It never
  // shortens the lease or passes the max hold. IsLost if the lock has ended.
  absl::Status Renew(std::optional<std::chrono::milliseconds> lease = {}) {
    return impl_->Renew(lease);
  }

  // IsLost if the lock had ended before. After that or a success, further calls return OK. After
  // another failure, call it again or let the lease end.
  absl::Status Release() { return impl_->Release(); }

 private:
  std::shared_ptr<SessionlessLockInterface> impl_;
};

}  // namespace holdfast
