// SPDX-License-Identifier: Apache-2.0
#include "src/engine/core/sessions.h"

#include <algorithm>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

// An answer to a resume may be lost, too, and so may the next one's.
constexpr size_t kToldEpochs = 4;
// Beyond that, a grant that crosses the end of its session stays until its lease ends.
constexpr size_t kEndedSessionsKept = 4096;

}  // namespace

absl::Status ClosedByOperator() {
  return Fail(Reason::kSessionClosed, "", "an operator closed the session");
}

const Session& Sessions::Open(OpenSession command) {
  auto owned = std::make_unique<Session>();
  Session& session = *owned;
  session.id = turn_.NewRecordId();
  session.session_id =
      command.session_id.empty() ? turn_.ids->NewShortId() : std::move(command.session_id);
  session.epoch = command.resume ? TentativeEpoch(command.earlier_epoch) : command.epoch;
  session.first_epoch = session.epoch;
  session.told_epochs = {command.epoch};
  session.resumed = command.resume;
  session.reconnect_grace = command.reconnect_grace;
  session.detachable = command.detachable;
  session.survives_breaks = command.survives_breaks;
  session.direct = std::move(command.direct);
  session.connection = command.head.connection;
  session.channel = command.head.reply_to.channel;
  session.principal = std::move(command.head.principal);
  session.credential = std::move(command.head.credential);
  session.tenant = tenants_.Of(session.principal);
  if (session.tenant != nullptr) ++session.tenant->sessions.mine();
  session.client_name = command.client_name;
  session.peer = std::move(command.peer);
  session.client = std::move(command.client);
  session.ttl = command.ttl.value_or(limits::kDefaultTtl);
  session.lease =
      std::min(command.lease.value_or(turn_.options.default_lease), turn_.options.max_lease);
  session.opened = turn_.now;
  session.last_ping = command.head.received;
  by_name_[session.session_id] = session.id;
  by_channel_[session.channel] = session.id;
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
  return session == nullptr || session->ending ? nullptr : session;
}

uint64_t Sessions::LatestEpoch(const SharedText& session_id, uint64_t epoch) const {
  if (const Session* const session = LatestNamed(session_id)) {
    return session->first_epoch <= epoch ? session->epoch : epoch;
  }
  const auto ended = ended_.find(session_id);
  const bool same_record = ended != ended_.end() && ended->second.first <= epoch;
  return same_record ? std::max(epoch, ended->second.last) : epoch;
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
  if (*session == nullptr || (*session)->ending) {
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
  return session != nullptr && (session->ending || session->closing);
}

absl::Status Sessions::WhyOver(LocalId id) const {
  const Session* session = Find(id);
  if (session != nullptr && session->ending) {
    return session->end_status.ok() ? Fail(Reason::kSessionNotFound, "session_id",
                                           "the session ended while this command was waiting")
                                    : session->end_status;
  }
  if (session != nullptr && session->closing) return ClosedByOperator();
  return Fail(Reason::kDraining, "", "the daemon is shutting down");
}

bool Sessions::IsEnding(LocalId id) const {
  const Session* session = Find(id);
  return session != nullptr && session->ending;
}

void Sessions::NotePing(const Session& session, BootTime received) {
  Session& mine = *sessions_.at(session.id);
  mine.last_ping = std::max(mine.last_ping, received);
  if (session.confirmed()) mine.relied_until.reset();
}

void Sessions::NoteReliedOn(const Session& session, BootTime until) {
  sessions_.at(session.id)->relied_until = std::max(session.relied_until.value_or(until), until);
}

void Sessions::NoteChannelGone(const Session& session) {
  by_channel_.erase(session.channel);
  Session& mine = *sessions_.at(session.id);
  mine.channel = 0;
  mine.broke_at = turn_.now;
  mine.broke_in = turn_.store_life;
}

void Sessions::Attach(const Session& session, const OpenSession& command) {
  Session& mine = *sessions_.at(session.id);
  if (mine.channel != 0) by_channel_.erase(mine.channel);
  mine.channel = command.head.reply_to.channel;
  mine.peer = command.peer;
  mine.survives_breaks = command.survives_breaks;
  mine.direct = command.direct;
  mine.client = command.client;
  mine.credential = command.head.credential;
  mine.last_ping = std::max(mine.last_ping, command.head.received);
  mine.resumed = true;
  mine.epoch = TentativeEpoch(command.earlier_epoch);
  mine.told_epochs.push_back(command.epoch);
  if (mine.told_epochs.size() > kToldEpochs) mine.told_epochs.erase(mine.told_epochs.begin());
  by_channel_[mine.channel] = session.id;
  Arm(session);
}

void Sessions::Confirm(const Session& session) {
  Session& mine = *sessions_.at(session.id);
  mine.epoch = session.told_epochs.back();
  mine.relied_until.reset();
}

void Sessions::BeginClosing(const Session& session) { sessions_.at(session.id)->closing = true; }

void Sessions::BeginEnding(const Session& session, const absl::Status& why, bool leaves_holds) {
  Session& mine = *sessions_.at(session.id);
  mine.ending = true;
  mine.end_status = why;
  mine.leaves_holds = leaves_holds;
  order_.erase(session.id);
}

void Sessions::Forget(const Session& session) {
  timers_.Disarm({TimerKind::kSession, session.id, session.id}, session.timer_at);
  if (session.channel != 0) by_channel_.erase(session.channel);
  // One that came back meanwhile, from another daemon, has the name now.
  if (const auto named = by_name_.find(session.session_id);
      named != by_name_.end() && named->second == session.id) {
    by_name_.erase(named);
  }
  order_.erase(session.id);
  if (session.epoch != session.first_epoch &&
      ended_.insert_or_assign(session.session_id, EpochRange{session.first_epoch, session.epoch})
          .second) {
    ended_order_.push_back(session.session_id);
  }
  if (ended_order_.size() > kEndedSessionsKept) {
    ended_.erase(ended_order_.front());
    ended_order_.pop_front();
  }
  if (session.tenant != nullptr) --session.tenant->sessions.mine();
  last_found_ = nullptr;
  sessions_.erase(session.id);
}

void Sessions::Arm(const Session& session, BootTime at) {
  Session& mine = *sessions_.at(session.id);
  if (session.timer_at <= turn_.now) mine.timer_at = BootTime::Infinite();  // it has gone off
  timers_.Arm({TimerKind::kSession, session.id, session.id}, at, &mine.timer_at);
}

}  // namespace holdfast::engine
