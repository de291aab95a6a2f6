// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/acquires.h"

#include <algorithm>
#include <utility>

#include "src/base/epoch.h"

namespace holdfast::redlock {
namespace {

// By then, rivals that voted at the same moment have undone their partial grants.
constexpr absl::Duration kRepairDelay = absl::Milliseconds(100);
constexpr size_t kMaxDelayedRepairs = 10'000;

std::optional<StoreFailure> Unsupported(const AcquireOp& op) {
  if (!IsKnown(op.mode)) return StoreFailure{StoreFailureKind::kOther, false, "unknown lock mode"};
  if (!RulesOf(op.mode).limited) return std::nullopt;
  return StoreFailure{
      StoreFailureKind::kUnsupportedMode, false,
      "Redlock does not support semaphores (PERMIT), because its servers count separately and "
      "could together exceed the limit; use another store, such as redis://"};
}

// The request for each server. With watchers, this daemon publishes the grant, not the servers.
AcquireOp ForServers(const AcquireOp& op, bool has_watchers) {
  AcquireOp asked = op;
  if (auto* const attempt = asked.attempt()) attempt->silent = attempt->silent || has_watchers;
  if (auto* acquire = std::get_if<operation::Acquire>(&asked.operation)) acquire->will_agree = true;
  return asked;
}

RenewOp SecondRoundOf(const AcquireOp& op, const Agreement& agreement) {
  RenewOp keep{op.hold, absl::ZeroDuration(), op.mode, Agreed{agreement.token, agreement.count}};
  keep.hold.hold_id = agreement.hold_id;
  return keep;
}

ReleaseOp UndoOf(const AcquireOp& op, const SharedText& hold_id, uint64_t epoch) {
  ReleaseOp undo{op.hold, ReleaseKind::kUndo, op.op_id};
  undo.hold.hold_id = hold_id;
  undo.hold.epoch = epoch;
  return undo;
}

// If such a grant is a replay, the session's former daemon began it. The replay has raised the
// epoch, so only this daemon can still undo it.
bool IsSessionGrant(const AcquireOp& op, const Result& result) {
  return op.attempt() != nullptr && !op.hold.session.empty() &&
         std::holds_alternative<Granted>(result);
}

// Whether the vote has added a count on that server, or still may. A lost attempt must undo it.
bool MayHaveAcquired(const Result& result) {
  const auto* granted = std::get_if<Granted>(&result);
  const auto* failure = std::get_if<StoreFailure>(&result);
  return (granted != nullptr && !granted->replayed) ||
         (failure != nullptr && failure->maybe_applied);
}

// Whether the open votes can still prove that the key is another's. Without that proof, the votes
// of an unconfirmed resume cannot be undone, and keep the holder from being restored.
bool MayYetBeOutvoted(const AcquireOp& op, const Votes& votes) {
  const size_t minority = votes.servers - votes.quorum();
  const size_t busy = votes.count<Busy>();
  return op.attempt() != nullptr && IsTentative(op.hold.epoch) && busy <= minority &&
         busy + votes.open() > minority;
}

// No quorum can have ended such a hold, so a later takeover can restore it. A server in its grace
// period needs a reclaim instead, which follows if the hold is reported as missing.
bool IsKeptByHalf(const AcquireOp& op, const Votes& votes, const Members& members) {
  const auto needs_reclaim = [&](const Votes::Vote& vote) {
    return std::holds_alternative<HoldGone>(vote.result) &&
           members[vote.member]->grace() > absl::ZeroDuration();
  };
  return op.is<operation::TakeOver>() && 2 * votes.count<Granted>() == votes.servers &&
         std::ranges::none_of(votes.given, needs_reclaim);
}

}  // namespace

void Acquires::BeginRound(uint64_t request, AcquireOp op, bool repeated) {
  if (auto unsupported = Unsupported(op))
    return coordinator_.Answer(request, *std::move(unsupported));
  const uint64_t id = coordinator_.NewId();
  Attempt& attempt = *attempts_.emplace(id, std::make_unique<Attempt>()).first->second;
  attempt.request = request;
  attempt.op = std::move(op);
  if (attempt.op.op_id.empty() && !attempt.op.is<operation::Reclaim>())
    attempt.op.op_id = coordinator_.NewOp();
  attempt.votes.servers = members_.size();
  attempt.sent = clock_.Now();
  attempt.repeated = repeated;
  if (repeated) attempt.votes.extra_wait = SlowestResponse(attempt.op.lease);
  attempt.parts.assign(members_.size(), Part::kOpen);
  const HoldRef& hold = attempt.op.hold;
  coordinator_.OnAcquireBegun(attempt.op);
  read_repair_.Cancel(hold);
  AcquireOp asked = ForServers(attempt.op, notifications_.has_watchers());
  attempt.publishes = asked.attempt() != nullptr && !asked.attempt()->silent;
  turns_.Prepare(&asked);
  for (size_t i = 0; i < members_.size(); ++i) {
    if (members_[i]->HasRetryFor(hold)) {
      attempt.votes.given.push_back({i, StoreFailure{StoreFailureKind::kUnreachable, false, ""}});
      continue;
    }
    ++attempt.unanswered;
    members_[i]->Ask(asked, [this, id, i](Result result) { OnVote(id, i, std::move(result)); });
  }
  Consider(id);
  ForgetIfOver(id);
}

void Acquires::OnVote(uint64_t id, size_t member, Result result) {
  const auto it = attempts_.find(id);
  if (it == attempts_.end()) return;
  Attempt& attempt = *it->second;
  --attempt.unanswered;
  attempt.votes.given.push_back({member, std::move(result)});
  if (attempt.decided && !attempt.won) {
    notifications_.NoteLateVote(attempt.op.hold.name, attempt.votes.given.back());
  } else if (attempt.granted) {
    JudgeVote(attempt, attempt.votes.given.back());
    SettleIfAgreed(id, attempt);
  } else {
    Consider(id);
  }
  ForgetIfOver(id);
  coordinator_.Proceed();
}

void Acquires::Consider(uint64_t id) {
  Attempt& attempt = *attempts_.at(id);
  if (attempt.decided || attempt.granted) return;
  switch (redlock::Count(attempt.op, attempt.votes, &attempt.agreement)) {
    case Outcome::kOpen:
      return coordinator_.WaitForRest(id, attempt.votes);
    case Outcome::kLost:
      return RestoreOrLose(id, attempt);
    case Outcome::kWon:
      break;
  }
  // The responses have shown that a watch has begun.
  const bool published = attempt.publishes && notifications_.has_watchers();
  if (published && !AdoptPublishedToken(attempt.votes, &attempt.agreement)) {
    return coordinator_.WaitForRest(id, attempt.votes);
  }
  attempt.granted = true;
  for (size_t i = 0; i < members_.size(); ++i) {
    const auto vote = std::find_if(attempt.votes.given.begin(), attempt.votes.given.end(),
                                   [i](const Votes::Vote& one) { return one.member == i; });
    if (vote != attempt.votes.given.end()) JudgeVote(attempt, *vote);
    // Also servers that have not voted yet, so that later requests there find the right token.
    if (attempt.parts[i] == Part::kOpen) AskToAgree(id, attempt, i);
  }
  SettleIfAgreed(id, attempt);
}

void Acquires::RestoreOrLose(uint64_t id, Attempt& attempt) {
  const AcquireOp& op = attempt.op;
  const Votes& votes = attempt.votes;
  if (MayYetBeOutvoted(op, votes)) return coordinator_.WaitForRest(id, votes);
  const bool reclaims = op.is<operation::Reclaim>();
  if (!reclaims && !op.is<operation::TakeOver>()) return Lose(attempt);
  if (votes.open() > 0) return coordinator_.WaitForRest(id, votes);
  if (attempt.repeated || votes.count<Granted>() == 0 || votes.count<HoldGone>() == 0)
    return Lose(attempt);
  if (std::exchange(attempt.restoring, true)) return;
  // Only a reclaim states that the lease is valid.
  const Confirmation last{0, reclaims ? attempt.sent + op.lease : BootTime()};
  read_repair_.Restore(op.hold, op.mode, votes, last, [this, id] { Repeat(id); });
}

void Acquires::Repeat(uint64_t id) {
  const auto it = attempts_.find(id);
  if (it == attempts_.end() || it->second->decided || it->second->granted) return;
  const std::unique_ptr<Attempt> first = std::move(it->second);
  attempts_.erase(it);
  BeginRound(first->request, std::move(first->op), /*repeated=*/true);
  coordinator_.Proceed();
}

void Acquires::JudgeVote(Attempt& attempt, const Votes::Vote& vote) {
  const auto* granted = std::get_if<Granted>(&vote.result);
  Part& part = attempt.parts[vote.member];
  if (granted != nullptr && granted->hold_id == attempt.agreement.hold_id) {
    if (attempt.agreement.IsKeptBy(*granted)) part = Part::kAgrees;
    return;
  }
  part = Part::kOut;
  if (attempt.op.replays()) return;
  const AcquireOp& op = attempt.op;
  if (IsSessionGrant(op, vote.result)) {
    // A session has one hold for each owner of a key, and a quorum has another. So no attempt to
    // resume can rely on this one, and the full epoch is safe.
    members_[vote.member]->SendWithRetry(
        UndoOf(op, std::get<Granted>(vote.result).hold_id, op.hold.epoch));
  } else if (MayHaveAcquired(vote.result)) {
    members_[vote.member]->SendWithRetry(UndoOf(op, op.hold.hold_id, CleanupEpoch(op.hold.epoch)));
  }
  RepairSoon(attempt, vote.member);
}

void Acquires::AskToAgree(uint64_t id, Attempt& attempt, size_t member) {
  // A replay changes nothing, but a takeover must leave a quorum with the same count.
  if (attempt.op.replays() && attempt.agreement.count == 1) {
    attempt.parts[member] = Part::kAgrees;
    return;
  }
  attempt.parts[member] = Part::kAsked;
  ++attempt.unanswered;
  members_[member]->Ask(SecondRoundOf(attempt.op, attempt.agreement),
                        [this, id, member](const Result& result) { OnAgreed(id, member, result); });
}

void Acquires::RepairSoon(const Attempt& attempt, size_t lacking) {
  // A server that is down gets the hold with the first renewal after its return.
  if (!members_[lacking]->up() || delayed_repairs_.size() >= kMaxDelayedRepairs) return;
  HoldRef hold = attempt.op.hold;
  hold.hold_id = attempt.agreement.hold_id;
  if (!delayed_repairs_.empty() && delayed_repairs_.back().hold.hold_id == hold.hold_id) {
    return delayed_repairs_.back().lacking.push_back(lacking);
  }
  const std::vector<Votes::Vote>& given = attempt.votes.given;
  const auto source = std::find_if(given.begin(), given.end(), [&](const Votes::Vote& other) {
    const auto* has = std::get_if<Granted>(&other.result);
    return has != nullptr && has->hold_id == hold.hold_id;
  });
  delayed_repairs_.push_back(
      {clock_.Now() + kRepairDelay, std::move(hold), source->member, {lacking}});
}

void Acquires::OnAgreed(uint64_t id, size_t member, const Result& result) {
  const auto it = attempts_.find(id);
  if (it == attempts_.end()) return;
  Attempt& attempt = *it->second;
  --attempt.unanswered;
  const bool agrees = std::holds_alternative<Renewed>(result);
  attempt.parts[member] = agrees ? Part::kAgrees : Part::kOut;
  const auto* failure = std::get_if<StoreFailure>(&result);
  if (attempt.won && failure != nullptr && MayPass(failure->kind)) {
    members_[member]->SendWithRetry(SecondRoundOf(attempt.op, attempt.agreement));
  }
  SettleIfAgreed(id, attempt);
  ForgetIfOver(id);
  coordinator_.Proceed();
}

void Acquires::SettleIfAgreed(uint64_t id, Attempt& attempt) {
  if (attempt.decided) return;
  const auto agree = std::count(attempt.parts.begin(), attempt.parts.end(), Part::kAgrees);
  const auto out = std::count(attempt.parts.begin(), attempt.parts.end(), Part::kOut);
  const size_t quorum = attempt.votes.quorum();
  if (static_cast<size_t>(agree) >= quorum) return Win(attempt);
  if (members_.size() - static_cast<size_t>(out) < quorum) return Lose(attempt);
  // A server that falls silent between the rounds would keep the key from everyone until its
  // response timeout. Those that were busy can replace it in another attempt.
  const size_t working = static_cast<size_t>(agree) + attempt.votes.count<Busy>();
  if (attempt.op.attempt() == nullptr || working < quorum || !attempt.agree_by.is_infinite())
    return;
  Votes votes = attempt.votes;
  votes.closed = false;
  votes.extra_wait = 2 * (clock_.Now() - attempt.sent);
  attempt.agree_by = clock_.Now() + kSlowServerTimeout + votes.extra_wait;
  coordinator_.WaitForRest(id, votes);
}

void Acquires::Win(Attempt& attempt) {
  attempt.won = true;
  Votes agreed = {.servers = attempt.votes.servers};
  for (const Votes::Vote& vote : attempt.votes.given) {
    if (attempt.parts[vote.member] == Part::kAgrees) agreed.given.push_back(vote);
  }
  Granted granted = GrantOf(attempt.agreement, agreed);
  granted.note = Confirmation::Of(agreed, attempt.sent + granted.lease_remaining).ToNote();
  notifications_.PublishGrant(attempt.op, granted);
  turns_.OnGranted(attempt.op);
  End(attempt, granted);
}

void Acquires::Lose(Attempt& attempt) {
  const AcquireOp& op = attempt.op;
  std::vector<bool> undone(members_.size(), op.attempt() != nullptr);
  // Then no quorum has the hold, so no other attempt to resume has been granted it either.
  const bool outvoted = attempt.votes.count<Busy>() > members_.size() - attempt.votes.quorum();
  for (const Votes::Vote& vote : attempt.votes.given) {
    if (MayHaveAcquired(vote.result)) continue;
    undone[vote.member] = false;
    if (outvoted && IsSessionGrant(op, vote.result)) {
      members_[vote.member]->SendWithRetry(
          UndoOf(op, std::get<Granted>(vote.result).hold_id, CleanupEpoch(op.hold.epoch)));
    }
  }
  const uint64_t epoch = outvoted ? op.hold.epoch : CleanupEpoch(op.hold.epoch);
  for (size_t i = 0; i < members_.size(); ++i) {
    if (undone[i]) members_[i]->SendWithRetry(UndoOf(op, op.hold.hold_id, epoch));
  }
  notifications_.NoteBlockers(op.hold.name, attempt.votes);
  Result refusal = attempt.granted
                       ? Result(StoreFailure{StoreFailureKind::kUnreachable, false,
                                             "too few servers were left to agree on the token"})
                       : RefusalOf(op, attempt.votes, coordinator_.Pause());
  // The undos precede all later requests, so only a reclaim may have left something behind.
  if (auto* failure = std::get_if<StoreFailure>(&refusal)) {
    failure->maybe_applied = failure->maybe_applied && op.is<operation::Reclaim>();
  }
  if (std::holds_alternative<HoldGone>(refusal) && IsKeptByHalf(op, attempt.votes, members_)) {
    refusal = StoreFailure{StoreFailureKind::kUnreachable, false,
                           "only half of the servers have the lock, and no other accepts it yet"};
  }
  if (auto* busy = std::get_if<Busy>(&refusal)) turns_.OnBusy(op, attempt.votes, busy);
  End(attempt, std::move(refusal));
}

void Acquires::End(Attempt& attempt, Result result) {
  attempt.decided = true;
  coordinator_.OnAcquireDecided(attempt.op, result);
  coordinator_.Answer(attempt.request, std::move(result));
}

void Acquires::ForgetIfOver(uint64_t id) {
  const auto it = attempts_.find(id);
  if (it != attempts_.end() && it->second->decided && it->second->unanswered == 0) {
    attempts_.erase(it);
  }
}

void Acquires::ListOpen(std::vector<uint64_t>* ids) const {
  for (const auto& [id, attempt] : attempts_) ids->push_back(id);
}

void Acquires::Close(uint64_t id) {
  const auto it = attempts_.find(id);
  if (it == attempts_.end()) return;
  Attempt& attempt = *it->second;
  attempt.votes.closed = true;
  if (!attempt.decided && attempt.agree_by <= clock_.Now()) return Lose(attempt);
  Consider(id);
}

void Acquires::Fail(uint64_t id) {
  const auto it = attempts_.find(id);
  if (it == attempts_.end()) return;
  it->second->votes.closed = true;
  if (!it->second->decided) Lose(*it->second);
  ForgetIfOver(id);
}

void Acquires::RepairDue(BootTime now) {
  for (; next_repair() <= now; delayed_repairs_.pop_front()) {
    DelayedRepair& one = delayed_repairs_.front();
    read_repair_.Begin(one.hold, one.source, std::move(one.lacking));
  }
}

}  // namespace holdfast::redlock
