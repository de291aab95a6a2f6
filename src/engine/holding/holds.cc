// SPDX-License-Identifier: Apache-2.0
#include "src/engine/holding/holds.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/lock_modes.h"
#include "src/engine/api/errors.h"
#include "src/engine/holding/reclaim.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

// How many responses a hold may pin in the command log.
constexpr size_t kPinnedCommands = 64;
// Whether the hold counts in the validity that a pong reports.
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

void MoveLeaseEnd(Hold& hold, BootTime lease_end, const Environment& env) {
  // After a failover the store may show the hold with an earlier deadline than its client knows.
  const bool covers_promise =
      lease_end.nanos() >= hold.lease_end.nanos() - SafetyMarginNs(hold.lease_ns) / 2;
  const bool has_count = !hold.reentered || hold.renewal.sets_count || hold.seen_in_generation == 0;
  if (covers_promise && has_count) hold.seen_in_generation = env.store_generation;
  hold.lease_end = std::max(hold.lease_end, lease_end);
}

// For a new hold. `sent` is when its successful attempt went to the store.
void SetTerms(const HoldRequest& request, BootTime sent, absl::Duration max_hold, Hold* hold) {
  const BootTime max_hold_end = sent + max_hold;
  const HoldTerms& terms = request.terms;
  if (max_hold_end.is_infinite() && terms == HoldTerms{.mode = terms.mode}) return;
  HoldDetails& details = hold->details.Mutable();
  details.terms = terms;
  if (terms.min_hold > absl::ZeroDuration()) {
    details.min_hold_end = sent + terms.min_hold;
    details.min_hold_op = request.op_id;
  }
  // A re-entry does not move it. If a force-release brings it nearer, the next renewal shows that.
  details.max_hold_end = max_hold_end;
}

}  // namespace

bool HeldAlone(const Key& key) {
  return !key.holds.empty() && RulesOf(key.holds.front()->mode).alone;
}

BootTime ExpectsLocalReleaseUntil(const Key& key) {
  if (!HeldAlone(key)) return BootTime();
  const Hold& hold = *key.holds.front();
  // A load balancer sends the release of an HTTP hold to any daemon.
  if (hold.session->stationary()) return hold.granted;
  return hold.session->resumable() ? hold.granted + kLocalReleaseWindow : BootTime::Infinite();
}

BootTime ValidUntil(const Hold& hold) {
  const BootTime end = std::min(hold.lease_end, hold.details->max_hold_end);
  return BootTime::FromNanos(std::max<int64_t>(end.nanos() - SafetyMarginNs(hold.lease_ns), 0));
}

absl::Status CheckClaim(const Hold* hold, const KeyName& name, absl::string_view owner) {
  const bool other = hold != nullptr && (hold->owner != owner || hold->key->name != name);
  return other ? NotOwner() : absl::OkStatus();
}

Hold* Holds::Find(LocalId id) const {
  if (id == 0) return nullptr;
  const std::unique_ptr<Hold>* const found = holds_.Find(id);
  return found == nullptr ? nullptr : found->get();
}

Hold* Holds::Named(const SharedText& hold_id) const {
  const auto it = by_name_.find(hold_id);
  return it == by_name_.end() ? nullptr : *it;
}

Hold* Holds::Of(LocalId session, const Key& key, absl::string_view owner) {
  if (session == 0) return nullptr;
  for (Hold* hold : key.holds) {
    if (hold->session->id == session && hold->owner == owner) return hold;
  }
  return nullptr;
}

Hold& Holds::Add(const HoldRequest& request, const Granted& granted, BootTime sent) {
  auto owned = std::make_unique<Hold>();
  Hold& hold = *owned;
  Session& session = request.session;
  hold.id = ++last_id_;
  hold.session = &session;
  hold.key = &request.key;
  SharedText& latest_owner = session.latest_owner;
  if (latest_owner != request.owner) latest_owner = request.owner;
  hold.owner = latest_owner;
  hold.hold_id = granted.hold_id;
  hold.mode = granted.mode;
  hold.granted = ctx_.now;  // not `sent`: in a handoff that is before the release is confirmed
  hold.partial = request.of_set;
  hold.taken_over = request.taken_over;
  hold.lease_class = LeaseClassOf(absl::ToInt64Nanoseconds(request.lease));
  hold.lost = granted.revoked.has_value();
  if (hold.lost) hold.loss = *granted.revoked;
  SetTerms(request, sent, granted.max_hold_remaining, &hold);
  RecordAdded(hold, ctx_);
  reports_.OnAdded(hold);
  by_name_.insert(&hold);
  session.holds.Append(hold.id);
  shares_.Add(session.connection);
  if (session.tenant != nullptr) ++session.tenant->session_holds;
  request.key.holds.push_back(&hold);
  holds_.Add(hold.id, std::move(owned));
  return hold;
}

Hold& Holds::Record(const HoldRequest& request, const Granted& granted, BootTime sent) {
  const auto known = by_name_.find(granted.hold_id);
  Hold& hold = known == by_name_.end() ? Add(request, granted, sent) : **known;
  const Reindex reindex(hold, hold.session->lease_ends);
  if (!request.of_set) hold.partial = false;
  if (granted.hold_count > 1) hold.reentered = true;
  NoteAcquireOp(request.op_id, granted, &hold);
  hold.token = granted.token;
  hold.count = granted.hold_count;
  hold.lease_ns = std::max(hold.lease_ns, absl::ToInt64Nanoseconds(request.lease));
  MoveLeaseEnd(hold, sent + granted.lease_remaining, ctx_);
  if (request.feed > absl::ZeroDuration()) {
    Feed(hold, request.feed);
    if (request.taken_over) hold.details.Mutable().feeding.from = 1;
  }
  return hold;
}

void Holds::CopyStoredDetails(Hold& hold, const HolderState& stored) {
  if (!stored.note.empty()) hold.details.Mutable().terms.note = stored.note;
  AgeTracker& ages = ctx_.telemetry.Of(hold.key->name.ns).holds;
  ages.Remove(hold.granted);
  // Negative if the hold is older than this machine's boot.
  hold.granted = BootTime::FromNanos(ctx_.now.nanos() - absl::ToInt64Nanoseconds(stored.held_for));
  ages.Add(hold.granted);
}

void Holds::Extend(Hold& hold, BootTime lease_end) {
  const Reindex reindex(hold, hold.session->lease_ends);
  MoveLeaseEnd(hold, lease_end, ctx_);
}

void Holds::Feed(Hold& hold, absl::Duration promised) {
  if (promised > absl::ZeroDuration()) {
    if (hold.details->feeding.every > absl::ZeroDuration()) return;
    hold.details.Mutable().feeding = {promised, BootTime::Infinite(), hold.count};
  }
  const absl::Duration every = hold.details->feeding.every;
  if (every > absl::ZeroDuration()) hold.details.Mutable().feeding.end = ctx_.now + every;
}

void Holds::Complete(Hold& hold, BootTime max_hold_end) {
  const Reindex reindex(hold, hold.session->lease_ends);
  hold.partial = false;
  if (max_hold_end < hold.details->max_hold_end) hold.details.Mutable().max_hold_end = max_hold_end;
}

void Holds::SetCount(Hold& hold, uint32_t count) {
  const Reindex reindex(hold, hold.session->lease_ends);
  hold.count = count;
  if (count < hold.details->feeding.from) hold.details.Mutable().feeding = {};
}

bool Holds::Pin(Hold& hold, const SharedText& log_key) {
  std::vector<SharedText>& commands = hold.details.Mutable().commands;
  if (commands.size() >= kPinnedCommands) return false;
  commands.push_back(log_key);
  return true;
}

void Holds::BeginRelease(Hold& hold) {
  const Reindex reindex(hold, hold.session->lease_ends);
  ++hold.releasing;
}

void Holds::EndRelease(Hold& hold, std::optional<uint32_t> left) {
  const Reindex reindex(hold, hold.session->lease_ends);
  if (hold.releasing > 0) --hold.releasing;
  if (left == 0U) hold.count = 0;
}

void Holds::NotifyLoss(Hold& hold, LossReason reason) {
  Session& session = *hold.session;
  if (session.channel() != 0) {
    ctx_.outbox.Send(session.channel(),
                     Lost{hold.key->name, hold.owner, hold.hold_id, hold.token, reason});
  }
  if (!session.resumable()) return;
  auto& losses = session.losses;
  if (losses.size() >= limits::kMaxHoldsToResume) losses.clear();
  losses.try_emplace(hold.hold_id, reason);
}

void Holds::Lose(Hold& hold, LossReason reason, bool gone) {
  // Its client does not know the hold. Its set notices the loss when it checks for completeness.
  if (hold.partial) return gone ? Drop(hold) : CleanUp(hold);
  NotifyLoss(hold, reason);
  hold.loss = reason;
  reports_.Report(hold, reason, gone);
  if (gone) return hold.session->outlives_stream() ? Abandon(hold) : Drop(hold);
  const Reindex reindex(hold, hold.session->lease_ends);
  hold.lost = true;
}

void Holds::LoseMissing(Hold& hold, const HoldGone& gone) {
  const bool taken_over = hold.session->outlives_stream() && gone.owner_count > 0;
  Lose(hold, taken_over ? LossReason::kTakenOver : LossReason::kStoreLostIt, /*gone=*/true);
}

void Holds::Acknowledge(Hold& hold) {
  // The client's own clock may have ended it.
  if (!hold.lost) hold.loss = LossReason::kLeaseExpired;
  RecordLost(hold, ReasonForGivingUp(hold, hold.loss, ctx_), ctx_);
  if (!reports_.IsPending(hold)) ctx_.publisher.PublishEnd(hold);
  ctx_.requests.AddCleanup(*hold.key, hold.ref());
  hold.session->losses.erase(hold.hold_id);
  Drop(hold);
}

void Holds::CleanUp(Hold& hold) {
  const Session& session = *hold.session;
  // The session may live on at another daemon. If it does not, the store publishes the end.
  const bool has_ended = !session.MayHaveMoved() || hold.lost || hold.partial;
  if (has_ended && !reports_.IsPending(hold)) ctx_.publisher.PublishEnd(hold);
  HoldRef ref = hold.ref();
  ref.epoch = session.cleanup_epoch();
  const bool timed_out = hold.lease_end <= ctx_.now || session.HasTimedOut();
  ctx_.requests.AddCleanup(*hold.key, std::move(ref),
                           {.timed_out = timed_out && session.MayHaveMoved()});
  RecordAbandoned(hold, ctx_);
  session.confirmed() ? Drop(hold) : Abandon(hold);
}

void Holds::CleanUpUnreleased(Hold& hold, bool closed_by_client) {
  if (hold.session->confirmed() && !hold.being_released()) {
    reports_.ReportUnreleased(hold, closed_by_client);
  }
  CleanUp(hold);
}

void Holds::CleanUpExpired(Hold& hold) {
  reports_.ReportExpired(hold) ? Drop(hold) : CleanUpUnreleased(hold, /*closed_by_client=*/false);
}

void Holds::Abandon(Hold& hold) {
  RecordAbandoned(hold, ctx_);
  ctx_.abandoned_until = std::max(ctx_.abandoned_until, hold.lease_end);
  Drop(hold);
}

void Holds::Drop(Hold& hold) {
  RecordDropped(hold, ctx_);
  reports_.OnDropped(hold);
  Key& key = *hold.key;
  Session& session = *hold.session;
  if (IsReported(hold)) session.lease_ends.Remove(LeaseEndOf(hold));
  key.holds.erase(&hold);
  session.holds.erase(hold.id);
  shares_.Remove(session.connection);
  if (session.tenant != nullptr) --session.tenant->session_holds;
  if (session.closing || session.channel() == 0 || session.stationary()) {
    ctx_.agenda.NoteSessionMayEnd(session.id);
  }
  for (const SharedText& log_key : hold.details->commands)
    ctx_.command_log.Unpin(log_key, ctx_.now);
  ctx_.timers.Disarm({TimerKind::kHold, hold.id, hold.session->id}, hold.renewal.timer_at);
  by_name_.erase(hold.hold_id);
  holds_.Take(hold.id);
  ctx_.agenda.NoteMayBeFree(key);
}

void Holds::LoseReplaced(Key& key, absl::string_view owner, Mode granted) {
  // A copy, because the loop deletes holds.
  const std::vector<Hold*> known(key.holds.begin(), key.holds.end());
  for (Hold* hold : known) {
    if (CanJoin(hold->mode, granted) || hold->owner == owner || hold->being_released()) continue;
    if (hold->lost) {
      Drop(*hold);
    } else {
      Lose(*hold, LossReason::kStoreLostIt, /*gone=*/true);
    }
  }
}

bool Holds::IsOver(Hold& hold) {
  if (hold.session->ending()) return true;
  if (hold.session->closing && !hold.lost && !hold.partial) {
    Lose(hold, LossReason::kSessionClosed, /*gone=*/false);
  }
  return false;
}

void Holds::NotifyContended(Key& key) {
  for (Hold* hold : key.holds) {
    const Session* const session = hold->session;
    if (hold->contended || hold->partial || session->channel() == 0) continue;
    hold->contended = true;
    ctx_.outbox.Send(session->channel(), Contended{hold->key->name, hold->hold_id});
  }
}

}  // namespace holdfast::engine
