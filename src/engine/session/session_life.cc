// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/session_life.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

// Between two questions to a DirectPeer.
constexpr absl::Duration kMinPeerPoll = absl::Milliseconds(1);
constexpr absl::Duration kMaxPeerPoll = absl::Milliseconds(25);
// A dying process closes its sockets a moment before it has ended. A drain waits that long.
constexpr absl::Duration kExitDelay = absl::Milliseconds(250);

// The next daemon may start only when this one has exited, so the linger takes at most this part of
// any lease.
constexpr int kLingersPerLease = 15;

bool IsKnownToClient(const Hold& hold) {
  return hold.taken_over || !MayBeUnreceived(*hold.session, hold.granted);
}

}  // namespace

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
  outbox_.Send(session.channel(), session.Describe());
}

void SessionLife::Handle(const Ping& command) {
  const Session* session = sessions_.OfChannel(command.head.reply_to.channel);
  // Ended meanwhile: its stream is being ended too.
  if (session == nullptr || session->ending()) return;
  sessions_.NotePing(*session, command.head.received);
  Pong pong{command.head.reply_to.request_id, std::nullopt};
  session->lease_ends->Report(command.head.received, &pong);
  outbox_.Send(session->channel(), std::move(pong));
}

void SessionLife::Handle(const Detach& command) {
  const ReplyTo reply_to = command.head.reply_to;
  const Session* session = sessions_.OfChannel(reply_to.channel);
  if (session == nullptr || session->ending()) return;
  if (!session->terms.detachable() || !turn_.draining) {
    return outbox_.Reply(reply_to,
                         Fail(Reason::kInvalidField, "detach",
                              "detach needs a draining daemon and the \"detach\" feature"));
  }
  LimitLinger(*session);
  if (session->terms.direct() == nullptr || session->holds->empty()) return LeaveToNext(*session);
  outbox_.Send(session->channel(), Detached{});
  outbox_.Send(session->channel(), EndStream{EndStatus(EndCause::kDrained)});
  sessions_.NoteDetached(*session);
  NoteReliance(*session, StreamEnd::kByClient);
  ReviewDisconnected(*session);
}

void SessionLife::LimitLinger(const Session& session) {
  if (session.holds->empty()) return;
  absl::Duration linger = turn_.options.drain_linger;
  for (const LocalId id : *session.holds) {
    const Hold& hold = *holds_.Find(id);
    // The client cannot send progress heartbeats until it has resumed.
    linger = std::min(
        {linger, hold.lease() / kLingersPerLease, (hold.terms->feeding.end - turn_.now) / 2});
  }
  linger_until_ = std::min(linger_until_.value_or(BootTime::Infinite()), turn_.now + linger);
}

BootTime SessionLife::WatchedUntil(const Session& session) const {
  if (session.terms.direct() == nullptr) return turn_.now;
  const BootTime linger_end =
      session.holds->empty() ? turn_.now : linger_until_.value_or(turn_.now);
  if (session.as<session_state::Detached>() != nullptr) return linger_end;
  return std::max(linger_end, session.disconnect()->at + kExitDelay);
}

void SessionLife::Handle(const Cancel& command) {
  if (!queue_.Cancel(command.target)) sets_.Cancel(command.target);
}

void SessionLife::Handle(const ChannelClosed& command) {
  const Session* session = sessions_.OfChannel(command.channel);
  if (command.awaits_end) ConfirmClose(command.channel, session);
  if (session == nullptr) {
    watching_.OnChannelClosed(command.channel);
    sets_.OnChannelClosed(command.channel);
    return queue_.OnChannelClosed(command.channel);
  }
  sessions_.NoteChannelGone(*session);
  if (session->ending()) return;
  const EndCause cause = CauseOf(command.how);
  if (OutcomeOf(*session, cause) != EndOutcome::kWait) return End(*session, cause);
  if (turn_.draining) LimitLinger(*session);
  NoteReliance(*session, command.how);
  ReviewDisconnected(*session);
}

void SessionLife::ConfirmClose(uint64_t channel, const Session* session) {
  if (session == nullptr || session->holds->empty() || !turn_.store_up || turn_.draining) {
    return outbox_.Send(channel, EndStream{});
  }
  outbox_.Ask(InspectOp{holds_.Find(*session->holds->begin())->key->name}, ForClose{channel});
}

void SessionLife::OnDrain(const Session& session, absl::Duration limit) {
  if (session.channel() == 0) {
    if (session.outlives_stream()) ReviewDisconnected(session);
    return;
  }
  outbox_.Send(session.channel(), Draining{limit});
  // The drain waits only for holds, so it may be over before this client can ask to detach.
  if (session.terms.detachable() && session.holds->empty() && !session.waiters->empty()) {
    LeaveToNext(session);
  }
}

void SessionLife::LeaveToNext(const Session& session) {
  if (EndIfExited(session)) return;
  // A client that still waits for `opened` has nothing to learn: its attempt just fails.
  if (session.terms.detachable() && session.as<session_state::Connected>() != nullptr) {
    outbox_.Send(session.channel(), Detached{});
  }
  End(session, EndCause::kDrained);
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
  if (session == nullptr || session->ending()) return;
  session->channel() != 0 ? ReviewConnected(*session) : ReviewDisconnected(*session);
}

void SessionLife::ReviewConnected(const Session& session) {
  if (session.ends() > turn_.now) return sessions_.Arm(session);  // it pinged since
  // Its client cannot ping yet.
  if (session.terms.survives_breaks() && session.as<session_state::Resuming>() != nullptr) {
    return End(session, EndCause::kUnopened);
  }
  if (session.terms.direct() == nullptr) return End(session, EndCause::kTimeout);
  if (EndIfExited(session)) return;
  // By then the client's own validity had ended; the other half of the margin covers the drift.
  const BootTime expired = session.ends() - SafetyMargin(session.terms.ttl()) / 2;
  if (session.terms.direct()->WasConnectedAt(expired)) return End(session, EndCause::kTimeout);
  if (!session.relied_until.has_value()) NoteReliance(session, StreamEnd::kFellSilent);
  if (!session.IsReliedOnAt(turn_.now)) return End(session, EndCause::kTimeout);
  sessions_.Arm(session, turn_.now + kMaxPeerPoll);
}

void SessionLife::ReviewDisconnected(const Session& session) {
  if (EndIfExited(session)) return;
  const bool direct = session.terms.direct() != nullptr;
  const absl::Duration away = turn_.now - session.disconnect()->at;
  const BootTime leave_at =
      turn_.draining && session.outlives_stream() ? WatchedUntil(session) : BootTime::Infinite();
  if (leave_at <= turn_.now) return LeaveToNext(session);
  BootTime next = session.ends();
  if (session.IsReliedOnAt(turn_.now)) next = std::max(next, *session.relied_until);
  if (next <= turn_.now) return End(session, EndCause::kTimeout);
  if (direct) next = std::min(next, turn_.now + std::clamp(away, kMinPeerPoll, kMaxPeerPoll));
  sessions_.Arm(session, std::min(next, leave_at));
}

void SessionLife::NoteReliance(const Session& session, StreamEnd how) {
  if (!ReliesOnLeases(session)) return;
  BootTime on_leases = turn_.now;
  BootTime until = turn_.now;
  for (const LocalId id : *session.holds) {
    const Hold& hold = *holds_.Find(id);
    on_leases = std::max(on_leases, hold.lease_end);
    if (!IsKnownToClient(hold)) continue;
    until = std::max(until, ReliedUntil(session, how, hold.lease_end, hold.terms->max_hold_end));
  }
  sessions_.NoteReliedOn(session, on_leases, until);
}

bool SessionLife::EndIfExited(const Session& session) {
  if (session.terms.direct() == nullptr || !session.terms.direct()->HasExited()) return false;
  // A process that outlived its stream may have released its holds through another daemon.
  if (session.channel() == 0 && turn_.now - session.disconnect()->at > kExitDelay) {
    for (const LocalId id : *session.holds) RecordAbandoned(*holds_.Find(id), turn_);
  }
  // None of its attempts to resume is the live one now, so this one may release.
  if (!session.confirmed()) sessions_.Confirm(session);
  End(session, EndCause::kExited);
  return true;
}

void SessionLife::End(const Session& session, EndCause cause) {
  sessions_.BeginEnding(session, cause);
  chores_.Begin({.kind = Chore::Kind::kEndSession, .session = session.id});
}

void SessionLife::Forget(const Session& session, const absl::Status& why) {
  if (session.channel() != 0 && !why.ok()) outbox_.Send(session.channel(), EndStream{why});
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
  const auto& ending = *session.as<session_state::Ending>();
  if (FailOneOf(session)) return true;
  if (session.holds->empty()) {
    Forget(session, ending.status);
    return false;
  }
  const Hold& hold = *holds_.Find(*session.holds->begin());
  const bool goes_on = ending.leaves_holds && session.resumable();
  if (session.channel() != 0 && !ending.status.ok() && !goes_on && !hold.lost && !hold.partial) {
    outbox_.Send(session.channel(), Lost{hold.key->name, hold.owner, hold.hold_id, hold.token,
                                         LossReason::kSessionClosed});
  }
  if (ending.leaves_holds && !hold.partial) {
    holds_.Abandon(hold);
  } else if (ReasonOf(ending.status) == Reason::kSessionExpired) {
    holds_.GiveBackExpired(hold);
  } else {
    holds_.GiveBackUnreleased(hold, ending.closed_by_client);
  }
  return true;
}

void SessionLife::AfterHoldsEnded() {
  if (!agenda_.has_sessions()) return;
  for (const LocalId id : agenda_.TakeSessions()) {
    const Session* session = sessions_.Find(id);
    if (session == nullptr || session->ending()) continue;
    if (!session->holds->empty()) {
      // The holds that its client knew have moved or ended, and the oldest of the rest tells.
      if (!IsKnownToClient(*holds_.Find(*session->holds->begin())))
        sessions_.EndStallAllowance(*session);
      continue;
    }
    // Its one hold is over, and the server is about to close its stream.
    if (session->stationary()) sessions_.Discharge(*session);
    if (session->closing) {
      if (session->waiters->empty() && session->sets->empty()) Forget(*session, ClosedByOperator());
    } else if (session->channel() == 0) {
      ReviewDisconnected(*session);
    }
  }
}

}  // namespace holdfast::engine
