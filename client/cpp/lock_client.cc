// SPDX-License-Identifier: Apache-2.0
#include "holdfast/lock_client.h"

#include <utility>

#include "client/cpp/client_core.h"

namespace holdfast {

LockClient::LockClient(std::shared_ptr<client::ClientCore> core) : core_(std::move(core)) {}
LockClient::LockClient(LockClient&&) noexcept = default;

LockClient& LockClient::operator=(LockClient&& other) noexcept {
  LockClient previous(std::move(other));
  core_.swap(previous.core_);
  return *this;
}

LockClient::~LockClient() {
  if (core_ == nullptr) return;
  core_->inherited() ? client::Leak(std::move(core_)) : core_->Close();
}

absl::StatusOr<LockClient> LockClient::Create(ClientOptions options) {
  if (client::GrpcUse::WasInherited()) return client::ForkError();
  auto core = std::make_shared<client::ClientCore>(std::move(options));
  if (absl::Status status = core->Validate(); !status.ok()) return status;
  return LockClient(std::move(core));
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
  return core_->Acquire(keys, std::move(options), /*scoped=*/false);
}

absl::Status LockClient::WithLock(const std::string& key, const LockedWork& work,
                                  LockOptions options) {
  // The copy lets another thread destroy the client meanwhile.
  const std::shared_ptr<client::ClientCore> core = core_;
  return client::RunLocked(core->Acquire({key}, std::move(options), /*scoped=*/true), work);
}

Semaphore LockClient::Semaphore(std::string key, uint32_t permits) {
  return {core_, std::move(key), permits};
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
  return core_->Observe(election, on_change, stop);
}

void LockClient::Close() { core_->Close(); }

}  // namespace holdfast
