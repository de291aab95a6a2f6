// SPDX-License-Identifier: Apache-2.0
//
// Handles a command that arrives again under the same `command_id`, so that it takes effect only
// once. The retry gets the response from the command log (core/command_log.h), or joins its first
// copy if that is still in progress. Only the store knows the state of a sessionless lock, so for
// such a lock the user of this class must ask the store.
#pragma once

#include <cstdint>
#include <optional>

#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"

namespace holdfast::engine {

class Retries {
 public:
  // What is known about an earlier copy of a command.
  struct Earlier {
    enum class Kind {
      kNone,        // there is none, so the command must run
      kAnswered,    // the retry has been sent its response
      kInProgress,  // the retry must join `in_progress`
      kInStore,     // the command has run, and the store must say what is left of its hold
    };
    Kind kind = Kind::kNone;
    InProgress in_progress = {};
    std::optional<LoggedAnswer> logged = {};  // kInStore, unless the log has dropped the response
  };

  Retries(Context* ctx, Holds* holds) : ctx_(*ctx), holds_(*holds) {}

  // For an acquire. `in_store` is true for a sessionless lock. With `owner_known` too, the store
  // can be asked even if the log has dropped the response.
  Earlier OfAcquire(const SharedText& log_key, uint64_t digest, const Caller& caller, bool in_store,
                    bool owner_known);
  // For a release or a renewal. `in_store` is true for the renewal of a sessionless lock.
  Earlier Of(const SharedText& log_key, uint64_t digest, const Caller& caller, bool in_store) {
    return OfAcquire(log_key, digest, caller, in_store, /*owner_known=*/false);
  }

  // Logs the response to an acquire, and pins it while `hold` lives if there is room. `hold` is
  // null for a sessionless lock.
  void Finish(const SharedText& log_key, LoggedAnswer answer, Hold* hold, size_t callers);

  // Identifies the caller in the command log. Only its client can use a session's stream, but any
  // caller that knows the session's id can name it in a call. So the two have different scopes.
  SharedText ScopeOf(const CommandHead& head, const SharedText& session_id, const SharedText& owner,
                     bool on_stream) const;

 private:
  void NoteNotified(const LoggedAnswer& logged, uint64_t channel);
  Response CopyOf(const LoggedAnswer& logged, const Caller& caller) const;
  Response CopyOfAll(const LoggedAnswer& logged, const Caller& caller) const;

  Context& ctx_;
  Holds& holds_;
};

// The error for a different command under a used `command_id`.
absl::Status CommandMismatch();

// A hash of the fields that decide what is granted. A retry must have the same one.
uint64_t DigestOf(const Acquire& command);
uint64_t DigestOf(const AcquireAll& command);

}  // namespace holdfast::engine
