// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "holdfast/lock.h"
#include "holdfast/options.h"

namespace holdfast {

class LockClientInterface;

// A counting semaphore, from LockClient::Semaphore. Each acquire takes one permit, also if the
// thread has one already. The options `owner`, `shared` and `permits` are errors here. Thread-safe
// and cheap to copy. Once its client is closed, its calls fail with kCancelled.
class Semaphore {
 public:
  absl::StatusOr<Lock> Acquire(LockOptions options = {}) const;
  // Fails with IsBusy instead of waiting for a permit.
  absl::StatusOr<Lock> TryAcquire(LockOptions options = {}) const;
  // As LockClient::WithLock.
  absl::Status WithPermit(const LockedWork& work, LockOptions options = {}) const;

 private:
  friend class LockClient;
  Semaphore(const std::shared_ptr<LockClientInterface>& client, std::string key, uint32_t permits);

  std::weak_ptr<LockClientInterface> client_;
  std::string key_;
  uint32_t permits_;
};

}  // namespace holdfast
