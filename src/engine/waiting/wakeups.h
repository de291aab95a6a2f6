// SPDX-License-Identifier: Apache-2.0
//
// When the first in line tries again: at a time, or when the store says that the key was released.
// Owns each key's timer and subscription.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/steps.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Wakeups {
 public:
  Wakeups(const Turn* turn, Agenda* agenda, Outbox* outbox, Timers* timers, const Keys* keys,
          Steps* steps)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        timers_(*timers),
        keys_(*keys),
        steps_(*steps) {}

  // Instead of the time that was said before.
  void RetryAt(const Key& key, BootTime at);
  // The delay before the next attempt on a key whose holder announces no release.
  absl::Duration NextPoll();
  void OnTimer(LocalId key);
  // Hears of the key's releases, where others may do them.
  void Subscribe(const Key& key);
  void OnSubscribed(LocalId key, const StoreReply& reply);
  bool IsSubscribed(const Key& key) const;
  void Unsubscribe(const Key& key);

 private:
  const Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  Timers& timers_;
  const Keys& keys_;
  Steps& steps_;
  BootTime last_poll_;
};

}  // namespace holdfast::engine
