// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/quota_checks.h"

#include <algorithm>
#include <utility>

#include "src/engine/holding/reclaim.h"

namespace holdfast::engine {
namespace {

// Of each kind. A tenant that stays at its quota costs the store at most 1,280 reads a second.
constexpr size_t kLocksPerCheck = 64;
constexpr absl::Duration kCheckPause = absl::Milliseconds(100);
constexpr size_t kMaxOpensPerCheck = 1024;

}  // namespace

bool QuotaChecks::Defers(const Waiter& waiter) {
  uint64_t& awaited = waiter.quota_check.mine();
  if (awaited != 0) {
    const Check& check = checks_.at(waiter.tenant);
    return check.number == awaited && check.unanswered > 0;
  }
  Check* const check = Join(waiter.tenant);
  if (check == nullptr) return false;
  awaited = check->number;
  check->keys.push_back(waiter.key->id);
  return true;
}

bool QuotaChecks::Defers(const Tenant& tenant, OpenSession& command) {
  Check* const check = Join(&tenant);
  if (check == nullptr || check->opens.size() >= kMaxOpensPerCheck) return false;
  const uint64_t channel = command.head.reply_to.channel;
  check->opens.push_back(channel);
  deferred_opens_.try_emplace(channel, std::move(command));
  return true;
}

std::optional<OpenSession> QuotaChecks::TakeReady() {
  while (!ready_opens_.empty()) {
    auto open = deferred_opens_.extract(ready_opens_.front());
    ready_opens_.pop_front();
    if (!open.empty()) return std::move(open.mapped());
  }
  return std::nullopt;
}

QuotaChecks::Check* QuotaChecks::Join(const Tenant* tenant) {
  Check& check = checks_[tenant];
  if (check.unanswered > 0) return &check;
  if (!turn_.store_up || turn_.now < check.pause_until) return nullptr;
  std::vector<HoldRef> locks = sessionless_.NextToCheck(tenant, kLocksPerCheck);
  if (tenant != nullptr) {
    for (HoldRef& lock : NextOfSessions(*tenant, check)) locks.push_back(std::move(lock));
  }
  if (locks.empty()) return nullptr;
  ++check.number;
  check.unanswered = locks.size();
  check.freed = false;
  for (const HoldRef& lock : locks) outbox_.Ask(ReadHoldOp(lock), ForQuotaCheck{tenant, lock});
  return &check;
}

// The newest, which short jobs leave behind, and the others in rotation.
std::vector<HoldRef> QuotaChecks::NextOfSessions(const Tenant& tenant, Check& check) const {
  const auto& all = *tenant.stationary_sessions;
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
    const Session& session = *sessions_.Find(id);
    if (!session.holds->empty()) locks.push_back(holds_.Find(*session.holds->begin())->ref());
  }
  return locks;
}

void QuotaChecks::OnChecked(const ForQuotaCheck& asked, const StoreReply& reply) {
  const auto* const gone = std::get_if<HoldGone>(&reply.result);
  bool freed = gone != nullptr;
  if (asked.hold.session.empty()) {
    sessionless_.OnChecked(asked.hold, reply);
  } else if (const Hold* const hold = holds_.Named(asked.hold.hold_id); freed && hold != nullptr) {
    // In each of these cases a missing record is expected, and another part deals with it.
    freed = !hold->lost && !hold->being_released() && !hold->session->ending() &&
            !MayBeForgotten(*hold, turn_) && hold->session->epoch() == asked.hold.epoch;
    if (freed) holds_.LoseMissing(*hold, *gone);
  }
  Check& check = checks_.at(asked.tenant);
  check.freed = check.freed || freed;
  if (--check.unanswered == 0) Finish(check);
}

void QuotaChecks::Finish(Check& check) {
  if (!check.freed) check.pause_until = turn_.now + kCheckPause;
  for (const LocalId id : std::exchange(check.keys, {})) {
    if (const Key* const key = keys_.Find(id)) agenda_.NoteChange(*key);
  }
  for (const uint64_t channel : std::exchange(check.opens, {})) ready_opens_.push_back(channel);
}

}  // namespace holdfast::engine
