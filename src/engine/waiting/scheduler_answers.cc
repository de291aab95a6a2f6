// SPDX-License-Identifier: Apache-2.0
//
// What the store's answers mean for the steps behind them, and a store that does not do its part.
#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/records/key_holders.h"
#include "src/engine/waiting/scheduler.h"

namespace holdfast::engine {
namespace {

// How long a key waits for kUp before it asks a store that did not answer again.
constexpr absl::Duration kBlockedRetry = absl::Milliseconds(200);

// Between two refusals of the store: twice as long each time, and not the same for all keys.
absl::Duration PauseAfterRefusal(const Key& key) {
  const uint32_t refusals = key.steps()->refusals;
  const absl::Duration pause = limits::kFirstRefusalPause * (int64_t{1} << std::min(refusals, 6U));
  const auto spread = static_cast<double>((key.id * 2654435761U + refusals) % 64) / 256.0;
  return std::min(pause, limits::kMaxRefusalPause) * (1.0 + spread);
}

bool IsRepeated(const Step& step, const StoreFailure& failure) {
  if (MayPass(failure.kind)) return true;
  if (step.take() != nullptr || std::holds_alternative<PassOnStep>(step.what)) return false;
  // What is owed is asked for until there is nothing left to give back.
  const bool owed = step.release() == nullptr || step.hold != 0 || step.release()->owed;
  return owed && failure.kind != StoreFailureKind::kWrongType;
}

}  // namespace

StepList Scheduler::TakeAnswered(const Key& key, const StoreReply& reply) {
  const StepList& list = key.steps()->list;
  const StepAt at = std::find_if(list.begin(), list.end(),
                                 [&](const Step& step) { return step.request == reply.id; });
  if (at == list.end()) return {};
  const Waiter* waiter = at->take() == nullptr ? nullptr : at->take()->waiter;
  if (waiter != nullptr && sessions_.IsOver(waiter->session, waiter->id)) {
    // While it still counts as in flight: what it took is undone.
    queue_.Answer(*waiter, sessions_.WhyOver(waiter->session));
    waiter = nullptr;
  }
  const auto* failure = std::get_if<StoreFailure>(&reply.result);
  if (failure != nullptr && IsRepeated(*at, *failure)) {
    OnTrouble(key, at, *failure);
    return {};
  }
  if (waiter != nullptr) bounds_.EndTry(*waiter);
  return steps_.TakeAnswered(key, at);
}

void Scheduler::AfterAnswer(const Key& key, const Step& answered) {
  const StepList& list = key.steps()->list;
  if (answered.takes(TakeKind::kTry)) {
    // Woken meanwhile, or the one that this was for has gone.
    if (std::exchange(key.tries().mine().again, false)) agenda_.NoteMayBeFree(key);
  } else if (answered.take() == nullptr && !list.empty() && list.front().in_flight()) {
    agenda_.NoteTried(key);  // in the same step of the store, after what this one did
  }
}

void Scheduler::OnTrouble(const Key& key, StepAt at, const StoreFailure& failure) {
  const bool unreachable = failure.kind == StoreFailureKind::kUnreachable;
  wakeups_.RetryAt(key, turn_.now + (unreachable ? kBlockedRetry : PauseAfterRefusal(key)));
  const Waiter* waiter = nullptr;
  if (const TakeStep* take = at->take()) {
    waiter = take->waiter;
    if (at->maybe_applied || failure.maybe_applied) places_.NoteEntered(key, *take);
  }
  const bool release = at->release() != nullptr;
  steps_.NoteTrouble(key, at, failure);
  KeyHolders::NoteTaken(key, false);
  if (release) {
    steps_.FailRelease(key, at, failure);
  } else if (waiter != nullptr && (!waiter->waits() || waiter->deadline <= turn_.now)) {
    queue_.Answer(*waiter, StatusOf(failure));
  }
  if (unreachable) return;
  for (StepAt next = key.steps()->list.begin(); next != key.steps()->list.end();) {
    const StepAt here = next++;
    const bool waits_for_answer = here->release() != nullptr && !here->release()->callers.empty();
    if (waits_for_answer && !here->in_flight()) steps_.FailRelease(key, here, failure);
  }
  FailTriesThatDoNotWait(key, StatusOf(failure));
}

void Scheduler::FailTriesThatDoNotWait(const Key& key, const absl::Status& status) {
  std::vector<LocalId> failed;
  for (const StepList* steps : {&key.steps()->list, &key.steps()->yielding}) {
    for (const Step& step : *steps) {
      const Waiter* waiter = step.take() == nullptr ? nullptr : step.take()->waiter;
      if (waiter != nullptr && !step.in_flight() && !waiter->waits()) failed.push_back(waiter->id);
    }
  }
  for (const LocalId id : failed) {
    if (const Waiter* waiter = queue_.Find(id)) queue_.Answer(*waiter, status);
  }
}

}  // namespace holdfast::engine
