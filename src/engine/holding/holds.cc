// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/holds.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/engine/holding/recent_ops.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

// How many commands a hold keeps from being forgotten while it lives.
constexpr size_t kPinnedCommands = 64;
// Whether pongs speak for it.
bool IsReported(const Hold& hold) { return !hold.partial && !hold.lost && !hold.being_released(); }

LeaseEnds::Entry LeaseEndOf(const Hold& hold) {
  return {hold.lease_class, hold.lease_end, hold.lease_ns, hold.at_max_hold()};
}

// Keeps the session's LeaseEnds right while a hold changes.
class Reindex {
 public:
  Reindex(const Hold& hold, LeaseEnds& ends) : hold_(hold), ends_(ends) {
    if (IsReported(hold_)) ends_.Remove(LeaseEndOf(hold_));
  }
  ~Reindex() {
    if (IsReported(hold_)) ends_.Add(LeaseEndOf(hold_));
  }
  Reindex(const Reindex&) = delete;
  Reindex& operator=(const Reindex&) = delete;

 private:
  const Hold& hold_;
  LeaseEnds& ends_;
};

void MoveLeaseEnd(Hold& hold, BootTime lease_end, const Turn& turn) {
  // After a failover the store may show the hold with an earlier deadline than its client knows.
  const bool covers_promise =
      lease_end.nanos() >= hold.lease_end.nanos() - SafetyMarginNs(hold.lease_ns) / 2;
  const bool has_count = !hold.reentered || hold.renewal->sets_count || hold.seen_in == 0;
  if (covers_promise && has_count) hold.seen_in = turn.store_life;
  hold.lease_end = std::max(hold.lease_end, lease_end);
}

// Holds are const for other parts only.
Hold& Mine(const Hold& hold) { return const_cast<Hold&>(hold); }

}  // namespace

bool HeldAlone(const Key& key) {
  return !key.holds->empty() && RulesOf(key.holds->front()->mode).alone;
}

BootTime ExpectsLocalReleaseUntil(const Key& key) {
  if (!HeldAlone(key)) return BootTime();
  const Hold& hold = *key.holds->front();
  // A load balancer sends the release of an HTTP hold to any daemon.
  if (hold.session->stationary()) return hold.granted;
  return hold.session->resumable() ? hold.granted + kLocalReleaseWindow : BootTime::Infinite();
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

Hold& Holds::Add(const HoldRequest& request, const Granted& granted, BootTime sent) {
  auto owned = std::make_unique<Hold>();
  Hold& hold = *owned;
  const Session& session = request.session;
  hold.id = ++last_id_;
  hold.session = &session;
  hold.key = &request.key;
  SharedText& latest_owner = session.latest_owner.mine();
  if (latest_owner != request.owner) latest_owner = request.owner;
  hold.owner = latest_owner;
  hold.hold_id = granted.hold_id;
  hold.mode = granted.mode;
  hold.granted = turn_.now;  // not `sent`: in a handoff that is before the release is confirmed
  hold.partial = request.of_set;
  hold.taken_over = request.taken_over;
  hold.lease_class = LeaseClassOf(absl::ToInt64Nanoseconds(request.lease));
  hold.lost = granted.revoked.has_value();
  if (hold.lost) hold.loss = *granted.revoked;
  SetTerms(request, sent, granted.max_hold_remaining, &hold);
  RecordAdded(hold, turn_);
  reports_.OnAdded(hold);
  by_name_.insert(&hold);
  session.holds.mine().Append(hold.id);
  sessions_.held.mine().Add(session.connection);
  if (session.tenant != nullptr) ++session.tenant->session_holds.mine();
  request.key.holds.mine().push_back(&hold);
  holds_.Add(hold.id, std::move(owned));
  return hold;
}

const Hold& Holds::Record(const HoldRequest& request, const Granted& granted, BootTime sent) {
  const auto known = by_name_.find(granted.hold_id);
  Hold& hold = known == by_name_.end() ? Add(request, granted, sent) : **known;
  const Reindex reindex(hold, hold.session->lease_ends.mine());
  if (!request.of_set) hold.partial = false;
  if (granted.hold_count > 1) hold.reentered = true;
  NoteAcquireOp(request.op_id, granted, &hold);
  hold.token = granted.token;
  hold.count = granted.hold_count;
  hold.lease_ns = std::max(hold.lease_ns, absl::ToInt64Nanoseconds(request.lease));
  MoveLeaseEnd(hold, sent + granted.lease_remaining, turn_);
  if (request.feed > absl::ZeroDuration()) {
    Feed(hold, request.feed);
    if (request.taken_over) hold.terms.Make().feeding.from = 1;
  }
  return hold;
}

void Holds::Restore(const Hold& hold, const HolderState& stored) {
  SetStoredDetails(stored, turn_, &Mine(hold));
}

void Holds::Extend(const Hold& hold, BootTime lease_end) {
  const Reindex reindex(hold, hold.session->lease_ends.mine());
  MoveLeaseEnd(Mine(hold), lease_end, turn_);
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
  const Reindex reindex(hold, hold.session->lease_ends.mine());
  mine.partial = false;
  if (max_hold_end < hold.terms->max_hold_end) mine.terms.Make().max_hold_end = max_hold_end;
}

void Holds::SetCount(const Hold& hold, uint32_t count) {
  Hold& mine = Mine(hold);
  const Reindex reindex(hold, hold.session->lease_ends.mine());
  mine.count = count;
  if (count < hold.terms->feeding.from) mine.terms.Make().feeding = {};
}

bool Holds::Pin(const Hold& hold, const SharedText& log_key) {
  std::vector<SharedText>& commands = Mine(hold).terms.Make().commands;
  if (commands.size() >= kPinnedCommands) return false;
  commands.push_back(log_key);
  return true;
}

void Holds::BeginRelease(const Hold& hold) {
  const Reindex reindex(hold, hold.session->lease_ends.mine());
  ++Mine(hold).releasing;
}

void Holds::EndRelease(const Hold& hold, std::optional<uint32_t> left) {
  const Reindex reindex(hold, hold.session->lease_ends.mine());
  Hold& mine = Mine(hold);
  if (hold.releasing > 0) --mine.releasing;
  if (left == 0U) mine.count = 0;
}

void Holds::NotifyLoss(const Hold& hold, LossReason reason) {
  const Session& session = *hold.session;
  if (session.channel() != 0) {
    outbox_.Send(session.channel(),
                 Lost{hold.key->name, hold.owner, hold.hold_id, hold.token, reason});
  }
  if (!session.resumable()) return;
  auto& losses = session.losses.mine();
  if (losses.size() >= limits::kMaxHoldsToResume) losses.clear();
  losses.try_emplace(hold.hold_id, reason);
}

void Holds::Lose(const Hold& hold, LossReason reason, bool gone) {
  // Nobody was told that it was held. Its set finds out when it looks for completeness.
  if (hold.partial) return gone ? Drop(hold) : GiveBack(hold);
  NotifyLoss(hold, reason);
  Hold& mine = Mine(hold);
  mine.loss = reason;
  reports_.Report(hold, reason, gone);
  if (gone) return hold.session->outlives_stream() ? Abandon(hold) : Drop(hold);
  const Reindex reindex(hold, hold.session->lease_ends.mine());
  mine.lost = true;
}

void Holds::LoseMissing(const Hold& hold, const HoldGone& gone) {
  const bool taken_over = hold.session->outlives_stream() && gone.owner_count > 0;
  Lose(hold, taken_over ? LossReason::kTakenOver : LossReason::kStoreLostIt, /*gone=*/true);
}

void Holds::Acknowledge(const Hold& hold) {
  // The client's own clock may have ended it.
  if (!hold.lost) Mine(hold).loss = LossReason::kLeaseExpired;
  RecordLost(hold, ReasonForGivingUp(hold, hold.loss, turn_), turn_);
  if (!reports_.IsPending(hold)) announcer_.TellEnd(hold);
  steps_.GiveBack(*hold.key, hold.ref());
  hold.session->losses.mine().erase(hold.hold_id);
  Drop(hold);
}

void Holds::GiveBack(const Hold& hold) {
  const Session& session = *hold.session;
  // The session may live on at another daemon. If it does not, the store publishes the end.
  const bool has_ended = !session.MayHaveMoved() || hold.lost || hold.partial;
  if (has_ended && !reports_.IsPending(hold)) announcer_.TellEnd(hold);
  HoldRef ref = hold.ref();
  ref.epoch = session.cleanup_epoch();
  steps_.GiveBack(*hold.key, std::move(ref));
  RecordAbandoned(hold, turn_);
  session.confirmed() ? Drop(hold) : Abandon(hold);
}

void Holds::GiveBackUnreleased(const Hold& hold, bool closed_by_client) {
  if (hold.session->confirmed() && !hold.being_released()) {
    reports_.ReportUnreleased(hold, closed_by_client);
  }
  GiveBack(hold);
}

void Holds::GiveBackExpired(const Hold& hold) {
  reports_.ReportExpired(hold) ? Drop(hold) : GiveBackUnreleased(hold, /*closed_by_client=*/false);
}

void Holds::Abandon(const Hold& hold) {
  RecordAbandoned(hold, turn_);
  turn_.abandoned_until = std::max(turn_.abandoned_until, hold.lease_end);
  Drop(hold);
}

void Holds::Drop(const Hold& hold) {
  RecordDropped(hold, turn_);
  reports_.OnDropped(hold);
  const Key& key = *hold.key;
  const Session& session = *hold.session;
  if (IsReported(hold)) session.lease_ends.mine().Remove(LeaseEndOf(hold));
  key.holds.mine().erase(&hold);
  session.holds.mine().erase(hold.id);
  sessions_.held.mine().Remove(session.connection);
  if (session.tenant != nullptr) --session.tenant->session_holds.mine();
  if (session.closing || session.channel() == 0 || session.stationary()) {
    agenda_.NoteSessionMayEnd(session.id);
  }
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
  if (hold.session->ending()) return true;
  if (hold.session->closing && !hold.lost && !hold.partial) {
    Lose(hold, LossReason::kSessionClosed, /*gone=*/false);
  }
  return false;
}

void Holds::TellContended(const Key& key) {
  for (const Hold* hold : *key.holds) {
    const Session* const session = hold->session;
    if (hold->contended || hold->partial || session->channel() == 0) continue;
    Mine(*hold).contended = true;
    outbox_.Send(session->channel(), Contended{hold->key->name, hold->hold_id});
  }
}

}  // namespace holdfast::engine
