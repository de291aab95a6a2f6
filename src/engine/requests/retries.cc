// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/retries.h"

#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "src/base/status.h"
#include "src/engine/api/member_command.h"
#include "src/engine/support/answer_times.h"

namespace holdfast::engine {
namespace {

absl::Status Forgotten() {
  return Fail(
      Reason::kCommandForgotten, "command_id",
      "this command has already run, and its response is no longer stored; it was not run again");
}

absl::Status ItsHoldIsOver(absl::string_view which) {
  return Fail(Reason::kLeaseExpired, "command_id",
              absl::StrCat("this command has already run, and the hold ", which, " has ended"));
}

// Nothing is to be told of it any more, though its end may not be known yet.
bool IsAsGoodAsOver(const Hold* hold) {
  return hold == nullptr || hold->lost || hold->being_released();
}

}  // namespace

SharedText Retries::ScopeOf(const CommandHead& head, const SharedText& session_id,
                            const SharedText& owner, bool on_stream) const {
  if (on_stream) return sessions_.OfChannel(head.reply_to.channel)->CommandScope();
  // Otherwise a repeated command_id would return one tenant's grant, with its owner, to another.
  if (turn_.Restricts(head.principal))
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
  return absl::HashOf(command.owner, static_cast<int>(command.mode), command.limit,
                      static_cast<int>(command.reentry), command.lease.value_or(kUnset),
                      command.max_hold.value_or(kUnset), command.min_hold, command.feed);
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
  CommandLog::Found found = log_.Find(log_key, digest, turn_.now);
  if (std::holds_alternative<CommandLog::New>(found)) return {};
  if (const auto* under_way = std::get_if<UnderWay>(&found)) return {Kind::kUnderWay, *under_way};
  if (std::holds_alternative<CommandLog::Mismatch>(found)) {
    outbox_.Reply(caller.to, CommandMismatch());
  } else if (auto* logged = std::get_if<LoggedAnswer>(&found)) {
    log_.NoteRetold(log_key);
    if (in_store) return {Kind::kInStore, {}, std::move(*logged)};
    NoteTold(*logged, caller.to.channel);
    outbox_.Reply(caller.to, CopyOf(*logged, caller));
  } else {
    if (in_store && owner_known) return {Kind::kInStore};
    outbox_.Reply(caller.to, Forgotten());
  }
  return {Kind::kAnswered};
}

void Retries::NoteTold(const LoggedAnswer& logged, uint64_t channel) {
  if (const Hold* hold = holds_.Find(logged.hold)) outbox_.NoteTold(*hold, channel);
  for (const LocalId id : logged.holds) {
    if (const Hold* hold = holds_.Find(id)) outbox_.NoteTold(*hold, channel);
  }
}

void Retries::Finish(const SharedText& log_key, LoggedAnswer answer, const Hold* hold,
                     size_t callers) {
  const bool pinned = hold != nullptr && log_.MayPin() && holds_.Pin(*hold, log_key);
  log_.Finish(log_key, std::move(answer), pinned, turn_.now);
  if (callers > 1) log_.NoteRetold(log_key);
}

Answer Retries::CopyOf(const LoggedAnswer& logged, const Caller& caller) const {
  if (const auto* release = std::get_if<ReleaseAnswer>(&logged.answer)) return *release;
  const Hold* hold = holds_.Find(logged.hold);
  if (const auto* renewal = std::get_if<RenewAnswer>(&logged.answer)) {
    if (logged.hold != 0 && (IsAsGoodAsOver(hold) || hold->session->ending())) {
      return ItsHoldIsOver("that it renewed");
    }
    return AnswerFor(caller, *renewal, logged.sent);
  }
  if (std::holds_alternative<AllGranted>(logged.answer)) return CopyOfAll(logged, caller);
  if (IsAsGoodAsOver(hold)) return ItsHoldIsOver("that it acquired");
  Grant grant = std::get<Grant>(logged.answer);
  grant.lease = hold->lease_end - logged.sent;
  return AnswerFor(caller, std::move(grant), logged.sent);
}

Answer Retries::CopyOfAll(const LoggedAnswer& logged, const Caller& caller) const {
  AllGranted copy = std::get<AllGranted>(logged.answer);
  for (size_t i = 0; i < copy.grants.size(); ++i) {
    Grant& grant = copy.grants[i];
    const Hold* hold = holds_.Find(logged.holds[i]);
    if (IsAsGoodAsOver(hold)) {
      return ItsHoldIsOver(absl::StrCat("that it acquired on \"", grant.name.key, "\""));
    }
    const BootTime sent = logged.sent + grant.waited;
    grant.lease = hold->lease_end - sent;
    grant = AnswerFor(caller, std::move(grant), sent);
  }
  return copy;
}

}  // namespace holdfast::engine
