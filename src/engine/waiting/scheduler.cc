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
#include "src/engine/waiting/pipelining.h"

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
  const bool owner_holds = HoldsSinceDataLoss(key, waiter.command.owner, waiter.session, env);
  const bool vouched = owner_holds && env.now < env.grace_until;
  if (vouched || attempt.kind == AttemptKind::kProbe) {
    op.operation.emplace<operation::Probe>().vouched = vouched;
  }
  operation::Attempt& fields = *op.attempt();
  fields.queue = attempt.queue;
  fields.place = attempt.place;
  if (waiter.command.waited_before > absl::ZeroDuration() || waiter.gave_way) {
    fields.waited = env.now - waiter.command.came();
  }
  fields.others_wait = key.waiters().size() > 1;
  fields.refuse_reentry = waiter.command.reentry == Reentry::kRefuse;
  fields.silent = waiter.of_set;
  fields.owner_holds = owner_holds;
}

// How many requests of a key are skipped in a row. The rest wait until other clients have been
// served.
constexpr uint32_t kSkippedAtOnce = 256;

// How many more waiters try for each permit that was granted with room to spare. The store does not
// say how much, so the tries double with each round trip until one is refused.
constexpr size_t kTriesPerPermit = 2;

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

// A writer that readers keep out stands in no reader's way, unless it waits. Null: it has left.
bool LeavesRoomForReaders(const Waiter* kept_out, Mode held) {
  if (held != Mode::kShared) return false;
  return kept_out == nullptr || (!kept_out->waits() && kept_out->command.mode != Mode::kShared);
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
  if (const auto* cleanup = std::get_if<Cleanup>(&request.what)) {
    release.timed_out = cleanup->timed_out;
  }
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
  if (key.waiters().empty()) {
    if (IsSubscribed(key)) Unsubscribe(key);
    if (key.schedule().no_room) key.mutable_schedule().no_room = false;
  }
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
  Waiter& head = *key.first_waiter();
  const std::optional<RequestIt> queued = QueuedTry(head);
  if (!queued.has_value()) {
    ctx_.requests.AddAttempt(head, AttemptKind::kTry);
  } else if ((*queued)->in_flight()) {
    key.mutable_schedule().again = true;  // the try may have come before the key was free
  }
}

std::optional<RequestIt> Scheduler::QueuedTry(const Waiter& waiter) {
  std::optional<RequestIt> probe;
  for (const RequestIt at : waiter.requests) {
    if (at->is_attempt(AttemptKind::kTry)) return at;
    if (!at->in_flight() && KindToSend(*at->attempt()) == AttemptKind::kTry) probe = at;
  }
  return probe;
}

void Scheduler::SendNext(Key& key) {
  if (!ctx_.store_up || key.requests().blocked) return;
  while (ShareRefusal(key)) {
    const std::optional<RequestIt> next = NextToSend(key, ctx_);
    if (!next.has_value() || Yields(key)) return;
    const RequestIt at = *next;
    Waiter* const waiter = at->attempt() == nullptr ? nullptr : at->attempt()->waiter;
    if (waiter != nullptr && AwaitsRoom(key, *waiter)) return;
    if (Skip(key, at)) {
      ++key.mutable_schedule().skipped;
    } else if (!ctx_.outbox.HasRoomInWindow()) {
      return queued_.Push(at->ref.session, key.id, IsRelease(*at));
    } else {
      Send(key, at);
      if (IsRelease(*at) && !key.waiters().empty()) HandOff(key, at);
    }
  }
}

bool Scheduler::ShareRefusal(Key& key) {
  while (!key.requests().low_priority.empty()) {
    Waiter& waiter = NotNull(key.requests().low_priority.front().attempt()->waiter);
    // One with another attempt may have been granted the key.
    if (waiter.requests.size() > 1 || !IsAnsweredBy(key.schedule().refusal, waiter)) break;
    if (Yields(key)) return false;
    ++key.mutable_schedule().skipped;
    queue_.Respond(waiter, queue_.BusyResponse(waiter));  // that drops its probe
  }
  return true;
}

bool Scheduler::Yields(Key& key) {
  if (key.schedule().skipped < kSkippedAtOnce) return false;
  RetryAt(key, ctx_.now);
  return true;
}

bool Scheduler::AwaitsRoom(const Key& key, Waiter& waiter) {
  return (key.requests().in_flight > 0 && !admission_.HasSpareRoom(waiter)) ||
         admission_.AwaitsQuotaCheck(waiter);
}

bool Scheduler::Skip(Key& key, RequestIt at) {
  if (at->drop_at <= ctx_.now && holds_.Find(at->hold) == nullptr) {
    if (at->attempt() != nullptr) {
      ctx_.requests.Restart(key, at);
    } else {
      ctx_.requests.Drop(key, at);
    }
    return true;
  }
  return SkipProbe(key, at) || SkipOverLimit(key, at);
}

bool Scheduler::SkipProbe(Key& key, RequestIt at) {
  if (!at->is_attempt(AttemptKind::kProbe) || at->maybe_applied) return false;
  Waiter& waiter = NotNull(at->attempt()->waiter);
  if (!waiter.holds_nothing || MayTry(waiter)) return false;
  if (waiter.fifo_number > 0 && !waiter.in_shared_queue) return false;
  if (waiter.waits()) {
    ctx_.publisher.PublishWaiting(waiter);
    ctx_.requests.Drop(key, at);
    return true;
  }
  if (!WaitQueue::IsKnownBusy(waiter, ctx_.now)) return false;
  queue_.Respond(waiter, queue_.BusyResponse(waiter));  // that drops its probe
  return true;
}

bool Scheduler::SkipOverLimit(Key& key, RequestIt at) {
  Waiter* const waiter = at->attempt() == nullptr ? nullptr : at->attempt()->waiter;
  if (waiter == nullptr) return false;
  const absl::Status room = admission_.RoomToAcquire(*waiter);
  if (room.ok()) return false;
  if (waiter->waits() && !at->maybe_applied && admission_.HasRoomButForTries(*waiter)) {
    if (key.first_waiter() != waiter) return false;  // a probe takes no new key
    const BootTime retry_at = ctx_.now + NextPoll();
    if (retry_at < waiter->deadline) {
      ctx_.requests.Drop(key, at);
      RetryAt(key, retry_at);
      queue_.BeginWait(*waiter);
      return true;
    }
  }
  queue_.Respond(*waiter, room);
  return true;
}

void Scheduler::HandOff(Key& key, RequestIt release) {
  if (!shared_queue_.MayHandOffLocally(key, release->ref.session.empty())) return;
  Waiter* const next = NextHolder(key, *release);
  if (next == nullptr || !admission_.RoomToAcquire(*next).ok()) return;
  if (next != key.first_waiter() && !admission_.HasSpareRoom(*next)) return;
  // The store applies the release and the attempt atomically, in one round trip. Probes of other
  // waiters can wait.
  SendAttempt(key, ctx_.requests.PutBehind(release, *next, QueuedTry(*next)), /*hands_off=*/true);
}

void Scheduler::Send(Key& key, RequestIt at) {
  if (at->attempt() != nullptr) return SendAttempt(key, at, /*hands_off=*/false);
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

void Scheduler::SendAttempt(Key& key, RequestIt at, bool hands_off) {
  Waiter& waiter = NotNull(at->attempt()->waiter);
  admission_.BeginTry(waiter);
  AcquireAttempt attempt = shared_queue_.ForAttempt(waiter, KindToSend(*at->attempt()));
  attempt.speculative = key.schedule().no_room && !hands_off;
  ctx_.requests.SetAttempt(key, at, attempt);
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
  if (completed.is_attempt(AttemptKind::kTry)) {
    // The key was released meanwhile.
    if (std::exchange(key.mutable_schedule().again, false)) ctx_.agenda.NoteMayBeFree(key);
  } else if (completed.attempt() == nullptr && !key.waiters().empty()) {
    // A later try, as in a handoff, has seen the release.
    const KeyRequest* const later = TryInFlight(*key.first_waiter());
    if (later != nullptr && later->id > completed.id) Agenda::NoteTried(key);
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

void Scheduler::NoteGranted(Key& key, Mode held, bool has_room) {
  KeySchedule& schedule = key.mutable_schedule();
  const Waiter* const head = key.first_waiter();
  if (head == nullptr || TryInFlight(*head) == nullptr) schedule.again = false;
  schedule.no_room = head != nullptr && !has_room && !LeavesRoomForReaders(head, held);
  if (head == nullptr || !has_room) return;
  size_t to_add = RulesOf(head->command.mode).limited ? kTriesPerPermit : kMaxInFlightPerKey;
  size_t in_front = 0;
  for (Waiter* const waiter : key.waiters()) {
    if (to_add == 0 || in_front++ == kMaxInFlightPerKey || !CanHoldTogether(*head, *waiter)) return;
    if (waiter->requests.empty()) {
      ctx_.requests.AddAttempt(*waiter, AttemptKind::kTry);
      --to_add;
    } else if (const RequestIt at = waiter->requests.front();
               at->is_low_priority || !at->is_attempt(AttemptKind::kTry)) {
      return;  // those behind it would be sent before it has tried
    }
  }
}

void Scheduler::NoteRefused(Key& key, const KeyRequest& request, const Busy* busy) {
  const AcquireAttempt& attempt = *request.attempt();
  const bool of_try = attempt.kind == AttemptKind::kTry;
  const bool leaves_room = busy != nullptr && !busy->holders.empty() &&
                           LeavesRoomForReaders(attempt.waiter, busy->holders.front().mode);
  if (of_try && !leaves_room) key.mutable_schedule().no_room = true;
  if (busy == nullptr || attempt.waiter == nullptr || key.requests().low_priority.empty()) return;
  const Waiter& waiter = *attempt.waiter;
  key.mutable_schedule().refusal = {.sent = request.sent,
                                    .mode = waiter.command.mode,
                                    .fifo = waiter.fifo_number > 0,
                                    .of_try = of_try,
                                    .limit = waiter.command.limit};
}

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
