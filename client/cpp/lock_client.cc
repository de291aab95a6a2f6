// SPDX-License-Identifier: Apache-2.0
#include "holdfast/lock_client.h"

#include <utility>

#include "client/cpp/client_core.h"
#include "client/cpp/client_options.h"
#include "client/cpp/request.h"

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
  if (!work) return absl::InvalidArgumentError("the work is empty");
  // The copy lets another thread destroy the client meanwhile.
  const std::shared_ptr<LockClientInterface> impl = impl_;
  return client::RunLocked(impl->AcquireScoped({key}, std::move(options)), work);
}

Semaphore LockClient::Semaphore(std::string key, uint32_t permits) {
  return {impl_, std::move(key), permits};
}

absl::StatusOr<Lock> LockClient::Campaign(const std::string& election, std::string value,
                                          std::stop_token stop) {
  return Acquire(election, client::Candidacy(std::move(value), std::move(stop)));
}

absl::Status LockClient::Lead(const std::string& election, const std::string& value,
                              const LockedWork& work, const std::stop_token& stop) {
  const std::shared_ptr<LockClientInterface> impl = impl_;  // as in WithLock
  return impl->Lead(election, value, work, stop);
}

absl::Status LockClient::Observe(const std::string& election, const LeaderCallback& on_change,
                                 const std::stop_token& stop) {
  return impl_->Observe(election, on_change, stop);
}

absl::StatusOr<KeyState> LockClient::Inspect(const std::string& key, const std::stop_token& stop) {
  return impl_->Inspect(key, stop);
}

absl::StatusOr<SessionlessLock> LockClient::AcquireSessionless(const std::string& key,
                                                               const LockOptions& options) {
  return impl_->AcquireSessionless(key, options);
}

absl::StatusOr<SessionlessLock> LockClient::TryAcquireSessionless(const std::string& key,
                                                                  LockOptions options) {
  options.wait = std::chrono::milliseconds(0);
  return AcquireSessionless(key, options);
}

absl::StatusOr<SessionlessLock> LockClient::Restore(const std::string& serialized) {
  return impl_->Restore(serialized);
}

void LockClient::Close() { impl_->Close(); }

}  // namespace holdfast
