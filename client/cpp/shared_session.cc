// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/shared_session.h"

#include <utility>

#include "client/cpp/failures.h"
#include "client/cpp/request.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

absl::StatusOr<std::vector<v1::Grant>> RequestGrants(Session& session,
                                                     const v1::AcquireAllRequest& request,
                                                     const std::stop_token& stop) {
  if (request.keys_size() == 1) {
    const auto one = session.Acquire(SingleKeyRequest(request), stop);
    if (!one.ok()) return one.status();
    if (!one->has_grant()) return BusyError(request.keys(0).key(), one->reason());
    return std::vector{one->grant()};
  }
  const auto all = session.AcquireAll(request, stop);
  if (!all.ok()) return all.status();
  if (all->grants().empty()) return BusyError(all->busy_key(), all->reason());
  return std::vector<v1::Grant>(all->grants().begin(), all->grants().end());
}

bool HoldIsGone(const absl::Status& status) {
  return ReasonOf(status) == Reason::kLeaseExpired || ReasonOf(status) == Reason::kNotOwner;
}

Loss LossFrom(const absl::Status& refusal) {
  return {.reason = v1::LOSS_REASON_UNSPECIFIED, .message = std::string(refusal.message())};
}

void EndClaim(Claim& claim, const absl::Status& loss) {
  std::call_once(claim.ended, [&] { claim.loss = loss; });
  claim.stop.request_stop();
}

void Lose(Claim& claim, const v1::Grant& grant, const Loss& loss) {
  EndClaim(claim, LostError(grant.key(), loss));
}

}  // namespace

SharedSession::SharedSession(std::function<void()> on_retired)
    : on_retired_(std::move(on_retired)) {}

absl::Status SharedSession::Open(std::shared_ptr<grpc::Channel> channel, SessionOptions options) {
  options.on_event = [this](const SessionEvent& event) { OnEvent(event); };
  auto session = Session::Open(std::move(channel), std::move(options));
  if (!session.ok()) return PublicError(session.status());
  session_ = *std::move(session);
  return absl::OkStatus();
}

void SharedSession::Close() {
  std::call_once(close_once_, [this] {
    closed_ = true;
    std::unique_lock lock(mutex_);
    const auto claims = claims_;
    lock.unlock();
    for (const auto& [hold_id, claim] : claims) Check(*claim).IgnoreError();
    if (session_ != nullptr) session_->Close();
  });
}

absl::StatusOr<std::shared_ptr<Claim>> SharedSession::Acquire(const v1::AcquireAllRequest& request,
                                                              const std::stop_token& stop) {
  auto grants = RequestGrants(*session_, request, stop);
  if (!grants.ok()) {
    if (RetiresSession(grants.status())) Retire();
    if (HoldIsGone(grants.status())) {
      return LostError(request.keys(0).key(), LossFrom(grants.status()));
    }
    return PublicError(grants.status());
  }
  auto claim = std::make_shared<Claim>();
  claim->grants = *std::move(grants);
  {
    const std::lock_guard lock(mutex_);
    for (const v1::Grant& grant : claim->grants) claims_.emplace(grant.hold_id(), claim);
  }
  // Also catches a loss whose event came before the claim was registered.
  if (!Check(*claim).ok()) return Release(*claim);
  return claim;
}

absl::Status SharedSession::Check(Claim& claim) {
  for (const v1::Grant& grant : claim.grants) {
    if (closed_ || !session_->IsHeld(grant.hold_id())) Lose(claim, grant, LossOf(grant.hold_id()));
  }
  return claim.stop.stop_requested() ? claim.loss : absl::OkStatus();
}

absl::Status SharedSession::Feed(Claim& claim) {
  absl::Status fed;
  for (const v1::Grant& grant : claim.grants) {
    if (fed.ok() && Check(claim).ok()) fed = session_->Feed(grant.hold_id());
  }
  absl::Status status = Check(claim);
  status.Update(PublicError(fed));
  return status;
}

absl::Status SharedSession::Release(Claim& claim) {
  absl::Status status = Check(claim);
  EndClaim(claim, status);
  for (const v1::Grant& grant : claim.grants) status.Update(ReleaseHold(claim, grant));
  return status;
}

absl::Status SharedSession::ReleaseHold(Claim& claim, const v1::Grant& grant) {
  const bool last = Detach(claim, grant.hold_id());
  absl::Status status;
  if (session_->IsHeld(grant.hold_id())) {
    status = PublicError(session_->Release(grant.hold_id()).status());
    // After an outage the session or the daemon completes the release, or the lease ends it.
    if (status.ok() || absl::IsUnavailable(status) ||
        ReasonOf(status) == Reason::kCommandForgotten) {
      return absl::OkStatus();
    }
  }
  // Not awaited: the lock may be lost because the daemon is unreachable.
  if (last) session_->PostLostAck(grant.hold_id());
  return HoldIsGone(status) ? LostError(grant.key(), LossFrom(status)) : status;
}

bool SharedSession::Detach(const Claim& claim, const std::string& hold_id) {
  const std::lock_guard lock(mutex_);
  for (auto [it, end] = claims_.equal_range(hold_id); it != end;) {
    it = it->second.get() == &claim ? claims_.erase(it) : std::next(it);
  }
  return !claims_.contains(hold_id);
}

void SharedSession::OnEvent(const SessionEvent& event) {
  using Kind = SessionEvent::Kind;
  if (event.kind == Kind::kDraining || event.kind == Kind::kEnded) return Retire();
  if (event.kind != Kind::kLost) return;
  std::unique_lock lock(mutex_);
  const auto [begin, end] = claims_.equal_range(event.hold_id);
  const decltype(claims_) affected(begin, end);
  lock.unlock();
  for (const auto& [hold_id, claim] : affected) {
    for (const v1::Grant& grant : claim->grants) {
      if (grant.hold_id() == hold_id) Lose(*claim, grant, LossOf(hold_id));
    }
  }
}

void SharedSession::Retire() {
  if (!retired_.exchange(true)) on_retired_();
}

Loss SharedSession::LossOf(const std::string& hold_id) {
  if (closed_)
    return {.reason = v1::LOSS_REASON_SESSION_CLOSED, .message = "the client was closed"};
  return session_->LossOf(hold_id).value_or(
      Loss{.reason = v1::LOSS_REASON_LEASE_EXPIRED, .message = {}});
}

}  // namespace holdfast::client
