// SPDX-License-Identifier: Apache-2.0
#include "src/engine/session/sessions.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

// Beyond that, a grant that crosses the end of its session stays until its lease ends.
constexpr size_t kEndedSessionsKept = 4096;

}  // namespace

absl::Status ClosedByOperator() {
  return Fail(Reason::kSessionClosed, "", "an operator closed the session");
}

const Session& Sessions::Open(OpenSession command) {
  auto owned = std::make_unique<Session>(SessionTerms(command, turn_.options),
                                         command.resume
                                             ? Epochs::Resumed(command.earlier_epoch, command.epoch)
                                             : Epochs(command.epoch));
  Session& session = *owned;
  session.id = turn_.NewRecordId();
  session.session_id =
      command.session_id.empty() ? turn_.ids->NewShortId() : std::move(command.session_id);

  session.connection = command.head.connection;
  const uint64_t channel = command.head.reply_to.channel;
  session.state = session_state::Connected{channel};
  if (command.resume) session.state = session_state::Resuming{channel};
  session.principal = std::move(command.head.principal);
  session.credential = std::move(command.head.credential);
  session.tenant = tenants_.Of(session.principal);
  if (session.tenant != nullptr) {
    session.charged = true;
    ++session.tenant->sessions.mine();
    if (session.stationary()) session.tenant->stationary_sessions.mine().insert(session.id);
  }
  session.client_name = command.client_name;
  session.peer = std::move(command.peer);
  session.client = std::move(command.client);

  session.opened = turn_.now;
  session.last_ping = session.burst_start = session.before_burst = command.head.received;
  by_name_[session.session_id] = session.id;
  by_channel_[channel] = session.id;
  order_.insert(session.id);
  sessions_[session.id] = std::move(owned);
  Arm(session);
  return session;
}

const Session* Sessions::Find(LocalId id) const {
  if (id == 0) return nullptr;
  if (last_found_ != nullptr && last_found_->id == id) return last_found_;
  const auto it = sessions_.find(id);
  if (it == sessions_.end()) return nullptr;
  last_found_ = it->second.get();
  return last_found_;
}

const Session* Sessions::OfChannel(uint64_t channel) const {
  const auto it = by_channel_.find(channel);
  return it == by_channel_.end() ? nullptr : Find(it->second);
}

const Session* Sessions::LatestNamed(const SharedText& session_id) const {
  const auto it = by_name_.find(session_id);
  return it == by_name_.end() ? nullptr : Find(it->second);
}

const Session* Sessions::Named(const SharedText& session_id) const {
  const Session* session = LatestNamed(session_id);
  return session == nullptr || session->ending() ? nullptr : session;
}

uint64_t Sessions::EpochToSend(const Step& step) const {
  const uint64_t made = step.ref.epoch;
  if (made == kFixedEpoch || std::holds_alternative<GiveBackStep>(step.what)) return made;
  uint64_t epoch = made;
  if (const Session* const session = LatestNamed(step.ref.session)) {
    epoch = session->epochs.Latest(made);
  } else if (const auto ended = ended_.find(step.ref.session); ended != ended_.end()) {
    epoch = std::max(made, ended->second.Latest(made));
  }
  return std::holds_alternative<UndoStep>(step.what) ? CleanupEpoch(epoch) : epoch;
}

absl::Status Sessions::OfStream(ReplyTo reply_to, SharedText* session_id,
                                const Session** session) const {
  *session = OfChannel(reply_to.channel);
  if (*session == nullptr) return absl::OkStatus();
  if (!session_id->empty() && *session_id != (*session)->session_id) {
    return Fail(Reason::kInvalidField, "session_id",
                "session_id must be empty or the stream's own session");
  }
  *session_id = (*session)->session_id;
  return absl::OkStatus();
}

absl::Status Sessions::ForCommand(const SharedText& session_id, const Session** session) const {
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
  if (begun <= turn_.drained_to) return true;
  const Session* session = Find(id);
  return session != nullptr && (session->ending() || session->closing);
}

absl::Status Sessions::WhyOver(LocalId id) const {
  const Session* session = Find(id);
  if (session != nullptr && session->ending()) {
    const absl::Status& status = session->as<session_state::Ending>()->status;
    return status.ok() ? Fail(Reason::kSessionNotFound, "session_id",
                              "the session ended while this command was waiting")
                       : status;
  }
  if (session != nullptr && session->closing) return ClosedByOperator();
  return Fail(Reason::kDraining, "", "the daemon is shutting down");
}

void Sessions::NotePing(const Session& session, BootTime received) {
  Session& mine = *sessions_.at(session.id);
  if (received - mine.burst_start > Session::kBurstTime) {
    mine.burst_start = received;
    mine.before_burst = mine.last_ping;
  }
  mine.last_ping = std::max(mine.last_ping, received);
  if (session.confirmed()) mine.relied_until.reset();
}

void Sessions::NoteReliedOn(const Session& session, BootTime on_leases, BootTime until) {
  Session& mine = *sessions_.at(session.id);
  mine.leases_relied_until = std::max(mine.leases_relied_until, on_leases);
  mine.relied_until = std::max({session.relied_until.value_or(until), on_leases, until});
}

void Sessions::EndStallAllowance(const Session& session) {
  Session& mine = *sessions_.at(session.id);
  if (mine.relied_until > mine.leases_relied_until) mine.relied_until = mine.leases_relied_until;
}

void Sessions::NoteChannelGone(const Session& session) {
  by_channel_.erase(session.channel());
  const Disconnect since{turn_.now, turn_.store_life};
  session_state::State& state = sessions_.at(session.id)->state;
  if (auto* const ending = std::get_if<session_state::Ending>(&state)) {
    ending->channel = 0;
    ending->since = since;
  } else {
    state = session_state::Broken{since};
  }
}

void Sessions::NoteDetached(const Session& session) {
  by_channel_.erase(session.channel());
  sessions_.at(session.id)->state = session_state::Detached{{turn_.now, turn_.store_life}};
}

void Sessions::Attach(const Session& session, const OpenSession& command) {
  Session& mine = *sessions_.at(session.id);
  by_channel_.erase(session.channel());
  mine.state = session_state::Resuming{command.head.reply_to.channel};
  mine.terms = session.terms.AfterResume(command);
  mine.epochs.Resume(command.earlier_epoch, command.epoch);
  mine.peer = command.peer;
  mine.client = command.client;
  mine.credential = command.head.credential;
  mine.last_ping = std::max(mine.last_ping, command.head.received);
  by_channel_[session.channel()] = session.id;
  Arm(session);
}

void Sessions::NoteOpened(const Session& session) {
  sessions_.at(session.id)->state = session_state::Connected{session.channel()};
}

void Sessions::Confirm(const Session& session) {
  Session& mine = *sessions_.at(session.id);
  mine.epochs.Confirm();
  mine.relied_until.reset();
}

bool Sessions::NoteEarlyReentry(const Session& session) {
  EarlyReentry& early = sessions_.at(session.id)->early_reentry;
  if (early.epoch != session.epoch()) early = {session.channel(), session.epoch()};
  return early.channel == session.channel();
}

void Sessions::BeginClosing(const Session& session) { sessions_.at(session.id)->closing = true; }

void Sessions::BeginEnding(const Session& session, EndCause cause) {
  const Disconnect* const since = session.disconnect();
  sessions_.at(session.id)->state =
      session_state::Ending{.channel = session.channel(),
                            .since = since != nullptr ? *since : Disconnect{},
                            .status = EndStatus(cause),
                            .leaves_holds = OutcomeOf(session, cause) == EndOutcome::kAbandon,
                            .closed_by_client = cause == EndCause::kClosed};
  order_.erase(session.id);
}

void Sessions::Discharge(const Session& session) {
  if (!std::exchange(sessions_.at(session.id)->charged, false)) return;
  --session.tenant->sessions.mine();
  session.tenant->stationary_sessions.mine().erase(session.id);
}

void Sessions::Forget(const Session& session) {
  timers_.Disarm({TimerKind::kSession, session.id, session.id}, session.timer_at);
  if (session.channel() != 0) by_channel_.erase(session.channel());
  // One that came back meanwhile, from another daemon, has the name now.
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

void Sessions::Arm(const Session& session, BootTime at) {
  Session& mine = *sessions_.at(session.id);
  if (session.timer_at <= turn_.now) mine.timer_at = BootTime::Infinite();  // it has gone off
  timers_.Arm({TimerKind::kSession, session.id, session.id}, at, &mine.timer_at);
}

}  // namespace holdfast::engine
