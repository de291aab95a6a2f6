// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/usage_tracker.h"

#include <algorithm>
#include <utility>

#include "src/engine/holding/reclaim.h"

namespace holdfast::engine {
namespace {

constexpr Timer kExpiryTimer = {TimerKind::kSessionless, 0, 0};
constexpr size_t kExpiriesPerTimer = 16;

// Of each kind. A tenant that stays at its quota costs the store at most 1,280 reads a second.
constexpr size_t kLocksPerCheck = 64;
constexpr absl::Duration kCheckPause = absl::Milliseconds(100);
constexpr size_t kMaxOpensPerCheck = 1024;

}  // namespace

UsageTracker::Lock* UsageTracker::Find(const KeyName& name, const SharedText& owner,
                                       const SharedText& hold_id) {
  const auto found = locks_.find(Id{name, owner});
  return found != locks_.end() && found->second->hold_id == hold_id ? found->second.get() : nullptr;
}

void UsageTracker::Add(Tenant* tenant, const HoldRef& asked, const Granted& granted) {
  std::unique_ptr<Lock>& lock = locks_[Id{asked.name, asked.owner}];
  if (lock == nullptr) {
    auto& group = groups_[tenant];
    if (group == nullptr) group = std::make_unique<std::list<Lock*>>();
    lock = std::make_unique<Lock>();
    lock->id = {asked.name, asked.owner};
    lock->tenant = tenant;
    lock->in_group = group->insert(group->begin(), lock.get());
    if (tenant != nullptr) ++tenant->sessionless_holds;
  }
  if (lock->hold_id != granted.hold_id) lock->being_checked = false;  // the earlier hold is over
  lock->hold_id = granted.hold_id;
  Extend(*lock, granted.lease_remaining);
}

void UsageTracker::Extend(Lock& lock, absl::Duration remaining) {
  by_end_.erase(lock.end);
  lock.end = {ctx_.now + std::max(remaining, absl::Milliseconds(1)), ++last_end_};
  by_end_.emplace(lock.end, &lock);
  ctx_.timers.Arm(kExpiryTimer, lock.end.first, &timer_at_);
}

void UsageTracker::Remove(const Lock* lock) {
  if (lock == nullptr) return;
  by_end_.erase(lock->end);
  groups_.at(lock->tenant)->erase(lock->in_group);
  if (lock->tenant != nullptr) --lock->tenant->sessionless_holds;
  locks_.erase(locks_.find(lock->id));
  if (locks_.empty())
    ctx_.timers.Disarm(kExpiryTimer, std::exchange(timer_at_, BootTime::Infinite()));
}

void UsageTracker::OnKeyReply(const KeyRequest& request, const StoreReply& reply) {
  if (const AcquireAttempt* attempt = request.attempt()) {
    // A grant without a waiter is undone at once.
    const auto* granted = std::get_if<Granted>(&reply.result);
    if (granted != nullptr && attempt->waiter != nullptr)
      Add(attempt->waiter->tenant, request.ref, *granted);
    return;
  }
  const auto* released = std::get_if<Released>(&reply.result);
  const bool over = released != nullptr ? released->hold_count == 0 && !released->unchanged
                                        : std::holds_alternative<HoldGone>(reply.result);
  if (over) Remove(Find(request.ref.name, request.ref.owner, request.ref.hold_id));
}

void UsageTracker::OnRenewal(const HoldRef& hold, const StoreReply& reply) {
  Lock* const lock = Find(hold.name, hold.owner, hold.hold_id);
  if (lock == nullptr) return;
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    Extend(*lock, renewed->lease_remaining);
  } else if (std::holds_alternative<HoldGone>(reply.result)) {
    Remove(lock);
  }
}

void UsageTracker::OnForced(const ForForce& asked, const StoreReply& reply) {
  const auto* forced = std::get_if<Forced>(&reply.result);
  if (forced == nullptr || !asked.immediate) return;
  for (const HolderState& holder : forced->holders) {
    Remove(Find(asked.name, holder.owner, holder.hold_id));
  }
}

void UsageTracker::Verify(Lock& lock) {
  if (std::exchange(lock.being_checked, true)) return;
  const HoldRef hold{lock.id.first, lock.id.second, lock.hold_id, "", 1};
  ctx_.outbox.Request(ReadHoldOp(hold), ForSessionless{hold});
}

void UsageTracker::OnChecked(const HoldRef& hold, const StoreReply& reply) {
  Lock* const lock = Find(hold.name, hold.owner, hold.hold_id);
  if (lock == nullptr) return;
  lock->being_checked = false;
  if (const auto* held = std::get_if<Granted>(&reply.result)) {
    Extend(*lock, held->lease_remaining);
  } else if (std::holds_alternative<HoldGone>(reply.result) || lock->end.first.is_infinite()) {
    Remove(lock);
  }
}

std::vector<HoldRef> UsageTracker::NextToCheck(const Tenant* tenant, size_t count) {
  std::vector<HoldRef> next;
  const auto found = groups_.find(tenant);
  if (found == groups_.end()) return next;
  std::list<Lock*>& group = *found->second;
  while (next.size() < std::min(group.size(), count)) {
    const Lock& lock = *group.front();
    next.push_back({lock.id.first, lock.id.second, lock.hold_id, "", 1});
    group.splice(group.end(), group, group.begin());
  }
  return next;
}

void UsageTracker::OnTimer() {
  timer_at_ = BootTime::Infinite();
  for (size_t i = 0; i < kExpiriesPerTimer && !by_end_.empty(); ++i) {
    Lock& lock = *by_end_.begin()->second;
    if (lock.end.first > ctx_.now) break;
    const bool has_quota =
        lock.tenant != nullptr && lock.tenant->quotas.holds != Quotas::kUnlimited;
    if (has_quota && ctx_.store_up) {
      by_end_.erase(std::exchange(lock.end, End{BootTime::Infinite(), 0}));
      Verify(lock);
    } else {
      Remove(&lock);
    }
  }
  if (!by_end_.empty()) ctx_.timers.Arm(kExpiryTimer, by_end_.begin()->first.first, &timer_at_);
}

bool UsageTracker::Defers(Waiter& waiter) {
  uint64_t& awaited = waiter.quota_check;
  if (awaited != 0) {
    const QuotaCheck& check = checks_.at(waiter.tenant);
    return check.number == awaited && check.unanswered > 0;
  }
  QuotaCheck* const check = Join(waiter.tenant);
  if (check == nullptr) return false;
  awaited = check->number;
  check->keys.push_back(waiter.key->id);
  return true;
}

bool UsageTracker::Defers(const Tenant& tenant, OpenSession& command) {
  QuotaCheck* const check = Join(&tenant);
  if (check == nullptr || check->opens.size() >= kMaxOpensPerCheck) return false;
  const uint64_t channel = command.head.reply_to.channel;
  check->opens.push_back(channel);
  deferred_opens_.try_emplace(channel, std::move(command));
  return true;
}

std::optional<OpenSession> UsageTracker::TakeReady() {
  while (!ready_opens_.empty()) {
    auto open = deferred_opens_.extract(ready_opens_.front());
    ready_opens_.pop_front();
    if (!open.empty()) return std::move(open.mapped());
  }
  return std::nullopt;
}

UsageTracker::QuotaCheck* UsageTracker::Join(const Tenant* tenant) {
  QuotaCheck& check = checks_[tenant];
  if (check.unanswered > 0) return &check;
  if (!ctx_.store_up || ctx_.now < check.pause_until) return nullptr;
  std::vector<HoldRef> locks = NextToCheck(tenant, kLocksPerCheck);
  if (tenant != nullptr) {
    for (HoldRef& lock : NextOfSessions(*tenant, check)) locks.push_back(std::move(lock));
  }
  if (locks.empty()) return nullptr;
  ++check.number;
  check.unanswered = locks.size();
  check.freed = false;
  for (const HoldRef& lock : locks)
    ctx_.outbox.Request(ReadHoldOp(lock), ForQuotaCheck{tenant, lock});
  return &check;
}

// The newest, which short jobs leave behind, and the others in rotation.
std::vector<HoldRef> UsageTracker::NextOfSessions(const Tenant& tenant, QuotaCheck& check) const {
  const auto& all = tenant.stationary_sessions;
  IdSet chosen;
  for (auto it = all.rbegin(); it != all.rend() && chosen.size() < kLocksPerCheck / 2; ++it) {
    chosen.insert(*it);
  }
  while (chosen.size() < std::min(kLocksPerCheck, all.size())) {
    const auto next = all.upper_bound(check.last_session);
    check.last_session = next == all.end() ? *all.begin() : *next;
    chosen.insert(check.last_session);
  }
  std::vector<HoldRef> locks;
  for (const LocalId id : chosen) {
    const Session& session = ctx_.sessions.Get(id);
    if (!session.holds.empty()) locks.push_back(holds_.Get(*session.holds.begin()).ref());
  }
  return locks;
}

void UsageTracker::OnChecked(const ForQuotaCheck& asked, const StoreReply& reply) {
  const auto* const gone = std::get_if<HoldGone>(&reply.result);
  bool freed = gone != nullptr;
  if (asked.hold.session.empty()) {
    OnChecked(asked.hold, reply);
  } else if (Hold* const hold = holds_.Named(asked.hold.hold_id); freed && hold != nullptr) {
    // In each of these cases a missing record is expected, and another part deals with it.
    freed = !hold->lost && !hold->being_released() && !hold->session->ending() &&
            !MayBeForgotten(*hold, ctx_) && hold->session->epoch() == asked.hold.epoch;
    if (freed) holds_.LoseMissing(*hold, *gone);
  }
  QuotaCheck& check = checks_.at(asked.tenant);
  check.freed = check.freed || freed;
  if (--check.unanswered == 0) Finish(check);
}

void UsageTracker::Finish(QuotaCheck& check) {
  if (!check.freed) check.pause_until = ctx_.now + kCheckPause;
  for (const LocalId id : std::exchange(check.keys, {})) {
    if (Key* const key = ctx_.keys.Find(id)) ctx_.agenda.NoteChange(*key);
  }
  for (const uint64_t channel : std::exchange(check.opens, {})) ready_opens_.push_back(channel);
}

}  // namespace holdfast::engine
