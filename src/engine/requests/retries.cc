// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/retries.h"

#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "src/base/check.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

absl::Status Forgotten() {
  return Fail(
      Reason::kCommandForgotten, "command_id",
      "this command has already run, and its response is no longer stored; it was not run again");
}

absl::Status HoldOfRetryIsOver(absl::string_view which) {
  return Fail(Reason::kLeaseExpired, "command_id",
              absl::StrCat("this command has already run, and the hold ", which, " has ended"));
}

// Whether the hold must not be granted to a retry, even if its end is not certain yet.
bool IsEnding(const Hold* hold) { return hold == nullptr || hold->lost || hold->being_released(); }

}  // namespace

SharedText Retries::ScopeOf(const CommandHead& head, const SharedText& session_id,
                            const SharedText& owner, bool on_stream) const {
  if (on_stream) return NotNull(ctx_.sessions.OfChannel(head.reply_to.channel)).CommandScope();
  // Otherwise a repeated command_id would return one tenant's grant, with its owner, to another.
  if (ctx_.Restricts(head.principal))
    return absl::StrCat(session_id, "\n", owner, "\n", head.principal);
  return absl::StrCat(session_id, "\n", owner);
}

absl::Status CommandMismatch() {
  return Fail(Reason::kCommandMismatch, "command_id",
              "command_id was used before for a different command; use a new one for each");
}

uint64_t DigestOf(const Acquire& command) {
  // No duration of a valid command is negative, so this stands for "unset".
  constexpr absl::Duration kUnset = -absl::Nanoseconds(1);
  const auto& [mode, limit, min_hold, note] = command.terms();  // a retry may change the note
  return absl::HashOf(command.owner, static_cast<int>(mode), limit,
                      static_cast<int>(command.reentry), command.lease.value_or(kUnset),
                      command.max_hold.value_or(kUnset), min_hold, command.feed);
}

uint64_t DigestOf(const AcquireAll& command) {
  uint64_t digest = command.keys.size();
  for (size_t i = 0; i < command.keys.size(); ++i) {
    digest = absl::HashOf(digest, command.keys[i].key, DigestOf(MemberCommand(command, i)));
  }
  return digest;
}

Retries::Earlier Retries::OfAcquire(const SharedText& log_key, uint64_t digest,
                                    const Caller& caller, bool in_store, bool owner_known) {
  using Kind = Earlier::Kind;
  CommandLog::Found found = ctx_.command_log.Find(log_key, digest, ctx_.now);
  if (std::holds_alternative<CommandLog::New>(found)) return {};
  if (const auto* in_progress = std::get_if<InProgress>(&found))
    return {Kind::kInProgress, *in_progress};
  if (std::holds_alternative<CommandLog::Mismatch>(found)) {
    ctx_.outbox.Reply(caller.to, CommandMismatch());
  } else if (auto* logged = std::get_if<LoggedAnswer>(&found)) {
    ctx_.command_log.NoteReplayed(log_key);
    if (in_store) return {Kind::kInStore, {}, std::move(*logged)};
    NoteNotified(*logged, caller.to.channel);
    ctx_.outbox.Reply(caller.to, CopyOf(*logged, caller));
  } else {
    if (in_store && owner_known) return {Kind::kInStore};
    ctx_.outbox.Reply(caller.to, Forgotten());
  }
  return {Kind::kAnswered};
}

void Retries::NoteNotified(const LoggedAnswer& logged, uint64_t channel) {
  if (Hold* hold = holds_.Find(logged.hold)) Outbox::NoteNotified(*hold, channel);
  for (const LocalId id : logged.holds) {
    if (Hold* hold = holds_.Find(id)) Outbox::NoteNotified(*hold, channel);
  }
}

void Retries::Finish(const SharedText& log_key, LoggedAnswer answer, Hold* hold, size_t callers) {
  const bool pinned = hold != nullptr && ctx_.command_log.MayPin() && holds_.Pin(*hold, log_key);
  ctx_.command_log.Finish(log_key, std::move(answer), pinned, ctx_.now);
  if (callers > 1) ctx_.command_log.NoteReplayed(log_key);
}

Response Retries::CopyOf(const LoggedAnswer& logged, const Caller& caller) const {
  if (const auto* release = std::get_if<ReleaseAnswer>(&logged.answer)) return *release;
  const Hold* hold = holds_.Find(logged.hold);
  if (const auto* renewal = std::get_if<RenewAnswer>(&logged.answer)) {
    if (logged.hold != 0 && (IsEnding(hold) || hold->session->ending())) {
      return HoldOfRetryIsOver("that it renewed");
    }
    return ResponseFor(caller, *renewal, logged.sent);
  }
  if (std::holds_alternative<AllGranted>(logged.answer)) return CopyOfAll(logged, caller);
  if (IsEnding(hold)) return HoldOfRetryIsOver("that it acquired");
  Grant grant = std::get<Grant>(logged.answer);
  grant.lease = hold->lease_end - logged.sent;
  return ResponseFor(caller, std::move(grant), logged.sent);
}

Response Retries::CopyOfAll(const LoggedAnswer& logged, const Caller& caller) const {
  AllGranted copy = std::get<AllGranted>(logged.answer);
  for (size_t i = 0; i < copy.grants.size(); ++i) {
    Grant& grant = copy.grants[i];
    const Hold* hold = holds_.Find(logged.holds[i]);
    if (IsEnding(hold)) {
      return HoldOfRetryIsOver(absl::StrCat("that it acquired on \"", grant.name.key, "\""));
    }
    const BootTime sent = logged.sent + grant.waited;
    grant.lease = hold->lease_end - sent;
    grant = ResponseFor(caller, std::move(grant), sent);
  }
  return copy;
}

}  // namespace holdfast::engine
