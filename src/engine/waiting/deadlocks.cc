// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/deadlocks.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {
namespace {

// The store needs up to half a millisecond to name a thousand holders.
constexpr absl::Duration kCrowdCheckInterval = absl::Seconds(1);

// A release is pending, so the holders that the store reported are about to change.
bool AreHoldersChanging(const Key& key) {
  const RequestList& requests = key.requests().list;
  return requests.size() > limits::kMaxSettledSteps ||
         std::any_of(requests.begin(), requests.end(),
                     [](const KeyRequest& request) { return request.attempt() == nullptr; });
}

// The store has yet to say whether its owner holds the key, which would let it pass the queue.
bool MayReenter(const Waiter& waiter) {
  return std::any_of(waiter.requests.begin(), waiter.requests.end(), [](const RequestIt request) {
    return request->is_attempt(AttemptKind::kProbe);
  });
}

}  // namespace

std::vector<WaitEdge> Deadlocks::EdgesOf(LocalId id) {
  std::vector<WaitEdge> edges;
  const Waiter& waiter = queue_.Get(id);
  const Key& key = *waiter.key;
  const auto add = [&](const SharedText& owner, Mode mode, BootTime known_at) {
    const IdSet* waits = owner == waiter.command.owner ? nullptr : queue_.WaitsOf(owner);
    if (waits == nullptr || CanJoin(mode, waiter.command.mode)) return;
    for (const LocalId to : *waits) {
      if (edges.size() > visits_left_) return;  // no more of them can be followed
      const Waiter& next = queue_.Get(to);
      // An identity with no right to the key is not its holder, whatever owner name it uses.
      if (ctx_.sessions.IsOver(next.session, to) ||
          !ctx_.Allows(next.command.head.principal, Action::kAcquire, key.name)) {
        --visits_left_;
      } else {
        edges.push_back({to, known_at >= next.began});
      }
    }
  };
  for (const Hold* hold : key.holds) {
    const bool holds = !hold->lost && !hold->being_released() && !hold->session->ending();
    if (holds) add(hold->owner, hold->mode, ctx_.now);
  }
  // No reader or permit joins the holders while the first waiter waits for another mode.
  const Waiter* const head = key.first_waiter();
  if (head != &waiter && head->blocks_joiners && head->may_block() && !MayReenter(waiter)) {
    edges.push_back({head->id, /*certain=*/true});
  }
  if (HeldAlone(key) || AreHoldersChanging(key)) return edges;
  // Scanning many holders is charged to the budget too.
  const std::vector<HolderState>& reported = key.reported().holders;
  visits_left_ -= std::min(visits_left_, reported.size() / limits::kMaxHoldersInAnswer);
  for (const HolderState& holder : reported) {
    if (holder.foreign || ctx_.sessions.IsKnown(holder.session)) continue;
    const bool over = key.reported().asked + holder.expires_in <= ctx_.now;
    add(holder.owner, holder.mode, over ? BootTime() : key.reported().asked);
  }
  return edges;
}

size_t* Deadlocks::Budget() {
  if (visits_until_ <= ctx_.now) {
    visits_left_ = limits::kMaxDeadlockVisits;
    visits_until_ = ctx_.now + limits::kDeadlockSpan;
  }
  return &visits_left_;
}

void Deadlocks::Suspect(const SharedText& owner, LocalId from) {
  suspects_.try_emplace(owner, from);
  ctx_.timers.Arm({TimerKind::kDeadlock}, visits_until_, &timer_at_);
}

void Deadlocks::OnTimer() {
  timer_at_ = BootTime::Infinite();
  const size_t* budget = Budget();
  while (!suspects_.empty() && *budget > 0) {
    const auto suspect = suspects_.extract(suspects_.begin());
    BreakCyclesOf(suspect.key(), suspect.mapped());
  }
  if (!suspects_.empty()) ctx_.timers.Arm({TimerKind::kDeadlock}, visits_until_, &timer_at_);
}

void Deadlocks::BreakCycles(LocalId start) {
  size_t* budget = Budget();
  while (const Waiter* waiter = queue_.Find(start)) {
    if (!waiter->may_block() || ctx_.sessions.IsOver(waiter->session, start)) {
      *budget -= std::min<size_t>(*budget, 1);
      return;
    }
    if (*budget == 0) return Suspect(waiter->command.owner, start);
    const bool is_whole = *budget == limits::kMaxDeadlockVisits;
    const std::optional<WaitCycle> cycle = FindCycle(
        start, [this](LocalId id) { return EdgesOf(id); }, limits::kMaxDeadlockLength, budget);
    if (!cycle.has_value()) {
      // The search may have run out of budget. If it had the whole budget, another try would get no
      // further.
      if (*budget == 0 && !is_whole) Suspect(waiter->command.owner, start);
      return;
    }
    for (const LocalId id : cycle->doubtful) RequestHolders(*queue_.Get(id).key);
    if (!cycle->doubtful.empty()) return;
    RefuseNewest(cycle->waiters);
  }
}

void Deadlocks::RefuseNewest(std::vector<LocalId> cycle) {
  std::rotate(cycle.begin(), std::max_element(cycle.begin(), cycle.end()), cycle.end());
  Waiter& newest = queue_.Get(cycle.front());
  NotAcquired refusal = queue_.Refusal(newest, NotAcquiredReason::kDeadlock);
  for (const LocalId id : cycle) {
    const Acquire& wait = queue_.Get(id).command;
    const bool visible =
        id == newest.id || ctx_.Allows(newest.command.head.principal, Action::kInspect, wait.name);
    refusal.cycle.push_back(visible ? CycleStep{wait.owner, wait.name, wait.note} : CycleStep());
  }
  queue_.Respond(newest, std::move(refusal));
}

void Deadlocks::BreakCyclesOf(const SharedText& owner, LocalId from) {
  const size_t* budget = Budget();
  // Each search may refuse waiters of this owner, so the set is looked up again.
  for (LocalId next = from; const IdSet* waits = queue_.WaitsOf(owner); ++next) {
    const auto it = waits->lower_bound(next);
    if (it == waits->end()) return;
    next = *it;
    if (*budget == 0) return Suspect(owner, next);
    BreakCycles(next);
  }
}

void Deadlocks::BreakCyclesOfHolders(const Key& key) {
  std::vector<SharedText> owners;
  for (const HolderState& holder : key.reported().holders) {
    if (queue_.WaitsOf(holder.owner) != nullptr) owners.push_back(holder.owner);
  }
  for (const SharedText& owner : owners) BreakCyclesOf(owner);
}

void Deadlocks::AfterRefusal(Key& key, LocalId waiter) {
  BreakCycles(waiter);
  BreakCyclesOfHolders(key);
  RequestAllHolders(key);
}

void Deadlocks::RequestAllHolders(Key& key) {
  const bool some_only = key.reported().holders.size() == limits::kMaxHoldersInAnswer;
  if (!some_only || key.waiters().empty() || ctx_.now < key.deadlock_check().next) return;
  key.mutable_deadlock_check().next = ctx_.now + kCrowdCheckInterval;
  RequestHolders(key);
}

void Deadlocks::AfterGrant(Key& key, const HoldRef& granted) {
  if (key.waiters().empty() || queue_.WaitsOf(granted.owner) == nullptr) return;
  if (granted.session.empty()) return RequestHolders(key);
  BreakCyclesOf(granted.owner);
}

void Deadlocks::RequestHolders(Key& key) {
  if (key.deadlock_check().in_flight || !ctx_.store_up) return;
  key.mutable_deadlock_check().in_flight = true;
  ctx_.outbox.Request(InspectOp{key.name}, ForHolders{key.id});
}

void Deadlocks::OnHolders(LocalId id, BootTime asked, StoreReply* reply) {
  Key* const key = ctx_.keys.Find(id);
  if (key == nullptr) return;
  key->mutable_deadlock_check().in_flight = false;
  auto* report = std::get_if<KeyReport>(&reply->result);
  if (report == nullptr || asked < key->reported().asked) return;
  NoteHolders(*key, std::move(report->holders), asked, ctx_.now);
  BreakCyclesOfHolders(*key);
}

}  // namespace holdfast::engine
