// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/drain_state.h"

namespace holdfast::engine {
namespace {

// After the limit: how long holders have to acknowledge their loss.
constexpr absl::Duration kDrainAcks = absl::Seconds(1);

}  // namespace

void DrainState::Handle(const Drain& command) {
  const BootTime at = command.received + command.limit;
  if (at < until_ && !limit_over_) {
    until_ = at;
    timers_.Arm({TimerKind::kDrain}, at, &timer_at_);
  }
  if (turn_.draining) return;
  turn_.draining = true;
  turn_.drained_to = turn_.last_record();
  chores_.Begin({.kind = Chore::Kind::kDrain, .limit = command.limit});
}

void DrainState::OnTimer() {
  timer_at_ = BootTime::Infinite();
  if (done_) return;
  if (limit_over_) return Done(holds_.all().size());
  limit_over_ = true;
  until_ = turn_.now + kDrainAcks;
  timers_.Arm({TimerKind::kDrain}, until_, &timer_at_);
  chores_.Begin({.kind = Chore::Kind::kDrainHolds});
}

void DrainState::Check() {
  if (!turn_.draining || done_ || !holds_.all().empty() || !chores_.empty()) return;
  const Key* busy = keys_.Find(busy_key_);
  if (busy != nullptr && !busy->steps()->empty()) return;
  // Keys that have done all their steps are gone, but for a few: one is soon found.
  for (const auto& [id, key] : keys_.busy()) {
    if (key->steps()->empty()) continue;
    busy_key_ = id;
    return;
  }
  Done(0);
}

void DrainState::Done(size_t left_to_lease) {
  done_ = true;
  outbox_.Send(0, DrainDone{static_cast<uint32_t>(left_to_lease)});
}

bool DrainState::DrainMore(Chore& chore) {
  LocalId id = 0;
  if (chore.phase == Chore::Phase::kSessions) {
    const auto it = sessions_.in_order().upper_bound(chore.session);
    if (it == sessions_.in_order().end()) return chore.Enter(Chore::Phase::kSets);
    chore.session = *it;
    session_life_.OnDrain(*sessions_.Find(*it), chore.limit);
  } else if (chore.phase == Chore::Phase::kSets) {
    if (!chore.TakeNext(sets_.all(), &id)) return chore.Enter(Chore::Phase::kWaiters);
    const auto it = sets_.all().find(id);
    if (it != sets_.all().end() && id <= turn_.drained_to) {
      sets_.End(id, sessions_.WhyOver(it->second->session));
    }
  } else {
    if (!chore.TakeNext(queue_.all(), &id)) return false;
    const Waiter* waiter = queue_.Find(id);
    if (waiter != nullptr && id <= turn_.drained_to) {
      queue_.Answer(*waiter, sessions_.WhyOver(waiter->session));
    }
  }
  return true;
}

bool DrainState::LoseOneHold(Chore& chore) {
  LocalId id = 0;
  if (chore.phase == Chore::Phase::kSessions) {
    const auto it = sessions_.in_order().upper_bound(chore.session);
    if (it == sessions_.in_order().end()) return chore.Enter(Chore::Phase::kHolds);
    chore.session = *it;
    const Session& session = *sessions_.Find(*it);
    if (session.CanMove()) session_life_.LeaveToNext(session);
    return true;
  }
  if (!chore.TakeNext(holds_.all(), &id)) return false;
  const Hold* hold = holds_.Find(id);
  if (hold != nullptr && !hold->lost && !hold->session->ending()) {
    holds_.Lose(*hold, LossReason::kDrained, /*gone=*/false);
  }
  return true;
}

}  // namespace holdfast::engine
