// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/sessions.h"

#include <algorithm>
#include <utility>

#include "src/base/status.h"

namespace holdfast::engine {
namespace {

// Beyond that, a grant that crosses the end of its session stays until its lease ends.
constexpr size_t kEndedSessionsKept = 4096;

}  // namespace

absl::Status ClosedByOperator() {
  return Fail(Reason::kSessionClosed, "", "an operator closed the session");
}

Session& Sessions::Open(OpenSession command) {
  auto owned = std::make_unique<Session>(SessionTerms(command, env_.options),
                                         command.resume
                                             ? Epochs::Resumed(command.earlier_epoch, command.epoch)
                                             : Epochs(command.epoch));
  Session& session = *owned;
  session.id = env_.NewRecordId();
  session.session_id =
      command.session_id.empty() ? env_.ids->NewShortId() : std::move(command.session_id);

  session.connection = command.head.connection;
  const uint64_t channel = command.head.reply_to.channel;
  session.state = session_state::Connected{channel};
  if (command.resume) session.state = session_state::Resuming{channel};
  session.principal = std::move(command.head.principal);
  session.credential = std::move(command.head.credential);
  session.tenant = tenants_.Of(session.principal);
  if (session.tenant != nullptr) {
    session.charged = true;
    ++session.tenant->sessions;
    if (session.stationary()) session.tenant->stationary_sessions.insert(session.id);
  }
  session.client_name = command.client_name;
  session.peer = std::move(command.peer);
  session.client = std::move(command.client);

  session.opened = env_.now;
  session.last_ping = session.burst_start = session.before_burst = command.head.received;
  by_name_[session.session_id] = session.id;
  by_channel_[channel] = session.id;
  order_.insert(session.id);
  sessions_[session.id] = std::move(owned);
  Arm(session);
  return session;
}

Session* Sessions::Find(LocalId id) const {
  if (id == 0) return nullptr;
  if (last_found_ != nullptr && last_found_->id == id) return last_found_;
  const auto it = sessions_.find(id);
  if (it == sessions_.end()) return nullptr;
  last_found_ = it->second.get();
  return last_found_;
}

Session* Sessions::OfChannel(uint64_t channel) const {
  const auto it = by_channel_.find(channel);
  return it == by_channel_.end() ? nullptr : Find(it->second);
}

Session* Sessions::LatestNamed(const SharedText& session_id) const {
  const auto it = by_name_.find(session_id);
  return it == by_name_.end() ? nullptr : Find(it->second);
}

Session* Sessions::Named(const SharedText& session_id) const {
  Session* session = LatestNamed(session_id);
  return session == nullptr || session->ending() ? nullptr : session;
}

uint64_t Sessions::EpochToSend(const KeyRequest& request) const {
  const uint64_t made = request.ref.epoch;
  if (made == kFixedEpoch || std::holds_alternative<Cleanup>(request.what)) return made;
  uint64_t epoch = made;
  if (const Session* const session = LatestNamed(request.ref.session)) {
    epoch = session->epochs.Latest(made);
  } else if (const auto ended = ended_.find(request.ref.session); ended != ended_.end()) {
    epoch = std::max(made, ended->second.Latest(made));
  }
  return std::holds_alternative<UndoGrant>(request.what) ? CleanupEpoch(epoch) : epoch;
}

absl::Status Sessions::OfStream(ReplyTo reply_to, SharedText* session_id, Session** session) const {
  *session = OfChannel(reply_to.channel);
  if (*session == nullptr) return absl::OkStatus();
  if (!session_id->empty() && *session_id != (*session)->session_id) {
    return Fail(Reason::kInvalidField, "session_id",
                "session_id must be empty or the stream's own session");
  }
  *session_id = (*session)->session_id;
  return absl::OkStatus();
}

absl::Status Sessions::ForCommand(const SharedText& session_id, Session** session) const {
  if (*session == nullptr && session_id.empty()) return absl::OkStatus();
  if (*session == nullptr) *session = Named(session_id);
  if (*session == nullptr || (*session)->ending()) {
    return Fail(
        Reason::kSessionNotFound, "session_id",
        "no such session on this daemon; open one, or send the request to the session's daemon");
  }
  if (!(*session)->closing) return absl::OkStatus();
  return Fail(Reason::kSessionClosed, "session_id",
              "an operator closed the session; open a new one");
}

bool Sessions::IsOver(LocalId id, LocalId begun) const {
  if (begun <= env_.drained_up_to) return true;
  const Session* session = Find(id);
  return session != nullptr && (session->ending() || session->closing);
}

absl::Status Sessions::WhyOver(LocalId id) const {
  const Session* session = Find(id);
  if (session != nullptr && session->ending()) {
    const absl::Status& status = NotNull(session->as<session_state::Ending>()).status;
    return status.ok() ? Fail(Reason::kSessionNotFound, "session_id",
                              "the session ended while this command was waiting")
                       : status;
  }
  if (session != nullptr && session->closing) return ClosedByOperator();
  return Fail(Reason::kDraining, "", "the daemon is shutting down");
}

void Sessions::NotePing(Session& session, BootTime received) {
  if (received - session.burst_start > Session::kBurstTime) {
    session.burst_start = received;
    session.before_burst = session.last_ping;
  }
  session.last_ping = std::max(session.last_ping, received);
  if (session.confirmed()) session.relied_until.reset();
}

void Sessions::NoteReliedOn(Session& session, BootTime on_leases, BootTime until) {
  session.leases_relied_until = std::max(session.leases_relied_until, on_leases);
  session.relied_until = std::max({session.relied_until.value_or(until), on_leases, until});
}

void Sessions::EndStallAllowance(Session& session) {
  if (session.relied_until > session.leases_relied_until)
    session.relied_until = session.leases_relied_until;
}

void Sessions::NoteChannelGone(Session& session) {
  by_channel_.erase(session.channel());
  const Disconnect since{env_.now, env_.store_generation};
  session_state::State& state = session.state;
  if (auto* const ending = std::get_if<session_state::Ending>(&state)) {
    ending->channel = 0;
    ending->since = since;
  } else {
    state = session_state::Broken{since};
  }
}

void Sessions::NoteDetached(Session& session) {
  by_channel_.erase(session.channel());
  session.state = session_state::Detached{{env_.now, env_.store_generation}};
}

void Sessions::Attach(Session& session, const OpenSession& command) {
  by_channel_.erase(session.channel());
  session.state = session_state::Resuming{command.head.reply_to.channel};
  session.terms = session.terms.AfterResume(command);
  session.epochs.Resume(command.earlier_epoch, command.epoch);
  session.peer = command.peer;
  session.client = command.client;
  session.credential = command.head.credential;
  session.last_ping = std::max(session.last_ping, command.head.received);
  by_channel_[session.channel()] = session.id;
  Arm(session);
}

void Sessions::NoteOpened(Session& session) {
  session.state = session_state::Connected{session.channel()};
}

void Sessions::Confirm(Session& session) {
  session.epochs.Confirm();
  session.relied_until.reset();
}

bool Sessions::NoteEarlyReentry(Session& session) {
  EarlyReentry& early = session.early_reentry;
  if (early.epoch != session.epoch()) early = {session.channel(), session.epoch()};
  return early.channel == session.channel();
}

void Sessions::BeginClosing(Session& session) { session.closing = true; }

void Sessions::BeginEnding(Session& session, EndCause cause) {
  const Disconnect* const since = session.disconnect();
  session.state =
      session_state::Ending{.channel = session.channel(),
                            .since = since != nullptr ? *since : Disconnect{},
                            .status = EndStatus(cause),
                            .leaves_holds = OutcomeOf(session, cause) == EndOutcome::kAbandon,
                            .closed_by_client = cause == EndCause::kClosed};
  order_.erase(session.id);
}

void Sessions::Discharge(Session& session) {
  if (!std::exchange(session.charged, false)) return;
  --session.tenant->sessions;
  session.tenant->stationary_sessions.erase(session.id);
}

void Sessions::Forget(Session& session) {
  timers_.Disarm({TimerKind::kSession, session.id, session.id}, session.timer_at);
  if (session.channel() != 0) by_channel_.erase(session.channel());
  // The session may have returned from another daemon, and then a newer record has its id.
  if (const auto named = by_name_.find(session.session_id);
      named != by_name_.end() && named->second == session.id) {
    by_name_.erase(named);
  }
  order_.erase(session.id);
  if (session.epochs.raised() &&
      ended_.insert_or_assign(session.session_id, session.epochs).second) {
    ended_order_.push_back(session.session_id);
  }
  if (ended_order_.size() > kEndedSessionsKept) {
    ended_.erase(ended_order_.front());
    ended_order_.pop_front();
  }
  Discharge(session);
  last_found_ = nullptr;
  sessions_.erase(session.id);
}

void Sessions::Arm(Session& session, BootTime at) {
  if (session.timer_at <= env_.now) session.timer_at = BootTime::Infinite();  // the timer has fired
  timers_.Arm({TimerKind::kSession, session.id, session.id}, at, &session.timer_at);
}

}  // namespace holdfast::engine
