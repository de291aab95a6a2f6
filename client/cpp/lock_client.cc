// SPDX-License-Identifier: Apache-2.0
#include "holdfast/lock_client.h"

#include <utility>

#include "client/cpp/client_core.h"

namespace holdfast {

LockClient::LockClient(std::shared_ptr<LockClientInterface> impl) : impl_(std::move(impl)) {}
LockClient::LockClient(LockClient&&) noexcept = default;

LockClient& LockClient::operator=(LockClient&& other) noexcept {
  LockClient previous(std::move(other));
  impl_.swap(previous.impl_);
  return *this;
}

LockClient::~LockClient() {
  if (impl_ != nullptr) impl_->Close();
}

absl::StatusOr<LockClient> LockClient::Create(ClientOptions options) {
  auto core = client::ClientCore::Create(client::WithEnvironment(std::move(options)));
  if (!core.ok()) return core.status();
  return LockClient(*std::move(core));
}

absl::StatusOr<Lock> LockClient::Acquire(const std::string& key, LockOptions options) {
  return AcquireAll({key}, std::move(options));
}

absl::StatusOr<Lock> LockClient::TryAcquire(const std::string& key, LockOptions options) {
  options.wait = std::chrono::milliseconds(0);
  return Acquire(key, std::move(options));
}

absl::StatusOr<Lock> LockClient::AcquireAll(const std::vector<std::string>& keys,
                                            LockOptions options) {
  return impl_->Acquire(keys, std::move(options));
}

absl::Status LockClient::WithLock(const std::string& key, const LockedWork& work,
                                  LockOptions options) {
  // The copy lets another thread destroy the client meanwhile.
  const std::shared_ptr<LockClientInterface> impl = impl_;
  return client::RunLocked(impl->AcquireScoped({key}, std::move(options)), work);
}

Semaphore LockClient::Semaphore(std::string key, uint32_t permits) {
  return {impl_, std::move(key), permits};
}

absl::StatusOr<Lock> LockClient::Campaign(const std::string& election, std::string value,
                                          std::stop_token stop) {
  return Acquire(election, {.stop = std::move(stop),
                            .fifo = true,
                            .max_hold = std::chrono::milliseconds(0),
                            .reentrant = false,
                            .note = std::move(value)});
}

absl::Status LockClient::Observe(const std::string& election, const LeaderCallback& on_change,
                                 const std::stop_token& stop) {
  return impl_->Observe(election, on_change, stop);
}

void LockClient::Close() { impl_->Close(); }

}  // namespace holdfast
