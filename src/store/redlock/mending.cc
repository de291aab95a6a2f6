// SPDX-License-Identifier: Apache-2.0
#include "src/store/redlock/mending.h"

namespace holdfast::redlock {
namespace {

// What is not begun now the next renewal begins.
constexpr size_t kMostUnderWay = 10'000;

}  // namespace

bool Mending::IsOver(const Work& work) const {
  const auto it = under_way_.find({work.hold.name, work.hold.owner});
  return it == under_way_.end() || it->second != work.id;
}

void Mending::EndOne(Work& work) {
  if (--work.open == 0) Cancel(work.hold);
}

void Mending::Begin(const HoldRef& hold, size_t source, std::vector<size_t> lacking) {
  std::erase_if(lacking, [&](size_t member) { return members_[member]->Owes(hold); });
  if (lacking.empty() || under_way_.size() >= kMostUnderWay) return;
  const bool is_new = under_way_.try_emplace({hold.name, hold.owner}, next_id_).second;
  if (!is_new) return;
  const size_t open = lacking.size();
  auto work = std::make_shared<Work>(Work{next_id_++, hold, std::move(lacking), open, {}});
  AcquireOp look;
  look.hold = hold;
  look.operation = operation::Replay{};
  members_[source]->Ask(std::move(look), [this, work](Result result) {
    if (IsOver(*work)) return;
    auto* known = std::get_if<Granted>(&result);
    if (known == nullptr || known->hold_id != work->hold.hold_id) return Cancel(work->hold);
    work->known = std::move(*known);
    for (const size_t member : work->lacking) PutBack(work, member);
  });
}

AcquireOp Mending::AskFor(const Work& work) const {
  AcquireOp op;
  op.hold = work.hold;
  op.mode = work.known.mode;
  op.lease = work.known.lease_remaining;
  op.max_hold = work.known.max_hold_remaining;
  return op;
}

void Mending::PutBack(const std::shared_ptr<Work>& work, size_t lacking) {
  AcquireOp op = AskFor(*work);
  op.operation = operation::Reclaim{work->known.token, work->known.hold_count};
  members_[lacking]->Ask(std::move(op), [this, work, lacking](const Result& result) {
    if (IsOver(*work)) return;
    if (std::holds_alternative<HoldGone>(result)) return AskForVote(work, lacking);
    EndOne(*work);
    // It was there, and something of what happened to it since was not.
    const auto* there = std::get_if<Granted>(&result);
    const bool differs = there != nullptr && (there->hold_count != work->known.hold_count ||
                                              there->token != work->known.token);
    if (differs) Agree(*work, lacking);
  });
}

void Mending::AskForVote(const std::shared_ptr<Work>& work, size_t lacking) {
  AcquireOp op = AskFor(*work);
  op.op_id = new_op_();
  op.operation = operation::Acquire{{.silent = true}, /*will_agree=*/true};
  members_[lacking]->Ask(std::move(op), [this, work, lacking](const Result& result) {
    if (IsOver(*work)) return;
    EndOne(*work);
    if (std::holds_alternative<Granted>(result)) Agree(*work, lacking);
  });
}

void Mending::Agree(const Work& work, size_t lacking) {
  members_[lacking]->Owe(RenewOp{work.hold, absl::ZeroDuration(), work.known.mode,
                                 Agreed{work.known.token, work.known.hold_count}});
}

}  // namespace holdfast::redlock
