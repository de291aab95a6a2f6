// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/scheduler.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "src/base/lock_modes.h"
#include "src/engine/waiting/step_requests.h"

namespace holdfast::engine {
namespace {

// So many steps of a key are done with at once without the store; the others after a turn.
constexpr uint32_t kSkippedAtOnce = 256;

}  // namespace

void Scheduler::Settle(const Agenda::DueKey& due) {
  const Key& key = *due.key;
  // Whoever is first since the one before has gone may never have tried. Behind a hold that nobody
  // can join that can wait for its release, if there is at least a retry to come.
  const bool can_wait =
      turn_.now < ExpectsLocalReleaseUntil(key) && !key.wakeups()->retry_at.is_infinite();
  const bool other_head = queue_.PutEarliestFirst(key) || due.head_gone;
  if (due.may_be_free || (other_head && !can_wait)) TryNext(key);
  SendNext(key);
  if (key.queue()->waiters.empty() && wakeups_.IsSubscribed(key)) wakeups_.Unsubscribe(key);
  if (key.agenda()->listed) return;
  const bool is_idle = key.idle();
  if (!is_idle && !key.is_quiet()) return keys_.NoteBusy(key);
  timers_.Disarm({TimerKind::kKey, key.id}, key.wakeups()->timer_at);
  timers_.Disarm({TimerKind::kClaim, key.id}, key.handed_on()->timer_at);
  is_idle ? keys_.Forget(key) : keys_.NoteQuiet(key);
}

void Scheduler::OnTimer(LocalId id) {
  const Key* const key = keys_.Find(id);
  if (key == nullptr) return;
  key->tries().mine().skipped = 0;
  agenda_.NoteChange(*key);
  wakeups_.OnTimer(id);
}

void Scheduler::SendQueued() {
  while (!queued_.empty() && outbox_.HasRoomForStep()) {
    if (const Key* const key = keys_.Find(queued_.Pop())) SendNext(*key);
  }
}

void Scheduler::TryNext(const Key& key) {
  if (key.queue()->waiters.empty()) return;
  const StepAt queued = QueuedTry(key);
  if (queued == key.steps()->list.end()) {
    steps_.AddTake(*key.queue()->head(), TakeKind::kTry);
  } else if (queued->in_flight()) {
    key.tries().mine().again = true;  // it may have come too early
  }
}

StepAt Scheduler::QueuedTry(const Key& key) const {
  // One that is at the store may be of a waiter who is gone; all others are the first one's.
  const StepList& list = key.steps()->list;
  size_t ahead = 0;
  for (StepAt at = list.begin(); at != list.end() && ahead < 2; ++at, ++ahead) {
    if (at->takes(TakeKind::kTry)) return at;
  }
  const Waiter& head = *key.queue()->head();
  for (const StepAt at : *head.steps) {
    if (at->takes(TakeKind::kTry)) return at;
    // Becomes one when it is sent.
    const bool fresh = at->takes(TakeKind::kProbe) && !at->in_flight();
    if (fresh && !RulesOf(head.command.mode).alone) return at;
  }
  return list.end();
}

void Scheduler::SendNext(const Key& key) {
  if (!turn_.store_up || key.steps()->blocked) return;
  const StepList& list = key.steps()->list;
  while (steps_.HasNext(key) && !list.front().in_flight()) {
    if (key.tries()->skipped == kSkippedAtOnce) return wakeups_.RetryAt(key, turn_.now);
    const TakeStep* const take = list.front().take();
    if (take != nullptr && take->waiter != nullptr && bounds_.AwaitsQuotaCheck(*take->waiter))
      return;
    if (!SkipFirst(key)) break;
    ++key.tries().mine().skipped;
  }
  if (list.empty() || list.front().in_flight()) return;
  // The attempt that went with a release which was refused.
  if (list.size() > 1 && std::next(list.begin())->in_flight()) return;
  const StepAt first = list.begin();
  if (!outbox_.HasRoomForStep()) return queued_.Push(first->ref.session, key.id, GivesBack(*first));
  Send(key, first);
  if (!HandsOver(key, *first) || !bounds_.RoomToTake(*key.queue()->head()).ok()) return;
  // Release and grant are one step: nobody comes between them, and it costs one round trip. Those
  // who only ask whether they are the owner already can wait.
  steps_.PutSecond(*key.queue()->head(), QueuedTry(key));
  Send(key, std::next(first));
}

bool Scheduler::SkipFirst(const Key& key) {
  const Step& first = key.steps()->list.front();
  if (first.drop_at <= turn_.now && holds_.Find(first.hold) == nullptr) {
    if (first.take() != nullptr) {
      steps_.BeginAnew(key, key.steps()->list.begin());
    } else {
      steps_.Drop(key, key.steps()->list.begin());
    }
    return true;
  }
  return SkipProbe(key, first) || SkipOverBound(key, first);
}

bool Scheduler::SkipProbe(const Key& key, const Step& probe) {
  if (!probe.takes(TakeKind::kProbe) || probe.maybe_applied) return false;
  const Waiter& waiter = *probe.take()->waiter;
  if (!waiter.owner_is_new || key.queue()->head() == &waiter) return false;
  if (waiter.number > 0 && !waiter.place->in_store_line) return false;
  if (waiter.waits()) {
    announcer_.TellWaiting(waiter);
    steps_.Drop(key, key.steps()->list.begin());
  } else {
    queue_.Answer(waiter, queue_.BusyAnswer(waiter));  // its probe goes with it
  }
  return true;
}

bool Scheduler::SkipOverBound(const Key& key, const Step& step) {
  const Waiter* const waiter = step.take() == nullptr ? nullptr : step.take()->waiter;
  if (waiter == nullptr) return false;
  const absl::Status room = bounds_.RoomToTake(*waiter);
  if (room.ok()) return false;
  if (waiter->waits() && !step.maybe_applied && bounds_.HasRoomButForTries(*waiter)) {
    if (key.queue()->head() != waiter) return false;  // a probe takes no new key
    const BootTime retry_at = turn_.now + wakeups_.NextPoll();
    if (retry_at < waiter->deadline) {
      steps_.Drop(key, key.steps()->list.begin());
      wakeups_.RetryAt(key, retry_at);
      queue_.BeginWait(*waiter);
      return true;
    }
  }
  queue_.Answer(*waiter, room);
  return true;
}

bool Scheduler::HandsOver(const Key& key, const Step& step) const {
  if (!GivesBack(step)) return false;
  if (key.queue()->waiters.empty() || !places_.MayHandOffLocally(key)) return false;
  // A retry of what is being undone would be undone with it, if the store refused to do that first.
  if (key.queue()->head()->op_id == step.op_id) return false;
  // What may have been carried out has to be settled before anything else happens to the key: the
  // same waiter's probe, undone later, would take its grant back.
  const StepList& list = key.steps()->list;
  const bool others_can_wait =
      std::all_of(std::next(list.begin()), list.end(), [](const Step& other) {
        return other.takes(TakeKind::kTry) ||
               (other.takes(TakeKind::kProbe) && !other.maybe_applied);
      });
  if (!others_can_wait) return false;
  // Where holds of ours remain, the key will not be free, though there may be a permit. Of a bare
  // lease that is not known.
  const Mode wanted = key.queue()->head()->command.mode;
  const bool permit = RulesOf(wanted).limited;
  const HoldList& ours = *key.holds;
  return std::all_of(ours.begin(), ours.end(), [&](const Hold* hold) {
    return hold->id == step.hold ? hold->being_released() : permit && hold->mode == wanted;
  });
}

void Scheduler::Send(const Key& key, StepAt at) {
  if (at->take() != nullptr) return SendTake(key, at);
  StoreRequest& request = outbox_.AskForStep(key);
  if (const auto* pass_on = std::get_if<PassOnStep>(&at->what)) {
    request.op = PassOnOp{key.name, pass_on->place, pass_on->kind};
  } else {
    // Of a hold with a record everything else that happens to it comes after this step.
    FillRelease(*at, sessions_.EpochToSend(*at), request.op.emplace<ReleaseOp>());
  }
  steps_.NoteSent(key, at, request.id);
}

void Scheduler::SendTake(const Key& key, StepAt at) {
  const Waiter& waiter = *at->take()->waiter;
  bounds_.BeginTry(waiter);
  TakeKind kind = at->take()->kind;
  // Those in front got their permits, or read: it is this one's turn already.
  const bool joins = !RulesOf(waiter.command.mode).alone && key.queue()->head() == &waiter;
  if (kind == TakeKind::kProbe && joins) kind = TakeKind::kTry;
  steps_.SetTake(key, at, places_.ForAttempt(waiter, kind));
  StoreRequest& request = outbox_.AskForStep(key);
  AcquireOp& take = std::get<AcquireOp>(request.op);  // as which each begins
  FillAcquire(*at, sessions_.EpochToSend(*at), turn_, take);
  steps_.NoteSent(key, at, request.id);
}

}  // namespace holdfast::engine
