// SPDX-License-Identifier: Apache-2.0
#include "holdfast/semaphore.h"

#include <utility>

#include "client/cpp/client_core.h"
#include "client/cpp/failures.h"

namespace holdfast {
namespace {

absl::StatusOr<Lock> TakePermit(const std::shared_ptr<client::ClientCore>& core,
                                const std::string& key, uint32_t permits, LockOptions options,
                                bool scoped) {
  if (!options.owner.empty() || options.shared || options.permits) {
    return absl::InvalidArgumentError("a semaphore's acquire takes no owner, shared or permits");
  }
  if (core == nullptr) return client::StoppedError();
  options.permits = permits;
  options.reentrant = false;
  return core->Acquire({key}, std::move(options), scoped);
}

}  // namespace

Semaphore::Semaphore(const std::shared_ptr<client::ClientCore>& core, std::string key,
                     uint32_t permits)
    : core_(core), key_(std::move(key)), permits_(permits) {}

absl::StatusOr<Lock> Semaphore::Acquire(LockOptions options) const {
  return TakePermit(core_.lock(), key_, permits_, std::move(options), /*scoped=*/false);
}

absl::StatusOr<Lock> Semaphore::TryAcquire(LockOptions options) const {
  options.wait = std::chrono::milliseconds(0);
  return Acquire(std::move(options));
}

absl::Status Semaphore::WithPermit(const LockedWork& work, LockOptions options) const {
  return client::RunLocked(
      TakePermit(core_.lock(), key_, permits_, std::move(options), /*scoped=*/true), work);
}

}  // namespace holdfast
