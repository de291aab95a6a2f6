// SPDX-License-Identifier: Apache-2.0
#include "client/cpp/shared_session.h"

#include <algorithm>
#include <utility>

#include "client/cpp/failures.h"
#include "client/cpp/request.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::client {
namespace {

absl::StatusOr<std::vector<v1::Grant>> RequestGrants(Session& session,
                                                     const v1::AcquireAllRequest& request,
                                                     bool new_owner, const std::stop_token& stop) {
  if (request.keys_size() == 1) {
    v1::AcquireRequest single = SingleKeyRequest(request);
    single.set_new_owner(new_owner);
    const auto one = session.Acquire(std::move(single), stop);
    if (!one.ok()) return one.status();
    if (!one->has_grant()) return BusyError(request.keys(0).key(), one->reason(), one->holders());
    return std::vector{one->grant()};
  }
  const auto all = session.AcquireAll(request, stop);
  if (!all.ok()) return all.status();
  if (all->grants().empty()) return BusyError(all->busy_key(), all->reason(), all->holders());
  return std::vector<v1::Grant>(all->grants().begin(), all->grants().end());
}

Loss LossFrom(const absl::Status& refusal) {
  return {.reason = v1::LOSS_REASON_STORE_LOST_IT, .message = std::string(refusal.message())};
}

std::shared_ptr<Share> ShareOf(v1::Grant grant, const v1::AcquireAllRequest& request) {
  auto share = std::make_shared<Share>();
  share->limit = request.keys(0).limit();
  share->lease = FromMessage(request.has_lease() ? request.lease() : grant.lease());
  share->has_heartbeat = FromMessage(request.feed()) > absl::ZeroDuration();
  share->grant = std::move(grant);
  return share;
}

}  // namespace

SharedSession::SharedSession(std::shared_ptr<BackgroundReleases> releases,
                             std::shared_ptr<MaxHoldWarnings> warnings,
                             std::function<void()> on_retired)
    : releases_(std::move(releases)),
      warnings_(std::move(warnings)),
      on_retired_(std::move(on_retired)) {}

absl::Status SharedSession::Open(std::shared_ptr<grpc::Channel> channel, SessionOptions options) {
  options.on_event = [this](const SessionEvent& event) { OnEvent(event); };
  auto session = Session::Open(std::move(channel), std::move(options));
  if (!session.ok()) return PublicError(session.status());
  session_ = *std::move(session);
  return absl::OkStatus();
}

void SharedSession::Revoke() {
  std::unique_lock lock(mutex_);
  closed_ = true;
  acquires_ended_.wait(lock, [&] { return acquires_ == 0; });
  const auto claims = claims_;
  lock.unlock();
  for (const auto& [hold_id, claim] : claims) Check(*claim).IgnoreError();
}

void SharedSession::Close() {
  Revoke();
  std::unique_lock lock(mutex_);
  if (std::exchange(close_began_, true)) return;
  const auto claims = claims_;
  const bool stays_open = scoped_claims_ > 0;
  lock.unlock();
  for (const auto& [hold_id, claim] : claims) {
    if (stays_open && !claim->scoped) ReleaseShares(*claim, ReleaseMode::kPosted).IgnoreError();
  }
  lock.lock();
  waits_for_scoped_ = true;
  lock.unlock();
  CloseIfUnused();
}

void SharedSession::CloseAtExit() {
  std::unique_lock lock(mutex_);
  const bool in_use = std::ranges::any_of(claims_, [](const auto& entry) {
    return entry.second->thread.load() != std::this_thread::get_id();
  });
  if (in_use || acquires_ > 0 || claims_.empty() || !session_->NeedsCloseAtExit()) return;
  closed_ = true;
  lock.unlock();
  std::call_once(session_closed_, [this] { session_->Close(); });
}

void SharedSession::CloseIfUnused() {
  std::unique_lock lock(mutex_);
  if (!waits_for_scoped_ || scoped_claims_ > 0 || session_ == nullptr) return;
  lock.unlock();
  std::call_once(session_closed_, [this] { session_->Close(); });
}

absl::StatusOr<std::shared_ptr<Claim>> SharedSession::Acquire(const v1::AcquireAllRequest& request,
                                                              bool scoped, bool new_owner,
                                                              const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  if (closed_) return StoppedError();
  ++acquires_;
  lock.unlock();
  auto claim = RequestClaim(request, scoped, new_owner, stop);
  lock.lock();
  if (--acquires_ == 0) acquires_ended_.notify_all();
  return claim;
}

absl::StatusOr<std::shared_ptr<Claim>> SharedSession::RequestClaim(
    const v1::AcquireAllRequest& request, bool scoped, bool new_owner,
    const std::stop_token& stop) {
  warnings_->CheckLease(request, FromMessage(session_->opened().default_max_hold()));
  auto grants = RequestGrants(*session_, request, new_owner, stop);
  if (!grants.ok()) {
    if (RetiresSession(grants.status()) && !session_->IsMoving()) Retire();
    if (HoldIsGone(grants.status())) {
      return LostError(request.keys(0).key(), LossFrom(grants.status()));
    }
    const bool stopped = stop.stop_requested() && ReasonOf(grants.status()) == Reason::kCancelled;
    return stopped ? StoppedError() : PublicError(grants.status());
  }
  auto claim = std::make_shared<Claim>();
  claim->scoped = scoped;
  for (v1::Grant& grant : *grants) claim->shares.push_back(ShareOf(std::move(grant), request));
  bool may_be_too_large = false;
  {
    const std::lock_guard lock(mutex_);
    Register(claim);
    // Re-entries make more claims than holds, so only then is the session asked.
    may_be_too_large = claims_.size() > limits::kMaxHoldsToResume;
  }
  if (may_be_too_large && session_->HoldCount() > limits::kMaxHoldsToResume) {
    warnings_->OnTooManyHolds();
  }
  // Also catches a loss whose event came before the claim was registered.
  absl::Status status = Check(*claim);
  if (status.ok()) return claim;
  ReleaseShares(*claim, ReleaseMode::kUndo).IgnoreError();
  return closed_ ? StoppedError() : status;
}

bool SharedSession::HasAbandoned(const std::string& owner, const std::string& key) {
  return session_->HasAbandoned(owner, key);
}

std::shared_ptr<Claim> SharedSession::Reenter(std::vector<std::shared_ptr<Share>> shares,
                                              bool scoped) {
  const std::lock_guard lock(mutex_);
  const auto is_released = [](const auto& share) { return share->claims == 0; };
  if (closed_ || std::ranges::any_of(shares, is_released)) return nullptr;
  auto claim = std::make_shared<Claim>();
  claim->scoped = scoped;
  claim->shares = std::move(shares);
  for (const auto& share : claim->shares) ++share->claims;
  Register(claim);
  return claim;
}

void SharedSession::Register(const std::shared_ptr<Claim>& claim) {
  for (const auto& share : claim->shares) claims_.emplace(share->grant.hold_id(), claim);
  if (claim->scoped) ++scoped_claims_;
}

absl::Status SharedSession::Check(Claim& claim) {
  for (const auto& share : claim.shares) {
    const v1::Grant& grant = share->grant;
    if (closed_ || !session_->IsHeld(grant.hold_id())) {
      claim.End(LostError(grant.key(), LossOf(grant.hold_id())));
    }
  }
  absl::Status loss = claim.loss();
  if (!loss.ok()) claim.stop.request_stop();
  return loss;
}

bool SharedSession::IsExpired(const Claim& claim) {
  return std::ranges::any_of(
      claim.shares, [&](const auto& share) { return session_->IsExpired(share->grant.hold_id()); });
}

absl::Status SharedSession::Feed(Claim& claim) {
  absl::Status fed;
  for (const auto& share : claim.shares) {
    if (fed.ok() && Check(claim).ok()) fed = session_->Feed(share->grant.hold_id());
  }
  absl::Status status = Check(claim);
  status.Update(PublicError(fed));
  return status;
}

absl::Status SharedSession::Release(Claim& claim) {
  absl::Status status = Check(claim);
  claim.End(status);
  claim.stop.request_stop();
  status.Update(ReleaseShares(claim, ReleaseMode::kAwaited));
  if (claim.scoped) CloseIfUnused();
  return status;
}

void SharedSession::Undo(Claim& claim) {
  ReleaseShares(claim, ReleaseMode::kUndo).IgnoreError();
  if (claim.scoped) CloseIfUnused();
}

absl::Status SharedSession::ReleaseShares(Claim& claim, ReleaseMode mode) {
  absl::Status status;
  std::unique_lock lock(mutex_);
  if (std::exchange(claim.released, true)) return status;
  for (const auto& share : claim.shares) {
    const std::string& hold_id = share->grant.hold_id();
    for (auto [it, end] = claims_.equal_range(hold_id); it != end;) {
      it = it->second.get() == &claim ? claims_.erase(it) : std::next(it);
    }
    if (--share->claims > 0) continue;
    const bool last_of_hold = !claims_.contains(hold_id);
    lock.unlock();
    status.Update(ReleaseShare(share->grant, last_of_hold, mode));
    lock.lock();
  }
  if (claim.scoped) --scoped_claims_;
  return status;
}

absl::Status SharedSession::ReleaseShare(const v1::Grant& grant, bool last_of_hold,
                                         ReleaseMode mode) {
  const bool held = session_->IsHeld(grant.hold_id());
  absl::Status status;
  if (mode == ReleaseMode::kUndo || (held && mode == ReleaseMode::kPosted)) {
    session_->PostRelease(grant.hold_id(), mode == ReleaseMode::kUndo);
    return status;
  }
  if (held) {
    if (BackgroundReleases::Done done = releases_->Add(grant.key(), this)) {
      session_->PostRelease(grant.hold_id(), /*undo=*/false, std::move(done));
      return status;
    }
    status = PublicError(session_->Release(grant.hold_id()).status());
    // After an outage the session or the daemon completes the release, or the lease ends it.
    if (status.ok() || absl::IsUnavailable(status) ||
        ReasonOf(status) == Reason::kCommandForgotten) {
      return absl::OkStatus();
    }
  }
  // Not awaited: the lock may be lost because the daemon is unreachable.
  if (last_of_hold) session_->PostLostAck(grant.hold_id());
  return HoldIsGone(status) ? LostError(grant.key(), LossFrom(status)) : status;
}

void SharedSession::OnEvent(const SessionEvent& event) {
  using Kind = SessionEvent::Kind;
  if (event.kind == Kind::kDraining || event.kind == Kind::kEnded) return Retire();
  if (event.kind == Kind::kNearMaxHold) return WarnOfMaxHold(event);
  if (event.kind != Kind::kLost) return;
  std::unique_lock lock(mutex_);
  const auto [begin, end] = claims_.equal_range(event.hold_id);
  const decltype(claims_) affected(begin, end);
  lock.unlock();
  for (const auto& [hold_id, claim] : affected) {
    for (const auto& share : claim->shares) {
      if (share->grant.hold_id() != hold_id) continue;
      claim->End(LostError(share->grant.key(), LossOf(hold_id)));
      notifier_->Post(claim->stop);
    }
  }
}

void SharedSession::WarnOfMaxHold(const SessionEvent& event) {
  const std::lock_guard lock(mutex_);
  const auto it = claims_.find(event.hold_id);
  if (it != claims_.end()) warnings_->OnNearMaxHold(it->second->first_grant().key(), event.limit);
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
