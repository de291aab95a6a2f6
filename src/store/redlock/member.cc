// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/member.h"

#include <algorithm>

#include "src/base/limits.h"

namespace holdfast::redlock {
namespace {

// Beyond that a server is not reminded any more: what is left there ends with its lease.
constexpr size_t kMaxDebts = 20'000;

Claim ClaimOf(const HoldRef& hold) { return {hold.name, hold.owner}; }

Claim ClaimOf(const Op& op) {
  if (const auto* release = std::get_if<ReleaseOp>(&op)) return ClaimOf(release->hold);
  if (const auto* renewal = std::get_if<RenewOp>(&op)) return ClaimOf(renewal->hold);
  const auto* force = std::get_if<ForceOp>(&op);
  return force == nullptr ? Claim() : Claim{force->name, ""};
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
  asked_.clear();
  rejected_.clear();
}

void Member::Ask(Op op, Done done) {
  has_unsent_ = true;
  // Nothing overtakes a rejected request, which may have to be repeated first.
  if (lagging_ || !rejected_.empty()) return rejected_.push_back(std::move(done));
  const uint64_t id = next_id_++;
  asked_[id] = std::move(done);
  store_->Submit({id, std::move(op)});
}

void Member::Tell(Op op) {
  if (lagging_ && std::holds_alternative<TellOp>(op)) return;
  store_->Submit({next_id_++, std::move(op)});
  has_unsent_ = true;
}

void Member::OnStoreReply(StoreReply reply) {
  const auto it = asked_.find(reply.id);
  if (it == asked_.end()) return;
  const Done done = std::move(it->second);
  asked_.erase(it);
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
  if (event.kind == StoreEvent::Kind::kUp) RetryOwed();
  owner_->OnMemberEvent(index_, std::move(event));
}

absl::Duration Member::grace() const {
  return std::max(grace_until_ - clock_.Now(), absl::ZeroDuration());
}

void Member::Owe(Op op) {
  if (debts_ >= kMaxDebts) return Ask(std::move(op), [](const Result&) {});
  ++debts_;
  Send(std::make_shared<Debt>(Debt{std::move(op), clock_.Now() + longest_lease_}));
}

bool Member::Owes(const HoldRef& hold) const {
  return !claims_.empty() && claims_.contains(ClaimOf(hold));
}

void Member::Send(std::shared_ptr<Debt> debt) {
  Op op = debt->op;
  Ask(std::move(op),
      [this, debt = std::move(debt)](const Result& result) { OnPaid(debt, result); });
}

void Member::OnPaid(const std::shared_ptr<Debt>& debt, const Result& result) {
  const auto* failure = std::get_if<StoreFailure>(&result);
  if (failure == nullptr || !MayPass(failure->kind) || clock_.Now() >= debt->until) {
    --debts_;
    pause_ = absl::ZeroDuration();
    return;
  }
  if (auto* release = std::get_if<ReleaseOp>(&debt->op)) release->repeated = true;
  ++claims_[ClaimOf(debt->op)];
  unpaid_.push_back(debt);
  if (!up_ || !retry_at_.is_infinite()) return;  // else with the next kUp
  pause_ = std::clamp(2 * pause_, limits::kFirstRefusalPause, limits::kMaxRefusalPause);
  retry_at_ = clock_.Now() + pause_;
}

void Member::RetryOwed() {
  retry_at_ = BootTime::Infinite();
  claims_.clear();
  for (std::shared_ptr<Debt>& debt : std::exchange(unpaid_, {})) Send(std::move(debt));
}

}  // namespace holdfast::redlock
