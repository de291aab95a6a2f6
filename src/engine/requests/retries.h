// SPDX-License-Identifier: Apache-2.0
//
// A command that comes again under its command_id: it is answered from the log, joined to its first
// copy, or, for a bare lease that only the store knows, left to be asked for there. Owns nothing;
// the log is command_log.h.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "src/engine/core/command_log.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/support/callers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Retries {
 public:
  // What is known of a command.
  struct Earlier {
    enum class Kind {
      kNone,      // nothing: it is run
      kAnswered,  // it has its answer by now
      kUnderWay,  // its first copy is: `under_way`
      kInStore,   // it was run before, and only the store knows what is left of it
    };
    Kind kind = Kind::kNone;
    UnderWay under_way = {};
    std::optional<LoggedAnswer> logged = {};  // kInStore; nothing: its answer is forgotten
  };

  Retries(const Turn* turn, Outbox* outbox, CommandLog* log, const Sessions* sessions, Holds* holds)
      : turn_(*turn), outbox_(*outbox), log_(*log), sessions_(*sessions), holds_(*holds) {}

  // An acquire. `in_store`: of a bare lease; then with a known owner also what is forgotten here
  // may be asked for.
  Earlier OfAcquire(const SharedText& log_key, uint64_t digest, const Caller& caller, bool in_store,
                    bool owner_known);
  // A release, or with `in_store` the renewal of a bare lease.
  Earlier Of(const SharedText& log_key, uint64_t digest, const Caller& caller, bool in_store) {
    return OfAcquire(log_key, digest, caller, in_store, /*owner_known=*/false);
  }

  // Notes what a command was answered, for as long as one of its holds lives; null: a bare lease.
  void Finish(const SharedText& log_key, LoggedAnswer answer, const Hold* hold, size_t callers);

  // Who asks, for the command log. `on_stream`: on the session's own stream, which nobody else can
  // use; whoever knows the id of a session may name it in a call.
  SharedText ScopeOf(const CommandHead& head, const SharedText& session_id, const SharedText& owner,
                     bool on_stream) const;

 private:
  void NoteTold(const LoggedAnswer& logged, uint64_t channel);
  Answer CopyOf(const LoggedAnswer& logged, const Caller& caller) const;
  Answer CopyOfAll(const LoggedAnswer& logged, const Caller& caller) const;

  const Turn& turn_;
  Outbox& outbox_;
  CommandLog& log_;
  const Sessions& sessions_;
  Holds& holds_;
};

absl::Status CommandMismatch();

// What tells a command from another one under the same id: all that it asks for.
uint64_t DigestOf(const Acquire& command);
uint64_t DigestOf(const AcquireAll& command);

}  // namespace holdfast::engine
