// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/sessionless.h"

#include <algorithm>

#include "src/engine/records/waiter.h"

namespace holdfast::engine {
namespace {

constexpr Timer kExpiryTimer = {TimerKind::kSessionless, 0, 0};
constexpr size_t kExpiriesPerTimer = 16;

}  // namespace

Sessionless::Lock* Sessionless::Find(const KeyName& name, const SharedText& owner,
                                     const SharedText& hold_id) {
  const auto found = locks_.find(Id{name, owner});
  return found != locks_.end() && found->second->hold_id == hold_id ? found->second.get() : nullptr;
}

void Sessionless::Add(const Tenant* tenant, const HoldRef& asked, const Granted& granted) {
  std::unique_ptr<Lock>& lock = locks_[Id{asked.name, asked.owner}];
  if (lock == nullptr) {
    auto& group = groups_[tenant];
    if (group == nullptr) group = std::make_unique<std::list<Lock*>>();
    lock = std::make_unique<Lock>();
    lock->id = {asked.name, asked.owner};
    lock->tenant = tenant;
    lock->in_group = group->insert(group->begin(), lock.get());
    if (tenant != nullptr) ++tenant->sessionless_holds.mine();
  }
  if (lock->hold_id != granted.hold_id) lock->being_checked = false;  // the earlier hold is over
  lock->hold_id = granted.hold_id;
  Extend(*lock, granted.lease_remaining);
}

void Sessionless::Extend(Lock& lock, absl::Duration remaining) {
  by_end_.erase(lock.end);
  lock.end = {turn_.now + std::max(remaining, absl::Milliseconds(1)), ++last_end_};
  by_end_.emplace(lock.end, &lock);
  timers_.Arm(kExpiryTimer, lock.end.first, &timer_at_);
}

void Sessionless::Remove(const Lock* lock) {
  if (lock == nullptr) return;
  by_end_.erase(lock->end);
  groups_.at(lock->tenant)->erase(lock->in_group);
  if (lock->tenant != nullptr) --lock->tenant->sessionless_holds.mine();
  locks_.erase(locks_.find(lock->id));
  if (locks_.empty()) timers_.Disarm(kExpiryTimer, std::exchange(timer_at_, BootTime::Infinite()));
}

void Sessionless::OnStep(const Step& step, const StoreReply& reply) {
  if (const TakeStep* take = step.take()) {
    // A grant that nobody waits for is undone at once.
    const auto* granted = std::get_if<Granted>(&reply.result);
    if (granted != nullptr && take->waiter != nullptr)
      Add(take->waiter->tenant, step.ref, *granted);
    return;
  }
  const auto* released = std::get_if<Released>(&reply.result);
  const bool over = released != nullptr ? released->hold_count == 0 && !released->unchanged
                                        : std::holds_alternative<HoldGone>(reply.result);
  if (over) Remove(Find(step.ref.name, step.ref.owner, step.ref.hold_id));
}

void Sessionless::OnRenewal(const HoldRef& hold, const StoreReply& reply) {
  Lock* const lock = Find(hold.name, hold.owner, hold.hold_id);
  if (lock == nullptr) return;
  if (const auto* renewed = std::get_if<Renewed>(&reply.result)) {
    Extend(*lock, renewed->lease_remaining);
  } else if (std::holds_alternative<HoldGone>(reply.result)) {
    Remove(lock);
  }
}

void Sessionless::OnForced(const ForForce& asked, const StoreReply& reply) {
  const auto* forced = std::get_if<Forced>(&reply.result);
  if (forced == nullptr || !asked.immediate) return;
  for (const HolderState& holder : forced->holders) {
    Remove(Find(asked.name, holder.owner, holder.hold_id));
  }
}

void Sessionless::Check(Lock& lock) {
  if (std::exchange(lock.being_checked, true)) return;
  const HoldRef hold{lock.id.first, lock.id.second, lock.hold_id, "", 1};
  outbox_.Ask(ReadHoldOp(hold), ForSessionless{hold});
}

void Sessionless::OnChecked(const HoldRef& hold, const StoreReply& reply) {
  Lock* const lock = Find(hold.name, hold.owner, hold.hold_id);
  if (lock == nullptr) return;
  lock->being_checked = false;
  if (const auto* held = std::get_if<Granted>(&reply.result)) {
    Extend(*lock, held->lease_remaining);
  } else if (std::holds_alternative<HoldGone>(reply.result) || lock->end.first.is_infinite()) {
    Remove(lock);
  }
}

std::vector<HoldRef> Sessionless::NextToCheck(const Tenant* tenant, size_t count) {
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

void Sessionless::OnTimer() {
  timer_at_ = BootTime::Infinite();
  for (size_t i = 0; i < kExpiriesPerTimer && !by_end_.empty(); ++i) {
    Lock& lock = *by_end_.begin()->second;
    if (lock.end.first > turn_.now) break;
    const bool has_quota =
        lock.tenant != nullptr && lock.tenant->quotas.holds != Quotas::kUnlimited;
    if (has_quota && turn_.store_up) {
      by_end_.erase(std::exchange(lock.end, End{BootTime::Infinite(), 0}));
      Check(lock);
    } else {
      Remove(&lock);
    }
  }
  if (!by_end_.empty()) timers_.Arm(kExpiryTimer, by_end_.begin()->first.first, &timer_at_);
}

}  // namespace holdfast::engine
