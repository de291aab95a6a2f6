// SPDX-License-Identifier: Apache-2.0
//
// Handles the operators' commands CloseSession and ForceRelease.
//
// Neither frees a key while its holder may still rely on it: the holder must acknowledge the loss,
// or its validity must end. Only ForceRelease with `immediate` does not wait for that.
#pragma once

#include <vector>

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/holding/watchdog.h"
#include "src/engine/multikey/acquire_sets.h"
#include "src/engine/session/session_lifecycle.h"

namespace holdfast::engine {

class Operators {
 public:
  Operators(Context* ctx, Holds* holds, Watchdog* watchdog, AcquireSets* sets,
            SessionLifecycle* lifecycle)
      : ctx_(*ctx), holds_(*holds), watchdog_(*watchdog), sets_(*sets), lifecycle_(*lifecycle) {}

  void Handle(const CloseSession& command);
  // One step of the deferred task kCloseSession (support/deferred_tasks.h). False: it is done.
  bool ContinueClose(DeferredTask& task);
  void OnTimer();

  void Handle(const ForceRelease& command);
  void OnForced(const ForForce& asked, StoreReply* reply);
  // The store reports a force-release, maybe by another daemon. A renewal of each affected hold
  // shows what is left of it.
  void OnForcedElsewhere(const StoreEvent& event);

 private:
  // A CloseSession whose response waits until the store has recorded the loss of each hold. Before
  // that, the session could resume at another daemon and keep a hold.
  struct PendingClose {
    ReplyTo to;
    LocalId session = 0;
    uint32_t holds = 0;
    BootTime over;  // when the last hold ends
    BootTime deadline;
    LocalId next = 0;  // the store has the revocations of the holds before this one
  };

  bool IsStored(PendingClose& close) const;
  void ReplyWhenStored(PendingClose close);
  // Ends this daemon's hold with `hold_id`, or all its holds of the key if that is empty.
  void ForceLocalHolds(const KeyName& name, absl::string_view hold_id, bool immediate);

  Context& ctx_;
  Holds& holds_;
  Watchdog& watchdog_;
  AcquireSets& sets_;
  SessionLifecycle& lifecycle_;
  std::vector<PendingClose> pending_closes_;
  BootTime timer_at_ = BootTime::Infinite();
};

}  // namespace holdfast::engine
