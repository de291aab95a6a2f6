// SPDX-License-Identifier: Apache-2.0
#include "server/http/release_call.h"

#include <utility>

#include "server/http/responses.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

class ReleaseCall final : public HttpCall {
 public:
  ReleaseCall(const HttpCaller& caller, HoldsByOwner* holds, LockHandle handle,
              std::string command_id, engine::ClientPtr client)
      : HttpCall(caller),
        holds_(*holds),
        handle_(std::move(handle)),
        command_id_(std::move(command_id)),
        info_(std::move(client)) {}

  void Start() {
    if (handle_.session.has_value() && front_.access->has_policy() &&
        !handle_.session->secret.MayBeUsedBy(head_.principal)) {
      return OnError(
          Fail(Reason::kPermissionDenied, "handle", "the hold belongs to another identity"));
    }
    Begin(Command());
  }

 private:
  KeyName key() const { return {handle_.name.key_namespace, handle_.name.key}; }

  engine::Release Command() const {
    return {head_, key(), handle_.name.owner, handle_.name.hold_id, command_id_};
  }

  void OnEvent(const engine::Event& event) override {
    if (std::holds_alternative<engine::SessionOpened>(event.body)) return Send(Command());
    if (ResultOf<engine::ReleaseAnswer>(event) == nullptr) return;
    if (handle_.session.has_value()) HoldCall::OnReleased(holds_, handle_.name);
    if (resumed_) CloseChannel(engine::StreamEnd::kFinished);
    Respond(ReleaseResponse());
  }

  void OnError(const absl::Status& error) override {
    if (resumed_) {
      CloseChannel(engine::StreamEnd::kFinished);
    } else if (handle_.session.has_value() && ReasonOf(error) == Reason::kNotOwner) {
      return Resume();
    }
    HttpCall::OnError(error);
  }

  // The resume is never confirmed, so that the handle's secret stays good for another attempt.
  void Resume() {
    resumed_ = true;
    const LockHandle::Session& session = *handle_.session;
    engine::OpenSession open = HoldSession(NextChannel(), session.secret.Next(*front_.ids), info_);
    open.resume = true;
    open.earlier_epoch = session.secret.epoch;
    open.known.push_back({.name = key(),
                          .owner = handle_.name.owner,
                          .hold_id = handle_.name.hold_id,
                          .mode = session.mode,
                          .limit = session.limit,
                          .feed = {},
                          .count = 1});
    OpenChannel(std::move(open));
  }

  HoldsByOwner& holds_;
  const LockHandle handle_;
  const std::string command_id_;
  const engine::ClientPtr info_;
  bool resumed_ = false;
};

}  // namespace

void StartReleaseCall(const HttpCaller& caller, HoldsByOwner* holds, LockHandle handle,
                      std::string command_id, engine::ClientPtr client) {
  std::make_shared<ReleaseCall>(caller, holds, std::move(handle), std::move(command_id),
                                std::move(client))
      ->Start();
}

}  // namespace holdfast::server
