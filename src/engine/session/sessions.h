// SPDX-License-Identifier: Apache-2.0
//
// Who is there: the sessions, found by id, by the id that clients know, and by their stream. Owns
// their records; what they hold and wait for is kept there by others. What happens when a session
// begins, falls silent or ends is SessionLife's business (session_life.h).
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "src/engine/api/commands.h"
#include "src/engine/core/tenants.h"
#include "src/engine/records/step.h"
#include "src/engine/session/ending.h"
#include "src/engine/session/session.h"
#include "src/engine/support/owned.h"
#include "src/engine/support/shares.h"
#include "src/engine/support/timers.h"
#include "src/engine/support/turn.h"

namespace holdfast::engine {

class Sessions {
 public:
  Sessions(Turn* turn, Timers* timers, Tenants* tenants)
      : turn_(*turn), timers_(*timers), tenants_(*tenants) {}

  // Of a valid command.
  const Session& Open(OpenSession command);
  // Null: there is none.
  const Session* Find(LocalId id) const;
  const Session* OfChannel(uint64_t channel) const;
  // Also one that is ending, unless another has taken its name.
  const Session* LatestNamed(const SharedText& session_id) const;
  // Not one that is ending.
  const Session* Named(const SharedText& session_id) const;
  // Also one that is ending.
  bool IsKnown(const SharedText& session_id) const { return by_name_.contains(session_id); }
  // A resume raises the session's epoch while its steps are queued. The last epoch is also known
  // for
  // a while after the record has ended, because an undo must reach what the store granted under it.
  uint64_t EpochToSend(const Step& step) const;

  // Whose a command is. One on a session's own stream is that session's: `session` is set, and
  // `session_id` filled in. Others may name one, which the second finds. OK and null: a bare lease.
  absl::Status OfStream(ReplyTo reply_to, SharedText* session_id, const Session** session) const;
  absl::Status ForCommand(const SharedText& session_id, const Session** session) const;

  // Whether what was begun as `begun`, in that session, is not to be granted any more; and why not.
  bool IsOver(LocalId session, LocalId begun) const;
  absl::Status WhyOver(LocalId session) const;

  void NotePing(const Session& session, BootTime received);
  // Its stream is gone; it may live on for its ttl or reconnect_grace.
  void NoteChannelGone(const Session& session);
  // Its client has left a draining daemon.
  void NoteDetached(const Session& session);
  // Raises Session::leases_relied_until and Session::relied_until.
  void NoteReliedOn(const Session& session, BootTime on_leases, BootTime until);
  // Lowers the second to the first.
  void EndStallAllowance(const Session& session);
  // Another stream stands for it from now on; nothing more is sent to the earlier one.
  void Attach(const Session& session, const OpenSession& command);
  // Its resume is answered.
  void NoteOpened(const Session& session);
  // The client uses the current stream: the epoch offered on it replaces the tentative one.
  void Confirm(const Session& session);
  // A re-entry has arrived before the confirmation. False: one has also arrived on another stream
  // with the same secret.
  bool NoteEarlyReentry(const Session& session);
  void BeginClosing(const Session& session);
  // For a cause whose outcome is not kWait.
  void BeginEnding(const Session& session, EndCause cause);
  // It no longer counts against its tenant's sessions.
  void Discharge(const Session& session);
  void Forget(const Session& session);
  // Looks at it when its ttl is over.
  void Arm(const Session& session) { Arm(session, session.ends()); }
  // Or at this time. An earlier timer stays.
  void Arm(const Session& session, BootTime at);

  // Oldest first, without those that are ending.
  const IdSet& in_order() const { return order_; }
  const absl::flat_hash_map<LocalId, std::unique_ptr<Session>>& all() const { return sessions_; }

  Owned<Shares, Holds> held;  // what all of them hold

 private:
  Turn& turn_;
  Timers& timers_;
  Tenants& tenants_;
  absl::flat_hash_map<LocalId, std::unique_ptr<Session>> sessions_;
  // What follows from one input asks for the same one many times.
  mutable const Session* last_found_ = nullptr;
  IdSet order_;
  absl::flat_hash_map<SharedText, LocalId> by_name_;
  absl::flat_hash_map<uint64_t, LocalId> by_channel_;
  // Of the latest resumed sessions that have ended.
  absl::flat_hash_map<SharedText, Epochs> ended_;
  std::deque<SharedText> ended_order_;
};

// What an operator's CloseSession says to whoever is concerned.
absl::Status ClosedByOperator();

}  // namespace holdfast::engine
