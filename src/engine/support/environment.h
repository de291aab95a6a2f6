// SPDX-License-Identifier: Apache-2.0
//
// The facts that every part of the engine reads: the options, the time of the current input, the
// policy, and the state of the store and of the daemon. It calls nothing else in the engine.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "src/base/clock.h"
#include "src/base/ids.h"
#include "src/base/store_types.h"
#include "src/engine/api/access.h"
#include "src/engine/api/engine_options.h"
#include "src/engine/api/history_event.h"
#include "src/engine/telemetry/telemetry.h"

namespace holdfast::engine {

// Identifies a record within one engine. Ids increase and are never reused; 0 means none. Holds
// have a counter of their own.
using LocalId = uint64_t;

struct Environment {
  // `ids_in` must outlive it.
  Environment(EngineOptions options_in, IdSource* ids_in);
  Environment(const Environment&) = delete;
  Environment& operator=(const Environment&) = delete;

  const EngineOptions options;
  IdSource* const ids;
  const SharedText daemon;  // the id by which other daemons know this one, until it restarts
  // Like a log: only other telemetry depends on it.
  mutable Telemetry telemetry{options.default_namespace};

  BootTime now;  // the time of the current input

  std::shared_ptr<const AccessPolicy> policy = options.policy;  // null: everything is allowed
  bool Restricts(const SharedText& principal) const {
    return policy != nullptr && !principal.empty();
  }
  bool Allows(const SharedText& principal, Action action, const KeyName& name) const {
    return !Restricts(principal) || policy->Allows(principal, action, name);
  }

  // ---- The store, as it last reported. StoreRecovery keeps these current.
  bool store_up = false;
  // Lifts `store_window` and the limit on renewals in flight (StoreEvent::kPartialStall).
  bool store_partly_stalled = false;
  StoreFailure store_down{StoreFailureKind::kUnreachable, false, ""};  // why it is not up
  uint64_t store_connection = 1;  // increases at each disconnect, which ends all subscriptions
  // Counts data losses: increases whenever the store may have lost holds.
  uint32_t store_generation = 1;
  BootTime data_lost_at;    // when it last increased
  size_t store_window = 0;  // how many acquires and releases may be in flight; 0: no limit
  BootTime grace_until;

  // Set by Watchdog when renewals run late. Until then new locks may be refused.
  BootTime overloaded_until;
  // Set by Holds. Until then a client may rely on a hold that this daemon no longer serves.
  BootTime abandoned_until;
  // Set by Drainer, at the daemon's shutdown. Waiters and AcquireAll requests with an id up to
  // `drained_up_to` must not be granted.
  bool draining = false;
  LocalId drained_up_to = 0;

  LocalId NewRecordId() { return ++last_record_; }
  LocalId last_record() const { return last_record_; }

  // An op id lets the store recognize a repeated request. This one is unique.
  SharedText NewOpId();
  // The op id of a command, which its retries share. `letter` tells kinds of command apart. Without
  // a `command_id` it is NewOpId().
  SharedText OpIdOf(absl::string_view letter, absl::string_view command_id);
  // Whether the op id was made from a `command_id`.
  static bool IsOpOfCommand(absl::string_view op_id);

  // The errors for a command that cannot be served now.
  absl::Status StoreUnreachable() const;
  absl::Status InGrace() const;
  static absl::Status Draining();

  // The store has reported how much of its grace period remains.
  void NoteGrace(absl::Duration remaining);
  // The same, in the response to a request that was sent at `sent`. The event that ends a grace
  // period can overtake such a response, which is then ignored. Returns how long to wait.
  absl::Duration NoteGraceResponse(absl::Duration remaining, BootTime sent);
  void RecordStoreEvent(HistoryEvent::Kind kind, absl::string_view detail = "");

 private:
  const std::string op_prefix_;
  LocalId last_record_ = 0;
  uint64_t last_op_ = 0;
  bool in_grace_ = false;  // as the store last reported
  BootTime grace_ended_at_;
  BootTime expected_grace_end_;  // by the latest report that was no end
};

}  // namespace holdfast::engine
