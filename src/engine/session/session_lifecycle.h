// SPDX-License-Identifier: Apache-2.0
//
// Opens sessions, handles their pings, and ends them. It observes the causes of an end, such as a
// closed stream, an expired TTL or an exited process. The table in ending.h says what follows from
// each. It also cancels the commands of a unary call that ends.
//
// A drain is the daemon's graceful shutdown, and a client is often killed just after it begins. So
// a drain lingers: when a client on a direct connection leaves, its session is kept for a moment,
// to release the holds if the process ends.
#pragma once

#include <optional>

#include "src/engine/core/context.h"
#include "src/engine/holding/holds.h"
#include "src/engine/multikey/acquire_sets.h"
#include "src/engine/observe/watches.h"
#include "src/engine/requests/releases.h"
#include "src/engine/session/resumes.h"
#include "src/engine/waiting/wait_queue.h"

namespace holdfast::engine {

class SessionLifecycle {
 public:
  SessionLifecycle(Context* ctx, Holds* holds, WaitQueue* queue, AcquireSets* sets,
                   Watches* watches, Resumes* resumes, Releases* releases)
      : ctx_(*ctx),
        holds_(*holds),
        queue_(*queue),
        sets_(*sets),
        watches_(*watches),
        resumes_(*resumes),
        releases_(*releases) {}

  void Handle(OpenSession command);
  void Handle(const Ping& command);
  void Handle(const Detach& command);
  void Handle(const Cancel& command);
  void Handle(const ChannelClosed& command);
  void Handle(const SlowReader& command);

  // Ends the session if ending.h says so, and otherwise arms its timer again.
  void OnTimer(LocalId session);
  // Reviews the sessions that the agenda lists because a hold of theirs has ended. They may have
  // had no other reason to stay.
  void AfterHoldsEnded();

  // Announces the drain to the session's client.
  void OnDrain(Session& session, absl::Duration limit);
  // Ends the session here and leaves its holds, so that its client can resume it at another daemon.
  void HandToNextDaemon(Session& session);

  // One step of the task kEndSession. False: it is done.
  bool ContinueEnd(const DeferredTask& task);
  // Fails one waiting acquire of the session. False: there is none.
  bool FailOneOf(const Session& session);

 private:
  // Confirms a client's `close` by ending its stream. If there are holds to release, it first
  // checks that the store responds, because a store can be silent for seconds before that is
  // noticed. Without a response the client gets no confirmation, and repeats its `close` at another
  // daemon. A store that is known to be down, or that fails the check, does not delay it.
  void ConfirmClose(uint64_t channel, const Session* session);
  // Starts the linger, or shortens it so that this session still has time to reach the next daemon.
  void LimitLinger(const Session& session);
  // When a drain stops watching the process of a disconnected session.
  BootTime WatchedUntil(const Session& session) const;
  void ReviewConnected(Session& session);
  void ReviewDisconnected(Session& session);
  // Notes until when the client may rely on its holds if its stream has ended in this way.
  void NoteReliance(Session& session, StreamEnd how);
  // Returns whether the client's process has ended, and with it the session.
  bool EndIfExited(Session& session);
  // Releases each hold as its client would. The responses go to no channel.
  void ReleaseForClient(const Session& session);
  // The session counts as ended from now on. A deferred task disposes of its waiters and holds.
  void End(Session& session, EndCause cause);
  // Deletes the record. If `why` is an error, the stream is ended with it.
  void Forget(Session& session, const absl::Status& why);

  Context& ctx_;
  Holds& holds_;
  WaitQueue& queue_;
  AcquireSets& sets_;
  Watches& watches_;
  Resumes& resumes_;
  Releases& releases_;
  std::optional<BootTime> linger_until_;
};

}  // namespace holdfast::engine
