// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/session_lifecycle.h"

#include <algorithm>
#include <utility>

#include "src/base/check.h"
#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/validate.h"
#include "src/engine/records/hold_telemetry.h"

namespace holdfast::engine {
namespace {

// The bounds of the interval at which a DirectPeer is polled.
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

void SessionLifecycle::Handle(OpenSession command) {
  absl::Status valid = Validate(command, ctx_.options);
  // A stationary session is resumed only to release its hold, which a drain still allows.
  if (valid.ok() && ctx_.draining && !(command.resume && command.stationary)) {
    valid = Fail(Reason::kDraining, "", "the daemon is shutting down; connect to another daemon");
  }
  if (valid.ok() && ctx_.sessions.all().size() >= limits::kMaxSessions) {
    valid =
        Fail(Reason::kLimitReached, "sessions", "this daemon has reached its limit on sessions");
  }
  if (!valid.ok()) return ctx_.outbox.Send(command.head.reply_to.channel, EndStream{valid});
  if (command.resume) return resumes_.Handle(std::move(command));
  const Session& session = ctx_.sessions.Open(std::move(command));
  ctx_.outbox.Send(session.channel(), session.Describe());
}

void SessionLifecycle::Handle(const Ping& command) {
  Session* session = ctx_.sessions.OfChannel(command.head.reply_to.channel);
  // Ended meanwhile: its stream is being ended too.
  if (session == nullptr || session->ending()) return;
  ctx_.sessions.NotePing(*session, command.head.received);
  Pong pong{command.head.reply_to.request_id, std::nullopt};
  session->lease_ends.Report(command.head.received, &pong);
  ctx_.outbox.Send(session->channel(), std::move(pong));
}

void SessionLifecycle::Handle(const Detach& command) {
  const ReplyTo reply_to = command.head.reply_to;
  Session* session = ctx_.sessions.OfChannel(reply_to.channel);
  if (session == nullptr || session->ending()) return;
  if (!session->terms.detachable() || !ctx_.draining) {
    return ctx_.outbox.Reply(reply_to,
                             Fail(Reason::kInvalidField, "detach",
                                  "detach needs a draining daemon and the \"detach\" feature"));
  }
  LimitLinger(*session);
  if (session->terms.direct() == nullptr || session->holds.empty())
    return HandToNextDaemon(*session);
  ctx_.outbox.Send(session->channel(), Detached{});
  ctx_.outbox.Send(session->channel(), EndStream{EndStatus(EndCause::kDrained)});
  ctx_.sessions.NoteDetached(*session);
  NoteReliance(*session, StreamEnd::kByClient);
  ReviewDisconnected(*session);
}

void SessionLifecycle::LimitLinger(const Session& session) {
  if (session.holds.empty()) return;
  absl::Duration linger = ctx_.options.drain_linger;
  for (const LocalId id : session.holds) {
    const Hold& hold = holds_.Get(id);
    // The client cannot send progress heartbeats until it has resumed.
    linger = std::min(
        {linger, hold.lease() / kLingersPerLease, (hold.details->feeding.end - ctx_.now) / 2});
  }
  linger_until_ = std::min(linger_until_.value_or(BootTime::Infinite()), ctx_.now + linger);
}

BootTime SessionLifecycle::WatchedUntil(const Session& session) const {
  if (session.terms.direct() == nullptr) return ctx_.now;
  const BootTime linger_end = session.holds.empty() ? ctx_.now : linger_until_.value_or(ctx_.now);
  if (session.as<session_state::Detached>() != nullptr) return linger_end;
  return std::max(linger_end, NotNull(session.disconnect()).at + kExitDelay);
}

void SessionLifecycle::Handle(const Cancel& command) {
  if (!queue_.Cancel(command.target)) sets_.Cancel(command.target);
}

void SessionLifecycle::Handle(const ChannelClosed& command) {
  Session* session = ctx_.sessions.OfChannel(command.channel);
  if (command.awaits_end) ConfirmClose(command.channel, session);
  if (session == nullptr) {
    watches_.OnChannelClosed(command.channel);
    sets_.OnChannelClosed(command.channel);
    return queue_.OnChannelClosed(command.channel);
  }
  ctx_.sessions.NoteChannelGone(*session);
  if (session->ending()) return;
  const EndCause cause = CauseOf(command.how);
  session->dropped_by_client = cause == EndCause::kDropped;
  if (OutcomeOf(*session, cause) != EndOutcome::kWait) return End(*session, cause);
  if (ctx_.draining) LimitLinger(*session);
  NoteReliance(*session, command.how);
  ReviewDisconnected(*session);
}

void SessionLifecycle::ConfirmClose(uint64_t channel, const Session* session) {
  if (session == nullptr || session->holds.empty() || !ctx_.store_up || ctx_.draining) {
    return ctx_.outbox.Send(channel, EndStream{});
  }
  ctx_.outbox.Request(InspectOp{holds_.Get(*session->holds.begin()).key->name}, ForClose{channel});
}

void SessionLifecycle::OnDrain(Session& session, absl::Duration limit) {
  if (session.channel() == 0) {
    if (session.outlives_stream()) ReviewDisconnected(session);
    return;
  }
  ctx_.outbox.Send(session.channel(), Draining{limit});
  // The drain waits only for holds, so it may be over before this client can ask to detach.
  if (session.terms.detachable() && session.holds.empty() && !session.waiters.empty()) {
    HandToNextDaemon(session);
  }
}

void SessionLifecycle::HandToNextDaemon(Session& session) {
  if (EndIfExited(session)) return;
  // A client that still waits for `opened` has nothing to learn: its attempt just fails.
  if (session.terms.detachable() && session.as<session_state::Connected>() != nullptr) {
    ctx_.outbox.Send(session.channel(), Detached{});
  }
  End(session, EndCause::kDrained);
}

void SessionLifecycle::Handle(const SlowReader& command) {
  if (ctx_.sessions.OfChannel(command.channel) == nullptr) return;
  ctx_.outbox.Send(
      command.channel,
      EndStream{Fail(Reason::kSlowReader, "",
                     "the stream was ended because the client does not read its events")});
  // That is no proof of the client's death, so it may rely on its holds until its TTL has passed.
  Handle(ChannelClosed{command.channel, StreamEnd::kFellSilent});
}

void SessionLifecycle::OnTimer(LocalId id) {
  Session* session = ctx_.sessions.Find(id);
  if (session == nullptr || session->ending()) return;
  session->channel() != 0 ? ReviewConnected(*session) : ReviewDisconnected(*session);
}

void SessionLifecycle::ReviewConnected(Session& session) {
  if (session.ends() > ctx_.now) return ctx_.sessions.Arm(session);  // it pinged since
  if (session.may_resume_again()) return End(session, EndCause::kUnopened);
  if (session.terms.direct() == nullptr) return End(session, EndCause::kTimeout);
  if (EndIfExited(session)) return;
  // By then the client's own validity had ended; the other half of the margin covers the drift.
  const BootTime expired = session.ends() - SafetyMargin(session.terms.ttl()) / 2;
  if (session.terms.direct()->WasConnectedAt(expired)) return End(session, EndCause::kTimeout);
  if (!session.relied_until.has_value()) NoteReliance(session, StreamEnd::kFellSilent);
  if (!session.IsReliedOnAt(ctx_.now)) return End(session, EndCause::kTimeout);
  ctx_.sessions.Arm(session, ctx_.now + kMaxPeerPoll);
}

void SessionLifecycle::ReviewDisconnected(Session& session) {
  if (EndIfExited(session)) return;
  const bool direct = session.terms.direct() != nullptr;
  const absl::Duration away = ctx_.now - NotNull(session.disconnect()).at;
  const BootTime leave_at =
      ctx_.draining && session.outlives_stream() ? WatchedUntil(session) : BootTime::Infinite();
  if (leave_at <= ctx_.now) return HandToNextDaemon(session);
  BootTime next = session.ends();
  if (session.IsReliedOnAt(ctx_.now)) next = std::max(next, *session.relied_until);
  if (next <= ctx_.now) return End(session, EndCause::kTimeout);
  if (direct) next = std::min(next, ctx_.now + std::clamp(away, kMinPeerPoll, kMaxPeerPoll));
  ctx_.sessions.Arm(session, std::min(next, leave_at));
}

void SessionLifecycle::NoteReliance(Session& session, StreamEnd how) {
  if (!ReliesOnLeases(session)) return;
  BootTime on_leases = ctx_.now;
  BootTime until = ctx_.now;
  for (const LocalId id : session.holds) {
    const Hold& hold = holds_.Get(id);
    on_leases = std::max(on_leases, hold.lease_end);
    if (!IsKnownToClient(hold)) continue;
    until = std::max(until, ReliedUntil(session, how, hold.lease_end, hold.details->max_hold_end));
  }
  ctx_.sessions.NoteReliedOn(session, on_leases, until);
}

bool SessionLifecycle::EndIfExited(Session& session) {
  if (session.terms.direct() == nullptr || !session.terms.direct()->HasExited()) return false;
  // Another process may still do the work, and keep the connection open.
  const bool releases = session.terms.releases_at_exit();
  if (releases && (session.channel() != 0 || !session.dropped_by_client)) return false;
  // A process that outlived its stream may have released its holds through another daemon.
  const bool may_have_moved =
      session.channel() == 0 && ctx_.now - NotNull(session.disconnect()).at > kExitDelay;
  if (may_have_moved) {
    for (const LocalId id : session.holds) RecordAbandoned(holds_.Get(id), ctx_);
  }
  // None of its attempts to resume is the live one now, so this one may release.
  if (!session.confirmed()) ctx_.sessions.Confirm(session);
  if (releases && !may_have_moved) ReleaseForClient(session);
  End(session, EndCause::kExited);
  return true;
}

void SessionLifecycle::ReleaseForClient(const Session& session) {
  if (session.holds.size() > limits::kMaxHoldsToResume) return;  // too many for one step
  for (const LocalId id : session.holds) {
    const Hold& hold = holds_.Get(id);
    if (hold.lost || hold.partial || hold.being_released()) continue;
    Release release;
    release.head.received = ctx_.now;
    release.name = hold.key->name;
    release.owner = hold.owner;
    release.hold_id = hold.hold_id;
    releases_.Handle(std::move(release));
  }
}

void SessionLifecycle::End(Session& session, EndCause cause) {
  ctx_.sessions.BeginEnding(session, cause);
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kEndSession, .session = session.id});
}

void SessionLifecycle::Forget(Session& session, const absl::Status& why) {
  if (session.channel() != 0 && !why.ok()) ctx_.outbox.Send(session.channel(), EndStream{why});
  ctx_.sessions.Forget(session);
}

bool SessionLifecycle::FailOneOf(const Session& session) {
  if (!session.sets.empty()) {
    sets_.End(*session.sets.begin(), ctx_.sessions.WhyOver(session.id));
  } else if (!session.waiters.empty()) {
    queue_.Respond(queue_.Get(*session.waiters.begin()), ctx_.sessions.WhyOver(session.id));
  } else {
    return false;
  }
  return true;
}

bool SessionLifecycle::ContinueEnd(const DeferredTask& task) {
  Session& session = ctx_.sessions.Get(task.session);
  const auto& ending = NotNull(session.as<session_state::Ending>());
  if (FailOneOf(session)) return true;
  if (session.holds.empty()) {
    Forget(session, ending.status);
    return false;
  }
  Hold& hold = holds_.Get(*session.holds.begin());
  const bool goes_on = ending.leaves_holds && session.resumable();
  if (session.channel() != 0 && !ending.status.ok() && !goes_on && !hold.lost && !hold.partial) {
    ctx_.outbox.Send(session.channel(), Lost{hold.key->name, hold.owner, hold.hold_id, hold.token,
                                             LossReason::kSessionClosed});
  }
  if (ending.leaves_holds && !hold.partial) {
    holds_.Abandon(hold);
  } else if (ReasonOf(ending.status) == Reason::kSessionExpired) {
    holds_.CleanUpExpired(hold);
  } else {
    holds_.CleanUpUnreleased(hold, ending.closed_by_client);
  }
  return true;
}

void SessionLifecycle::AfterHoldsEnded() {
  if (!ctx_.agenda.has_sessions()) return;
  for (const LocalId id : ctx_.agenda.TakeSessions()) {
    Session* session = ctx_.sessions.Find(id);
    if (session == nullptr || session->ending()) continue;
    if (!session->holds.empty()) {
      // If even the oldest remaining hold is unknown to the client, all that it knew have moved or
      // ended.
      if (!IsKnownToClient(holds_.Get(*session->holds.begin())))
        ctx_.sessions.EndStallAllowance(*session);
      continue;
    }
    // Its one hold is over, and the server is about to close its stream.
    if (session->stationary()) ctx_.sessions.Discharge(*session);
    if (session->closing) {
      if (session->waiters.empty() && session->sets.empty()) Forget(*session, ClosedByOperator());
    } else if (session->channel() == 0) {
      ReviewDisconnected(*session);
    }
  }
}

}  // namespace holdfast::engine
