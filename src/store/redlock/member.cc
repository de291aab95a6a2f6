// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/member.h"

#include <algorithm>

#include "src/base/limits.h"

namespace holdfast::redlock {
namespace {

// Further requests are sent only once. What a failed one leaves on the server ends with its lease.
constexpr size_t kMaxRetries = 20'000;

OwnerKey OwnerKeyOf(const HoldRef& hold) { return {hold.name, hold.owner}; }

OwnerKey OwnerKeyOf(const Op& op) {
  if (const auto* release = std::get_if<ReleaseOp>(&op)) return OwnerKeyOf(release->hold);
  if (const auto* renewal = std::get_if<RenewOp>(&op)) return OwnerKeyOf(renewal->hold);
  const auto* force = std::get_if<ForceOp>(&op);
  return force == nullptr ? OwnerKey() : OwnerKey{force->name, ""};
}

}  // namespace

Member::Member(size_t index, std::unique_ptr<Store> store, absl::Duration longest_lease,
               const Clock& clock, Owner* owner)
    : index_(index),
      store_(std::move(store)),
      longest_lease_(longest_lease),
      clock_(clock),
      owner_(owner) {}

void Member::Flush() {
  has_unsent_ = false;
  for (const Done& done : std::exchange(rejected_, {})) {
    done(StoreFailure{StoreFailureKind::kUnreachable, false, "the server is too far behind"});
  }
  store_->Flush();
}

void Member::Stop() {
  store_->Stop();
  in_flight_.clear();
  rejected_.clear();
}

void Member::Ask(Op op, Done done) {
  has_unsent_ = true;
  // Nothing overtakes a rejected request, which may have to be repeated first.
  if (lagging_ || !rejected_.empty()) return rejected_.push_back(std::move(done));
  const uint64_t id = next_id_++;
  in_flight_[id] = std::move(done);
  store_->Submit({id, std::move(op)});
}

void Member::Post(Op op) {
  if (lagging_ && std::holds_alternative<TellOp>(op)) return;
  store_->Submit({next_id_++, std::move(op)});
  has_unsent_ = true;
}

void Member::OnStoreReply(StoreReply reply) {
  const auto it = in_flight_.find(reply.id);
  if (it == in_flight_.end()) return;
  const Done done = std::move(it->second);
  in_flight_.erase(it);
  done(std::move(reply.result));
}

void Member::OnStoreEvent(StoreEvent event) {
  if (event.kind == StoreEvent::Kind::kUp || event.kind == StoreEvent::Kind::kDown) {
    up_ = event.kind == StoreEvent::Kind::kUp;
    down_ = !up_;
    if (up_) server_id_ = event.server_id;
    watched_ = false;
  }
  if (event.kind == StoreEvent::Kind::kGrace) grace_until_ = clock_.Now() + event.remaining;
  if (event.kind == StoreEvent::Kind::kAudience) watched_ = event.watched;
  if (event.kind == StoreEvent::Kind::kUp) ResendFailed();
  owner_->OnMemberEvent(index_, std::move(event));
}

absl::Duration Member::grace() const {
  return std::max(grace_until_ - clock_.Now(), absl::ZeroDuration());
}

void Member::SendWithRetry(Op op) {
  if (retries_ >= kMaxRetries) return Ask(std::move(op), [](const Result&) {});
  ++retries_;
  Send(std::make_shared<Retry>(Retry{std::move(op), clock_.Now() + longest_lease_}));
}

bool Member::HasRetryFor(const HoldRef& hold) const {
  return !failed_owners_.empty() && failed_owners_.contains(OwnerKeyOf(hold));
}

void Member::Send(std::shared_ptr<Retry> retry) {
  Op op = retry->op;
  Ask(std::move(op),
      [this, retry = std::move(retry)](const Result& result) { OnRetryResult(retry, result); });
}

void Member::OnRetryResult(const std::shared_ptr<Retry>& retry, const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  if (failure == nullptr || !MayPass(failure->kind) || clock_.Now() >= retry->until) {
    --retries_;
    pause_ = absl::ZeroDuration();
    return;
  }
  if (auto* release = std::get_if<ReleaseOp>(&retry->op)) release->repeated = true;
  ++failed_owners_[OwnerKeyOf(retry->op)];
  failed_.push_back(retry);
  if (!up_ || !retry_at_.is_infinite()) return;  // else with the next kUp
  pause_ = std::clamp(2 * pause_, limits::kFirstRefusalPause, limits::kMaxRefusalPause);
  retry_at_ = clock_.Now() + pause_;
}

void Member::ResendFailed() {
  retry_at_ = BootTime::Infinite();
  failed_owners_.clear();
  for (std::shared_ptr<Retry>& retry : std::exchange(failed_, {})) Send(std::move(retry));
}

}  // namespace holdfast::redlock
