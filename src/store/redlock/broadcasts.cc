// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/broadcasts.h"

#include <algorithm>
#include <utility>

namespace holdfast::redlock {
namespace {

const HoldRef* HoldOf(const Op& op) {
  if (const auto* release = std::get_if<ReleaseOp>(&op)) return &release->hold;
  if (const auto* renewal = std::get_if<RenewOp>(&op)) return &renewal->hold;
  return nullptr;
}

Result BehindRetry() {
  return StoreFailure{StoreFailureKind::kUnreachable, false,
                      "the server has not completed an earlier request"};
}

}  // namespace

void Broadcasts::BeginRound(StoreRequest request, bool repeated, Member::Done on_result) {
  const uint64_t id = coordinator_.NewId();
  Round& round = *rounds_.emplace(id, std::make_unique<Round>()).first->second;
  round.request = std::move(request);
  round.on_result = std::move(on_result);
  round.votes.servers = members_.size();
  if (auto* renewal = std::get_if<RenewOp>(&round.request.op)) {
    round.sent = clock_.Now();
    round.last = Confirmation::FromNote(std::exchange(renewal->note, {}));
    round.repeated = repeated;
    if (repeated) round.votes.extra_wait = SlowestResponse(renewal->lease);
  }
  const HoldRef* const hold = HoldOf(round.request.op);
  for (size_t i = 0; i < members_.size(); ++i) {
    if (hold != nullptr && members_[i]->HasRetryFor(*hold)) {
      round.votes.given.push_back({i, BehindRetry()});
    } else {
      members_[i]->Ask(round.request.op,
                       [this, id, i](Result result) { OnVote(id, i, std::move(result)); });
    }
  }
  Count(id);
  ForgetIfOver(id);
}

void Broadcasts::OnVote(uint64_t id, size_t member, Result result) {
  const auto it = rounds_.find(id);
  if (it == rounds_.end()) return;
  Round& round = *it->second;
  // Servers that have freed the key agree, whomever each has reserved it for.
  if (auto* released = std::get_if<Released>(&result); released && !released->handed_to.empty()) {
    released->kept_for = absl::ZeroDuration();
    released->freed = true;
  }
  const bool in_grace = members_[member]->grace() > absl::ZeroDuration();
  round.votes.given.push_back({member, std::move(result), in_grace});
  if (round.decided) {
    FollowUp(round, round.votes.given.back());
  } else {
    Count(id);
  }
  ForgetIfOver(id);
}

void Broadcasts::Count(uint64_t id) {
  Round& round = *rounds_.at(id);
  if (round.decided) return;
  std::optional<Result> result = Decide(round.request.op, round.votes);
  if (!result.has_value()) return coordinator_.WaitForRest(id, round.votes);
  const auto* renewal = std::get_if<RenewOp>(&round.request.op);
  const Votes& votes = round.votes;
  const bool is_split = renewal != nullptr && std::holds_alternative<StoreFailure>(*result) &&
                        votes.count<Renewed>() > 0 && votes.count<HoldGone>() > 0;
  if (!is_split || round.repeated) return Decided(round, *std::move(result));
  if (std::exchange(round.restoring, true)) return;
  read_repair_.Restore(renewal->hold, renewal->mode, votes, round.last,
                       [this, id] { RepeatRenewal(id); });
}

void Broadcasts::RepeatRenewal(uint64_t id) {
  const auto it = rounds_.find(id);
  if (it == rounds_.end() || it->second->decided) return;
  StoreRequest request = std::move(it->second->request);
  rounds_.erase(it);
  // The first round has stored the count, which the owner may have changed since.
  std::get<RenewOp>(request.op).agreed.reset();
  BeginRound(std::move(request), /*repeated=*/true);
}

void Broadcasts::Decided(Round& round, Result result) {
  round.decided = true;
  round.done = !std::holds_alternative<StoreFailure>(result);
  const auto* released = std::get_if<Released>(&result);
  if (released != nullptr) round.left = released->hold_count;
  if (auto* renewed = std::get_if<Renewed>(&result)) {
    renewed->note = Confirmation::Of(round.votes, round.sent + renewed->lease_remaining).ToNote();
  }
  for (const Votes::Vote& vote : round.votes.given) FollowUp(round, vote);
  if (round.on_result != nullptr) return round.on_result(std::move(result));
  const auto* release = std::get_if<ReleaseOp>(&round.request.op);
  const bool reserved = release != nullptr && released != nullptr && !released->handed_to.empty();
  coordinator_.Answer(round.request.id, std::move(result));
  // The engine would wait for its turn, but its waiters may have no queue entry yet (turns.h).
  if (reserved) coordinator_.Emit({StoreEvent::Kind::kWake, release->hold.name, {}, ""});
}

void Broadcasts::FollowUp(const Round& round, const Votes::Vote& late) {
  const auto* released = std::get_if<Released>(&late.result);
  if (released != nullptr && round.left.has_value() && released->hold_count != *round.left) {
    return CorrectCount(std::get<ReleaseOp>(round.request.op).hold, late.member, *round.left);
  }
  const auto* failure = std::get_if<StoreFailure>(&late.result);
  if (!round.done || failure == nullptr || !MayPass(failure->kind)) return;
  const Op& op = round.request.op;
  if (const auto* release = std::get_if<ReleaseOp>(&op)) {
    ReleaseOp again = *release;
    again.repeated = true;
    members_[late.member]->SendWithRetry(std::move(again));
  } else if (std::holds_alternative<ForceOp>(op)) {
    members_[late.member]->SendWithRetry(op);
  }
}

// The server has missed an earlier acquire or release by this owner.
void Broadcasts::CorrectCount(const HoldRef& hold, size_t member, uint32_t count) {
  RenewOp keep{hold, absl::ZeroDuration(), Mode::kExclusive, Agreed{0, std::max(count, 1U)}};
  members_[member]->SendWithRetry(std::move(keep));
  if (count == 0)
    members_[member]->SendWithRetry(ReleaseOp{hold, ReleaseKind::kOne, coordinator_.NewOp()});
}

void Broadcasts::ForgetIfOver(uint64_t id) {
  const auto it = rounds_.find(id);
  if (it == rounds_.end()) return;
  const Round& round = *it->second;
  const Votes& votes = round.votes;
  if (!round.decided || votes.given.size() < votes.servers) return;
  const auto* renewal = std::get_if<RenewOp>(&round.request.op);
  if (renewal != nullptr && votes.count<HoldGone>() > 0 &&
      votes.count<Renewed>() >= votes.quorum()) {
    read_repair_.Restore(renewal->hold, renewal->mode, votes, {}, [] {});
  }
  rounds_.erase(it);
}

void Broadcasts::ListOpen(std::vector<uint64_t>* ids) const {
  for (const auto& [id, round] : rounds_) ids->push_back(id);
}

void Broadcasts::Close(uint64_t id) {
  const auto it = rounds_.find(id);
  if (it == rounds_.end()) return;
  it->second->votes.closed = true;
  Count(id);
}

void Broadcasts::Fail(uint64_t id) {
  const auto it = rounds_.find(id);
  if (it != rounds_.end() && !it->second->decided) Decided(*it->second, TooFew(it->second->votes));
  ForgetIfOver(id);
}

}  // namespace holdfast::redlock
