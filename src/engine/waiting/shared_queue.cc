// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/shared_queue.h"

#include <utility>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/engine/holding/holds.h"

namespace holdfast::engine {
namespace {

// A claim that was sent in time may still be on its way.
constexpr absl::Duration kAfterClaim = absl::Milliseconds(2);

bool InSharedQueue(const Waiter& waiter) {
  return waiter.fifo_number > 0 ? waiter.in_shared_queue
                                : waiter.key->shared_queue().in_shared_queue;
}

QueueAction QueueActionOf(const Waiter& waiter, BootTime now) {
  const Key& key = *waiter.key;
  if (!waiter.waits()) return QueueAction::kNone;
  const bool fifo = waiter.fifo_number > 0;
  if (InSharedQueue(waiter)) {
    return !fifo && key.shared_queue().barging > 1 ? QueueAction::kRequeue : QueueAction::kDequeue;
  }
  // Barging waiters behind an exclusive hold of this daemon get the key by a local handoff.
  return fifo || ExpectsLocalReleaseUntil(key) <= now ? QueueAction::kEnqueue : QueueAction::kWait;
}

}  // namespace

void SharedQueue::Join(Waiter& waiter) {
  if (waiter.fifo_number == 0) ++waiter.key->mutable_shared_queue().barging;
}

void SharedQueue::Leave(Waiter& waiter) {
  Key& key = *waiter.key;
  SharedQueueState& state = key.mutable_shared_queue();
  const Place place{ctx_.daemon, waiter.fifo_number};
  const bool others_stay = waiter.fifo_number == 0 && --state.barging > 0;
  bool& there = waiter.fifo_number > 0 ? waiter.in_shared_queue : state.in_shared_queue;
  if (!others_stay && std::exchange(there, false)) {
    ctx_.requests.AddPassOn(key, place, PassOnOp::Kind::kLeave);
  } else if (waiter.blocks_joiners) {
    ctx_.requests.AddPassOn(key, place, PassOnOp::Kind::kWriterGone);
  }
}

AcquireAttempt SharedQueue::ForAttempt(Waiter& waiter, AttemptKind kind) const {
  AcquireAttempt attempt{.kind = kind, .waiter = &waiter};
  if (kind == AttemptKind::kReplay) return attempt;
  if (waiter.waits() || waiter.fifo_number > 0) attempt.place = {ctx_.daemon, waiter.fifo_number};
  attempt.queue = QueueActionOf(waiter, ctx_.now);
  return attempt;
}

void SharedQueue::NoteEntered(Key& key, const AcquireAttempt& attempt) {
  if (!Enqueues(attempt.queue)) return;
  if (attempt.place.number == 0 && key.shared_queue().barging > 0) {
    key.mutable_shared_queue().in_shared_queue = true;
  } else if (attempt.waiter != nullptr) {
    attempt.waiter->in_shared_queue = true;
  } else {
    ctx_.requests.AddPassOn(key, attempt.place, PassOnOp::Kind::kLeave);
  }
}

void SharedQueue::NoteRefused(Waiter& waiter, const AcquireAttempt& attempt) {
  if (attempt.kind != AttemptKind::kTry) return;
  const std::vector<HolderState>& holders = waiter.key->reported().holders;
  waiter.blocks_joiners = Waits(attempt.queue) && !holders.empty() &&
                          !RulesOf(holders.front().mode).alone &&
                          holders.front().mode != waiter.command.mode;
  // An exclusive holder shows that the reservation is over, so there is no claim left to check.
  if (!holders.empty() && RulesOf(holders.front().mode).alone &&
      !waiter.key->reservation().to.empty()) {
    waiter.key->mutable_reservation().to.clear();
  }
}

void SharedQueue::NoteGranted(Waiter& waiter, const AcquireAttempt& attempt,
                              const Granted& granted) {
  SharedQueueState& state = waiter.key->mutable_shared_queue();
  if (Dequeues(attempt.queue) && !granted.replayed) {
    if (waiter.fifo_number > 0) waiter.in_shared_queue = false;
    // After kRequeue the entry is still there, even if the other waiters have gone since.
    if (waiter.fifo_number == 0 && state.barging == 1 && attempt.queue == QueueAction::kDequeue) {
      state.in_shared_queue = false;
    }
  }
  waiter.blocks_joiners = false;
  if (!waiter.key->reservation().to.empty()) waiter.key->mutable_reservation().to.clear();
}

void SharedQueue::CountHandoff(Key& key, const Granted& granted) {
  if (granted.replayed || granted.owner_count > 1) return;
  SharedQueueState& state = key.mutable_shared_queue();
  if (!granted.others_first) {
    state.own_handoffs = 0;
  } else if (state.own_handoffs < limits::kMaxOwnHandoffs) {
    if (state.own_handoffs++ == 0) state.own_since = ctx_.now;
  }
  state.others_first = granted.others_first;
  state.saw_grant = true;
}

void SharedQueue::NoteGaveWay(Waiter& waiter) {
  waiter.in_shared_queue = false;
  waiter.gave_way = waiter.fifo_number > 0;
}

bool SharedQueue::MayHandOffLocally(const Key& key, bool sessionless) const {
  const SharedQueueState& known = key.shared_queue();
  // A sessionless lock does not keep the key's record, so what its grant showed may be lost. Then
  // the store's queue decides.
  if (sessionless && !known.saw_grant) return false;
  if (!known.others_first) return true;
  return key.first_waiter()->fifo_number == 0 && known.own_handoffs < limits::kMaxOwnHandoffs &&
         ctx_.now - known.own_since < limits::kMaxOwnTime;
}

void SharedQueue::NoteReserved(Key& key, const SharedText& daemon, absl::Duration kept_for) {
  if (daemon.empty()) return;
  SharedQueueState& state = key.mutable_shared_queue();
  state.others_first = false;
  state.own_handoffs = 0;
  const Waiter* const head = key.first_waiter();
  if (daemon == ctx_.daemon) {
    if (head != nullptr) return ctx_.agenda.NoteMayBeFree(key);
    return ctx_.requests.AddPassOn(key, {ctx_.daemon, 0}, PassOnOp::Kind::kLeaveAll);
  }
  Reservation& handed_on = key.mutable_reservation();
  handed_on.to = daemon;
  handed_on.claim_at = ctx_.now + kept_for + kAfterClaim;
  ctx_.timers.Arm({TimerKind::kClaim, key.id}, handed_on.claim_at, &handed_on.timer_at);
  if (head != nullptr && !InSharedQueue(*head)) ctx_.agenda.NoteMayBeFree(key);
}

void SharedQueue::OnClaimTimer(LocalId id) {
  Key* const key = ctx_.keys.Find(id);
  if (key == nullptr) return;
  Reservation& state = key->mutable_reservation();
  state.timer_at = BootTime::Infinite();
  if (state.to.empty()) return ctx_.agenda.NoteChange(*key);
  if (state.claim_at > ctx_.now) {
    return ctx_.timers.Arm({TimerKind::kClaim, id}, state.claim_at, &state.timer_at);
  }
  ctx_.requests.AddPassOn(*key, {std::exchange(state.to, {}), 0}, PassOnOp::Kind::kUnclaimed);
}

void SharedQueue::OnPassedOn(Key& key, const PassOn& request, const StoreReply& reply) {
  const auto* released = std::get_if<Released>(&reply.result);
  if (released == nullptr) return;
  if (!released->handed_to.empty()) {
    return NoteReserved(key, released->handed_to, released->kept_for);
  }
  // No live daemon had an entry.
  if (request.kind == PassOnOp::Kind::kUnclaimed && released->freed) ctx_.agenda.NoteMayBeFree(key);
}

void SharedQueue::OnWake(const StoreEvent& event) {
  const bool for_us = event.daemon == ctx_.daemon;
  if (!event.daemon.empty() && !for_us) return;
  if (ctx_.keys.Find(event.name) == nullptr && !for_us) return;
  Key& key = ctx_.keys.FindOrAdd(event.name);
  if (for_us && key.waiters().empty()) {
    ctx_.requests.AddPassOn(key, {ctx_.daemon, 0}, PassOnOp::Kind::kLeaveAll);
  } else if (ExpectsLocalReleaseUntil(key) <=
             ctx_.now) {  // else the wake-up is for an earlier release
    ctx_.agenda.NoteMayBeFree(key);
  }
}

}  // namespace holdfast::engine
