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

Result OwesFirst() {
  return StoreFailure{StoreFailureKind::kUnreachable, false,
                      "the server has not completed an earlier request"};
}

}  // namespace

void Broadcasts::BeginRound(StoreRequest request, bool repeated, Member::Done on_result) {
  const uint64_t id = coordinator_.NewId();
  Question& question = *questions_.emplace(id, std::make_unique<Question>()).first->second;
  question.request = std::move(request);
  question.on_result = std::move(on_result);
  question.votes.servers = members_.size();
  if (auto* renewal = std::get_if<RenewOp>(&question.request.op)) {
    question.sent = clock_.Now();
    question.last = Confirmation::FromNote(std::exchange(renewal->note, {}));
    question.repeated = repeated;
    if (repeated) question.votes.extra_wait = SlowestResponse(renewal->lease);
  }
  const HoldRef* const hold = HoldOf(question.request.op);
  for (size_t i = 0; i < members_.size(); ++i) {
    if (hold != nullptr && members_[i]->Owes(*hold)) {
      question.votes.given.push_back({i, OwesFirst()});
    } else {
      members_[i]->Ask(question.request.op,
                       [this, id, i](Result result) { Answered(id, i, std::move(result)); });
    }
  }
  Count(id);
  ForgetIfOver(id);
}

void Broadcasts::Answered(uint64_t id, size_t member, Result result) {
  const auto it = questions_.find(id);
  if (it == questions_.end()) return;
  Question& question = *it->second;
  // Servers that have freed the key agree, whomever each has reserved it for.
  if (auto* released = std::get_if<Released>(&result); released && !released->handed_to.empty()) {
    released->kept_for = absl::ZeroDuration();
    released->freed = true;
  }
  const bool in_grace = members_[member]->grace() > absl::ZeroDuration();
  question.votes.given.push_back({member, std::move(result), in_grace});
  if (question.decided) {
    FollowUp(question, question.votes.given.back());
  } else {
    Count(id);
  }
  ForgetIfOver(id);
}

void Broadcasts::Count(uint64_t id) {
  Question& question = *questions_.at(id);
  if (question.decided) return;
  std::optional<Result> result = Decide(question.request.op, question.votes);
  if (!result.has_value()) return coordinator_.WaitForRest(id, question.votes);
  const auto* renewal = std::get_if<RenewOp>(&question.request.op);
  const Votes& votes = question.votes;
  const bool is_split = renewal != nullptr && std::holds_alternative<StoreFailure>(*result) &&
                        votes.count<Renewed>() > 0 && votes.count<HoldGone>() > 0;
  if (!is_split || question.repeated) return Decided(question, *std::move(result));
  if (std::exchange(question.restoring, true)) return;
  mending_.Restore(renewal->hold, renewal->mode, votes, question.last,
                   [this, id] { RepeatRenewal(id); });
}

void Broadcasts::RepeatRenewal(uint64_t id) {
  const auto it = questions_.find(id);
  if (it == questions_.end() || it->second->decided) return;
  StoreRequest request = std::move(it->second->request);
  questions_.erase(it);
  // The first round has stored the count, which the owner may have changed since.
  std::get<RenewOp>(request.op).agreed.reset();
  BeginRound(std::move(request), /*repeated=*/true);
}

void Broadcasts::Decided(Question& question, Result result) {
  question.decided = true;
  question.done = !std::holds_alternative<StoreFailure>(result);
  const auto* released = std::get_if<Released>(&result);
  if (released != nullptr) question.left = released->hold_count;
  if (auto* renewed = std::get_if<Renewed>(&result)) {
    renewed->note =
        Confirmation::Of(question.votes, question.sent + renewed->lease_remaining).ToNote();
  }
  for (const Votes::Vote& vote : question.votes.given) FollowUp(question, vote);
  if (question.on_result != nullptr) return question.on_result(std::move(result));
  const auto* release = std::get_if<ReleaseOp>(&question.request.op);
  const bool reserved = release != nullptr && released != nullptr && !released->handed_to.empty();
  coordinator_.Answer(question.request.id, std::move(result));
  // The engine would wait for its turn, but its waiters may have no queue entry yet (turns.h).
  if (reserved) coordinator_.Emit({StoreEvent::Kind::kWake, release->hold.name, {}, ""});
}

void Broadcasts::FollowUp(const Question& question, const Votes::Vote& late) {
  const auto* released = std::get_if<Released>(&late.result);
  if (released != nullptr && question.left.has_value() && released->hold_count != *question.left) {
    return CorrectCount(std::get<ReleaseOp>(question.request.op).hold, late.member, *question.left);
  }
  const auto* failure = std::get_if<StoreFailure>(&late.result);
  if (!question.done || failure == nullptr || !MayPass(failure->kind)) return;
  const Op& op = question.request.op;
  if (const auto* release = std::get_if<ReleaseOp>(&op)) {
    ReleaseOp again = *release;
    again.repeated = true;
    members_[late.member]->Owe(std::move(again));
  } else if (std::holds_alternative<ForceOp>(op)) {
    members_[late.member]->Owe(op);
  }
}

// It missed something of what the hold's owner did before.
void Broadcasts::CorrectCount(const HoldRef& hold, size_t member, uint32_t count) {
  RenewOp keep{hold, absl::ZeroDuration(), Mode::kExclusive, Agreed{0, std::max(count, 1U)}};
  members_[member]->Owe(std::move(keep));
  if (count == 0) members_[member]->Owe(ReleaseOp{hold, ReleaseKind::kOne, coordinator_.NewOp()});
}

void Broadcasts::ForgetIfOver(uint64_t id) {
  const auto it = questions_.find(id);
  if (it == questions_.end()) return;
  const Question& question = *it->second;
  const Votes& votes = question.votes;
  if (!question.decided || votes.given.size() < votes.servers) return;
  const auto* renewal = std::get_if<RenewOp>(&question.request.op);
  if (renewal != nullptr && votes.count<HoldGone>() > 0 &&
      votes.count<Renewed>() >= votes.quorum()) {
    mending_.Restore(renewal->hold, renewal->mode, votes, {}, [] {});
  }
  questions_.erase(it);
}

void Broadcasts::ListOpen(std::vector<uint64_t>* ids) const {
  for (const auto& [id, question] : questions_) ids->push_back(id);
}

void Broadcasts::Close(uint64_t id) {
  const auto it = questions_.find(id);
  if (it == questions_.end()) return;
  it->second->votes.closed = true;
  Count(id);
}

void Broadcasts::Fail(uint64_t id) {
  const auto it = questions_.find(id);
  if (it != questions_.end() && !it->second->decided)
    Decided(*it->second, TooFew(it->second->votes));
  ForgetIfOver(id);
}

}  // namespace holdfast::redlock
