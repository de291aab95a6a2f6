// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/scheduler.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "src/base/check.h"
#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/engine/api/errors.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {
namespace {

// `op` is new, so its operation is an Acquire.
void FillOperation(const AcquireAttempt& attempt, const Environment& env, AcquireOp& op) {
  if (attempt.kind == AttemptKind::kReplay) {
    op.operation = operation::Replay{};
    return;
  }
  const Waiter& waiter = NotNull(attempt.waiter);
  const Key& key = *waiter.key;
  const bool vouched =
      env.now < env.grace_until && HoldsSinceDataLoss(key, waiter.command.owner, env);
  if (vouched || attempt.kind == AttemptKind::kProbe) {
    op.operation.emplace<operation::Probe>().vouched = vouched;
  }
  operation::Attempt& fields = *op.attempt();
  fields.queue = attempt.queue;
  fields.place = attempt.place;
  if (waiter.command.waited_before > absl::ZeroDuration()) {
    fields.waited = env.now - waiter.command.came();
  }
  fields.others_wait = key.waiters().size() > 1;
  fields.refuse_reentry = waiter.command.reentry == Reentry::kRefuse;
  fields.silent = waiter.of_set;
}

// How many requests of a key are skipped in a row. The rest wait until other clients have been
// served.
constexpr uint32_t kSkippedAtOnce = 256;

// How long a key waits for kUp before it retries a store that did not respond.
constexpr absl::Duration kBlockedRetry = absl::Milliseconds(200);

// Exponential backoff, with jitter so that the keys do not retry together.
absl::Duration PauseAfterRefusal(const Key& key) {
  const uint32_t refusals = key.requests().refusals;
  const absl::Duration pause = limits::kFirstRefusalPause * (int64_t{1} << std::min(refusals, 6U));
  const auto spread = static_cast<double>((key.id * 2654435761U + refusals) % 64) / 256.0;
  return std::min(pause, limits::kMaxRefusalPause) * (1.0 + spread);
}

bool IsRepeated(const KeyRequest& request, const StoreFailure& failure) {
  if (MayPass(failure.kind)) return true;
  if (request.attempt() != nullptr || std::holds_alternative<PassOn>(request.what)) return false;
  // A release that is owed to the store is repeated until the hold is gone.
  const bool owed = request.release() == nullptr || request.hold != 0 || request.release()->owed;
  return owed && failure.kind != StoreFailureKind::kWrongType;
}

// These two fill the request in place, because this is a hot path.
void FillAcquire(const KeyRequest& request, uint64_t epoch, const Environment& env, AcquireOp& op) {
  const Waiter& waiter = NotNull(request.attempt()->waiter);
  op.hold = request.ref;
  op.hold.epoch = epoch;
  FillOperation(*request.attempt(), env, op);
  FillTerms(waiter.command, env.options, op);
  op.lease = waiter.lease;
  op.max_hold = waiter.max_hold;
  op.op_id = request.op_id;
}

void FillRelease(const KeyRequest& request, uint64_t epoch, ReleaseOp& release) {
  release.hold = request.ref;
  release.hold.epoch = epoch;
  release.kind = KindOf(request);
  release.op_id = request.op_id;
  release.repeated = request.maybe_applied && request.hold == 0;
}

}  // namespace

void Scheduler::Settle(const Agenda::DueKey& due) {
  Key& key = *due.key;
  // A new first waiter may never have tried. Behind an exclusive hold of this daemon it can wait
  // for the local release instead, provided that a retry is scheduled.
  const bool can_wait =
      ctx_.now < ExpectsLocalReleaseUntil(key) && !key.schedule().retry_at.is_infinite();
  const bool other_head = queue_.PutEarliestFirst(key) || due.head_gone;
  if (due.may_be_free || (other_head && !can_wait)) TryNext(key);
  SendNext(key);
  if (key.waiters().empty() && IsSubscribed(key)) Unsubscribe(key);
  if (key.agenda_marks().listed) return;
  const bool is_idle = key.idle();
  if (!is_idle && !key.is_quiet()) return ctx_.keys.NoteBusy(key);
  ctx_.timers.Disarm({TimerKind::kKey, key.id}, key.schedule().timer_at);
  ctx_.timers.Disarm({TimerKind::kClaim, key.id}, key.reservation().timer_at);
  is_idle ? ctx_.keys.Forget(key) : ctx_.keys.NoteQuiet(key);
}

void Scheduler::OnTimer(LocalId id) {
  Key* const key = ctx_.keys.Find(id);
  if (key == nullptr) return;
  KeySchedule& schedule = key->mutable_schedule();
  schedule.skipped = 0;
  ctx_.agenda.NoteChange(*key);
  schedule.timer_at = BootTime::Infinite();
  if (schedule.retry_at > ctx_.now) {
    return ctx_.timers.Arm({TimerKind::kKey, id}, schedule.retry_at, &schedule.timer_at);
  }
  schedule.retry_at = BootTime::Infinite();
  KeyRequests::Unblock(*key);
  ctx_.agenda.NoteMayBeFree(*key);
}

void Scheduler::SendQueued() {
  while (!queued_.empty() && ctx_.outbox.HasRoomInWindow()) {
    if (Key* const key = ctx_.keys.Find(queued_.Pop())) SendNext(*key);
  }
}

void Scheduler::TryNext(Key& key) {
  if (key.waiters().empty()) return;
  const RequestIt queued = QueuedTry(key);
  if (queued == key.requests().list.end()) {
    ctx_.requests.AddAttempt(*key.first_waiter(), AttemptKind::kTry);
  } else if (queued->in_flight()) {
    key.mutable_schedule().again = true;  // the try may have come before the key was free
  }
}

RequestIt Scheduler::QueuedTry(const Key& key) const {
  // A try in flight may belong to a waiter that has gone. Any other try belongs to the first
  // waiter.
  const RequestList& list = key.requests().list;
  size_t ahead = 0;
  for (RequestIt at = list.begin(); at != list.end() && ahead < 2; ++at, ++ahead) {
    if (at->is_attempt(AttemptKind::kTry)) return at;
  }
  const Waiter& head = *key.first_waiter();
  for (const RequestIt at : head.requests) {
    if (at->is_attempt(AttemptKind::kTry)) return at;
    // This probe becomes a try when it is sent.
    const bool fresh = at->is_attempt(AttemptKind::kProbe) && !at->in_flight();
    if (fresh && !RulesOf(head.command.mode).alone) return at;
  }
  return list.end();
}

void Scheduler::SendNext(Key& key) {
  if (!ctx_.store_up || key.requests().blocked) return;
  const RequestList& list = key.requests().list;
  while (ctx_.requests.HasNext(key) && !list.front().in_flight()) {
    if (key.schedule().skipped == kSkippedAtOnce) return RetryAt(key, ctx_.now);
    const AcquireAttempt* const attempt = list.front().attempt();
    if (attempt != nullptr && attempt->waiter != nullptr &&
        admission_.AwaitsQuotaCheck(*attempt->waiter))
      return;
    if (!SkipFirst(key)) break;
    ++key.mutable_schedule().skipped;
  }
  if (list.empty() || list.front().in_flight()) return;
  // The release was refused, and the attempt that went with it is still in flight.
  if (list.size() > 1 && std::next(list.begin())->in_flight()) return;
  const RequestIt first = list.begin();
  if (!ctx_.outbox.HasRoomInWindow())
    return queued_.Push(first->ref.session, key.id, IsRelease(*first));
  Send(key, first);
  if (!CanHandOff(key, *first) || !admission_.RoomToAcquire(*key.first_waiter()).ok()) return;
  // A handoff: the store applies the release and the attempt atomically, in one round trip. Probes
  // of other waiters can wait.
  ctx_.requests.PutSecond(*key.first_waiter(), QueuedTry(key));
  Send(key, std::next(first));
}

bool Scheduler::SkipFirst(Key& key) {
  const KeyRequest& first = key.requests().list.front();
  if (first.drop_at <= ctx_.now && holds_.Find(first.hold) == nullptr) {
    if (first.attempt() != nullptr) {
      ctx_.requests.Restart(key, key.requests().list.begin());
    } else {
      ctx_.requests.Drop(key, key.requests().list.begin());
    }
    return true;
  }
  return SkipProbe(key, first) || SkipOverLimit(key, first);
}

bool Scheduler::SkipProbe(Key& key, const KeyRequest& probe) {
  if (!probe.is_attempt(AttemptKind::kProbe) || probe.maybe_applied) return false;
  Waiter& waiter = NotNull(probe.attempt()->waiter);
  if (!waiter.owner_is_new || key.first_waiter() == &waiter) return false;
  if (waiter.fifo_number > 0 && !waiter.in_shared_queue) return false;
  if (waiter.waits()) {
    ctx_.publisher.PublishWaiting(waiter);
    ctx_.requests.Drop(key, key.requests().list.begin());
  } else {
    queue_.Respond(waiter, queue_.BusyResponse(waiter));  // that drops its probe
  }
  return true;
}

bool Scheduler::SkipOverLimit(Key& key, const KeyRequest& request) {
  Waiter* const waiter = request.attempt() == nullptr ? nullptr : request.attempt()->waiter;
  if (waiter == nullptr) return false;
  const absl::Status room = admission_.RoomToAcquire(*waiter);
  if (room.ok()) return false;
  if (waiter->waits() && !request.maybe_applied && admission_.HasRoomButForTries(*waiter)) {
    if (key.first_waiter() != waiter) return false;  // a probe takes no new key
    const BootTime retry_at = ctx_.now + NextPoll();
    if (retry_at < waiter->deadline) {
      ctx_.requests.Drop(key, key.requests().list.begin());
      RetryAt(key, retry_at);
      queue_.BeginWait(*waiter);
      return true;
    }
  }
  queue_.Respond(*waiter, room);
  return true;
}

bool Scheduler::CanHandOff(const Key& key, const KeyRequest& request) const {
  if (!IsRelease(request)) return false;
  if (key.waiters().empty() || !shared_queue_.MayHandOffLocally(key, request.ref.session.empty()))
    return false;
  // A retry of what is being undone would be undone with it, if the store refused to do that first.
  if (key.first_waiter()->op_id == request.op_id) return false;
  // An attempt that may have been applied must be settled first. Otherwise a later undo of the same
  // waiter's probe would revert this grant.
  const RequestList& list = key.requests().list;
  const bool others_can_wait =
      std::all_of(std::next(list.begin()), list.end(), [](const KeyRequest& other) {
        return other.is_attempt(AttemptKind::kTry) ||
               (other.is_attempt(AttemptKind::kProbe) && !other.maybe_applied);
      });
  if (!others_can_wait) return false;
  // If other holds of this daemon remain, the key will not be free, though a permit may be. For a
  // sessionless lock that is unknown.
  const Mode wanted = key.first_waiter()->command.mode;
  const bool permit = RulesOf(wanted).limited;
  const HoldList& ours = key.holds;
  return std::all_of(ours.begin(), ours.end(), [&](const Hold* hold) {
    return hold->id == request.hold ? hold->being_released() : permit && hold->mode == wanted;
  });
}

void Scheduler::Send(Key& key, RequestIt at) {
  if (at->attempt() != nullptr) return SendAttempt(key, at);
  StoreRequest& out = ctx_.outbox.NewKeyRequest(key);
  uint64_t epoch = 0;
  if (const auto* pass_on = std::get_if<PassOn>(&at->what)) {
    out.op = PassOnOp{key.name, pass_on->place, pass_on->kind};
  } else {
    epoch = ctx_.sessions.EpochToSend(*at);
    FillRelease(*at, epoch, out.op.emplace<ReleaseOp>());
  }
  ctx_.requests.NoteSent(key, at, out.id, epoch);
}

void Scheduler::SendAttempt(Key& key, RequestIt at) {
  Waiter& waiter = NotNull(at->attempt()->waiter);
  admission_.BeginTry(waiter);
  AttemptKind kind = at->attempt()->kind;
  // The waiters in front have joined the holders, so this one is first now.
  const bool joins = !RulesOf(waiter.command.mode).alone && key.first_waiter() == &waiter;
  if (kind == AttemptKind::kProbe && joins) kind = AttemptKind::kTry;
  ctx_.requests.SetAttempt(key, at, shared_queue_.ForAttempt(waiter, kind));
  StoreRequest& out = ctx_.outbox.NewKeyRequest(key);
  AcquireOp& op = std::get<AcquireOp>(out.op);  // a new StoreRequest holds an AcquireOp
  const uint64_t epoch = ctx_.sessions.EpochToSend(*at);
  FillAcquire(*at, epoch, ctx_, op);
  ctx_.requests.NoteSent(key, at, out.id, epoch);
}

bool Scheduler::WasOvertaken(const KeyRequest& request, const StoreReply& reply) const {
  const auto* const gone = std::get_if<HoldGone>(&reply.result);
  if (gone == nullptr || gone->owner_count == 0) return false;
  const bool is_wanted =
      request.attempt() != nullptr ? request.attempt()->waiter != nullptr : IsRelease(request);
  return is_wanted && ctx_.sessions.EpochToSend(request) > request.sent_epoch;
}

RequestList Scheduler::TakeCompleted(Key& key, const StoreReply& reply) {
  const RequestList& list = key.requests().list;
  const RequestIt at = std::find_if(
      list.begin(), list.end(), [&](const KeyRequest& request) { return request.id == reply.id; });
  if (at == list.end()) return {};
  Waiter* waiter = at->attempt() == nullptr ? nullptr : at->attempt()->waiter;
  if (waiter != nullptr && ctx_.sessions.IsOver(waiter->session, waiter->id)) {
    // The attempt still counts as in flight here, so its grant is undone below.
    queue_.Respond(*waiter, ctx_.sessions.WhyOver(waiter->session));
    waiter = nullptr;
  }
  if (WasOvertaken(*at, reply)) {
    ctx_.requests.Repeat(key, at);
    return {};
  }
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  if (failure != nullptr && IsRepeated(*at, *failure)) {
    OnFailure(key, at, *failure);
    return {};
  }
  if (waiter != nullptr) admission_.EndTry(*waiter);
  return ctx_.requests.TakeCompleted(key, at);
}

void Scheduler::AfterReply(Key& key, const KeyRequest& completed) {
  const RequestList& list = key.requests().list;
  if (completed.is_attempt(AttemptKind::kTry)) {
    // The key was released meanwhile, or the try belonged to a waiter that has gone.
    if (std::exchange(key.mutable_schedule().again, false)) ctx_.agenda.NoteMayBeFree(key);
  } else if (completed.attempt() == nullptr && !list.empty() && list.front().in_flight()) {
    Agenda::NoteTried(key);  // the attempt of a handoff has seen the release
  }
}

void Scheduler::OnFailure(Key& key, RequestIt at, const StoreFailure& failure) {
  const bool unreachable = failure.kind == StoreFailureKind::kUnreachable;
  RetryAt(key, ctx_.now + (unreachable ? kBlockedRetry : PauseAfterRefusal(key)));
  Waiter* waiter = nullptr;
  if (const AcquireAttempt* attempt = at->attempt()) {
    waiter = attempt->waiter;
    if (at->maybe_applied || failure.maybe_applied) shared_queue_.NoteEntered(key, *attempt);
  }
  const bool release = at->release() != nullptr;
  ctx_.requests.NoteFailure(key, at, failure);
  NoteTaken(key, false);
  if (release) {
    ctx_.requests.FailRelease(key, at, failure);
  } else if (waiter != nullptr && (!waiter->waits() || waiter->deadline <= ctx_.now)) {
    queue_.Respond(*waiter, StatusOf(failure));
  }
  if (unreachable) return;
  for (RequestIt next = key.requests().list.begin(); next != key.requests().list.end();) {
    const RequestIt here = next++;
    const bool awaits_response = here->release() != nullptr && !here->release()->callers.empty();
    if (awaits_response && !here->in_flight()) ctx_.requests.FailRelease(key, here, failure);
  }
  FailTriesThatDoNotWait(key, StatusOf(failure));
}

void Scheduler::FailTriesThatDoNotWait(Key& key, const absl::Status& status) {
  std::vector<LocalId> failed;
  for (const RequestList* requests : {&key.requests().list, &key.requests().low_priority}) {
    for (const KeyRequest& request : *requests) {
      Waiter* waiter = request.attempt() == nullptr ? nullptr : request.attempt()->waiter;
      if (waiter != nullptr && !request.in_flight() && !waiter->waits())
        failed.push_back(waiter->id);
    }
  }
  for (const LocalId id : failed) {
    if (Waiter* waiter = queue_.Find(id)) queue_.Respond(*waiter, status);
  }
}

void Scheduler::RetryAt(Key& key, BootTime at) {
  KeySchedule& schedule = key.mutable_schedule();
  // No other event may postpone the retry of a refused request.
  if (key.requests().blocked) at = std::min(at, schedule.retry_at);
  schedule.retry_at = at;
  ctx_.timers.Arm({TimerKind::kKey, key.id}, at, &schedule.timer_at);
}

void Scheduler::NoteGranted(Key& key) { key.mutable_schedule().again = false; }

absl::Duration Scheduler::NextPoll() {
  constexpr absl::Duration kInterval = absl::Milliseconds(100);
  constexpr absl::Duration kSpacing = absl::Milliseconds(1);  // over all keys, to spare the store
  last_poll_ =
      std::clamp(last_poll_ + kSpacing, ctx_.now + kInterval, ctx_.now + limits::kWakeRetry);
  return last_poll_ - ctx_.now;
}

bool Scheduler::IsSubscribed(const Key& key) const {
  return key.schedule().subscribed_on == ctx_.store_connection;
}

void Scheduler::Subscribe(Key& key) {
  if (IsSubscribed(key) || key.waiters().empty() || !ctx_.store_up) return;
  if (ctx_.now < ExpectsLocalReleaseUntil(key)) return;
  key.mutable_schedule().subscribed_on = ctx_.store_connection;
  ctx_.outbox.Request(SubscribeOp{key.name}, ForSubscription{key.id});
}

void Scheduler::OnSubscribed(LocalId id, const StoreReply& reply) {
  Key* const key = ctx_.keys.Find(id);
  if (key == nullptr) return;
  if (std::holds_alternative<StoreFailure>(reply.result)) {
    key->mutable_schedule().subscribed_on = 0;
    return ctx_.agenda.NoteChange(*key);
  }
  const auto* subscribed = std::get_if<Subscribed>(&reply.result);
  if (subscribed != nullptr && subscribed->continued) return;
  ctx_.agenda.NoteMayBeFree(*key);  // a release before the subscription was not announced
}

void Scheduler::Unsubscribe(Key& key) {
  key.mutable_schedule().subscribed_on = 0;
  ctx_.outbox.Post(UnsubscribeOp{key.name});
}

}  // namespace holdfast::engine
