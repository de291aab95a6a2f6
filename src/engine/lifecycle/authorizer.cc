// SPDX-License-Identifier: Apache-2.0
#include "src/engine/lifecycle/authorizer.h"

#include <type_traits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "src/base/check.h"
#include "src/base/status.h"

namespace holdfast::engine {
namespace {

absl::Status OfAnother(const CommandHead& head, absl::string_view field) {
  return Fail(Reason::kPermissionDenied, field,
              absl::StrCat(field, " belongs to an identity other than '", head.principal, "'"));
}

absl::Status RequireOwn(const CommandHead& head, const Session* session, const char* field) {
  const bool own = session == nullptr || session->principal == head.principal;
  return own ? absl::OkStatus() : OfAnother(head, field);
}

// `hold` is null if the whole session is closed.
void RecordRevocation(const Session& session, const Hold* hold, const Environment& env) {
  HistoryEvent& event = env.telemetry.history.revocations.Next();
  event = {.kind = HistoryEvent::Kind::kLost,
           .at = env.now,
           .session = session.session_id,
           .actor = session.principal,
           .client = session.client};
  if (hold != nullptr) {
    event.name = hold->key->name;
    event.hold_id = hold->hold_id;
  }
  const size_t holds = hold != nullptr ? 1 : session.holds.size();
  RevocationStats& stats = env.telemetry.revocations;
  if (holds > 0) stats = {stats.holds + holds, env.now};
}

}  // namespace

bool Authorizer::Defers(Command& command) {
  auto* const open = std::get_if<OpenSession>(&command);
  const Tenant* const tenant =
      open == nullptr || open->resume ? nullptr : ctx_.tenants.Of(open->head.principal);
  return tenant != nullptr && tenant->sessions >= tenant->quotas.sessions &&
         usage_.Defers(*tenant, *open);
}

bool Authorizer::Authorize(const Command& command) {
  const auto authorize = [this]<typename Kind>(const Kind& body) {
    if constexpr (requires { body.head; }) {
      const CommandHead& head = body.head;
      if (head.principal.empty()) return true;
      // The caller may have been authenticated under the previous policy.
      const bool accepted =
          head.credential.empty() || ctx_.policy->Accepts(head.principal, head.credential);
      absl::Status status = accepted ? Check(body) : CredentialRevoked(head.principal);
      if (status.ok()) return true;
      if constexpr (std::is_same_v<Kind, OpenSession>) {
        ctx_.outbox.Send(head.reply_to.channel, EndStream{std::move(status)});
      } else {
        ctx_.outbox.Reply(head.reply_to, std::move(status));
      }
      return false;
    } else {
      return true;  // the server makes these itself
    }
  };
  return std::visit(authorize, command);
}

absl::Status Authorizer::Require(const CommandHead& head, Action action,
                                 const KeyName& name) const {
  if (ctx_.policy->Allows(head.principal, action, name)) return absl::OkStatus();
  return Denied(head.principal, head.credential, action, name);
}

absl::Status Authorizer::RequireSome(const CommandHead& head, Action action,
                                     const KeyName& prefix) const {
  if (ctx_.policy->AllowsSome(head.principal, action, prefix)) return absl::OkStatus();
  return Denied(head.principal, head.credential, action, prefix);
}

absl::Status Authorizer::Check(const OpenSession& command) {
  const CommandHead& head = command.head;
  // A session that has lost its rights may still return, to learn that and acknowledge it.
  if (const Session* known = ctx_.sessions.LatestNamed(command.session_id)) {
    return RequireOwn(head, known, "resume.session_id");
  }
  if (absl::Status right = RequireSome(head, Action::kAcquire, {}); !right.ok()) return right;
  // Refusing a session that moves here from a failed daemon would cost it its locks. Any client can
  // claim to be one, so there is still a limit: twice the quota.
  const Tenant& tenant = NotNull(ctx_.tenants.Of(head.principal));
  const size_t used = command.resume ? tenant.sessions / 2 : tenant.sessions;
  return used < tenant.quotas.sessions ? absl::OkStatus() : tenant.Exceeded(kSessionsQuota);
}

absl::Status Authorizer::Check(const Acquire& command) const {
  absl::Status right = Require(command.head, Action::kAcquire, command.name);
  if (!right.ok()) return right;
  return RequireOwn(command.head, ctx_.sessions.Named(command.session_id), "session_id");
}

absl::Status Authorizer::Check(const AcquireAll& command) const {
  if (command.keys.empty()) return RequireSome(command.head, Action::kAcquire, {command.ns, {}});
  for (const KeyAndMode& key : command.keys) {
    absl::Status right = Require(command.head, Action::kAcquire, {command.ns, key.key});
    if (!right.ok()) return right;
  }
  return RequireOwn(command.head, ctx_.sessions.Named(command.session_id), "session_id");
}

absl::Status Authorizer::Check(const Renew& command) const {
  absl::Status right = Require(command.head, Action::kAcquire, command.name);
  const Hold* const hold = holds_.Named(command.hold_id);
  if (!right.ok() || hold == nullptr) return right;
  return RequireOwn(command.head, hold->session, "hold_id");
}

absl::Status Authorizer::Check(const Release& command) const {
  // A session may release its own hold even after its right was revoked.
  const Hold* const hold = holds_.Named(command.hold_id);
  if (hold != nullptr) return RequireOwn(command.head, hold->session, "hold_id");
  return Require(command.head, Action::kAcquire, command.name);
}

absl::Status Authorizer::Check(const Inspect& command) const {
  return Require(command.head, Action::kInspect, command.name);
}

absl::Status Authorizer::Check(const List& command) const {
  return RequireSome(command.head, Action::kInspect, {command.ns, command.prefix});
}

absl::Status Authorizer::Check(const Watch& command) const {
  if (command.exact) return Require(command.head, Action::kWatch, {command.ns, command.prefix});
  return RequireSome(command.head, Action::kWatch, {command.ns, command.prefix});
}

absl::Status Authorizer::Check(const ForceRelease& command) const {
  return Require(command.head, Action::kForceRelease, command.name);
}

void Authorizer::Handle(SetPolicy command) {
  ctx_.tenants.Replace(std::move(command.policy));
  watches_.EndRevoked();
  ctx_.tasks.Begin({.kind = DeferredTask::Kind::kRevoke});
}

// Holds come last, because a waiter may be granted its key before the task reaches it.
bool Authorizer::ContinueRevoke(DeferredTask& task) {
  LocalId id = 0;
  using enum DeferredTask::Phase;
  if (task.phase == kSessions) {
    if (!task.PopNext(ctx_.sessions.all(), &id)) return task.Enter(kSets);
    ReviewSession(id);
  } else if (task.phase == kSets) {
    if (!task.PopNext(sets_.all(), &id)) return task.Enter(kWaiters);
    ReviewSet(id);
  } else if (task.phase == kWaiters) {
    if (!task.PopNext(queue_.all(), &id)) return task.Enter(kHolds);
    ReviewWaiter(id);
  } else {
    if (!task.PopNext(holds_.all(), &id)) return false;
    ReviewHold(id);
  }
  return true;
}

void Authorizer::ReviewSession(LocalId id) {
  Session* const session = ctx_.sessions.Find(id);
  if (session == nullptr || session->ending() || session->closing) return;
  if (!ctx_.Restricts(session->principal)) return;
  if (ctx_.policy->Accepts(session->principal, session->credential)) return;
  // A stalled process must not keep its holds for longer than a lease without a credential.
  const bool stalled = session->IsReliedOnAt(ctx_.now + ctx_.options.max_lease);
  const bool may_return = session->outlives_stream() && !stalled &&
                          ctx_.policy->AllowsSome(session->principal, Action::kAcquire, {});
  if (!may_return) {
    RecordRevocation(*session, nullptr, ctx_);
    ctx_.sessions.BeginClosing(*session);
    ctx_.tasks.Begin({.kind = DeferredTask::Kind::kCloseSession, .session = id});
  } else if (const uint64_t channel = session->channel(); channel != 0) {
    ctx_.outbox.Send(channel,
                     EndStream{absl::UnavailableError(
                         "the policy no longer accepts this stream's credential; resume the "
                         "session with a current one")});
    lifecycle_.Handle(ChannelClosed{channel, StreamEnd::kFellSilent});
  }
}

absl::Status Authorizer::Recheck(const CommandHead& head, const KeyName& name) const {
  if (!ctx_.Allows(head.principal, Action::kAcquire, name)) {
    return Denied(head.principal, head.credential, Action::kAcquire, name);
  }
  const bool accepted =
      head.credential.empty() || ctx_.policy->Accepts(head.principal, head.credential);
  return accepted ? absl::OkStatus() : CredentialRevoked(head.principal);
}

void Authorizer::ReviewSet(LocalId id) {
  const auto found = sets_.all().find(id);
  if (found == sets_.all().end()) return;
  const AcquireAll& command = found->second->command;
  for (const KeyAndMode& key : command.keys) {
    const absl::Status right = Recheck(command.head, {command.ns, key.key});
    if (!right.ok()) return sets_.End(id, right);
  }
}

void Authorizer::ReviewWaiter(LocalId id) {
  Waiter* const waiter = queue_.Find(id);
  if (waiter == nullptr) return;
  const absl::Status right = Recheck(waiter->command.head, waiter->key->name);
  if (!right.ok()) queue_.Respond(*waiter, right);
}

void Authorizer::ReviewHold(LocalId id) {
  Hold* const hold = holds_.Find(id);
  if (hold == nullptr || hold->lost || hold->partial || hold->session->ending()) return;
  if (ctx_.Allows(hold->session->principal, Action::kAcquire, hold->key->name)) return;
  if (!hold->session->closing) RecordRevocation(*hold->session, hold, ctx_);
  holds_.Lose(*hold, LossReason::kForced, /*gone=*/false);
  watchdog_.Revoke(*hold);
}

}  // namespace holdfast::engine
