// SPDX-License-Identifier: Apache-2.0
#include "server/hold/hold_call.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "server/hold/hold_request.h"
#include "server/hold/idempotency.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::server {
namespace {

// A lease is renewed after a third, so the client always knows of half of it.
constexpr int kPingsPerLease = 6;
// Below the read timeouts of clients and proxies.
constexpr absl::Duration kMaxPingInterval = absl::Seconds(5);

std::shared_ptr<const LocalProcess> ProcessOf(const v1::HoldRequest& request,
                                              const Connection& connection,
                                              HoldResponder& responder) {
  if (!request.has_process() || !connection.accepted.has_value()) return nullptr;
  ProcessClaim claim = ClaimOf(request.process());
  absl::StripAsciiWhitespace(&claim.boot_id);
  // Over TCP the watched process is the client's own, so a local tunnel gives no false proof.
  claim.port = LocalPortOf(*connection.accepted);
  return responder.FindProcess(claim);
}

}  // namespace

engine::OpenSession HoldSession(const engine::CommandHead& head, const ResumeSecret& secret,
                                engine::ClientPtr client) {
  engine::OpenSession open;
  open.head = head;
  open.head.reply_to.request_id = 0;
  open.client_name = client->name;
  open.peer = client->peer;
  open.client = std::move(client);
  open.ttl = absl::ZeroDuration();
  open.session_id = secret.SessionId();
  open.epoch = secret.epoch;
  open.detachable = true;
  open.survives_breaks = true;
  open.stationary = true;
  return open;
}

void HoldCall::Start(const Caller& caller, HoldsByOwner* holds, const v1::HoldRequest& request,
                     const Connection& connection, const HeaderLookup& headers,
                     std::shared_ptr<HoldResponder> responder) {
  const Front& front = caller.front;
  absl::StatusOr<engine::Acquire> acquire =
      ToAcquire(request, caller.head, front.default_namespace);
  if (!acquire.ok()) return responder->Fail(acquire.status());
  engine::ClientInfo client =
      *SessionClientOf(front, connection, headers, caller.head.principal, "");
  if (client.pid == 0) client.pid = request.process().pid();
  std::shared_ptr<const LocalProcess> process =
      front.behind_proxy ? nullptr : ProcessOf(request, connection, *responder);
  const std::shared_ptr<HoldCall> call(
      new HoldCall(caller, holds, *std::move(acquire), std::move(process), std::move(responder)));
  call->Open(std::make_shared<engine::ClientInfo>(std::move(client)));
}

HoldCall::HoldCall(const Caller& caller, HoldsByOwner* holds, engine::Acquire acquire,
                   std::shared_ptr<const LocalProcess> process,
                   std::shared_ptr<HoldResponder> responder)
    : EngineCall(caller),
      holds_(*holds),
      client_(std::move(responder)),
      acquire_(std::move(acquire)),
      session_{NewResumeSecret(*front_.ids, caller.principal.name), acquire_.mode, acquire_.limit},
      direct_(process == nullptr
                  ? nullptr
                  : std::make_shared<DirectStream>(std::move(process), front_.clock)) {}

void HoldCall::Open(engine::ClientPtr client) {
  engine::OpenSession open = HoldSession(head_, session_.secret, std::move(client));
  open.direct = direct_;
  acquire_.session_id = open.session_id;
  if (!acquire_.max_hold.has_value() && front_.default_max_hold == absl::InfiniteDuration()) {
    acquire_.max_hold = limits::kDefaultMaxHold;
  }
  client_->WhenGone([self = Shared(this)] { self->OnGone(); });
  OpenChannel(std::move(open));
}

void HoldCall::OnEvent(const engine::Event& event) {
  if (client_ == nullptr && !acquiring_) return;
  if (std::holds_alternative<engine::SessionOpened>(event.body)) {
    acquiring_ = true;
    return Send(acquire_);
  }
  if (const auto* const grant = ResultOf<engine::Grant>(event)) return OnGrant(*grant);
  if (const auto* const refusal = ResultOf<engine::NotAcquired>(event)) {
    if (client_ != nullptr) std::exchange(client_, nullptr)->Refuse(*refusal);
    return EndSession();
  }
  if (!grant_.has_value()) return;
  if (const auto* const pong = std::get_if<engine::Pong>(&event.body)) return OnPong(*pong);
  if (const auto* const lost = std::get_if<engine::Lost>(&event.body)) return EndLost(lost->reason);
  if (const auto* const drain = std::get_if<engine::Draining>(&event.body))
    client_->Drain(drain->limit);
}

void HoldCall::OnError(const absl::Status& error) {
  if (client_ == nullptr) {
    if (acquiring_) EndSession();
    return;
  }
  const std::shared_ptr<HoldResponder> client = std::exchange(client_, nullptr);
  if (grant_.has_value()) {
    client->EndUnrenewed(error);
  } else if (ReasonOf(error) == Reason::kDraining) {
    // The engine's message advises a resume, which is not how this client retries.
    client->Fail(Fail(Reason::kDraining, "", "the daemon is shutting down"));
  } else {
    AuditDenial(error);
    client->Fail(error);
  }
  EndSession();
}

// A grant may be on its way here. Ending the session would release it and keep its minimum hold.
void HoldCall::OnGone() {
  client_ = nullptr;
  acquiring_ ? Send(engine::Cancel{acquire_.head.reply_to}) : EndSession();
}

void HoldCall::OnGrant(const engine::Grant& grant) {
  acquiring_ = false;
  if (client_ == nullptr || client_->HasHungUp()) {
    Send(engine::Undo{{grant}});
    if (client_ == nullptr) EndSession();
    return;
  }
  grant_ = grant;
  entry_ = holds_.emplace(std::string(grant.owner), Shared(this));
  client_->Grant(grant, LockHandle::Of(grant, session_), direct_ != nullptr);
  SchedulePing();
}

void HoldCall::SchedulePing() {
  const absl::Duration interval =
      std::min(std::max(grant_->lease, limits::kMinLease) / kPingsPerLease, kMaxPingInterval);
  loop_.After(interval, [weak = std::weak_ptr<HoldCall>(Shared(this))] {
    if (const std::shared_ptr<HoldCall> call = weak.lock()) call->Ping();
  });
}

void HoldCall::Ping() {
  if (client_ == nullptr) return;
  // A child process can keep the connection open.
  if (direct_ != nullptr && direct_->HasExited()) return EndLost(LossReason::kSessionClosed);
  engine::CommandHead head = head_;
  head.received = pinged_ = loop_.Now();
  head.credential = {};  // the session stands for it
  Send(engine::Ping{std::move(head)});
}

void HoldCall::OnPong(const engine::Pong& pong) {
  // A loss would have been reported first.
  if (pong.classes.empty()) return EndReleased();
  const engine::LeaseClassValidity& lease = pong.classes.front();
  const absl::Duration elapsed = pinged_ - head_.received;
  const absl::Duration max_hold =
      grant_->waited + grant_->max_hold_remaining.value_or(absl::InfiniteDuration()) - elapsed;
  // A direct client shares our clock.
  const absl::Duration drift = direct_ != nullptr ? absl::ZeroDuration() : ClockDrift(elapsed);
  client_->Extend({elapsed - drift, std::min(lease.valid_for, max_hold) - lease.safety_margin});
  SchedulePing();
}

void HoldCall::EndLost(LossReason reason) {
  std::exchange(client_, nullptr)->EndLost(reason);
  EndSession();
}

void HoldCall::EndReleased() {
  std::exchange(client_, nullptr)->EndReleased();
  EndSession();
}

void HoldCall::EndSession() {
  acquiring_ = false;
  if (direct_ != nullptr) direct_->MarkEnded();
  // A client that was never sent the grant cannot rely on it.
  CloseChannel(grant_.has_value() ? engine::StreamEnd::kFellSilent : engine::StreamEnd::kFinished);
  if (!entry_.has_value()) return;
  // The hold outlives its stream by up to a lease, and the release of a retry must find it.
  const absl::Duration keep =
      IsIdempotentOwner(grant_->owner) ? grant_->lease : absl::ZeroDuration();
  loop_.After(keep, [weak = std::weak_ptr<HoldCall>(Shared(this))] {
    const std::shared_ptr<HoldCall> call = weak.lock();
    if (call != nullptr && call->entry_.has_value())
      call->holds_.erase(*std::exchange(call->entry_, std::nullopt));
  });
}

void HoldCall::OnReleased(HoldsByOwner& holds, const HoldName& released) {
  for (auto [entry, end] = holds.equal_range(released.owner); entry != end;) {
    const std::shared_ptr<HoldCall> call = entry->second;
    const engine::Grant& grant = *call->grant_;
    // The release may be a late copy, and the key may have been acquired again since.
    if (grant.token != released.token) {
      ++entry;
      continue;
    }
    entry = holds.erase(entry);
    call->entry_.reset();
    // The store's report on a crowded key may have left it out.
    if (grant.hold_id != released.hold_id) {
      call->Send(engine::Release{call->head_, grant.name, grant.owner, grant.hold_id,
                                 kOtherAttemptCommandId});
    }
    if (call->client_ != nullptr) call->EndReleased();
  }
}

}  // namespace holdfast::server
