// SPDX-License-Identifier: Apache-2.0
//
// Answers who asks what is going on: the store's word on who holds, this engine's on who waits.
// Owns nothing and changes nothing.
#pragma once

#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/keys.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/queue.h"

namespace holdfast::engine {

class Inspection {
 public:
  Inspection(const Turn* turn, Outbox* outbox, const Keys* keys, const Sessions* sessions,
             const Holds* holds, const Queue* queue)
      : turn_(*turn),
        outbox_(*outbox),
        keys_(*keys),
        sessions_(*sessions),
        holds_(*holds),
        queue_(*queue) {}

  void Handle(Inspect command);
  void Handle(List command);
  void Handle(const ListSessions& command);
  void OnReport(const ForInspect& asked, StoreReply* reply);
  void OnPage(const ForList& asked, StoreReply* reply);
  // As in Engine.
  std::vector<KeyWaiters> LongestWaits(absl::Duration at_least, BootTime now) const;

 private:
  // Adds the queue length and at most `max_waiters` waiters.
  InspectAnswer WithWaiters(KeyReport report, size_t max_waiters) const;
  WaiterInLine Describe(const Waiter& waiter, BootTime now) const;
  SessionState Describe(const Session& session) const;
  KeyHistory HistoryOf(const KeyName& name) const;
  void ReplyFailure(ReplyTo to, const StoreReply& reply);

  const Turn& turn_;
  Outbox& outbox_;
  const Keys& keys_;
  const Sessions& sessions_;
  const Holds& holds_;
  const Queue& queue_;
};

}  // namespace holdfast::engine
