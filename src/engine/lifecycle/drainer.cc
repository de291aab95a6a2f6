// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/drainer.h"

namespace holdfast::engine {
namespace {

// After the limit: how long holders have to acknowledge their loss.
constexpr absl::Duration kDrainAcks = absl::Seconds(1);

}  // namespace

void Drainer::Handle(const Drain& command) {
  const BootTime at = command.received + command.limit;
  if (at < until_ && !limit_over_) {
    until_ = at;
    ctx_.timers.Arm({TimerKind::kDrain}, at, &timer_at_);
  }
  if (ctx_.draining) return;
  ctx_.draining = true;
  ctx_.drained_up_to = ctx_.last_record();
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kDrain, .limit = command.limit});
}

void Drainer::OnTimer() {
  timer_at_ = BootTime::Infinite();
  if (done_) return;
  if (limit_over_) return Done(holds_.all().size());
  limit_over_ = true;
  until_ = ctx_.now + kDrainAcks;
  ctx_.timers.Arm({TimerKind::kDrain}, until_, &timer_at_);
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kDrainHolds});
}

void Drainer::FinishIfIdle() {
  if (!ctx_.draining || done_ || !holds_.all().empty() || !ctx_.tasks.empty()) return;
  const Key* busy = ctx_.keys.Find(busy_key_);
  if (busy != nullptr && !busy->requests().empty()) return;
  // Few busy keys have no requests, so this search is short.
  for (const auto& [id, key] : ctx_.keys.busy()) {
    if (key->requests().empty()) continue;
    busy_key_ = id;
    return;
  }
  Done(0);
}

void Drainer::Done(size_t left_to_lease) {
  done_ = true;
  ctx_.outbox.Send(0, DrainDone{static_cast<uint32_t>(left_to_lease)});
}

bool Drainer::ContinueDrain(DeferredTask& task) {
  LocalId id = 0;
  if (task.phase == DeferredTask::Phase::kSessions) {
    const auto it = ctx_.sessions.in_order().upper_bound(task.session);
    if (it == ctx_.sessions.in_order().end()) return task.Enter(DeferredTask::Phase::kSets);
    task.session = *it;
    lifecycle_.OnDrain(ctx_.sessions.Get(*it), task.limit);
  } else if (task.phase == DeferredTask::Phase::kSets) {
    if (!task.PopNext(sets_.all(), &id)) return task.Enter(DeferredTask::Phase::kWaiters);
    const auto it = sets_.all().find(id);
    if (it != sets_.all().end() && id <= ctx_.drained_up_to) {
      sets_.End(id, ctx_.sessions.WhyOver(it->second->session));
    }
  } else {
    if (!task.PopNext(queue_.all(), &id)) return false;
    Waiter* waiter = queue_.Find(id);
    if (waiter != nullptr && id <= ctx_.drained_up_to) {
      queue_.Respond(*waiter, ctx_.sessions.WhyOver(waiter->session));
    }
  }
  return true;
}

bool Drainer::ContinueLoseHolds(DeferredTask& task) {
  LocalId id = 0;
  if (task.phase == DeferredTask::Phase::kSessions) {
    const auto it = ctx_.sessions.in_order().upper_bound(task.session);
    if (it == ctx_.sessions.in_order().end()) return task.Enter(DeferredTask::Phase::kHolds);
    task.session = *it;
    Session& session = ctx_.sessions.Get(*it);
    if (session.CanMove()) lifecycle_.HandToNextDaemon(session);
    return true;
  }
  if (!task.PopNext(holds_.all(), &id)) return false;
  Hold* hold = holds_.Find(id);
  if (hold != nullptr && !hold->lost && !hold->session->ending()) {
    holds_.Lose(*hold, LossReason::kDrained, /*gone=*/false);
  }
  return true;
}

}  // namespace holdfast::engine
