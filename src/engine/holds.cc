// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holds.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"

namespace holdfast::engine {
namespace {

// How many commands a hold keeps from being forgotten while it lives.
constexpr size_t kPinnedCommands = 64;
// The holds of a session that has more than a few are looked through for their soonest end at most
// every so often: who holds very much and pings all the time does not keep the others waiting.
constexpr int64_t kFewHolds = 256;
constexpr absl::Duration kRestPerHold = absl::Microseconds(2);
constexpr absl::Duration kLongestRest = absl::Milliseconds(200);

void SetTerms(const Acquire& command, uint64_t epoch, BootTime max_hold_end, Hold* hold) {
  const bool has_min_hold = command.min_hold > absl::ZeroDuration();
  const bool has_some = command.limit > 0 || epoch > 1 || !command.note.empty() || has_min_hold ||
                        !max_hold_end.is_infinite();
  if (!has_some) return;
  HoldTerms& terms = hold->terms.Make();
  terms.limit = command.limit;
  terms.epoch = epoch;
  terms.note = command.note;
  if (has_min_hold) terms.min_hold_end = hold->granted + command.min_hold;
  // A re-entry does not move it: where it has come nearer, the next renewal finds that.
  terms.max_hold_end = max_hold_end;
}

}  // namespace

bool HeldAlone(const Key& key) {
  return !key.holds->empty() && RulesOf(key.holds->front()->mode).alone;
}

BootTime ValidUntil(const Hold& hold) {
  const BootTime end = std::min(hold.lease_end, hold.terms->max_hold_end);
  return BootTime::FromNanos(std::max<int64_t>(end.nanos() - SafetyMarginNs(hold.lease_ns), 0));
}

const Hold* Holds::Find(LocalId id) const {
  if (id == 0) return nullptr;
  const std::unique_ptr<Hold>* const found = holds_.Find(id);
  return found == nullptr ? nullptr : found->get();
}

const Hold* Holds::Named(const SharedText& hold_id) const {
  const auto it = by_name_.find(hold_id);
  return it == by_name_.end() ? nullptr : *it;
}

const Hold* Holds::Of(LocalId session, const Key& key, absl::string_view owner) const {
  if (session == 0) return nullptr;
  for (const Hold* hold : *key.holds) {
    if (hold->session->id == session && hold->owner == owner) return hold;
  }
  return nullptr;
}

Hold& Holds::Add(const Waiter& waiter, const HoldRef& asked, const Granted& granted,
                 BootTime sent) {
  auto owned = std::make_unique<Hold>();
  Hold& hold = *owned;
  const Session& session = *sessions_.Find(waiter.session);
  hold.id = ++last_id_;
  hold.session = &session;
  hold.key = waiter.key;
  SharedText& latest_owner = session.latest_owner.mine();
  if (latest_owner != asked.owner) latest_owner = asked.owner;
  hold.owner = latest_owner;
  hold.hold_id = granted.hold_id;
  hold.mode = granted.mode;
  hold.granted = sent;
  hold.partial = waiter.of_set;
  SetTerms(waiter.command, asked.epoch, sent + granted.max_hold_remaining, &hold);
  by_name_.insert(&hold);
  session.holds.mine().Append(hold.id);
  sessions_.held.mine().Add(session.connection);
  waiter.key->holds.mine().push_back(&hold);
  holds_.Add(hold.id, std::move(owned));
  return hold;
}

const Hold& Holds::Record(const Waiter& waiter, const HoldRef& asked, const Granted& granted,
                          BootTime sent) {
  const auto known = by_name_.find(granted.hold_id);
  Hold& hold = known == by_name_.end() ? Add(waiter, asked, granted, sent) : **known;
  if (!waiter.of_set) hold.partial = false;
  hold.token = granted.token;
  hold.count = granted.hold_count;
  hold.lease_ns = std::max(hold.lease_ns, absl::ToInt64Nanoseconds(waiter.lease));
  Extend(hold, sent + granted.lease_remaining);
  if (waiter.command.feed > absl::ZeroDuration()) Feed(hold, waiter.command.feed);
  EndOfHolds& soonest = hold.session->soonest_end.mine();
  soonest.at = std::min(soonest.at, hold.lease_end);
  return hold;
}

void Holds::Extend(const Hold& hold, BootTime lease_end) {
  Hold& mine = Mine(hold);
  mine.seen_in = turn_.store_life;
  mine.lease_end = std::max(mine.lease_end, lease_end);
}

void Holds::Feed(const Hold& hold, absl::Duration promised) {
  Hold& mine = Mine(hold);
  if (promised > absl::ZeroDuration()) {
    if (hold.terms->feeding.every > absl::ZeroDuration()) return;
    mine.terms.Make().feeding = {promised, BootTime::Infinite(), mine.count};
  }
  const absl::Duration every = hold.terms->feeding.every;
  if (every > absl::ZeroDuration()) mine.terms.Make().feeding.end = turn_.now + every;
}

void Holds::Complete(const Hold& hold, BootTime max_hold_end) {
  Hold& mine = Mine(hold);
  mine.partial = false;
  if (max_hold_end < hold.terms->max_hold_end) mine.terms.Make().max_hold_end = max_hold_end;
  // From now on it counts into its session's soonest end.
  BootTime& soonest = hold.session->soonest_end.mine().at;
  soonest = std::min(soonest, hold.lease_end);
}

void Holds::SetCount(const Hold& hold, uint32_t count) {
  Hold& mine = Mine(hold);
  mine.count = count;
  if (count < hold.terms->feeding.from) mine.terms.Make().feeding = {};
}

bool Holds::Pin(const Hold& hold, const SharedText& log_key) {
  std::vector<SharedText>& commands = Mine(hold).terms.Make().commands;
  if (commands.size() >= kPinnedCommands) return false;
  commands.push_back(log_key);
  return true;
}

void Holds::EndRelease(const Hold& hold) {
  if (hold.releasing == 0) return;
  --Mine(hold).releasing;
  BootTime& soonest = hold.session->soonest_end.mine().at;
  soonest = std::min(soonest, hold.lease_end);
}

void Holds::Lose(const Hold& hold, LossReason reason, bool gone) {
  // Nobody was told that it was held. Its set finds out when it looks for completeness.
  if (hold.partial) return gone ? Drop(hold) : GiveBack(hold);
  if (hold.session->channel != 0) {
    outbox_.Send(hold.session->channel,
                 Lost{hold.key->name, hold.owner, hold.hold_id, hold.token, reason});
  }
  Hold& mine = Mine(hold);
  mine.loss = reason;
  announcer_.TellLost(hold, reason);
  if (gone) return Drop(hold);
  mine.lost = true;
}

void Holds::GiveBack(const Hold& hold, LossReason reason) {
  if (!hold.lost) Mine(hold).loss = reason;
  announcer_.TellEnd(hold);
  steps_.GiveBack(*hold.key, hold);
  Drop(hold);
}

void Holds::Drop(const Hold& hold) {
  const Key& key = *hold.key;
  const Session& session = *hold.session;
  key.holds.mine().erase(&hold);
  session.holds.mine().erase(hold.id);
  sessions_.held.mine().Remove(session.connection);
  if (session.closing) agenda_.NoteSessionMayEnd(session.id);
  for (const SharedText& log_key : hold.terms->commands) log_.Unpin(log_key, turn_.now);
  timers_.Disarm({TimerKind::kHold, hold.id, hold.session->id}, hold.renewal->timer_at);
  by_name_.erase(hold.hold_id);
  holds_.Take(hold.id);
  agenda_.NoteMayBeFree(key);
}

void Holds::LoseReplaced(const Key& key, absl::string_view owner, Mode granted) {
  // Some of them end here.
  const std::vector<const Hold*> known(key.holds->begin(), key.holds->end());
  for (const Hold* hold : known) {
    if (CanJoin(hold->mode, granted) || hold->owner == owner || hold->being_released()) continue;
    if (hold->lost) {
      Drop(*hold);
    } else {
      Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
    }
  }
}

bool Holds::IsOver(const Hold& hold) {
  if (hold.session->ending) return true;
  if (hold.session->closing && !hold.lost && !hold.partial) {
    Lose(hold, LossReason::kSessionClosed, /*gone=*/false);
  }
  return false;
}

void Holds::NoteInStore(const Key& key, std::vector<HolderState> holders, BootTime asked) {
  key.in_store().mine() = {std::move(holders), asked};
}

void Holds::ForgetInStore(const Key& key, absl::string_view hold_id) {
  if (key.in_store()->holders.empty()) return;
  std::erase_if(key.in_store().mine().holders,
                [&](const HolderState& holder) { return holder.hold_id == hold_id; });
}

std::vector<HolderState> Holds::HoldersOf(const Key& key) const {
  // Beside readers and permits of ours there may be others: the store knows all of them.
  std::vector<HolderState> holders;
  const std::vector<HolderState>& in_store = key.in_store()->holders;
  if (key.holds->empty() || (!HeldAlone(key) && !in_store.empty())) {
    const size_t count = std::min(in_store.size(), limits::kMaxHoldersInAnswer);
    holders.assign(in_store.begin(), in_store.begin() + static_cast<int>(count));
    return holders;
  }
  for (const Hold* hold : *key.holds) {
    if (holders.size() == limits::kMaxHoldersInAnswer) break;
    holders.push_back(HolderState{hold->owner, hold->hold_id, hold->session->session_id, hold->mode,
                                  hold->count, hold->terms->note, turn_.now - hold->granted,
                                  std::max(hold->lease_end - turn_.now, absl::ZeroDuration()),
                                  false});
  }
  return holders;
}

void Holds::TellContended(const Key& key) {
  for (const Hold* hold : *key.holds) {
    const Session* const session = hold->session;
    if (hold->contended || hold->partial || session->channel == 0) continue;
    Mine(*hold).contended = true;
    outbox_.Send(session->channel, Contended{hold->key->name, hold->hold_id});
  }
}

BootTime Holds::SoonestEnd(const Session& session) const {
  EndOfHolds& soonest = session.soonest_end.mine();
  if (turn_.now < soonest.next_look) return soonest.at;
  soonest.at = BootTime::Infinite();
  for (const LocalId id : *session.holds) {
    const Hold& hold = *Find(id);
    // Max hold bounds this hold alone, by what its grant said.
    if (hold.partial || hold.lost || hold.being_released() || hold.at_max_hold()) continue;
    soonest.at = std::min(soonest.at, hold.lease_end);
  }
  const auto count = static_cast<int64_t>(session.holds->size());
  soonest.next_look =
      count <= kFewHolds ? turn_.now : turn_.now + std::min(kRestPerHold * count, kLongestRest);
  return soonest.at;
}

}  // namespace holdfast::engine
