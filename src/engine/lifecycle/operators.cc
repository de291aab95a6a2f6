// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/operators.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "src/base/status.h"
#include "src/engine/api/errors.h"
#include "src/engine/api/validate.h"

namespace holdfast::engine {
namespace {

constexpr absl::Duration kClosePoll = absl::Milliseconds(2);
constexpr absl::Duration kCloseTimeout = absl::Seconds(2);

}  // namespace

void Operators::Handle(const CloseSession& command) {
  const ReplyTo reply_to = command.head.reply_to;
  if (absl::Status valid = Validate(command); !valid.ok())
    return ctx_.outbox.Reply(reply_to, valid);
  Session* session = ctx_.sessions.Named(command.session_id);
  if (session == nullptr) {
    return ctx_.outbox.Reply(
        reply_to,
        Fail(Reason::kSessionNotFound, "session_id",
             "no such session on this daemon; it has ended or belongs to another daemon"));
  }
  if (session->closing) {
    // The session is closing already, and none of its holds is renewed.
    return ReplyWhenStored({.to = reply_to,
                            .session = session->id,
                            .holds = static_cast<uint32_t>(session->holds.size()),
                            .over = ctx_.now + ctx_.options.max_lease,
                            .deadline = ctx_.now + kCloseTimeout});
  }
  ctx_.sessions.BeginClosing(*session);
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kCloseSession,
                    .session = session->id,
                    .caller = {reply_to, command.head.received},
                    .holds = static_cast<uint32_t>(session->holds.size()),
                    .over = ctx_.now});
}

bool Operators::ContinueClose(DeferredTask& task) {
  const Session* session = ctx_.sessions.Find(task.session);
  if (session != nullptr && !session->ending()) {
    if (lifecycle_.FailOneOf(*session)) return true;
    const auto it = session->holds.lower_bound(task.next);
    if (it != session->holds.end()) {
      Hold& hold = holds_.Get(*it);
      task.next = hold.id + 1;
      if (hold.partial) return true;  // its client does not know it, and it is being undone
      if (!hold.lost) holds_.Lose(hold, LossReason::kSessionClosed, /*gone=*/false);
      watchdog_.Revoke(hold);
      // If the client cannot be notified, its session may end before the lease.
      const BootTime over =
          session->channel() != 0 ? hold.lease_end : std::min(hold.lease_end, session->ends());
      task.over = std::max(task.over, over);
      return true;
    }
    ctx_.agenda.NoteSessionMayEnd(session->id);
  }
  if (task.caller.to.channel == 0) return false;  // the policy closed it
  ReplyWhenStored({.to = task.caller.to,
                   .session = task.session,
                   .holds = task.holds,
                   .over = task.over,
                   .deadline = ctx_.now + kCloseTimeout});
  return false;
}

bool Operators::IsStored(PendingClose& close) const {
  const Session* const session = ctx_.sessions.Find(close.session);
  if (session == nullptr || session->ending() || !session->resumable()) return true;
  for (auto it = session->holds.lower_bound(close.next); it != session->holds.end(); ++it) {
    const Hold& hold = holds_.Get(*it);
    close.next = hold.id;
    if (!hold.partial && (!hold.lost || hold.renewal.revokes)) return false;
  }
  return true;
}

void Operators::ReplyWhenStored(PendingClose close) {
  if (IsStored(close)) {
    const absl::Duration over_within = std::max(close.over - ctx_.now, absl::ZeroDuration());
    return ctx_.outbox.Reply(close.to, CloseSessionAnswer{close.holds, over_within});
  }
  if (close.deadline <= ctx_.now) {
    return ctx_.outbox.Reply(
        close.to, Fail(Reason::kStoreUnreachable, "",
                       "the session is closed at this daemon, but the store has not recorded that, "
                       "so it could still resume at another; close it again"));
  }
  pending_closes_.push_back(close);
  ctx_.timers.Arm({TimerKind::kClose}, ctx_.now + kClosePoll, &timer_at_);
}

void Operators::OnTimer() {
  timer_at_ = BootTime::Infinite();
  for (const PendingClose& close : std::exchange(pending_closes_, {})) ReplyWhenStored(close);
}

void Operators::Handle(const ForceRelease& command) {
  absl::Status valid = Validate(command);
  if (valid.ok() && !ctx_.store_up) valid = StatusOf(ctx_.store_down, "nothing was changed");
  if (!valid.ok()) return ctx_.outbox.Reply(command.head.reply_to, valid);
  ctx_.telemetry.history.incidents.Next() = {.kind = HistoryEvent::Kind::kForceRelease,
                                             .at = ctx_.now,
                                             .name = command.name,
                                             .hold_id = command.hold_id,
                                             .note = command.note,
                                             .actor = command.head.principal};
  // This goes before the release of a local hold, so that the response counts that hold.
  ctx_.outbox.Request(
      ForceOp{command.name, command.hold_id, command.immediate},
      ForForce{command.head.reply_to, command.name, command.immediate, command.head.principal});
  ForceLocalHolds(command.name, command.hold_id, command.immediate);
  if (command.immediate) sets_.NoteForced(command.name, command.hold_id);
}

void Operators::ForceLocalHolds(const KeyName& name, absl::string_view hold_id, bool immediate) {
  const Key* const key = ctx_.keys.Find(name);
  if (key == nullptr) return;
  // A copy, because the loop deletes holds.
  const std::vector<Hold*> ours(key->holds.begin(), key->holds.end());
  for (Hold* hold : ours) {
    if (!hold_id.empty() && hold->hold_id != hold_id) continue;
    if (hold->partial) {
      holds_.CleanUp(*hold);
      continue;
    }
    if (!hold->lost) holds_.Lose(*hold, LossReason::kForced, /*gone=*/false);
    immediate ? holds_.CleanUp(*hold) : watchdog_.Revoke(*hold);
  }
}

void Operators::OnForcedElsewhere(const StoreEvent& event) {
  const Key* const key = ctx_.keys.Find(event.name);
  if (key == nullptr) return;
  for (Hold* hold : key->holds) {
    if (event.hold_id.empty() || hold->hold_id == event.hold_id) watchdog_.RenewNow(*hold);
  }
}

void Operators::OnForced(const ForForce& asked, StoreReply* reply) {
  if (auto* forced = std::get_if<Forced>(&reply->result)) {
    // A hold's grant may have been in flight when the command arrived.
    for (const HolderState& holder : forced->holders) {
      if (!holder.hold_id.empty()) ForceLocalHolds(asked.name, holder.hold_id, asked.immediate);
    }
    if (!ctx_.Allows(asked.principal, Action::kInspect, asked.name)) forced->holders.clear();
    const bool overlap = asked.immediate && forced->holds > 0;
    return ctx_.outbox.Reply(asked.to, ForceAnswer{std::move(*forced), overlap});
  }
  const auto* failure = std::get_if<StoreFailure>(&reply->result);
  if (failure == nullptr) return ctx_.outbox.Reply(asked.to, ctx_.StoreUnreachable());
  ctx_.outbox.Reply(
      asked.to,
      failure->kind == StoreFailureKind::kUnreachable
          ? StatusOf(*failure,
                     "the force-release may or may not have happened; inspect the key and retry")
          : StatusOf(*failure));
}

}  // namespace holdfast::engine
