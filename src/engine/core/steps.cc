// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/steps.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/engine/api/hold_id.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/core/command_tag.h"

namespace holdfast::engine {
namespace {

// When the store has forgotten a hold that nobody renews; null: one of which there is no record.
BootTime LeaseIsOver(const Turn& turn, const Hold* hold) {
  const absl::Duration longest = turn.options.max_lease;
  const absl::Duration lease = hold == nullptr ? longest : std::max(hold->lease(), longest);
  return turn.now + (lease + lease);
}

void MakeTake(Step& step, const Turn& turn, const Waiter& waiter, TakeKind kind) {
  step.what = TakeStep{.kind = kind, .waiter = &waiter};
  step.ref.name = waiter.command.name;
  step.ref.owner = waiter.command.owner;
  step.ref.hold_id = waiter.replayed_hold.empty() ? turn.ids->NewShortId() : waiter.replayed_hold;
  if (waiter.session == 0 && waiter.replayed_hold.empty()) {
    // Another daemon recognizes a retry only by both.
    if (!waiter.owner_is_new && Turn::IsOpOfCommand(waiter.op_id)) {
      step.ref.hold_id = absl::StrCat(step.ref.hold_id, CommandTag(waiter.op_id, waiter.command));
    }
    step.ref.hold_id = SessionlessHoldId(step.ref.hold_id, waiter.command.client, waiter.lease);
  }
  step.ref.session = waiter.command.session_id;
  step.ref.epoch = waiter.epoch;
  step.op_id = waiter.op_id;
}

StepList::iterator Mine(StepList& list, StepAt at) { return list.erase(at, at); }

// Behind what is in flight or may have been carried out: the answer to that must not be read in the
// light of what came after it.
StepAt FirstUnsent(const StepList& list) {
  return std::find_if(list.begin(), list.end(),
                      [](const Step& other) { return !other.in_flight() && !other.maybe_applied; });
}

}  // namespace

StepList::iterator Steps::Insert(const Key& key, StepAt before) {
  agenda_.NoteChange(key);
  return List(key).emplace(before);
}

void Steps::AddTake(const Waiter& waiter, TakeKind kind) {
  const Key& key = *waiter.key;
  const bool yields = kind == TakeKind::kProbe;
  StepList& list = yields ? key.steps().mine().yielding : key.steps().mine().list;
  Step& step = list.emplace_back();
  MakeTake(step, turn_, waiter, kind);
  step.yields = yields;
  waiter.steps.mine().push_back(std::prev(list.end()));
  agenda_.NoteChange(key);
}

void Steps::Move(const Key& key, StepAt at, StepAt before) {
  KeySteps& mine = key.steps().mine();
  mine.list.splice(before, at->yields ? mine.yielding : mine.list, at);
  Mine(List(key), at)->yields = false;
}

void Steps::StopYielding(const Waiter& waiter) {
  const Key& key = *waiter.key;
  for (const StepAt at : *waiter.steps) {
    if (at->yields) Move(key, at, key.steps()->list.end());
  }
}

bool Steps::HasNext(const Key& key) {
  const KeySteps& steps = *key.steps();
  if (steps.list.empty() && !steps.yielding.empty()) {
    Move(key, steps.yielding.begin(), steps.list.end());
  }
  return !steps.list.empty();
}

void Steps::PutSecond(const Waiter& waiter, StepAt queued) {
  const Key& key = *waiter.key;
  const StepAt second = std::next(key.steps()->list.begin());
  if (queued == key.steps()->list.end()) {
    const StepList::iterator added = Insert(key, second);
    MakeTake(*added, turn_, waiter, TakeKind::kTry);
    waiter.steps.mine().push_back(added);
  } else if (queued != second) {
    Move(key, queued, second);
  }
}

void Steps::AddRelease(const Key& key, const Hold* hold, HoldRef&& ref, ReleaseStep&& release,
                       SharedText&& op_id) {
  const LocalId logged = release.log_key.empty() ? 0 : release.id;
  const StepList::iterator added = Insert(key, List(key).end());
  Step& step = *added;
  step.what = std::move(release);
  step.ref = std::move(ref);
  step.op_id = std::move(op_id);
  if (hold != nullptr) {
    step.hold = hold->id;
    step.drop_at = LeaseIsOver(turn_, hold);
  }
  if (logged != 0) releases_[logged] = added;
}

void Steps::TakeOneOff(const Key& key, const Step& undo, LocalId hold) {
  Step& step = *Insert(key, List(key).begin());
  step.what.emplace<ReleaseStep>().owed = true;
  step.ref = undo.ref;
  step.op_id = turn_.NewOpId();
  step.hold = hold;
  step.drop_at = undo.drop_at;
}

void Steps::GiveBack(const Key& key, HoldRef ref) {
  Step& step = *Insert(key, List(key).end());
  step.what = GiveBackStep{};
  step.ref = std::move(ref);

  step.op_id = turn_.NewOpId();
  step.drop_at = LeaseIsOver(turn_, nullptr);
}

void Steps::Undo(const Key& key, HoldRef ref, SharedText op_id, const Hold* hold, bool granted) {
  Step& step = *Insert(key, FirstUnsent(List(key)));
  step.what = UndoStep{.granted = granted};
  step.ref = std::move(ref);
  step.op_id = std::move(op_id);
  step.hold = hold == nullptr ? 0 : hold->id;
  step.drop_at = LeaseIsOver(turn_, nullptr);
}

void Steps::PassOn(const Key& key, Place place, PassOnOp::Kind kind) {
  Step& step = *Insert(key, List(key).end());
  step.what = PassOnStep{std::move(place), kind};
  step.drop_at = turn_.now + limits::kLineExpiry;
}

void Steps::Unlink(StepAt at) {
  const TakeStep* take = at->take();
  if (take == nullptr || take->waiter == nullptr) return;
  auto& steps = take->waiter->steps.mine();
  steps.erase(std::remove(steps.begin(), steps.end(), at), steps.end());
}

void Steps::Abandon(const Waiter& waiter) {
  const Key& key = *waiter.key;
  const auto steps = *waiter.steps;
  waiter.steps.mine().clear();
  for (const StepAt at : steps) {
    Mine(List(key), at)->take()->waiter = nullptr;
    // What became of one in flight its answer says.
    if (!at->in_flight()) LetGo(key, at);
  }
}

void Steps::LetGo(const Key& key, StepAt at) {
  if (!at->maybe_applied || at->takes(TakeKind::kReplay)) return Drop(key, at);
  Step& step = *Mine(List(key), at);
  step.what = UndoStep{};
  step.drop_at = LeaseIsOver(turn_, nullptr);
  agenda_.NoteChange(key);
}

void Steps::NoteSent(const Key& key, StepAt at, uint64_t request) {
  Step& step = *Mine(List(key), at);
  step.request = request;
  step.sent = turn_.now;
}

void Steps::SetTake(const Key& key, StepAt at, const TakeStep& as_sent) {
  *Mine(List(key), at)->take() = as_sent;
}

StepList Steps::TakeAnswered(const Key& key, StepAt at) {
  KeySteps& mine = key.steps().mine();
  mine.trouble.reset();
  mine.refusals = 0;
  Unlink(at);
  StepList answered;
  answered.splice(answered.end(), mine.list, at);
  Step& step = answered.front();
  step.request = 0;
  const ReleaseStep* const release = step.release();
  if (release != nullptr && !release->log_key.empty()) releases_.erase(release->id);
  agenda_.NoteChange(key);
  return answered;
}

void Steps::Drop(const Key& key, StepAt at) {
  if (const ReleaseStep* release = at->release()) {
    const StoreFailure* const trouble = key.steps()->trouble.get();
    outbox_.ReplyAll(release->callers, StatusOf(trouble != nullptr ? *trouble : turn_.store_down));
    if (at->maybe_applied) {
      log_.GiveUp(release->log_key);
    } else {
      log_.Abandon(release->log_key);
    }
    releases_.erase(release->id);
  }
  Unlink(at);
  KeySteps& mine = key.steps().mine();
  (at->yields ? mine.yielding : mine.list).erase(at);
  agenda_.NoteChange(key);
}

Callers* Steps::CallersOfRelease(LocalId release) {
  return &releases_.at(release)->release()->callers;
}

void Steps::NoteTrouble(const Key& key, StepAt at, const StoreFailure& failure) {
  KeySteps& mine = key.steps().mine();
  mine.blocked = true;
  mine.trouble = std::make_unique<const StoreFailure>(failure);
  if (failure.kind != StoreFailureKind::kUnreachable) ++mine.refusals;
  Step& step = *Mine(List(key), at);
  step.request = 0;
  const TakeStep* const take = step.take();
  const bool takes = take != nullptr && take->waiter != nullptr && take->kind != TakeKind::kReplay;
  if (takes && failure.maybe_applied && !step.maybe_applied) {
    step.drop_at = step.sent + take->waiter->lease / 2;
  }
  step.maybe_applied = step.maybe_applied || failure.maybe_applied;
  if (take != nullptr && take->waiter == nullptr) LetGo(key, at);
}

void Steps::BeginAnew(const Key& key, StepAt at) {
  const TakeStep take = *at->take();
  Unlink(at);
  Mine(List(key), at)->take()->waiter = nullptr;
  LetGo(key, at);
  AddTake(*take.waiter, take.kind);
}

void Steps::FailRelease(const Key& key, StepAt at, const StoreFailure& failure) {
  Step& step = *Mine(List(key), at);
  ReleaseStep& release = *step.release();
  if (step.hold == 0 && step.maybe_applied && !release.owed) {
    // Run once more as a new command it might be done twice.
    release.owed = true;
    step.drop_at = LeaseIsOver(turn_, nullptr);
  }
  const bool owed = step.hold != 0 || release.owed;
  outbox_.ReplyAll(release.callers,
                   StatusOf(failure, owed ? "the daemon will keep retrying the release"
                                          : "the lock was not released; retry the release"));
  release.callers.clear();
  if (!owed) Drop(key, at);
}

}  // namespace holdfast::engine
