// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/session_life.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {

void SessionLife::Handle(OpenSession command) {
  absl::Status valid = Validate(command, turn_.options);
  if (valid.ok() && turn_.draining) {
    valid = Fail(Reason::kDraining, "", "the daemon is shutting down; connect to another daemon");
  }
  if (valid.ok() && sessions_.all().size() >= limits::kMaxSessions) {
    valid =
        Fail(Reason::kLimitReached, "sessions", "this daemon has reached its limit on sessions");
  }
  if (!valid.ok()) return outbox_.Send(command.head.reply_to.channel, EndStream{valid});
  if (command.resume) return resumes_.Handle(std::move(command));
  const Session& session = sessions_.Open(std::move(command));
  outbox_.Send(session.channel, session.Describe());
}

void SessionLife::Handle(const Ping& command) {
  const Session* session = sessions_.OfChannel(command.head.reply_to.channel);
  // Ended meanwhile: its stream is being ended too.
  if (session == nullptr || session->ending) return;
  sessions_.NotePing(*session, command.head.received);
  Pong pong{command.head.reply_to.request_id, std::nullopt};
  session->lease_ends->Report(command.head.received, &pong);
  outbox_.Send(session->channel, std::move(pong));
}

void SessionLife::Handle(const Detach& command) {
  const ReplyTo reply_to = command.head.reply_to;
  const Session* session = sessions_.OfChannel(reply_to.channel);
  if (session == nullptr || session->ending) return;
  if (session->detachable && turn_.draining) return LeaveToNext(*session);
  outbox_.Reply(reply_to, Fail(Reason::kInvalidField, "detach",
                               "detach needs a draining daemon and the \"detach\" feature"));
}

void SessionLife::Handle(const Cancel& command) {
  if (!queue_.Cancel(command.target)) sets_.Cancel(command.target);
}

void SessionLife::Handle(const ChannelClosed& command) {
  const Session* session = sessions_.OfChannel(command.channel);
  if (session == nullptr) {
    watching_.OnChannelClosed(command.channel);
    sets_.OnChannelClosed(command.channel);
    return queue_.OnChannelClosed(command.channel);
  }
  const bool may_live = command.how == StreamEnd::kFellSilent;
  const bool has_ttl = session->ttl > absl::ZeroDuration();
  // A client may also half-close an attempt that it has abandoned.
  const bool may_return =
      session->outlives_stream() && (command.how != StreamEnd::kFinished || !session->confirmed());
  sessions_.NoteChannelGone(*session);
  if (session->ending) return;
  // Another daemon takes it up, before its leases end.
  if (may_return && turn_.draining) return LeaveToNext(*session);
  if (may_return || (may_live && has_ttl)) return sessions_.Arm(*session);
  // Without a ttl nothing but the leases says how long it relies on what it holds.
  End(*session, absl::OkStatus(), /*leaves_holds=*/may_live);
}

void SessionLife::LeaveToNext(const Session& session) {
  // A client that still waits for `opened` has nothing to learn: its attempt just fails.
  if (session.detachable && session.channel != 0 && *session.resuming == nullptr) {
    outbox_.Send(session.channel, Detached{});
  }
  End(session,
      Fail(Reason::kDraining, "", "the daemon has shut down; resume the session at another daemon"),
      /*leaves_holds=*/true);
}

void SessionLife::Handle(const SlowReader& command) {
  if (sessions_.OfChannel(command.channel) == nullptr) return;
  outbox_.Send(command.channel,
               EndStream{Fail(Reason::kSlowReader, "",
                              "the stream was ended because the client does not read its events")});
  // That is no proof of its death: what it holds it may rely on until its ttl is over.
  Handle(ChannelClosed{command.channel, StreamEnd::kFellSilent});
}

void SessionLife::OnTimer(LocalId id) {
  const Session* session = sessions_.Find(id);
  if (session == nullptr || session->ending) return;
  if (session->ends() > turn_.now) return sessions_.Arm(*session);  // it pinged since
  // Without a ttl, only the leases limit how long the client relies on its holds.
  End(*session,
      Fail(Reason::kSessionExpired, "",
           "the session's TTL passed without a ping; its locks are lost"),
      /*leaves_holds=*/session->ttl == absl::ZeroDuration());
}

void SessionLife::End(const Session& session, const absl::Status& why, bool leaves_holds) {
  sessions_.BeginEnding(session, why, leaves_holds);
  chores_.Begin({.kind = Chore::Kind::kEndSession, .session = session.id});
}

void SessionLife::Forget(const Session& session, const absl::Status& why) {
  if (session.channel != 0 && !why.ok()) outbox_.Send(session.channel, EndStream{why});
  sessions_.Forget(session);
}

bool SessionLife::FailOneOf(const Session& session) {
  if (!session.sets->empty()) {
    sets_.End(*session.sets->begin(), sessions_.WhyOver(session.id));
  } else if (!session.waiters->empty()) {
    queue_.Answer(*queue_.Find(*session.waiters->begin()), sessions_.WhyOver(session.id));
  } else {
    return false;
  }
  return true;
}

bool SessionLife::EndMore(const Chore& chore) {
  const Session& session = *sessions_.Find(chore.session);
  if (FailOneOf(session)) return true;
  if (session.holds->empty()) {
    Forget(session, session.end_status);
    return false;
  }
  const Hold& hold = *holds_.Find(*session.holds->begin());
  const bool goes_on = session.leaves_holds && session.resumable();
  if (session.channel != 0 && !session.end_status.ok() && !goes_on && !hold.lost && !hold.partial) {
    outbox_.Send(session.channel, Lost{hold.key->name, hold.owner, hold.hold_id, hold.token,
                                       LossReason::kSessionClosed});
  }
  if (session.leaves_holds && !hold.partial) {
    holds_.Abandon(hold);
  } else {
    if (session.confirmed() && !hold.being_released()) {
      RecordGivenUp(hold, LossReason::kSessionClosed, turn_);
    }
    holds_.GiveBack(hold);
  }
  return true;
}

void SessionLife::EndClosed() {
  if (!agenda_.has_sessions()) return;
  for (const LocalId id : agenda_.TakeSessions()) {
    const Session* session = sessions_.Find(id);
    if (session == nullptr || session->ending) continue;
    const bool busy =
        !session->waiters->empty() || !session->sets->empty() || !session->holds->empty();
    if (!busy) Forget(*session, ClosedByOperator());
  }
}

}  // namespace holdfast::engine
