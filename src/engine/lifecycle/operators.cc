// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/operators.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "src/base/limits.h"
#include "src/base/status.h"
#include "src/engine/api/store_trouble.h"
#include "src/engine/api/validate.h"

namespace holdfast::engine {
namespace {

constexpr absl::Duration kClosePoll = absl::Milliseconds(2);
constexpr absl::Duration kCloseTimeout = absl::Seconds(2);

}  // namespace

void Operators::Handle(const CloseSession& command) {
  const ReplyTo reply_to = command.head.reply_to;
  if (absl::Status valid = Validate(command); !valid.ok()) return outbox_.Reply(reply_to, valid);
  const Session* session = sessions_.Named(command.session_id);
  if (session == nullptr) {
    return outbox_.Reply(
        reply_to,
        Fail(Reason::kSessionNotFound, "session_id",
             "no such session on this daemon; it has ended or belongs to another daemon"));
  }
  if (session->closing) {
    // It is under way: nothing of it is renewed any more.
    return ReplyWhenStored({.to = reply_to,
                            .session = session->id,
                            .holds = static_cast<uint32_t>(session->holds->size()),
                            .over = turn_.now + turn_.options.max_lease,
                            .deadline = turn_.now + kCloseTimeout});
  }
  sessions_.BeginClosing(*session);
  chores_.Begin({.kind = Chore::Kind::kCloseSession,
                 .session = session->id,
                 .caller = {reply_to, command.head.received},
                 .holds = static_cast<uint32_t>(session->holds->size()),
                 .over = turn_.now});
}

bool Operators::CloseMore(Chore& chore) {
  const Session* session = sessions_.Find(chore.session);
  if (session != nullptr && !session->ending()) {
    if (session_life_.FailOneOf(*session)) return true;
    const auto it = session->holds->lower_bound(chore.next);
    if (it != session->holds->end()) {
      const Hold& hold = *holds_.Find(*it);
      chore.next = hold.id + 1;
      if (hold.partial) return true;  // nobody was told of it, and it is being undone
      if (!hold.lost) holds_.Lose(hold, LossReason::kSessionClosed, /*gone=*/false);
      watchdog_.Revoke(hold);
      // Of a client that cannot be told, the session ends first.
      const BootTime over =
          session->channel() != 0 ? hold.lease_end : std::min(hold.lease_end, session->ends());
      chore.over = std::max(chore.over, over);
      return true;
    }
    agenda_.NoteSessionMayEnd(session->id);
  }
  if (chore.caller.to.channel == 0) return false;  // the policy closed it
  ReplyWhenStored({.to = chore.caller.to,
                   .session = chore.session,
                   .holds = chore.holds,
                   .over = chore.over,
                   .deadline = turn_.now + kCloseTimeout});
  return false;
}

bool Operators::IsStored(PendingClose& close) const {
  const Session* const session = sessions_.Find(close.session);
  if (session == nullptr || session->ending() || !session->resumable()) return true;
  for (auto it = session->holds->lower_bound(close.next); it != session->holds->end(); ++it) {
    const Hold& hold = *holds_.Find(*it);
    close.next = hold.id;
    if (!hold.partial && (!hold.lost || hold.renewal->revokes)) return false;
  }
  return true;
}

void Operators::ReplyWhenStored(PendingClose close) {
  if (IsStored(close)) {
    const absl::Duration over_within = std::max(close.over - turn_.now, absl::ZeroDuration());
    return outbox_.Reply(close.to, CloseSessionAnswer{close.holds, over_within});
  }
  if (close.deadline <= turn_.now) {
    return outbox_.Reply(
        close.to, Fail(Reason::kStoreUnreachable, "",
                       "the session is closed at this daemon, but the store has not recorded that, "
                       "so it could still resume at another; close it again"));
  }
  pending_closes_.push_back(close);
  timers_.Arm({TimerKind::kClose}, turn_.now + kClosePoll, &timer_at_);
}

void Operators::OnTimer() {
  timer_at_ = BootTime::Infinite();
  for (const PendingClose& close : std::exchange(pending_closes_, {})) ReplyWhenStored(close);
}

void Operators::Handle(const ForceRelease& command) {
  absl::Status valid = Validate(command);
  if (valid.ok() && !turn_.store_up) valid = StatusOf(turn_.store_down, "nothing was changed");
  if (!valid.ok()) return outbox_.Reply(command.head.reply_to, valid);
  turn_.telemetry.history.incidents.Next() = {.kind = HistoryEvent::Kind::kForceRelease,
                                              .at = turn_.now,
                                              .name = command.name,
                                              .hold_id = command.hold_id,
                                              .note = command.note,
                                              .actor = command.head.principal};
  // Before a hold of ours is given back, so that the answer counts it.
  outbox_.Ask(
      ForceOp{command.name, command.hold_id, command.immediate},
      ForForce{command.head.reply_to, command.name, command.immediate, command.head.principal});
  TakeAway(command.name, command.hold_id, command.immediate);
  if (command.immediate) sets_.NoteTakenAway(command.name, command.hold_id);
}

void Operators::TakeAway(const KeyName& name, absl::string_view hold_id, bool immediate) {
  const Key* const key = keys_.Find(name);
  if (key == nullptr) return;
  // Some of them end here.
  const std::vector<const Hold*> ours(key->holds->begin(), key->holds->end());
  for (const Hold* hold : ours) {
    if (!hold_id.empty() && hold->hold_id != hold_id) continue;
    if (hold->partial) {
      holds_.GiveBack(*hold);
      continue;
    }
    if (!hold->lost) holds_.Lose(*hold, LossReason::kForced, /*gone=*/false);
    immediate ? holds_.GiveBack(*hold) : watchdog_.Revoke(*hold);
  }
}

void Operators::OnForcedElsewhere(const StoreEvent& event) {
  const Key* const key = keys_.Find(event.name);
  if (key == nullptr) return;
  for (const Hold* hold : *key->holds) {
    if (event.hold_id.empty() || hold->hold_id == event.hold_id) watchdog_.RenewNow(*hold);
  }
}

void Operators::OnForced(const ForForce& asked, StoreReply* reply) {
  if (auto* forced = std::get_if<Forced>(&reply->result)) {
    // One whose grant was on its way when the command came.
    for (const HolderState& holder : forced->holders) {
      if (!holder.hold_id.empty()) TakeAway(asked.name, holder.hold_id, asked.immediate);
    }
    if (!turn_.Allows(asked.principal, Action::kInspect, asked.name)) forced->holders.clear();
    const bool overlap = asked.immediate && forced->holds > 0;
    return outbox_.Reply(asked.to, ForceAnswer{std::move(*forced), overlap});
  }
  const auto* failure = std::get_if<StoreFailure>(&reply->result);
  if (failure == nullptr) return outbox_.Reply(asked.to, turn_.StoreUnreachable());
  outbox_.Reply(
      asked.to,
      failure->kind == StoreFailureKind::kUnreachable
          ? StatusOf(*failure,
                     "the force-release may or may not have happened; inspect the key and retry")
          : StatusOf(*failure));
}

}  // namespace holdfast::engine
