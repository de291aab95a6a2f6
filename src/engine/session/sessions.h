// SPDX-License-Identifier: Apache-2.0
//
// The table of sessions, and every transition of a session's record (session.h). It only records
// them: session_lifecycle.h and resumes.h decide when they happen.
#pragma once

#include <deque>
#include <memory>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "src/base/check.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/tenants.h"
#include "src/engine/records/key_request.h"
#include "src/engine/session/ending.h"
#include "src/engine/session/epochs.h"
#include "src/engine/session/session.h"
#include "src/engine/support/environment.h"
#include "src/engine/support/timers.h"

namespace holdfast::engine {

class Sessions {
 public:
  Sessions(Environment* env, Timers* timers, Tenants* tenants)
      : env_(*env), timers_(*timers), tenants_(*tenants) {}

  // ---- Lookups. A pointer is null if there is no such session.

  Session* Find(LocalId id) const;
  Session& Get(LocalId id) const { return NotNull(Find(id)); }
  Session* OfChannel(uint64_t channel) const;
  // By the id that clients know. Skips a session that is ending.
  Session* Named(const SharedText& session_id) const;
  // Finds an ending session too, unless a newer record has its id.
  Session* LatestNamed(const SharedText& session_id) const;
  bool IsKnown(const SharedText& session_id) const { return by_name_.contains(session_id); }
  // Oldest first, without those that are ending.
  const IdSet& in_order() const { return order_; }
  const absl::flat_hash_map<LocalId, std::unique_ptr<Session>>& all() const { return sessions_; }

  // The session of a command is found in two steps. If the command came on a session's stream,
  // OfStream sets `session` and fills in `session_id`. Otherwise ForCommand finds the session that
  // the command names. If `session` is still null, the command is sessionless.
  absl::Status OfStream(ReplyTo reply_to, SharedText* session_id, Session** session) const;
  absl::Status ForCommand(const SharedText& session_id, Session** session) const;

  // Whether the waiter or multi-key request with the id `begun` must no longer be granted, because
  // its session is ending or closing, or because the daemon drains. WhyOver is the error for its
  // callers.
  bool IsOver(LocalId session, LocalId begun) const;
  absl::Status WhyOver(LocalId session) const;

  // The epoch (src/base/epoch.h) under which a queued request goes to the store. A resume may have
  // raised it since the request was queued. The last epoch is also kept for a while after the
  // session has ended, because an undo must reach what was granted under it.
  uint64_t EpochToSend(const KeyRequest& request) const;

  // ---- Transitions

  // The command must be valid.
  Session& Open(OpenSession command);
  void NotePing(Session& session, BootTime received);
  // The stream has ended. The session may live on for its TTL or its reconnect grace.
  void NoteChannelGone(Session& session);
  // Its client has left a draining daemon.
  void NoteDetached(Session& session);
  // Records until when a silent client may rely on its holds: `on_leases` by their leases alone,
  // and `until` with the allowance for a stall. It never lowers either time.
  void NoteReliedOn(Session& session, BootTime on_leases, BootTime until);
  // Withdraws that allowance, so that the client counts as relying on the leases alone.
  void EndStallAllowance(Session& session);
  // Moves the session to the stream of a resume. Nothing more is sent to the earlier stream.
  void Attach(Session& session, const OpenSession& command);
  // The resume is complete, and the session is connected again.
  void NoteOpened(Session& session);
  // The client uses the current stream, so the epoch offered on it replaces the tentative one.
  void Confirm(Session& session);
  // A re-entry has arrived before the client confirmed its resume. Returns false if one has also
  // arrived on another stream with the same secret; the caller must then refuse it.
  bool NoteEarlyReentry(Session& session);
  // An operator or the access policy has closed the session. ForCommand refuses it from now on.
  void BeginClosing(Session& session);
  // The cause must be one that ends the session: OutcomeOf (ending.h) must not return kWait.
  void BeginEnding(Session& session, EndCause cause);
  // The session no longer counts against its tenant's quota.
  void Discharge(Session& session);
  // Deletes the record.
  void Forget(Session& session);

  // Arms the session's timer for its expiry, or for `at`. An earlier timer stays.
  void Arm(Session& session) { Arm(session, session.ends()); }
  void Arm(Session& session, BootTime at);

 private:
  Environment& env_;
  Timers& timers_;
  Tenants& tenants_;
  absl::flat_hash_map<LocalId, std::unique_ptr<Session>> sessions_;
  mutable Session* last_found_ = nullptr;  // a cache: one input looks up one session many times
  IdSet order_;
  absl::flat_hash_map<SharedText, LocalId> by_name_;
  absl::flat_hash_map<uint64_t, LocalId> by_channel_;
  // The epochs of the latest resumed sessions that have ended.
  absl::flat_hash_map<SharedText, Epochs> ended_;
  std::deque<SharedText> ended_order_;
};

// The error for the commands and the stream of a session that an operator has closed.
absl::Status ClosedByOperator();

}  // namespace holdfast::engine
