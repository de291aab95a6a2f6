// SPDX-License-Identifier: Apache-2.0
#include "holdfast/semaphore.h"

#include <utility>

#include "client/cpp/client_core.h"
#include "client/cpp/failures.h"

namespace holdfast {
namespace {

absl::StatusOr<Lock> TakePermit(const std::shared_ptr<LockClientInterface>& impl,
                                const std::string& key, uint32_t permits, LockOptions options,
                                bool scoped) {
  if (!options.owner.empty() || options.shared || options.permits) {
    return absl::InvalidArgumentError("a semaphore's acquire takes no owner, shared or permits");
  }
  if (impl == nullptr) return client::StoppedError();
  options.permits = permits;
  options.reentrant = false;
  return scoped ? impl->AcquireScoped({key}, std::move(options))
                : impl->Acquire({key}, std::move(options));
}

}  // namespace

Semaphore::Semaphore(const std::shared_ptr<LockClientInterface>& client, std::string key,
                     uint32_t permits)
    : client_(client), key_(std::move(key)), permits_(permits) {}

absl::StatusOr<Lock> Semaphore::Acquire(LockOptions options) const {
  return TakePermit(client_.lock(), key_, permits_, std::move(options), /*scoped=*/false);
}

absl::StatusOr<Lock> Semaphore::TryAcquire(LockOptions options) const {
  options.wait = std::chrono::milliseconds(0);
  return Acquire(std::move(options));
}

absl::Status Semaphore::WithPermit(const LockedWork& work, LockOptions options) const {
  if (!work) return absl::InvalidArgumentError("the work is empty");
  return client::RunLocked(
      TakePermit(client_.lock(), key_, permits_, std::move(options), /*scoped=*/true), work);
}

}  // namespace holdfast
