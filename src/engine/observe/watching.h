// SPDX-License-Identifier: Apache-2.0
//
// Those who watch keys at this daemon: asks the store for its news and passes on what is news to
// them. Owns the watches. What this engine has to tell to everybody's is the announcer's business.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/announcer.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/tenants.h"
#include "src/engine/observe/watches.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Watching {
 public:
  Watching(const Turn* turn, Outbox* outbox, Announcer* announcer, Tenants* tenants)
      : turn_(*turn), outbox_(*outbox), announcer_(*announcer), tenants_(*tenants) {}

  void Handle(engine::Watch command);
  void OnAnswer(uint64_t channel, const StoreReply& reply);
  void OnChannelClosed(uint64_t channel);
  void OnNews(const StoreEvent& event);
  void OnNewsMissed();
  // The store is gone, and back.
  void Suspend();
  void Resume();
  // Ends the watches that a new policy does not allow at all.
  void EndRevoked();

 private:
  void Ask(Watcher& watcher);
  absl::Status CheckQuota(const SharedText& principal);

  const Turn& turn_;
  Outbox& outbox_;
  Announcer& announcer_;
  Tenants& tenants_;
  Watches watches_;
};

}  // namespace holdfast::engine
