// SPDX-License-Identifier: Apache-2.0
//
// The life of clients' streams, from open to the last hold that is given back, and the end of unary
// calls. Owns only the end of the linger: the sessions are in sessions.h.
//
// It observes the causes of an end, and ending.h says what follows from each.
//
// A client is often killed just after its daemon is told to stop. So a drain lingers: it keeps the
// session of a direct client that has left for a moment, to release the holds if the process ends.
#pragma once

#include <optional>

#include "src/engine/api/commands.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/outbox.h"
#include "src/engine/holding/holds.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/observe/watching.h"
#include "src/engine/session/resumes.h"
#include "src/engine/session/sessions.h"
#include "src/engine/support/chores.h"
#include "src/engine/support/turn.h"
#include "src/engine/waiting/queue.h"

namespace holdfast::engine {

class SessionLife {
 public:
  SessionLife(const Turn* turn, Agenda* agenda, Outbox* outbox, Sessions* sessions, Chores* chores,
              Holds* holds, Queue* queue, Sets* sets, Watching* watching, Resumes* resumes)
      : turn_(*turn),
        agenda_(*agenda),
        outbox_(*outbox),
        sessions_(*sessions),
        chores_(*chores),
        holds_(*holds),
        queue_(*queue),
        sets_(*sets),
        watching_(*watching),
        resumes_(*resumes) {}

  void Handle(OpenSession command);
  void Handle(const Ping& command);
  void Handle(const Detach& command);
  void Handle(const Cancel& command);
  void Handle(const ChannelClosed& command);
  void Handle(const SlowReader& command);
  // The daemon is shutting down: another takes it up, before its leases end.
  void LeaveToNext(const Session& session);
  // Ends the session if ending.h says so, and otherwise sets its timer again.
  void OnTimer(LocalId session);

  // Announces the drain to its client.
  void OnDrain(const Session& session, absl::Duration limit);

  // A step of kEndSession. False: it is done.
  bool EndMore(const Chore& chore);
  // Answers one acquire of the session's. False: there is none.
  bool FailOneOf(const Session& session);
  // Reviews the sessions on the agenda, which may have had no other reason to stay.
  void AfterHoldsEnded();

 private:
  // Starts the linger, or shortens it so that this session still has time to reach the next daemon.
  // A store can be silent for seconds before that is noticed. If its response does not come, the
  // client gets no confirmation, and repeats its `close` at another daemon.
  void ConfirmClose(uint64_t channel, const Session* session);
  void LimitLinger(const Session& session);
  // When a drain stops watching the process of a disconnected session.
  BootTime WatchedUntil(const Session& session) const;
  void ReviewConnected(const Session& session);
  void ReviewDisconnected(const Session& session);
  // Notes until when the client may rely on its holds if its stream has ended in this way.
  void NoteReliance(const Session& session, StreamEnd how);
  // Returns whether the client's process has ended, and with it the session.
  bool EndIfExited(const Session& session);

  // From now on it counts as ended; its chore gives back everything and forgets it. With a status
  // the stream (where there is one) is told of each loss and then ended.
  void End(const Session& session, EndCause cause);
  void Forget(const Session& session, const absl::Status& why);

  const Turn& turn_;
  Agenda& agenda_;
  Outbox& outbox_;
  Sessions& sessions_;
  Chores& chores_;
  Holds& holds_;
  Queue& queue_;
  Sets& sets_;
  Watching& watching_;
  Resumes& resumes_;
  std::optional<BootTime> linger_until_;
};

}  // namespace holdfast::engine
