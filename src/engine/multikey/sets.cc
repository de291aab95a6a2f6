// SPDX-License-Identifier: Apache-2.0
#include "src/engine/multikey/sets.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/engine/api/member_command.h"
#include "src/engine/api/stored_note.h"
#include "src/engine/api/validate.h"
#include "src/engine/multikey/set_telemetry.h"

namespace holdfast::engine {

void Sets::Handle(AcquireAll command) {
  const Caller caller{command.head.reply_to, command.head.received};
  const Session* session = nullptr;
  absl::Status valid = sessions_.OfStream(caller.to, &command.session_id, &session);
  const bool on_stream = session != nullptr;
  if (valid.ok()) valid = Validate(command, on_stream, turn_.options);
  if (valid.ok()) valid = sessions_.ForCommand(command.session_id, &session);
  if (!valid.ok()) return outbox_.RefuseAcquire(command.ns, caller.to, valid);
  auto owned = std::make_unique<AcquireSet>();
  AcquireSet& set = *owned;
  set.callers = {caller};
  const uint64_t digest = command.command_id.empty() ? 0 : DigestOf(command);  // as it was sent
  const absl::Status reentry = takes_.NoteReentries(session, command);
  if (!command.command_id.empty() && WasRunBefore(&command, on_stream, &set)) return;
  if (!reentry.ok()) return outbox_.RefuseAcquire(command.ns, caller.to, reentry);
  if (!set.replay_only && !takes_.Admit(command.head, command.ns, command.keys.size())) return;
  AppendTraceparent(command.traceparent, command.note);
  set.id = turn_.NewRecordId();
  if (!set.log_key.empty()) log_.Begin(set.log_key, digest, UnderWay{.set = set.id});
  set.session = session == nullptr ? 0 : session->id;
  if (session != nullptr) session->sets.mine().Append(set.id);
  set.owner_is_new = command.owner.empty();
  if (set.owner_is_new) command.owner = turn_.ids->NewId();
  const Terms terms = TermsOf(command.lease, command.max_hold, session, turn_.options);
  set.lease = terms.lease;
  set.max_hold = terms.max_hold;
  set.op_id = turn_.OpIdOf("s", command.command_id);
  set.Begin(std::move(command));
  if (set.waits()) timers_.Arm({TimerKind::kSet, set.id, set.session}, set.deadline, &set.timer_at);
  callers_.Add(caller.to, set.id, /*ends_alone=*/!on_stream);
  sets_[set.id] = std::move(owned);
  set.at_once = MayTryAtOnce(set);
  if (!set.at_once) return TryNextMember(set);
  for (size_t member = 0; member < set.members.size(); ++member) TryMember(set, member);
}

bool Sets::WasRunBefore(AcquireAll* command, bool on_stream, AcquireSet* set) {
  const Caller& caller = set->callers[0];
  set->command_key = CommandLog::SetKey(
      retries_.ScopeOf(command->head, command->session_id, command->owner, on_stream), command->ns,
      command->command_id);
  const Retries::Earlier earlier =
      retries_.OfAcquire(set->command_key, DigestOf(*command), caller, command->session_id.empty(),
                         !command->owner.empty());
  switch (earlier.kind) {
    case Retries::Earlier::Kind::kNone:
      set->log_key = set->command_key;
      return false;
    case Retries::Earlier::Kind::kAnswered:
      return true;
    case Retries::Earlier::Kind::kUnderWay: {
      AcquireSet& first = *sets_.at(earlier.under_way.set);
      if (!outbox_.Join(&first.callers, caller)) return true;
      callers_.Add(caller.to, first.id, /*ends_alone=*/!on_stream);
      const BootTime deadline = caller.received + command->wait;
      if (first.waits() && deadline < first.deadline) {
        first.deadline = deadline;
        timers_.Arm({TimerKind::kSet, first.id, first.session}, deadline, &first.timer_at);
      }
      return true;
    }
    case Retries::Earlier::Kind::kInStore:
      set->replay_only = true;
      set->known_forgotten = !earlier.logged.has_value();
      if (earlier.logged.has_value()) {
        const std::vector<Grant>& grants = std::get<AllGranted>(earlier.logged->answer).grants;
        command->owner = grants[0].owner;
        for (const Grant& grant : grants) set->replayed_holds.push_back(grant.hold_id);
      }
      return false;
  }
  return false;
}

void Sets::OnTimer(LocalId id) {
  const auto it = sets_.find(id);
  if (it == sets_.end()) return;
  AcquireSet& set = *it->second;
  set.timer_at = BootTime::Infinite();
  const BootTime due = set.due();
  if (due > turn_.now) return timers_.Arm({TimerKind::kSet, id, set.session}, due, &set.timer_at);
  for (const SetMember& member : set.members) {
    const Waiter* const trying = queue_.Find(ReplyTo{kSetChannel, member.request});
    if (trying == nullptr) continue;  // its answer is being worked on
    if (set.waits()) {
      queue_.Expire(*trying);
    } else {
      queue_.Answer(*trying, AcquireSet::TooSlow());
    }
  }
}

void Sets::Cancel(ReplyTo caller) {
  const auto found = sets_.find(callers_.Find(caller));
  if (found == sets_.end()) return;
  const absl::Status cancelled = Fail(Reason::kCancelled, "", "the caller cancelled the command");
  outbox_.Reply(caller, cancelled);
  callers_.Forget(&found->second->callers, caller, found->first);
  if (found->second->callers.empty()) End(found->first, cancelled);
}

void Sets::OnChannelClosed(uint64_t channel) {
  while (const std::optional<ReplyTo> caller = callers_.AnyOf(channel)) {
    AcquireSet& set = *sets_.at(callers_.Find(*caller));
    callers_.Forget(&set.callers, *caller, set.id);
    if (set.callers.empty()) {
      End(set.id, Fail(Reason::kCancelled, "", "the caller's call or stream has ended"));
    }
  }
}

void Sets::ForgetEarlierStreams(LocalId id, uint64_t channel) {
  AcquireSet& set = *sets_.at(id);
  callers_.ForgetEarlier(&set.callers, channel, id);
  if (set.callers.empty()) End(id, Fail(Reason::kCancelled, "", "the resume did not repeat it"));
}

void Sets::End(LocalId id, const Answer& answer) {
  const auto it = sets_.find(id);
  if (it == sets_.end()) return;
  AcquireSet& set = *it->second;
  GiveBackMembers(set);
  RecordRefused(set, answer, turn_);
  outbox_.ReplyAll(set.callers, answer);
  log_.Abandon(set.log_key);
  Forget(set);
}

void Sets::Forget(AcquireSet& set) {
  for (const Caller& caller : set.callers) callers_.Remove(caller.to, set.id);
  timers_.Disarm({TimerKind::kSet, set.id, set.session}, set.timer_at);
  if (const Session* session = sessions_.Find(set.session)) session->sets.mine().erase(set.id);
  sets_.erase(set.id);
}

}  // namespace holdfast::engine
