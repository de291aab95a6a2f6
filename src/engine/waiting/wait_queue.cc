// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/wait_queue.h"

#include <algorithm>
#include <iterator>

#include "src/base/check.h"
#include "src/base/status.h"
#include "src/engine/api/errors.h"
#include "src/engine/records/job_telemetry.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {
namespace {

// An order is the time of arrival in milliseconds, times 4096, plus a counter. The upper half of
// each millisecond is for resumed waiters, whose clients report that time.
constexpr int64_t kOrderUnitNanos = 1'000'000;
constexpr uint64_t kOrdersInUnit = 1 << 12;

absl::Status NoResponse() {
  return Fail(Reason::kStoreUnreachable, "",
              "the store did not respond in time, so it is unknown whether the key is held; any "
              "grant will be undone");
}

// Behind the waiters that arrived earlier. Never in front of the first one, whose attempt may be in
// flight; PutEarliestFirst swaps the two later.
std::list<Waiter*>::iterator PositionIn(std::list<Waiter*>& queue, const Waiter& waiter) {
  auto at = queue.end();
  while (at != queue.begin() && (*std::prev(at))->order > waiter.order) --at;
  return at == queue.begin() && !queue.empty() ? std::next(at) : at;
}

bool IsInGrace(const Waiter& waiter, const Environment& env) {
  // Only the first waiter asks the store.
  const Waiter* const head = waiter.key->first_waiter();
  const bool saw_grace = waiter.saw_grace || (head != nullptr && head->saw_grace);
  return saw_grace && env.grace_until > env.now;
}

template <typename Index, typename Name>
void EraseFrom(Index& index, const Name& name, LocalId id) {
  const auto it = index.find(name);
  CheckInvariant(it != index.end());
  it->second.erase(id);
  if (it->second.empty()) index.erase(it);
}

}  // namespace

Waiter* WaitQueue::Find(LocalId id) const {
  const std::unique_ptr<Waiter>* const found = waiters_.Find(id);
  return found == nullptr ? nullptr : found->get();
}

Waiter* WaitQueue::Find(ReplyTo caller) const { return Find(callers_.Find(caller)); }

const IdSet* WaitQueue::WaitsOf(const SharedText& owner) const {
  const auto it = by_owner_.find(owner);
  return it == by_owner_.end() ? nullptr : &it->second;
}

Waiter* WaitQueue::FirstOf(const Key& key, const SharedText& owner) const {
  if (key.waiters().empty()) return nullptr;
  const auto it = by_key_and_owner_.find(std::pair{key.id, owner});
  return it == by_key_and_owner_.end() ? nullptr : Find(*it->second.begin());
}

uint64_t WaitQueue::OrderOf(const Waiter& waiter) {
  const bool came_before = waiter.command.waited_before > absl::ZeroDuration();
  const BootTime came = came_before ? waiter.command.came() : ctx_.now;
  const uint64_t first = static_cast<uint64_t>(came.nanos() / kOrderUnitNanos) * kOrdersInUnit;
  if (came_before) {
    return first + kOrdersInUnit / 2 + ++last_resumed_order_ % (kOrdersInUnit / 2);
  }
  last_order_ = std::max(last_order_ + 1, first);
  return last_order_;
}

Waiter& WaitQueue::Add(std::unique_ptr<Waiter> owned, Key& key, bool queued) {
  Waiter& waiter = *owned;
  waiter.id = ctx_.NewRecordId();
  waiter.key = &key;
  waiter.began = ctx_.now;
  waiters_.Add(waiter.id, std::move(owned));
  shares_.Add(waiter.command.head.connection);
  RegisterCaller(waiter, waiter.callers[0].to);
  if (Session* session = ctx_.sessions.Find(waiter.session)) {
    session->waiters.Append(waiter.id);
  }
  if (waiter.waits()) {
    ctx_.timers.Arm({TimerKind::kWaiter, waiter.id, waiter.session}, waiter.deadline,
                    &waiter.timer_at);
    ctx_.telemetry.Of(key.name.ns).waiters.Add(waiter.began);
  }
  if (queued) {
    std::list<Waiter*>& queue = key.mutable_waiters();
    waiter.queue_position = queue.insert(PositionIn(queue, waiter), &waiter);
    waiter.queued = true;
    if (queue.size() == 1) NoteTaken(key, !key.holds.empty());
    if (queue.size() >= kCrowdedQueue) ctx_.telemetry.crowded_key = key.name;
    shared_queue_.Join(waiter);
    if (waiter.may_block()) by_owner_[waiter.command.owner].insert(waiter.id);
    if (!waiter.owner_is_new) {
      by_key_and_owner_[{key.id, waiter.command.owner}].insert(waiter.id);
    }
  }
  ctx_.agenda.NoteChange(key);
  return waiter;
}

void WaitQueue::Join(Waiter& waiter, const Caller& caller, BootTime deadline) {
  if (!ctx_.outbox.Join(&waiter.callers, caller)) return;
  RegisterCaller(waiter, caller.to);
  if (!waiter.waits() || deadline >= waiter.deadline) return;
  waiter.deadline = deadline;
  ctx_.timers.Arm({TimerKind::kWaiter, waiter.id, waiter.session}, deadline, &waiter.timer_at);
}

bool WaitQueue::PutEarliestFirst(Key& key) {
  const std::list<Waiter*>& queue = key.waiters();
  if (queue.size() < 2 || !queue.front()->requests.empty()) return false;
  const auto second = std::next(queue.begin());
  if (queue.front()->order < (*second)->order) return false;
  std::list<Waiter*>& waiters = key.mutable_waiters();
  waiters.splice(waiters.begin(), waiters, second);
  return true;
}

bool WaitQueue::BeginWait(Waiter& waiter) {
  const absl::Status room = admission_.BeginWait(waiter);
  if (!room.ok()) Respond(waiter, room);
  return room.ok();
}

bool WaitQueue::OnRefused(Waiter& waiter, bool in_grace) {
  waiter.saw_grace = in_grace;
  waiter.may_be_granted = false;
  if (waiter.cancelled) {
    Respond(waiter, Cancelled());
  } else if (waiter.waits() && waiter.queued) {
    return BeginWait(waiter);
  } else if (in_grace) {
    Respond(waiter, ctx_.InGrace());
  } else {
    Respond(waiter, Refusal(waiter, NotAcquiredReason::kBusy));
  }
  return false;
}

void WaitQueue::RegisterCaller(const Waiter& waiter, ReplyTo caller) {
  const Session* session = ctx_.sessions.Find(waiter.session);
  callers_.Add(caller, waiter.id, session == nullptr || session->channel() != caller.channel);
}

void WaitQueue::Respond(Waiter& waiter, const Response& response) {
  if (waiter.is_whole_request()) {
    ctx_.telemetry.CountRefusal(waiter.key->name.ns, response, waiter.command.head.received,
                                ctx_.now);
    if (waiter.is_job) {
      RecordJobRefusal(waiter.command, waiter.key->name, ctx_.sessions.Find(waiter.session),
                       response, ctx_);
    }
  }
  ctx_.outbox.ReplyAll(waiter.callers, response);
  Remove(waiter);
}

void WaitQueue::Remove(Waiter& waiter) {
  Key& key = *waiter.key;
  const LocalId id = waiter.id;
  for (const Caller& caller : waiter.callers) callers_.Remove(caller.to, id);
  if (waiter.may_block()) EraseFrom(by_owner_, waiter.command.owner, id);
  if (waiter.queued && !waiter.owner_is_new) {
    EraseFrom(by_key_and_owner_, std::pair{key.id, waiter.command.owner}, id);
  }
  if (waiter.waits()) ctx_.telemetry.Of(key.name.ns).waiters.Remove(waiter.began);
  admission_.EndTry(waiter);
  admission_.EndWait(waiter);
  if (Session* session = ctx_.sessions.Find(waiter.session)) session->waiters.erase(id);
  // After a grant, the log has the response, and this does nothing.
  if (!waiter.log_key.empty() && !waiter.replay_only) ctx_.command_log.Abandon(waiter.log_key);
  if (waiter.queued) {
    if (key.first_waiter() == &waiter) ctx_.agenda.NoteHeadGone(key);
    key.mutable_waiters().erase(waiter.queue_position);
    shared_queue_.Leave(waiter);
  }
  ctx_.timers.Disarm({TimerKind::kWaiter, id, waiter.session}, waiter.timer_at);
  ctx_.requests.Abandon(waiter);
  shares_.Remove(waiter.command.head.connection);
  waiters_.Take(id);
  ctx_.agenda.NoteChange(key);
}

bool WaitQueue::Cancel(ReplyTo caller) {
  Waiter* const waiter = Find(caller);
  if (waiter == nullptr) return false;
  if (waiter->callers.size() == 1) {
    waiter->cancelled = true;
    if (!waiter->may_be_granted || waiter->requests.empty()) Respond(*waiter, Cancelled());
    return true;
  }
  // A retry of the same command still waits for it.
  ctx_.outbox.Reply(caller, Cancelled());
  callers_.Forget(&waiter->callers, caller, waiter->id);
  return true;
}

void WaitQueue::OnChannelClosed(uint64_t channel) {
  while (const std::optional<ReplyTo> caller = callers_.AnyOf(channel)) {
    Waiter& waiter = NotNull(Find(*caller));
    callers_.Forget(&waiter.callers, *caller, waiter.id);
    if (waiter.callers.empty()) Respond(waiter, absl::CancelledError());
  }
}

void WaitQueue::ForgetEarlierStreams(Waiter& waiter, uint64_t channel) {
  callers_.ForgetEarlier(&waiter.callers, channel, waiter.id);
  if (waiter.callers.empty()) Respond(waiter, absl::CancelledError());
}

bool WaitQueue::IsOrphan(const Waiter& waiter) const {
  const Session* const session = ctx_.sessions.Find(waiter.session);
  if (session == nullptr || !session->RepeatsCommandsElsewhere()) return false;
  return waiter.of_set ||
         std::none_of(waiter.callers.begin(), waiter.callers.end(), [&](const Caller& caller) {
           return callers_.EndsAlone(caller.to, waiter.id);
         });
}

void WaitQueue::OnTimer(LocalId id) {
  Waiter* const waiter = Find(id);
  if (waiter == nullptr) return;
  waiter->timer_at = BootTime::Infinite();
  Expire(*waiter);
}

void WaitQueue::Expire(Waiter& waiter) {
  if (ctx_.sessions.IsOver(waiter.session, waiter.id)) {
    Respond(waiter, ctx_.sessions.WhyOver(waiter.session));
  } else if (!ctx_.store_up) {
    Respond(waiter, ctx_.StoreUnreachable());
  } else if (waiter.key->requests().last_failure != nullptr) {
    Respond(waiter, StatusOf(*waiter.key->requests().last_failure));
  } else if (IsInGrace(waiter, ctx_)) {
    Respond(waiter, ctx_.InGrace());
  } else if (!IsKnownTaken(*waiter.key, ctx_.now) && !IsContended(*waiter.key, ctx_.now)) {
    Respond(waiter, NoResponse());
  } else {
    Respond(waiter, Refusal(waiter, NotAcquiredReason::kWaitExpired));
  }
}

NotAcquired WaitQueue::Refusal(const Waiter& waiter, NotAcquiredReason reason) const {
  const Key& key = *waiter.key;
  if (!ctx_.Allows(waiter.command.head.principal, Action::kInspect, key.name)) {
    return NotAcquired{reason, {}, 0, {}, /*holders_hidden=*/true};
  }
  const size_t others = key.waiters().size() - (waiter.queued ? 1 : 0);
  return NotAcquired{reason, HoldersOf(key, ctx_), static_cast<uint32_t>(others), {}};
}

bool WaitQueue::IsKnownBusy(const Waiter& waiter, BootTime now) {
  const Key& key = *waiter.key;
  return waiter.owner_is_new && key.first_waiter()->waits() && IsKnownTaken(key, now);
}

Response WaitQueue::BusyResponse(const Waiter& waiter) const {
  // The waiters in front may be stuck because the store fails. Then that is the response.
  const StoreFailure* const last_failure = waiter.key->requests().last_failure.get();
  if (last_failure != nullptr && !HeldAlone(*waiter.key)) return StatusOf(*last_failure);
  if (!HeldAlone(*waiter.key) && IsInGrace(waiter, ctx_)) return ctx_.InGrace();
  return Refusal(waiter, NotAcquiredReason::kBusy);
}

}  // namespace holdfast::engine
