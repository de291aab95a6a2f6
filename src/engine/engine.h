// SPDX-License-Identifier: Apache-2.0
//
// The lock engine: all sessions, holds and waiters of a daemon, as a deterministic state machine.
//
//   engine.Handle(command, now);          // from clients
//   engine.OnStoreReply(reply, now);      // from the store
//   engine.OnStoreEvent(event, now);
//   engine.Advance(now);                  // when NextDeadline() has come
//   Output out = engine.TakeOutput();     // after each loop iteration
//
// The caller must submit the output's requests in order, and send the events of each channel (a
// session's stream or a unary call) in order. Only one thread may use an engine at a time, and
// `now` must never decrease. README.md is a guide to the engine's parts.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/base/ids.h"
#include "src/base/store_types.h"
#include "src/engine/api/client_info.h"
#include "src/engine/api/commands.h"
#include "src/engine/api/engine_options.h"
#include "src/engine/api/history_event.h"

namespace holdfast::engine {

// For health checks and logs.
struct EngineStatus {
  bool store_up = false;
  BootTime grace_until;  // in the past: no grace period
  bool draining = false;
  size_t sessions = 0;
  size_t holds = 0;  // of sessions; only the store knows the sessionless locks
  size_t waiters = 0;
  bool timers_are_late = false;  // more were due than the last Advance could handle
};

// Describes a session that the engine has a record of.
struct SessionPresence {
  ClientPtr client;
  bool connected = false;  // false: its client may have resumed it at another daemon
};

struct Parts;
class Telemetry;

class Engine {
 public:
  // `ids` must outlive the engine.
  Engine(EngineOptions options, IdSource* ids);
  ~Engine();
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  void Handle(Command&& command, BootTime now);
  void OnStoreReply(StoreReply&& reply, BootTime now);
  void OnStoreEvent(const StoreEvent& event, BootTime now);

  // Handles a bounded number of due timers and deferred tasks. An early call is harmless.
  void Advance(BootTime now);
  // The latest time for the next Advance. It is infinite if only an input can cause work, and in
  // the past if work is left.
  BootTime NextDeadline() const;

  // The output since the last call. The second form reuses the memory that `out` had.
  Output TakeOutput();
  void TakeOutput(Output* out);

  // ---- Queries. They take a bounded time, except FindInconsistency.

  EngineStatus status() const;
  // Counters and recent events (telemetry/telemetry.h).
  const Telemetry& telemetry() const;
  std::optional<SessionPresence> FindSession(const SharedText& session_id) const;
  // Up to 64 keys whose first waiter has waited for `at_least` or longer, the longest wait first.
  // It looks at no more than 4096 keys, so with more it can miss the longest waits.
  std::vector<KeyWaiters> LongestWaits(absl::Duration at_least, BootTime now) const;
  // The grants of up to `count` holds of sessions, with their clients.
  std::vector<HistoryEvent> SomeHolds(size_t count) const;

  // For tests: describes the first broken invariant of the engine's records, if there is one.
  std::optional<std::string> FindInconsistency() const;

 private:
  std::unique_ptr<Parts> parts_;
};

}  // namespace holdfast::engine
