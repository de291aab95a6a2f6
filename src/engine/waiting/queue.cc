// SPDX-License-Identifier: Apache-2.0
#include "src/engine/waiting/queue.h"

#include <algorithm>
#include <iterator>

#include "src/base/status.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/records/key_holders.h"

namespace holdfast::engine {
namespace {

// Orders count in units of time, each with room for those who come in it; the upper half of that is
// for who says that he came then.
constexpr int64_t kOrderUnitNanos = 1'000'000;
constexpr uint64_t kOrdersInUnit = 1 << 12;

absl::Status NoResponse() {
  return Fail(Reason::kStoreUnreachable, "",
              "the store did not respond in time, so it is unknown whether the key is held; any "
              "grant will be undone");
}

// Behind those who came before it. Not in front of the first one, which may be at the store:
// PutEarliestFirst.
std::list<const Waiter*>::iterator PlaceIn(std::list<const Waiter*>& line, const Waiter& waiter) {
  auto at = line.end();
  while (at != line.begin() && (*std::prev(at))->order > waiter.order) --at;
  return at == line.begin() && !line.empty() ? std::next(at) : at;
}

bool IsInGrace(const Waiter& waiter, const Turn& turn) {
  // Only the first in line asks the store.
  const Waiter* const head = waiter.key->queue()->head();
  const bool saw_grace = waiter.saw_grace || (head != nullptr && head->saw_grace);
  return saw_grace && turn.grace_until > turn.now;
}

template <typename Index, typename Name>
void EraseFrom(Index& index, const Name& name, LocalId id) {
  const auto it = index.find(name);
  it->second.erase(id);
  if (it->second.empty()) index.erase(it);
}

}  // namespace

const Waiter* Queue::Find(LocalId id) const {
  const std::unique_ptr<Waiter>* const found = waiters_.Find(id);
  return found == nullptr ? nullptr : found->get();
}

const Waiter* Queue::Find(ReplyTo caller) const { return Find(callers_.Find(caller)); }

const IdSet* Queue::WaitsOf(const SharedText& owner) const {
  const auto it = by_owner_.find(owner);
  return it == by_owner_.end() ? nullptr : &it->second;
}

const Waiter* Queue::FirstOf(const Key& key, const SharedText& owner) const {
  if (key.queue()->waiters.empty()) return nullptr;
  const auto it = by_key_and_owner_.find(std::pair{key.id, owner});
  return it == by_key_and_owner_.end() ? nullptr : Find(*it->second.begin());
}

uint64_t Queue::OrderOf(const Waiter& waiter) {
  const bool came_before = waiter.command.waited_before > absl::ZeroDuration();
  const BootTime came = came_before ? waiter.command.came() : turn_.now;
  const uint64_t first = static_cast<uint64_t>(came.nanos() / kOrderUnitNanos) * kOrdersInUnit;
  if (came_before) {
    return first + kOrdersInUnit / 2 + ++last_of_before_ % (kOrdersInUnit / 2);
  }
  last_order_ = std::max(last_order_ + 1, first);
  return last_order_;
}

const Waiter& Queue::Add(std::unique_ptr<Waiter> owned, const Key& key, bool in_line) {
  Waiter& waiter = *owned;
  waiter.id = turn_.NewRecordId();
  waiter.key = &key;
  waiter.began = turn_.now;
  waiters_.Add(waiter.id, std::move(owned));
  shares_.Add(waiter.command.head.connection);
  RegisterCaller(waiter, waiter.callers[0].to);
  if (const Session* session = sessions_.Find(waiter.session)) {
    session->waiters.mine().Append(waiter.id);
  }
  if (waiter.waits()) {
    timers_.Arm({TimerKind::kWaiter, waiter.id, waiter.session}, waiter.deadline, &waiter.timer_at);
    turn_.telemetry.Of(key.name.ns).waiters.Add(waiter.began);
  }
  if (in_line) {
    std::list<const Waiter*>& line = key.queue().mine().waiters;
    waiter.place_in_line = line.insert(PlaceIn(line, waiter), &waiter);
    waiter.in_line = true;
    if (line.size() == 1) KeyHolders::NoteTaken(key, !key.holds->empty());
    if (line.size() >= kCrowdedQueue) turn_.telemetry.crowded_key = key.name;
    places_.Join(waiter);
    if (waiter.may_block()) by_owner_[waiter.command.owner].insert(waiter.id);
    if (!waiter.owner_is_new) {
      by_key_and_owner_[{key.id, waiter.command.owner}].insert(waiter.id);
    }
  }
  agenda_.NoteChange(key);
  return waiter;
}

void Queue::Join(const Waiter& waiter, const Caller& caller, BootTime deadline) {
  Waiter& mine = Mine(waiter);
  if (!outbox_.Join(&mine.callers, caller)) return;
  RegisterCaller(waiter, caller.to);
  if (!waiter.waits() || deadline >= waiter.deadline) return;
  mine.deadline = deadline;
  timers_.Arm({TimerKind::kWaiter, waiter.id, waiter.session}, deadline, &mine.timer_at);
}

bool Queue::PutEarliestFirst(const Key& key) {
  const std::list<const Waiter*>& line = key.queue()->waiters;
  if (line.size() < 2 || !line.front()->steps->empty()) return false;
  const auto second = std::next(line.begin());
  if (line.front()->order < (*second)->order) return false;
  std::list<const Waiter*>& mine = key.queue().mine().waiters;
  mine.splice(mine.begin(), mine, second);
  return true;
}

bool Queue::BeginWait(const Waiter& waiter) {
  const absl::Status room = bounds_.BeginWait(waiter);
  if (!room.ok()) Answer(waiter, room);
  return room.ok();
}

void Queue::NoteGrace(const Waiter& waiter, bool in_grace) { Mine(waiter).saw_grace = in_grace; }

void Queue::RegisterCaller(const Waiter& waiter, ReplyTo caller) {
  const Session* session = sessions_.Find(waiter.session);
  callers_.Add(caller, waiter.id, session == nullptr || session->channel() != caller.channel);
}

void Queue::Answer(const Waiter& waiter, const engine::Answer& answer) {
  if (waiter.is_whole_request()) {
    turn_.telemetry.CountRefusal(waiter.key->name.ns, answer, waiter.command.head.received,
                                 turn_.now);
  }
  outbox_.ReplyAll(waiter.callers, answer);
  Remove(waiter);
}

void Queue::Remove(const Waiter& waiter) {
  const Key& key = *waiter.key;
  const LocalId id = waiter.id;
  for (const Caller& caller : waiter.callers) callers_.Remove(caller.to, id);
  if (waiter.may_block()) EraseFrom(by_owner_, waiter.command.owner, id);
  if (waiter.in_line && !waiter.owner_is_new) {
    EraseFrom(by_key_and_owner_, std::pair{key.id, waiter.command.owner}, id);
  }
  if (waiter.waits()) turn_.telemetry.Of(key.name.ns).waiters.Remove(waiter.began);
  bounds_.EndTry(waiter);
  bounds_.EndWait(waiter);
  if (const Session* session = sessions_.Find(waiter.session)) session->waiters.mine().erase(id);
  // Where it had been granted, the log has the answer by now.
  if (!waiter.log_key.empty() && !waiter.replay_only) log_.Abandon(waiter.log_key);
  if (waiter.in_line) {
    if (key.queue()->head() == &waiter) agenda_.NoteHeadGone(key);
    key.queue().mine().waiters.erase(waiter.place_in_line);
    places_.Leave(waiter);
  }
  timers_.Disarm({TimerKind::kWaiter, id, waiter.session}, waiter.timer_at);
  steps_.Abandon(waiter);
  shares_.Remove(waiter.command.head.connection);
  waiters_.Take(id);
  agenda_.NoteChange(key);
}

bool Queue::Cancel(ReplyTo caller) {
  const Waiter* const waiter = Find(caller);
  if (waiter == nullptr) return false;
  const absl::Status cancelled = Fail(Reason::kCancelled, "", "the caller cancelled the command");
  if (waiter->callers.size() == 1) {
    Answer(*waiter, cancelled);
    return true;
  }
  // A retry of the same command still waits for it.
  outbox_.Reply(caller, cancelled);
  callers_.Forget(&Mine(*waiter).callers, caller, waiter->id);
  return true;
}

void Queue::OnChannelClosed(uint64_t channel) {
  while (const std::optional<ReplyTo> caller = callers_.AnyOf(channel)) {
    const Waiter& waiter = *Find(*caller);
    callers_.Forget(&Mine(waiter).callers, *caller, waiter.id);
    if (waiter.callers.empty()) Answer(waiter, absl::CancelledError());
  }
}

void Queue::ForgetEarlierStreams(const Waiter& waiter, uint64_t channel) {
  callers_.ForgetEarlier(&Mine(waiter).callers, channel, waiter.id);
  if (waiter.callers.empty()) Answer(waiter, absl::CancelledError());
}

bool Queue::IsOrphan(const Waiter& waiter) const {
  const Session* const session = sessions_.Find(waiter.session);
  if (session == nullptr || !session->RepeatsCommandsElsewhere()) return false;
  return waiter.of_set ||
         std::none_of(waiter.callers.begin(), waiter.callers.end(), [&](const Caller& caller) {
           return callers_.EndsAlone(caller.to, waiter.id);
         });
}

void Queue::OnTimer(LocalId id) {
  const Waiter* const waiter = Find(id);
  if (waiter == nullptr) return;
  Mine(*waiter).timer_at = BootTime::Infinite();
  Expire(*waiter);
}

void Queue::Expire(const Waiter& waiter) {
  if (sessions_.IsOver(waiter.session, waiter.id)) {
    Answer(waiter, sessions_.WhyOver(waiter.session));
  } else if (!turn_.store_up) {
    Answer(waiter, turn_.StoreUnreachable());
  } else if (waiter.key->steps()->trouble != nullptr) {
    Answer(waiter, StatusOf(*waiter.key->steps()->trouble));
  } else if (IsInGrace(waiter, turn_)) {
    Answer(waiter, turn_.InGrace());
  } else if (!KeyHolders::IsKnownTaken(*waiter.key, turn_.now)) {
    Answer(waiter, NoResponse());
  } else {
    Answer(waiter, Refusal(waiter, NotAcquiredReason::kWaitExpired));
  }
}

NotAcquired Queue::Refusal(const Waiter& waiter, NotAcquiredReason reason) const {
  const Key& key = *waiter.key;
  if (!turn_.Allows(waiter.command.head.principal, Action::kInspect, key.name)) {
    return NotAcquired{reason, {}, 0, {}, /*holders_hidden=*/true};
  }
  const size_t others = key.queue()->waiters.size() - (waiter.in_line ? 1 : 0);
  return NotAcquired{reason, KeyHolders::Of(key, turn_), static_cast<uint32_t>(others), {}};
}

engine::Answer Queue::BusyAnswer(const Waiter& waiter) const {
  // Those in front may be there because the store does nothing: then that is the answer.
  const StoreFailure* const trouble = waiter.key->steps()->trouble.get();
  if (trouble != nullptr && !HeldAlone(*waiter.key)) return StatusOf(*trouble);
  if (!HeldAlone(*waiter.key) && IsInGrace(waiter, turn_)) return turn_.InGrace();
  return Refusal(waiter, NotAcquiredReason::kBusy);
}

}  // namespace holdfast::engine
