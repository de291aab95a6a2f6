// SPDX-License-Identifier: Apache-2.0
//
// The top of the engine: takes each input to the part that it is for, and has what follows from it
// settled before the input is over. Owns the parts.
#pragma once

#include "src/base/clock.h"
#include "src/base/ids.h"
#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/parts.h"

namespace holdfast::engine {

class Router {
 public:
  Router(EngineOptions options, IdSource* ids)
      : parts_(std::move(options), ids), steps_left_(parts_.turn.options.steps_per_turn) {}

  void Handle(Command&& command, BootTime now);
  void OnStoreReply(StoreReply&& reply, BootTime now);
  void OnStoreEvent(const StoreEvent& event, BootTime now);
  void Advance(BootTime now);
  // In the past while there is work left.
  BootTime NextDeadline() const {
    return parts_.chores.empty() ? parts_.timers.Next() : BootTime();
  }
  Parts& parts() { return parts_; }
  const Parts& parts() const { return parts_; }

 private:
  void Open(OpenSession&& command);
  void Begin(BootTime now) { parts_.turn.now = now; }
  // Works on what has come to pass until nothing is left of it.
  void Finish();
  void SettleAgenda();
  void DoChores();
  // Opens or refuses the sessions whose quota check is over.
  void OpenDeferred();
  // False: the chore is done.
  bool DoStep(Chore& chore);
  void GoOff(const Timer& timer);
  void OnStepAnswered(const Key& key, StoreReply& reply);

  Parts parts_;
  size_t steps_left_;  // of chores, until Advance is called
};

}  // namespace holdfast::engine
