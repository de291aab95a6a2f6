// SPDX-License-Identifier: Apache-2.0
//
// One step of a key at the store. A key's steps go one after the other, so that an attempt whose
// answer was lost is repeated or undone before anything else happens to the key; only the attempt
// of the first waiter goes along with the release in front of it. Steps (steps.h) owns them.
#pragma once

#include <list>
#include <string>
#include <variant>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

struct Waiter;

enum class TakeKind {
  kTry,     // the first in line tries to take the key
  kProbe,   // one further behind may already be its owner
  kReplay,  // the answer of a command that was run before
};

// An attempt to take the key.
struct TakeStep {
  TakeKind kind = TakeKind::kTry;
  const Waiter* waiter = nullptr;  // null: it gave up meanwhile
  Place place = {};                // in the store's line, as it was sent
  QueueAction queue = QueueAction::kNone;
};

// Gives one count of a hold back, for a caller.
struct ReleaseStep {
  LocalId id = 0;        // of this release
  Callers callers = {};  // empty: they were told UNAVAILABLE, it is done anyway
  SharedText log_key = {};
  bool owed = false;  // of a bare lease: it may be half done, so it is done to its end
};

// Gives a whole hold back, for nobody.
struct GiveBackStep {};

// Takes back an acquire that nobody wants any more, as if it had never been.
struct UndoStep {
  bool granted = false;  // the store has said that it granted it
};

// Leaves the store's line, or looks after a key that was handed on.
struct PassOnStep {
  Place place;
  PassOnOp::Kind kind = PassOnOp::Kind::kLeave;
};

struct Step {
  std::variant<TakeStep, ReleaseStep, GiveBackStep, UndoStep, PassOnStep> what;
  HoldRef ref;  // not of a PassOnStep
  SharedText op_id;
  // ReleaseStep, and UndoStep of a grant that was recorded: the hold's record; 0: there is none.
  LocalId hold = 0;
  bool yields = false;         // it is among KeySteps::yielding
  uint64_t request = 0;        // in flight as this store request
  BootTime sent;               // the latest attempt
  bool maybe_applied = false;  // an earlier attempt may have been carried out
  // The store has forgotten the hold by then, unless it is renewed: while there is a record of it,
  // the step is repeated. Of a TakeStep: what an earlier attempt took may soon be over. Repeated,
  // it would begin again under the same hold id.
  BootTime drop_at = BootTime::Infinite();

  bool in_flight() const { return request != 0; }
  TakeStep* take() { return std::get_if<TakeStep>(&what); }
  const TakeStep* take() const { return std::get_if<TakeStep>(&what); }
  bool takes(TakeKind kind) const { return take() != nullptr && take()->kind == kind; }
  ReleaseStep* release() { return std::get_if<ReleaseStep>(&what); }
  const ReleaseStep* release() const { return std::get_if<ReleaseStep>(&what); }
};

inline bool GivesBack(const Step& step) {
  return step.take() == nullptr && !std::holds_alternative<PassOnStep>(step.what);
}

inline ReleaseKind KindOf(const Step& step) {
  if (std::holds_alternative<ReleaseStep>(step.what)) return ReleaseKind::kOne;
  return std::holds_alternative<GiveBackStep>(step.what) ? ReleaseKind::kAll : ReleaseKind::kUndo;
}

using StepList = std::list<Step>;
using StepAt = StepList::const_iterator;

}  // namespace holdfast::engine
