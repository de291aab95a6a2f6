// SPDX-License-Identifier: Apache-2.0
#include "client/lib/session.h"

#include <utility>

#include "client/lib/convert.h"
#include "client/lib/session_driver.h"
#include "client/lib/sessionless_hold.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

// The reply, or the error that it is.
absl::StatusOr<v1::SessionReply> Checked(absl::StatusOr<v1::SessionReply> reply) {
  if (reply.ok() && reply->has_error()) return StatusOf(reply->error());
  return reply;
}

}  // namespace

Session::Session(std::unique_ptr<SessionDriver> driver) : driver_(std::move(driver)) {}
Session::~Session() = default;

absl::StatusOr<std::unique_ptr<Session>> Session::Open(std::shared_ptr<grpc::Channel> channel,
                                                       SessionOptions options) {
  if (options.reconnect_grace > absl::ZeroDuration() &&
      (options.ttl == absl::ZeroDuration() || !options.reconnect)) {
    return Fail(Reason::kInvalidField, "reconnect_grace",
                "reconnect_grace needs ttl and reconnect");
  }
  if (options.reconnect_grace > absl::ZeroDuration() && options.release_on_disconnect) {
    return Fail(Reason::kInvalidField, "reconnect_grace",
                "reconnect_grace and release_on_disconnect exclude each other");
  }
  const bool has_grace = options.reconnect_grace > absl::ZeroDuration();
  auto driver = std::make_unique<SessionDriver>(std::move(options));
  if (absl::Status status = driver->Open(channel); !status.ok()) return status;
  if (has_grace && driver->opened().resume_secret().empty()) {
    return Fail(Reason::kUnsupported, "reconnect_grace",
                "this daemon is too old to support reconnect_grace");
  }
  return std::unique_ptr<Session>(new Session(std::move(driver)));
}

absl::StatusOr<v1::AcquireResponse> Session::Acquire(v1::AcquireRequest request,
                                                     const std::stop_token& stop) {
  const absl::Duration span = FromMessage(request.wait()) + driver_->options().patience;
  v1::SessionCommand command;
  *command.mutable_acquire() = std::move(request);
  auto reply = Checked(driver_->Call(std::move(command), span, stop));
  if (!reply.ok()) return reply.status();
  return std::move(*reply->mutable_acquire());
}

absl::StatusOr<v1::AcquireAllResponse> Session::AcquireAll(v1::AcquireAllRequest request,
                                                           const std::stop_token& stop) {
  const absl::Duration span = FromMessage(request.wait()) + driver_->options().patience;
  v1::SessionCommand command;
  *command.mutable_acquire_all() = std::move(request);
  auto reply = Checked(driver_->Call(std::move(command), span, stop));
  if (!reply.ok()) return reply.status();
  return std::move(*reply->mutable_acquire_all());
}

absl::StatusOr<v1::ReleaseResponse> Session::Release(const std::string& hold_id) {
  std::optional<v1::SessionCommand> command = driver_->Read([&](SessionMachine& machine, BootTime) {
    const v1::KnownHold* const known = machine.holds().KnownAs(hold_id);
    return known == nullptr ? std::nullopt : std::optional(ReleaseOf(*known));
  });
  if (!command.has_value()) {
    return Fail(Reason::kNotOwner, "hold_id", "this session has no such hold");
  }
  auto reply = Checked(driver_->Call(*std::move(command), driver_->options().patience));
  if (!reply.ok()) return reply.status();
  return std::move(*reply->mutable_release());
}

absl::StatusOr<v1::RenewResponse> Session::Renew(const std::string& hold_id) {
  v1::SessionCommand command;
  driver_->Read([&](SessionMachine& machine, BootTime) {
    const v1::KnownHold* const known = machine.holds().KnownAs(hold_id);
    if (known != nullptr) *command.mutable_renew() = RequestAbout<v1::RenewRequest>(*known);
    return known != nullptr;
  });
  if (!command.has_renew())
    return Fail(Reason::kNotOwner, "hold_id", "this session has no such hold");
  auto reply = Checked(driver_->Call(std::move(command), driver_->options().patience));
  if (!reply.ok()) return reply.status();
  return std::move(*reply->mutable_renew());
}

absl::Status Session::Feed(const std::string& hold_id) {
  v1::SessionCommand command;
  command.mutable_feed()->set_hold_id(hold_id);
  return Checked(driver_->Call(std::move(command), driver_->options().patience)).status();
}

absl::Status Session::LostAck(const std::string& hold_id) {
  v1::SessionCommand command;
  command.mutable_lost_ack()->set_hold_id(hold_id);
  return Checked(driver_->Call(std::move(command), driver_->options().patience)).status();
}

void Session::PostRelease(const std::string& hold_id, bool undo,
                          std::function<void(const absl::Status&)> done,
                          std::optional<uint32_t> exit_code) {
  driver_->Post([&](SessionMachine& machine, BootTime now) {
    machine.PostRelease(hold_id, undo, std::move(done), now, exit_code);
  });
}

void Session::PostLostAck(const std::string& hold_id) {
  driver_->Post([&](SessionMachine& machine, BootTime now) { machine.PostLostAck(hold_id, now); });
}

void Session::Close() { driver_->Close(); }

bool Session::IsHeld(const std::string& hold_id) {
  return driver_->Read(
      [&](SessionMachine& machine, BootTime now) { return machine.holds().IsHeld(hold_id, now); });
}

BootTime Session::ValidUntil(const std::string& hold_id) {
  return driver_->Read([&](SessionMachine& machine, BootTime now) {
    return machine.holds().ValidUntil(hold_id, now);
  });
}

bool Session::EndsAtMaxHold(const std::string& hold_id) {
  return driver_->Read(
      [&](SessionMachine& machine, BootTime) { return machine.holds().EndsAtMaxHold(hold_id); });
}

std::optional<BootTime> Session::ReleasePendingUntil(const std::string& hold_id) {
  return driver_->Read([&](SessionMachine& machine, BootTime) {
    return machine.holds().ReleasePendingUntil(hold_id);
  });
}

std::optional<Loss> Session::LossOf(const std::string& hold_id) {
  return driver_->Read(
      [&](SessionMachine& machine, BootTime now) { return machine.holds().LossOf(hold_id, now); });
}

bool Session::IsExpired(const std::string& hold_id) {
  return driver_->Read([&](SessionMachine& machine, BootTime now) {
    return machine.holds().IsExpired(hold_id, now);
  });
}

size_t Session::HoldCount() {
  return driver_->Read(
      [](SessionMachine& machine, BootTime now) { return machine.holds().KnownCount(now); });
}

std::string Session::Address() { return driver_->Address(); }

bool Session::IsMoving() {
  return driver_->Read([](SessionMachine& machine, BootTime) { return machine.moving(); });
}

bool Session::NeedsCloseAtExit() {
  return driver_->Read(
      [](SessionMachine& machine, BootTime) { return machine.NeedsCloseAtExit(); });
}

bool Session::HasAbandoned(const std::string& owner, const std::string& key) {
  return driver_->Read([&](SessionMachine& machine, BootTime) {
    return machine.commands().HasAbandoned(owner, key);
  });
}

const v1::SessionOpened& Session::opened() const { return driver_->opened(); }

absl::Status Session::end_status() const {
  return driver_->Read([](SessionMachine& machine, BootTime) { return machine.end_status(); });
}

}  // namespace holdfast::client
