// SPDX-License-Identifier: Apache-2.0
//
// What all parts of the engine know: its options, the time of the input that is being worked on,
// and how the store and the daemon are. The lowest part; it calls nothing.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "src/base/clock.h"
#include "src/base/ids.h"
#include "src/base/store_types.h"
#include "src/engine/api/engine_options.h"
#include "src/engine/telemetry/telemetry.h"

namespace holdfast::engine {

// Numbers records within one engine, in the order in which they began; never reused, 0 is none.
// Holds are counted apart from all others.
using LocalId = uint64_t;

struct Turn {
  // `ids` must outlive it.
  Turn(EngineOptions options_in, IdSource* ids_in);
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  const EngineOptions options;
  IdSource* const ids;
  const SharedText daemon;  // this life of the daemon, as other daemons know it

  // No decision depends on it, so parts that may not change the turn write to it too.
  mutable Telemetry telemetry{options.default_namespace};

  BootTime now;  // of this input; set by Engine

  std::shared_ptr<const AccessPolicy> policy = options.policy;  // set by Tenants; may be null
  bool Restricts(const SharedText& principal) const {
    return policy != nullptr && !principal.empty();
  }
  bool Allows(const SharedText& principal, Action action, const KeyName& name) const {
    return !Restricts(principal) || policy->Allows(principal, action, name);
  }

  // As the store last said: set by StoreHealth, and the grace by whoever hears of one.
  bool store_up = false;
  uint64_t connection = 1;  // counts the connections to it: subscriptions end with theirs
  uint32_t store_life = 1;  // another one may lack holds of before: MayBeForgotten (reclaim.h)
  StoreFailure store_down{StoreFailureKind::kUnreachable, false, ""};  // why it is not up
  BootTime grace_until;
  size_t store_window = 0;    // StoreEvent::window
  BootTime overloaded_until;  // renewals ran late; set by Watchdog

  // Until when a client may rely on a hold that this daemon no longer serves. Set by Holds.
  BootTime abandoned_until;

  // Set by Drain. What began up to `drained_to` and still waits is over.
  bool draining = false;
  LocalId drained_to = 0;

  LocalId NewRecordId() { return ++last_record_; }
  LocalId last_record() const { return last_record_; }
  // For a command that has no id of its own.
  SharedText NewOpId();
  // The one of a command with an id, each kind of which has a letter of its own; else a new one.
  SharedText OpIdOf(absl::string_view letter, absl::string_view command_id);
  // Whether it was made from a command_id, so that a retry has the same one.
  static bool IsOpOfCommand(absl::string_view op_id);

  // For who asked for something that needs the store.
  absl::Status StoreUnreachable() const;
  absl::Status InGrace() const;
  static absl::Status Draining();

  // The store has said how much of a grace period remains.
  void NoteGrace(absl::Duration remaining);
  void RecordStoreEvent(HistoryEvent::Kind kind, absl::string_view detail = "");

 private:
  const std::string op_prefix_;
  LocalId last_record_ = 0;
  uint64_t last_op_ = 0;
  bool in_grace_ = false;  // as the store last said
};

}  // namespace holdfast::engine
