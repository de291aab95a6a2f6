// SPDX-License-Identifier: Apache-2.0
//
// The lock engine of one event loop: all sessions, holds and waiters of the
// keys that this loop owns.
//
//   engine.Handle(command, now);          // from clients
//   engine.OnStoreReply(reply, now);      // from the store
//   engine.OnStoreEvent(event, now);
//   engine.Advance(now);                  // when NextDeadline() has come
//   Output out = engine.TakeOutput();     // after each turn: requests, then events
//
// Ordering: events of one channel are in the order in which they must be sent.
// Requests must be submitted in order.
//
// Threading: none; one thread at a time. Time never goes back between calls.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "src/base/clock.h"
#include "src/base/ids.h"
#include "src/base/store_types.h"
#include "src/engine/api/commands.h"
#include "src/engine/api/engine_options.h"
#include "src/engine/api/output.h"

namespace holdfast::engine {

// For health, logs and people.
struct EngineStatus {
  bool store_up = false;
  BootTime grace_until;  // in the past: no grace
  bool draining = false;
  size_t sessions = 0;
  size_t holds = 0;  // of sessions; bare leases are known to the store only
  size_t waiters = 0;
  bool timers_are_late = false;  // more were due than Advance could do
};

// Of a session that the engine has a record of.
struct SessionPresence {
  ClientPtr client;
  bool connected = false;  // false: its client may have resumed it at another daemon
};

class Router;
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

  // Does what is due at `now`, and some of the work that was too much for one input. Harmless when
  // called too early.
  void Advance(BootTime now);
  // When Advance must be called next at the latest; infinite: not before another input. In the
  // past: there is more to do, after others had their turn.
  BootTime NextDeadline() const;

  // What came out since the last call.
  Output TakeOutput();
  // The same into `out`, whose memory is used again.
  void TakeOutput(Output* out);

  EngineStatus status() const;
  // Counters and recent events (telemetry/telemetry.h).
  const Telemetry& telemetry() const;

  // These take a bounded time, and change nothing.
  std::optional<SessionPresence> FindSession(const SharedText& session_id) const;
  // The keys whose first waiter has waited `at_least` so long, the longest wait first.
  std::vector<KeyWaiters> LongestWaits(absl::Duration at_least, BootTime now) const;
  // The grants of up to `count` holds of sessions, with their clients.
  std::vector<HistoryEvent> SomeHolds(size_t count) const;

  // Checks the engine's own bookkeeping; the answer names what is wrong. For tests.
  std::optional<std::string> FindInconsistency() const;

 private:
  std::unique_ptr<Router> router_;
};

}  // namespace holdfast::engine
