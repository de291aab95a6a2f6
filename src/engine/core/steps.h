// SPDX-License-Identifier: Apache-2.0
//
// The steps of each key to the store: what is to be done, in which order, and what becomes of a
// step whose caller is gone. Owns them. Which one is sent next, and when, the scheduler decides.
//
// Between two calls: the first step of a key, and with a release the attempt behind it, may be in
// flight, no other; an attempt points to its waiter, and that one to the attempt.
#pragma once

#include <string>

#include "src/base/large_map.h"
#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/command_log.h"
#include "src/engine/core/outbox.h"
#include "src/engine/records/hold.h"
#include "src/engine/records/key.h"
#include "src/engine/records/step.h"
#include "src/engine/records/waiter.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Steps {
 public:
  Steps(Turn* turn, Agenda* agenda, Outbox* outbox, CommandLog* log)
      : turn_(*turn), agenda_(*agenda), outbox_(*outbox), log_(*log) {}

  // ---- What is to be done
  // An attempt of the waiter's, behind all steps of its key.
  void AddTake(const Waiter& waiter, TakeKind kind);
  // A try of the waiter's goes along with the first step: the queued one, or a new one where that
  // is the end of the list.
  void PutSecond(const Waiter& waiter, StepAt queued);
  // The waiter's attempts do not yield any more: its own release comes behind them.
  void StopYielding(const Waiter& waiter);
  // Whether there is a first step. One that yields has its turn where there is no other.
  bool HasNext(const Key& key);
  // One count of a hold; `hold`: its record, null: a bare lease. The answer is the callers'.
  void AddRelease(const Key& key, const Hold* hold, HoldRef&& ref, ReleaseStep&& release,
                  SharedText&& op_id);
  // One count of a hold that does not remember any more which op it was granted by.
  void TakeOneOff(const Key& key, const Step& undo, LocalId hold);
  // The whole hold, for nobody.
  void GiveBack(const Key& key, HoldRef ref);
  // Takes back what the op was granted, if it was, before anything else happens to the key.
  // `hold`: where its grant was recorded; else null.
  void Undo(const Key& key, HoldRef ref, SharedText op_id, const Hold* hold, bool granted);
  void PassOn(const Key& key, Place place, PassOnOp::Kind kind);

  // ---- What becomes of it
  // The waiter wants none of its steps any more: those that may have been carried out are undone,
  // those in flight when their answers say that they were.
  void Abandon(const Waiter& waiter);
  void NoteSent(const Key& key, StepAt at, uint64_t request);
  // Of an attempt, before it is sent: as what, and what it says of the store's line.
  void SetTake(const Key& key, StepAt at, const TakeStep& as_sent);
  // It has its answer. The key is no longer in trouble. Answers of the step alone.
  StepList TakeAnswered(const Key& key, StepAt at);
  void Drop(const Key& key, StepAt at);
  // Of one with a command_id that is under way.
  Callers* CallersOfRelease(LocalId release);

  // ---- A store that does not do it
  // The step stays the first one, for a later attempt.
  void NoteTrouble(const Key& key, StepAt at, const StoreFailure& failure);
  // Undoes an attempt that may have been carried out, and then makes it as a new one.
  void BeginAnew(const Key& key, StepAt at);
  // The release's callers are told, and it is forgotten unless it is owed.
  void FailRelease(const Key& key, StepAt at, const StoreFailure& failure);
  void Unblock(const Key& key) { key.steps().mine().blocked = false; }

 private:
  // A place is one in this list: as others see it, a key without steps has none.
  static StepList& List(const Key& key) { return key.steps().mine().list; }
  // In front of another one, out of whichever list it is in.
  void Move(const Key& key, StepAt at, StepAt before);
  // To be filled in.
  StepList::iterator Insert(const Key& key, StepAt before);
  // The step is its waiter's no more.
  static void Unlink(StepAt at);
  // Of an attempt that is not in flight and whose waiter is gone.
  void LetGo(const Key& key, StepAt at);

  Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  CommandLog& log_;
  // Of the releases that have a command_id.
  LargeMap<LocalId, StepList::iterator> releases_;
};

}  // namespace holdfast::engine
