// SPDX-License-Identifier: Apache-2.0
#include "server/hold/release_call.h"

#include <optional>
#include <utility>
#include <vector>

#include "server/hold/idempotency.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// Part of command ids that daemons of all releases must derive alike.
constexpr char kReleaseScope[] = "/v1/release";

class ReleaseCall final : public EngineCall {
 public:
  ReleaseCall(const Caller& caller, HoldsByOwner* holds, LockHandle handle, std::string command_id,
              engine::ClientPtr client, std::shared_ptr<ReleaseResponder> responder)
      : EngineCall(caller),
        holds_(*holds),
        client_(std::move(responder)),
        handle_(std::move(handle)),
        info_(std::move(client)),
        target_{handle_.name.hold_id,
                handle_.session.has_value() ? handle_.session->secret.SessionId() : "",
                std::move(command_id)} {}

  void Start() {
    if (handle_.session.has_value() && front_.access->has_policy() &&
        !handle_.session->secret.MayBeUsedBy(head_.principal)) {
      return Finish(
          Fail(Reason::kPermissionDenied, "handle", "the hold belongs to another identity"));
    }
    client_->WhenGone([self = Shared(this)] { self->client_ = nullptr; });
    OpenChannel(Command());
  }

 private:
  // A hold to release: the handle's, or that of another attempt of the same request.
  struct Target {
    std::string hold_id;
    std::string session_id;
    std::string command_id;
    bool resumed = false;
  };

  KeyName key() const { return {handle_.name.key_namespace, handle_.name.key}; }

  engine::Release Command() const {
    return {head_, key(), handle_.name.owner, target_.hold_id, target_.command_id};
  }

  void OnEvent(const engine::Event& event) override {
    if (std::holds_alternative<engine::SessionOpened>(event.body)) return Send(Command());
    if (const auto* const found = ResultOf<engine::InspectAnswer>(event))
      return OnHolders(found->report);
    if (const auto* const answer = ResultOf<engine::ReleaseAnswer>(event))
      OnHoldEnded(absl::OkStatus(), /*owner_may_hold=*/answer->remaining_count > 0);
  }

  void OnError(const absl::Status& error) override {
    if (!target_.resumed && handle_.session.has_value() && ReasonOf(error) == Reason::kNotOwner)
      return Resume();
    // An earlier copy of this release may have failed before it reached the other attempts.
    if (MeansLockHasEnded(error)) return OnHoldEnded(error, /*owner_may_hold=*/true);
    LeaveChannel();
    Finish(error);
  }

  // The resume is never confirmed, so that the handle's secret stays good for another attempt.
  // The sessions of all holds begin with the same epoch.
  void Resume() {
    target_.resumed = true;
    const LockHandle::Session& session = *handle_.session;
    engine::OpenSession open = HoldSession(NextChannel(), session.secret.Next(*front_.ids), info_);
    open.session_id = target_.session_id;
    open.resume = true;
    open.earlier_epoch = session.secret.epoch;
    engine::KnownHold& known = open.known.emplace_back();
    known.terms() = {.mode = session.mode, .limit = session.limit};
    known.name = key();
    known.owner = handle_.name.owner;
    known.hold_id = target_.hold_id;
    known.count = 1;
    OpenChannel(std::move(open));
  }

  void LeaveChannel() {
    if (std::exchange(target_.resumed, false)) CloseChannel(engine::StreamEnd::kFinished);
    NextChannel();
  }

  void OnHoldEnded(const absl::Status& outcome, bool owner_may_hold) {
    LeaveChannel();
    if (outcome_.has_value()) return ReleaseNext();
    outcome_ = outcome;
    if (!owner_may_hold || !handle_.session.has_value() || !IsIdempotentOwner(handle_.name.owner))
      return Finish(outcome);
    // The daemon asks for itself, because a release needs no right to inspect.
    engine::CommandHead head = head_;
    head.principal = head.credential = {};
    OpenChannel(engine::Inspect{.head = std::move(head), .name = key(), .token_only = true});
  }

  void OnHolders(const KeyReport& report) {
    for (const HolderState& holder : report.holders) {
      // The release may be a late copy, and the key may have been acquired again since.
      const int64_t token = holder.token != 0 ? holder.token : report.token;
      if (holder.owner != handle_.name.owner || token != handle_.name.token) continue;
      if (holder.hold_id == handle_.name.hold_id) continue;
      others_.push_back(
          {std::string(holder.hold_id), std::string(holder.session), kOtherAttemptCommandId});
    }
    LeaveChannel();
    ReleaseNext();
  }

  void ReleaseNext() {
    if (others_.empty()) return Finish(*outcome_);
    target_ = std::move(others_.back());
    others_.pop_back();
    OpenChannel(Command());
  }

  void Finish(const absl::Status& status) {
    if (handle_.session.has_value() && outcome_ == absl::OkStatus())
      HoldCall::OnReleased(holds_, handle_.name);
    if (!status.ok()) AuditDenial(status);
    if (client_ != nullptr) std::exchange(client_, nullptr)->Finish(status);
  }

  HoldsByOwner& holds_;
  std::shared_ptr<ReleaseResponder> client_;  // null once it has gone or has its response
  const LockHandle handle_;
  const engine::ClientPtr info_;
  Target target_;
  std::optional<absl::Status> outcome_;  // set once the handle's own hold has ended
  std::vector<Target> others_;
};

}  // namespace

void StartReleaseCall(const Caller& caller, HoldsByOwner* holds, LockHandle handle,
                      absl::string_view idempotency_key, const Connection& connection,
                      const HeaderLookup& headers, std::shared_ptr<ReleaseResponder> responder) {
  engine::ClientPtr client;
  if (handle.session.has_value())
    client = SessionClientOf(caller.front, connection, headers, caller.head.principal, "");
  std::make_shared<ReleaseCall>(caller, holds, std::move(handle),
                                IdempotentCommandId(idempotency_key, kReleaseScope),
                                std::move(client), std::move(responder))
      ->Start();
}

bool MeansLockHasEnded(const absl::Status& error) {
  switch (ReasonOf(error)) {
    case Reason::kNotOwner:
    case Reason::kLeaseExpired:
    case Reason::kCommandForgotten:
    case Reason::kSessionNotFound:
    case Reason::kSessionExpired:
    case Reason::kSessionClosed:
    case Reason::kTakenOver:
      return true;
    default:
      return false;
  }
}

}  // namespace holdfast::server
