// SPDX-License-Identifier: Apache-2.0
//
// Handles the read-only commands: Inspect, List and ListSessions. Holders come from the store, and
// waiters and sessions from this engine. It changes no record.
#pragma once

#include <vector>

#include "src/base/store_types.h"
#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class Inspection {
 public:
  Inspection(Context* ctx, Holds* holds, WaitQueue* queue)
      : ctx_(*ctx), holds_(*holds), queue_(*queue) {}

  void Handle(Inspect command);
  void Handle(List command);
  void Handle(const ListSessions& command);

  void OnReport(const ForInspect& asked, StoreReply* reply);
  void OnPage(const ForList& asked, StoreReply* reply);

  // See Engine::LongestWaits.
  std::vector<KeyWaiters> LongestWaits(absl::Duration at_least, BootTime now) const;

 private:
  // Adds the queue length and at most `max_waiters` waiters.
  InspectAnswer WithWaiters(KeyReport report, size_t max_waiters) const;
  WaiterInLine Describe(const Waiter& waiter, BootTime now) const;
  SessionState Describe(const Session& session) const;
  KeyHistory HistoryOf(const KeyName& name) const;
  void ReplyFailure(ReplyTo to, const StoreReply& reply);

  Context& ctx_;
  Holds& holds_;
  WaitQueue& queue_;
};

}  // namespace holdfast::engine
