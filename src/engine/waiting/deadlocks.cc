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
constexpr absl::Duration kLookAtCrowds = absl::Seconds(1);

// Somebody gives something back: what the store said of its holders is about to change.
bool IsInMotion(const Key& key) {
  const StepList& steps = key.steps()->list;
  return steps.size() > limits::kMaxSettledSteps ||
         std::any_of(steps.begin(), steps.end(),
                     [](const Step& step) { return step.take() == nullptr; });
}

// The store has yet to say whether its owner holds the key, which would let it pass the queue.
bool MayReenter(const Waiter& waiter) {
  return std::any_of(waiter.steps->begin(), waiter.steps->end(),
                     [](const StepAt step) { return step->takes(TakeKind::kProbe); });
}

}  // namespace

std::vector<WaitEdge> Deadlocks::EdgesOf(LocalId id) {
  std::vector<WaitEdge> edges;
  const Waiter& waiter = *queue_.Find(id);
  const Key& key = *waiter.key;
  const auto add = [&](const SharedText& owner, Mode mode, BootTime known_at) {
    const IdSet* waits = owner == waiter.command.owner ? nullptr : queue_.WaitsOf(owner);
    if (waits == nullptr || CanJoin(mode, waiter.command.mode)) return;
    for (const LocalId to : *waits) {
      if (edges.size() > visits_left_) return;  // no more of them can be followed
      const Waiter& next = *queue_.Find(to);
      // An identity with no right to the key is not its holder, whatever owner name it uses.
      if (sessions_.IsOver(next.session, to) ||
          !turn_.Allows(next.command.head.principal, Action::kAcquire, key.name)) {
        --visits_left_;
      } else {
        edges.push_back({to, known_at >= next.began});
      }
    }
  };
  for (const Hold* hold : *key.holds) {
    const bool holds = !hold->lost && !hold->being_released() && !hold->session->ending();
    if (holds) add(hold->owner, hold->mode, turn_.now);
  }
  // Nobody joins those who hold the key while the first in line waits to have it alone.
  const Waiter* const head = key.queue()->head();
  if (head != &waiter && head->place->blocks_joiners && head->may_block() && !MayReenter(waiter)) {
    edges.push_back({head->id, /*certain=*/true});
  }
  if (HeldAlone(key) || IsInMotion(key)) return edges;
  // A crowd costs as much as the waiters that could be looked at in its place.
  const std::vector<HolderState>& in_store = key.in_store()->holders;
  visits_left_ -= std::min(visits_left_, in_store.size() / limits::kMaxHoldersInAnswer);
  for (const HolderState& holder : in_store) {
    if (holder.foreign || sessions_.IsKnown(holder.session)) continue;
    const bool over = key.in_store()->asked + holder.expires_in <= turn_.now;
    add(holder.owner, holder.mode, over ? BootTime() : key.in_store()->asked);
  }
  return edges;
}

size_t* Deadlocks::Budget() {
  if (visits_until_ <= turn_.now) {
    visits_left_ = limits::kMaxDeadlockVisits;
    visits_until_ = turn_.now + limits::kDeadlockSpan;
  }
  return &visits_left_;
}

void Deadlocks::Suspect(const SharedText& owner, LocalId from) {
  suspects_.try_emplace(owner, from);
  timers_.Arm({TimerKind::kDeadlock}, visits_until_, &timer_at_);
}

void Deadlocks::OnTimer() {
  timer_at_ = BootTime::Infinite();
  const size_t* budget = Budget();
  while (!suspects_.empty() && *budget > 0) {
    const auto suspect = suspects_.extract(suspects_.begin());
    BreakCyclesOf(suspect.key(), suspect.mapped());
  }
  if (!suspects_.empty()) timers_.Arm({TimerKind::kDeadlock}, visits_until_, &timer_at_);
}

void Deadlocks::BreakCycles(LocalId start) {
  size_t* budget = Budget();
  while (const Waiter* waiter = queue_.Find(start)) {
    if (!waiter->may_block() || sessions_.IsOver(waiter->session, start)) {
      *budget -= std::min<size_t>(*budget, 1);
      return;
    }
    if (*budget == 0) return Suspect(waiter->command.owner, start);
    const bool is_whole = *budget == limits::kMaxDeadlockVisits;
    const std::optional<WaitCycle> cycle = FindCycle(
        start, [this](LocalId id) { return EdgesOf(id); }, limits::kMaxDeadlockLength, budget);
    if (!cycle.has_value()) {
      // It may have ended for want of visits; one that had them all would not get further.
      if (*budget == 0 && !is_whole) Suspect(waiter->command.owner, start);
      return;
    }
    for (const LocalId id : cycle->doubtful) AskForHolders(*queue_.Find(id)->key);
    if (!cycle->doubtful.empty()) return;
    RefuseNewest(cycle->waiters);
  }
}

void Deadlocks::RefuseNewest(std::vector<LocalId> cycle) {
  std::rotate(cycle.begin(), std::max_element(cycle.begin(), cycle.end()), cycle.end());
  const Waiter& newest = *queue_.Find(cycle.front());
  NotAcquired refusal = queue_.Refusal(newest, NotAcquiredReason::kDeadlock);
  for (const LocalId id : cycle) {
    const Acquire& wait = queue_.Find(id)->command;
    const bool visible =
        id == newest.id || turn_.Allows(newest.command.head.principal, Action::kInspect, wait.name);
    refusal.cycle.push_back(visible ? CycleStep{wait.owner, wait.name, wait.note} : CycleStep());
  }
  queue_.Answer(newest, std::move(refusal));
}

void Deadlocks::BreakCyclesOf(const SharedText& owner, LocalId from) {
  const size_t* budget = Budget();
  // Each look may end waits of the owner's.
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
  for (const HolderState& holder : key.in_store()->holders) {
    if (queue_.WaitsOf(holder.owner) != nullptr) owners.push_back(holder.owner);
  }
  for (const SharedText& owner : owners) BreakCyclesOf(owner);
}

void Deadlocks::AfterRefusal(const Key& key, LocalId waiter) {
  BreakCycles(waiter);
  BreakCyclesOfHolders(key);
  AskForAllHolders(key);
}

void Deadlocks::AskForAllHolders(const Key& key) {
  const bool some_only = key.in_store()->holders.size() == limits::kMaxHoldersInAnswer;
  if (!some_only || key.queue()->waiters.empty() || turn_.now < key.look()->next) return;
  key.look().mine().next = turn_.now + kLookAtCrowds;
  AskForHolders(key);
}

void Deadlocks::AfterGrant(const Key& key, const HoldRef& granted) {
  if (key.queue()->waiters.empty() || queue_.WaitsOf(granted.owner) == nullptr) return;
  if (granted.session.empty()) return AskForHolders(key);
  BreakCyclesOf(granted.owner);
}

void Deadlocks::AskForHolders(const Key& key) {
  if (key.look()->under_way || !turn_.store_up) return;
  key.look().mine().under_way = true;
  outbox_.Ask(InspectOp{key.name}, ForHolders{key.id});
}

void Deadlocks::OnHolders(LocalId id, BootTime asked, StoreReply* reply) {
  const Key* const key = keys_.Find(id);
  if (key == nullptr) return;
  key->look().mine().under_way = false;
  auto* report = std::get_if<KeyReport>(&reply->result);
  if (report == nullptr || asked < key->in_store()->asked) return;
  KeyHolders::NoteInStore(*key, std::move(report->holders), asked);
  BreakCyclesOfHolders(*key);
}

}  // namespace holdfast::engine
