// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/status.h"

namespace holdfast {
namespace client {
class LockState;
}

// A held lock on one or more keys, released by its destructor. It may outlive its client, and is
// lost then. Methods are thread-safe. A default-constructed or moved-from Lock holds nothing.
class [[nodiscard]] Lock {
 public:
  Lock() = default;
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

  // Stop is requested when the lock is lost or released. A std::stop_callback can run on the
  // client's I/O thread: it must not block, and may call only Check and the accessors.
  std::stop_token stop_token() const;

  // OK if the lock is held at this moment; else IsLost, or kFailedPrecondition after Release. It
  // reads the clock and does no I/O, so it is right even just after a pause of the process.
  absl::Status Check() const;

  // Reports progress on a lock acquired with LockOptions::heartbeat.
  absl::Status Heartbeat();

  // Unlike the destructor, reports whether the lock was lost. Further calls return OK. If the
  // daemon is silent, the release continues in the background after 10 s.
  absl::Status Release();

 private:
  friend class LockClient;
  explicit Lock(std::shared_ptr<client::LockState> state);

  std::shared_ptr<client::LockState> state_;
};

}  // namespace holdfast
