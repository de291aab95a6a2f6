// SPDX-License-Identifier: Apache-2.0
//
// The life of clients' streams, from open to the last hold that is given back, and the end of unary
// calls. Owns nothing: the sessions are in sessions.h.
#pragma once

#include "src/engine/api/commands.h"
#include "src/engine/core/agenda.h"
#include "src/engine/core/outbox.h"
#include "src/engine/core/sessions.h"
#include "src/engine/holding/holds.h"
#include "src/engine/lifecycle/resumes.h"
#include "src/engine/multikey/sets.h"
#include "src/engine/observe/watching.h"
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
  // Its ttl may be over.
  void OnTimer(LocalId session);

  // A step of kEndSession. False: it is done.
  bool EndMore(const Chore& chore);
  // Answers one acquire of the session's. False: there is none.
  bool FailOneOf(const Session& session);
  // Ends those that an operator closed and whose holds are over.
  void EndClosed();

 private:
  // From now on it counts as ended; its chore gives back everything and forgets it. With a status
  // the stream (where there is one) is told of each loss and then ended.
  void End(const Session& session, const absl::Status& why, bool leaves_holds = false);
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
};

}  // namespace holdfast::engine
