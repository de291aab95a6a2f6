// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/read_repair.h"

#include <optional>

namespace holdfast::redlock {
namespace {

// Beyond this, a repair is left to the next renewal.
constexpr size_t kMaxRepairs = 10'000;
constexpr size_t kMaxForces = 10'000;

// Nullopt unless the server has the hold.
std::optional<absl::Duration> MaxHoldIn(const Result& result) {
  if (const auto* renewed = std::get_if<Renewed>(&result)) return renewed->max_hold_remaining;
  if (const auto* granted = std::get_if<Granted>(&result)) return granted->max_hold_remaining;
  return std::nullopt;
}

bool IsInGrace(const Member& member) { return member.grace() > absl::ZeroDuration(); }

}  // namespace

Confirmation Confirmation::Of(const Votes& votes, BootTime valid_until) {
  Confirmation confirmation{0, valid_until};
  for (const Votes::Vote& vote : votes.given) {
    if (MaxHoldIn(vote.result).has_value()) confirmation.servers |= uint64_t{1} << vote.member;
  }
  return confirmation;
}

Confirmation Confirmation::FromNote(const RenewalNote& note) {
  return {note[0], BootTime::FromNanos(static_cast<int64_t>(note[1]))};
}

RenewalNote Confirmation::ToNote() const {
  return {servers, static_cast<uint64_t>(valid_until.nanos())};
}

void ReadRepair::Begin(const HoldRef& hold, size_t source, std::vector<size_t> lacking) {
  Run(hold, {source, std::move(lacking)}, [] {});
}

void ReadRepair::Restore(const HoldRef& hold, Mode mode, const Votes& votes,
                         const Confirmation& last, std::function<void()> done) {
  Run(hold, PlanFor(hold, mode, votes, last), std::move(done));
}

ReadRepair::Plan ReadRepair::PlanFor(const HoldRef& hold, Mode mode, const Votes& votes,
                                     const Confirmation& last) const {
  Plan plan;
  size_t copies = 0;
  size_t denials = 0;  // by servers that have lost no data
  bool removed = false;
  std::pair<absl::Duration, bool> best;
  for (const Votes::Vote& vote : votes.given) {
    const bool in_grace = IsInGrace(*members_[vote.member]);
    if (const auto max_hold = MaxHoldIn(vote.result)) {
      // A revocation shortens the max hold, and a restarted server may have an old copy.
      const std::pair rank(*max_hold, in_grace);
      if (copies++ > 0 && best <= rank) continue;
      best = rank;
      plan.source = vote.member;
    } else if (const auto* gone = std::get_if<HoldGone>(&vote.result)) {
      const bool taken = gone->held_by_other && RulesOf(mode).alone;
      if (in_grace || !taken) plan.lacking.push_back(vote.member);
      if (in_grace) continue;
      ++denials;
      removed = removed || (last.servers >> vote.member & 1) != 0;
    }
  }
  if (copies >= votes.quorum()) return plan;
  const size_t minority = votes.servers - votes.quorum();
  if (copies == 0 || removed) return {};
  // Any daemon can release a sessionless lock, so its lease proves nothing.
  if (!hold.session.empty() && clock_.Now() < last.valid_until && denials <= minority) {
    plan.deadline = last.valid_until;
    return plan;
  }
  // Half of an even number of servers: no quorum can have ended the hold, or granted another.
  if (copies <= minority) return {};
  std::erase_if(plan.lacking, [this](size_t member) { return IsInGrace(*members_[member]); });
  return plan;
}

void ReadRepair::Run(const HoldRef& hold, Plan plan, std::function<void()> done) {
  Member& source = *members_[plan.source];
  if (plan.lacking.empty() || repairs_.size() >= kMaxRepairs || source.HasRetryFor(hold)) {
    return done();
  }
  Repair& work = repairs_[{hold.name, hold.owner}];
  if (work.reads++ == 0) work.id = coordinator_.NewId();
  AcquireOp read;
  read.hold = hold;
  read.operation = operation::TakeOver{};  // unlike a Replay, it works in a grace period
  source.Ask(std::move(read), [this, id = work.id, hold, plan = std::move(plan),
                               done = std::move(done)](const Result& result) {
    const auto it = repairs_.find({hold.name, hold.owner});
    if (it == repairs_.end() || it->second.id != id) return done();
    if (--it->second.reads == 0) repairs_.erase(it);
    const auto* known = std::get_if<Granted>(&result);
    if (known != nullptr && known->hold_id == hold.hold_id && clock_.Now() < plan.deadline &&
        !WasForced(hold)) {
      for (const size_t member : plan.lacking) Copy(hold, *known, *members_[member]);
    }
    done();
  });
}

// No request waits for the response to another, so a slow server has the copy in one round trip.
void ReadRepair::Copy(const HoldRef& hold, const Granted& known, Member& to) {
  if (to.HasRetryFor(hold)) return;
  AcquireOp op;
  op.hold = hold;
  op.mode = known.mode;
  op.lease = known.lease_remaining;
  op.max_hold = known.max_hold_remaining;
  op.held_for = known.held_for;
  if (IsInGrace(to)) {
    op.operation = operation::Reclaim{known.token, known.hold_count};
  } else {
    op.op_id = coordinator_.NewOp();
    op.operation = operation::Acquire{{.silent = true}, /*will_agree=*/true};
  }
  to.Ask(std::move(op), [](const Result&) {});
  to.SendWithRetry(
      RenewOp{hold, absl::ZeroDuration(), known.mode, Agreed{known.token, known.hold_count}});
}

void ReadRepair::NoteForced(const KeyName& name, const SharedText& hold_id, absl::Duration span) {
  forces_.emplace_back(clock_.Now() + span, ForcedHold(name, hold_id));
  ++forced_[forces_.back().second];
  ForgetOldForces();
}

bool ReadRepair::WasForced(const HoldRef& hold) {
  ForgetOldForces();
  return forced_.contains(ForcedHold(hold.name, "")) ||
         forced_.contains(ForcedHold(hold.name, hold.hold_id));
}

void ReadRepair::ForgetOldForces() {
  const BootTime now = clock_.Now();
  while (!forces_.empty() && (forces_.front().first <= now || forces_.size() > kMaxForces)) {
    if (--forced_[forces_.front().second] == 0) forced_.erase(forces_.front().second);
    forces_.pop_front();
  }
}

}  // namespace holdfast::redlock
