// SPDX-License-Identifier: Apache-2.0
#include "holdfast/test_server.h"

#include <cstdlib>
#include <mutex>
#include <random>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cpp/client_core.h"
#include "client/cpp/failures.h"
#include "client/cpp/testing/daemon_process.h"
#include "client/lib/client.h"

namespace holdfast {
namespace {

// Bounds each wait for the daemon. It is generous because test machines are often overloaded.
constexpr absl::Duration kTimeout = absl::Seconds(30);

std::string Variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

std::string FreshNamespace() {
  std::random_device random;
  return absl::StrCat("test-", absl::Hex(random()), "-", absl::Hex(random()));
}

}  // namespace

class TestServer::Impl {
 public:
  Impl(std::string address, std::string key_namespace,
       std::unique_ptr<client::DaemonProcess> daemon)
      : address(std::move(address)),
        key_namespace(std::move(key_namespace)),
        daemon_(std::move(daemon)) {}

  absl::StatusOr<std::shared_ptr<client::ClientCore>> Connect(ClientOptions options) {
    if (fork_guard.inherited()) return client::ForkError();
    options.addresses = {address};
    options.key_namespace = key_namespace;
    const std::lock_guard lock(mutex_);
    if (stopped_) return Stopped();
    auto core = client::ClientCore::Create(std::move(options));
    if (core.ok()) clients_.push_back(*core);
    return core;
  }

  absl::Status Lose(const std::string& key) {
    if (fork_guard.inherited()) return client::ForkError();
    // Listed first, because a waiter may hold the key as soon as it is free.
    std::vector<std::shared_ptr<client::LockState>> locks;
    {
      const std::lock_guard lock(mutex_);
      if (stopped_) return Stopped();
      for (const auto& weak : clients_) {
        const auto core = weak.lock();
        if (core == nullptr) continue;
        for (auto& state : core->LocksOn(key)) locks.push_back(std::move(state));
      }
    }
    if (absl::Status status = ForceRelease(key); !status.ok()) return status;
    const BootTime deadline = MachineClock().Now() + kTimeout;
    for (const auto& state : locks) {
      client::Pause(deadline - MachineClock().Now(), state->claim().stop.get_token());
      if (state->Check().ok()) {
        return absl::DeadlineExceededError(
            absl::StrCat("the holder of '", key, "' was not notified"));
      }
    }
    return absl::OkStatus();
  }

  void Stop() {
    if (fork_guard.inherited()) return;
    std::unique_lock lock(mutex_);
    stopped_ = true;
    const auto daemon = std::exchange(daemon_, nullptr);  // outlives the clients' sessions
    const auto clients = std::exchange(clients_, {});
    lock.unlock();
    for (const auto& weak : clients) {
      if (const auto core = weak.lock()) core->Close();
    }
  }

  const client::ForkGuard fork_guard;
  const std::string address;
  const std::string key_namespace;
  std::shared_ptr<client::ClientCore> rival;  // for Hold; set by Start

 private:
  static absl::Status Stopped() { return absl::CancelledError("the test server was stopped"); }

  absl::Status ForceRelease(const std::string& key) const {
    const client::GrpcUse grpc_use;
    auto channel = client::Connect(address);
    if (!channel.ok()) return channel.status();
    v1::ForceReleaseRequest request;
    request.set_namespace_(key_namespace);
    request.set_key(key);
    request.set_immediate(true);
    request.set_note("TestServer");
    const auto response = client::Client(*std::move(channel), kTimeout).ForceRelease(request);
    if (!response.ok()) return client::PublicError(response.status());
    if (response->ended() > 0) return absl::OkStatus();
    return absl::NotFoundError(absl::StrCat("nobody holds '", key, "'"));
  }

  std::mutex mutex_;
  // Guarded by mutex_.
  std::unique_ptr<client::DaemonProcess> daemon_;  // null if it was running already
  std::vector<std::weak_ptr<client::ClientCore>> clients_;
  bool stopped_ = false;
};

absl::StatusOr<TestServer> TestServer::Start(TestServerOptions options) {
  if (!options.address.empty() && !options.binary.empty()) {
    return absl::InvalidArgumentError("address and binary exclude each other");
  }
  if (options.address.empty() && options.binary.empty()) {
    options.address = Variable("HOLDFAST_TEST_ADDRESS");
    options.binary = Variable("HOLDFAST_TEST_BINARY");
  }
  std::unique_ptr<Impl> impl;
  if (options.address.empty()) {
    auto daemon = client::DaemonProcess::Start(options.binary, options.flags, kTimeout);
    if (!daemon.ok()) return daemon.status();
    std::string address = (*daemon)->address();
    impl = std::make_unique<Impl>(std::move(address), "", *std::move(daemon));
  } else {
    impl = std::make_unique<Impl>(std::move(options.address), FreshNamespace(), nullptr);
  }
  auto rival = impl->Connect({.name = "TestServer"});
  if (!rival.ok()) return rival.status();
  impl->rival = *std::move(rival);
  return TestServer(std::move(impl));
}

TestServer::TestServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
TestServer::TestServer(TestServer&&) noexcept = default;

TestServer& TestServer::operator=(TestServer&& other) noexcept {
  TestServer previous(std::move(other));
  impl_.swap(previous.impl_);
  return *this;
}

TestServer::~TestServer() {
  if (impl_ == nullptr) return;
  impl_->fork_guard.inherited() ? client::Leak(std::move(impl_)) : impl_->Stop();
}

const std::string& TestServer::address() const { return impl_->address; }

const std::string& TestServer::key_namespace() const { return impl_->key_namespace; }

absl::StatusOr<LockClient> TestServer::NewClient(ClientOptions options) {
  auto core = impl_->Connect(std::move(options));
  if (!core.ok()) return core.status();
  return LockClient(*std::move(core));
}

absl::StatusOr<Lock> TestServer::Hold(const std::string& key) {
  constexpr std::chrono::milliseconds kZero(0);
  return impl_->rival->Acquire(
      {key}, {.wait = kZero, .max_hold = kZero, .reentrant = false, .note = "TestServer"});
}

absl::Status TestServer::Lose(const std::string& key) { return impl_->Lose(key); }

void TestServer::Stop() { impl_->Stop(); }

}  // namespace holdfast
