// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/places.h"

#include <utility>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/engine/holding/holds.h"

namespace holdfast::engine {
namespace {

// A claim that was sent in time may still be on its way.
constexpr absl::Duration kAfterClaim = absl::Milliseconds(2);

bool InStoreLine(const Waiter& waiter) {
  return waiter.number > 0 ? waiter.place->in_store_line : waiter.key->places()->in_store_line;
}

QueueAction QueueActionOf(const Waiter& waiter, BootTime now) {
  const Key& key = *waiter.key;
  if (!waiter.waits()) {
    return key.queue()->waiters.size() > 1 ? QueueAction::kWait : QueueAction::kNone;
  }
  const bool fifo = waiter.number > 0;
  if (InStoreLine(waiter)) {
    return !fifo && key.places()->barging > 1 ? QueueAction::kRequeue : QueueAction::kDequeue;
  }
  // Barging waiters behind an exclusive hold of this daemon get the key by a local handoff.
  return fifo || ExpectsLocalReleaseUntil(key) <= now ? QueueAction::kEnqueue : QueueAction::kWait;
}

}  // namespace

void Places::Join(const Waiter& waiter) {
  if (waiter.number == 0) ++waiter.key->places().mine().barging;
}

void Places::Leave(const Waiter& waiter) {
  const Key& key = *waiter.key;
  KeyPlaces& mine = key.places().mine();
  const Place place{turn_.daemon, waiter.number};
  const bool others_stay = waiter.number == 0 && --mine.barging > 0;
  bool& there = waiter.number > 0 ? waiter.place.mine().in_store_line : mine.in_store_line;
  if (!others_stay && std::exchange(there, false)) {
    steps_.PassOn(key, place, PassOnOp::Kind::kLeave);
  } else if (waiter.place->blocks_joiners) {
    steps_.PassOn(key, place, PassOnOp::Kind::kWriterGone);
  }
}

TakeStep Places::ForAttempt(const Waiter& waiter, TakeKind kind) const {
  TakeStep attempt{.kind = kind, .waiter = &waiter};
  if (kind == TakeKind::kReplay) return attempt;
  if (waiter.waits() || waiter.number > 0) attempt.place = {turn_.daemon, waiter.number};
  attempt.queue = QueueActionOf(waiter, turn_.now);
  return attempt;
}

void Places::NoteEntered(const Key& key, const TakeStep& attempt) {
  if (!Enqueues(attempt.queue)) return;
  if (attempt.place.number == 0 && key.places()->barging > 0) {
    key.places().mine().in_store_line = true;
  } else if (attempt.waiter != nullptr) {
    attempt.waiter->place.mine().in_store_line = true;
  } else {
    steps_.PassOn(key, attempt.place, PassOnOp::Kind::kLeave);
  }
}

void Places::NoteRefused(const Waiter& waiter, const TakeStep& attempt) {
  if (attempt.kind != TakeKind::kTry) return;
  const std::vector<HolderState>& holders = waiter.key->in_store()->holders;
  waiter.place.mine().blocks_joiners = !holders.empty() && !RulesOf(holders.front().mode).alone &&
                                       holders.front().mode != waiter.command.mode;
  // An exclusive holder shows that the reservation is over, so there is no claim left to check.
  if (!holders.empty() && RulesOf(holders.front().mode).alone &&
      !waiter.key->handed_on()->to.empty()) {
    waiter.key->handed_on().mine().to.clear();
  }
}

void Places::NoteGranted(const Waiter& waiter, const TakeStep& attempt, const Granted& granted) {
  KeyPlaces& mine = waiter.key->places().mine();
  if (Dequeues(attempt.queue) && !granted.replayed) {
    if (waiter.number > 0) waiter.place.mine().in_store_line = false;
    if (waiter.number == 0 && mine.barging == 1) mine.in_store_line = false;
  }
  waiter.place.mine().blocks_joiners = false;
  if (!waiter.key->handed_on()->to.empty()) waiter.key->handed_on().mine().to.clear();
  // What its owner takes once more was no turn.
  if (granted.replayed || granted.owner_count > 1) return;
  if (!granted.others_first) {
    mine.own_handoffs = 0;
  } else if (mine.own_handoffs < limits::kMaxOwnHandoffs) {
    if (mine.own_handoffs++ == 0) mine.own_since = turn_.now;
  }
  mine.others_first = granted.others_first;
}

bool Places::MayHandOffLocally(const Key& key) const {
  const KeyPlaces& known = *key.places();
  if (!known.others_first) return true;
  return key.queue()->head()->number == 0 && known.own_handoffs < limits::kMaxOwnHandoffs &&
         turn_.now - known.own_since < limits::kMaxOwnTime;
}

void Places::NoteHandedTo(const Key& key, const SharedText& daemon, absl::Duration kept_for) {
  if (daemon.empty()) return;
  KeyPlaces& mine = key.places().mine();
  mine.others_first = false;
  mine.own_handoffs = 0;
  const Waiter* const head = key.queue()->head();
  if (daemon == turn_.daemon) {
    if (head != nullptr) return agenda_.NoteMayBeFree(key);
    return steps_.PassOn(key, {turn_.daemon, 0}, PassOnOp::Kind::kLeaveAll);
  }
  KeyHandedOn& handed_on = key.handed_on().mine();
  handed_on.to = daemon;
  handed_on.claim_at = turn_.now + kept_for + kAfterClaim;
  timers_.Arm({TimerKind::kClaim, key.id}, handed_on.claim_at, &handed_on.timer_at);
  if (head != nullptr && !InStoreLine(*head)) agenda_.NoteMayBeFree(key);
}

void Places::OnClaimTimer(LocalId id) {
  const Key* const key = keys_.Find(id);
  if (key == nullptr) return;
  KeyHandedOn& mine = key->handed_on().mine();
  mine.timer_at = BootTime::Infinite();
  if (mine.to.empty()) return agenda_.NoteChange(*key);
  if (mine.claim_at > turn_.now) {
    return timers_.Arm({TimerKind::kClaim, id}, mine.claim_at, &mine.timer_at);
  }
  steps_.PassOn(*key, {std::exchange(mine.to, {}), 0}, PassOnOp::Kind::kUnclaimed);
}

void Places::OnPassedOn(const Key& key, const PassOnStep& step, const StoreReply& reply) {
  const auto* released = std::get_if<Released>(&reply.result);
  if (released == nullptr) return;
  if (!released->handed_to.empty()) {
    return NoteHandedTo(key, released->handed_to, released->kept_for);
  }
  // Nobody stood there who lives.
  if (step.kind == PassOnOp::Kind::kUnclaimed && released->freed) agenda_.NoteMayBeFree(key);
}

void Places::OnWake(const StoreEvent& event) {
  const bool for_us = event.daemon == turn_.daemon;
  if (!event.daemon.empty() && !for_us) return;
  if (keys_.Find(event.name) == nullptr && !for_us) return;
  const Key& key = keys_.Of(event.name);
  if (for_us && key.queue()->waiters.empty()) {
    steps_.PassOn(key, {turn_.daemon, 0}, PassOnOp::Kind::kLeaveAll);
  } else if (ExpectsLocalReleaseUntil(key) <=
             turn_.now) {  // else the news is of an earlier release
    agenda_.NoteMayBeFree(key);
  }
}

}  // namespace holdfast::engine
