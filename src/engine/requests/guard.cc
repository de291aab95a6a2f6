// SPDX-License-Identifier: Apache-2.0
#include "src/engine/requests/guard.h"

#include <type_traits>
#include <utility>

#include "absl/strings/str_cat.h"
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

}  // namespace

bool Guard::Defers(Command& command) {
  auto* const open = std::get_if<OpenSession>(&command);
  const Tenant* const tenant =
      open == nullptr || open->resume ? nullptr : tenants_.Of(open->head.principal);
  return tenant != nullptr && *tenant->sessions >= tenant->quotas.sessions &&
         checks_.Defers(*tenant, *open);
}

bool Guard::Authorize(const Command& command) {
  const auto authorize = [this]<typename Kind>(const Kind& body) {
    if constexpr (requires { body.head; }) {
      const CommandHead& head = body.head;
      if (head.principal.empty()) return true;
      // The caller may have been authenticated under the previous policy.
      const bool accepted =
          head.credential.empty() || turn_.policy->Accepts(head.principal, head.credential);
      absl::Status status = accepted ? Check(body) : CredentialRevoked(head.principal);
      if (status.ok()) return true;
      if constexpr (std::is_same_v<Kind, OpenSession>) {
        outbox_.Send(head.reply_to.channel, EndStream{std::move(status)});
      } else {
        outbox_.Reply(head.reply_to, std::move(status));
      }
      return false;
    } else {
      return true;  // the server makes these itself
    }
  };
  return std::visit(authorize, command);
}

absl::Status Guard::Require(const CommandHead& head, Action action, const KeyName& name) const {
  if (turn_.policy->Allows(head.principal, action, name)) return absl::OkStatus();
  return Denied(head.principal, head.credential, action, name);
}

absl::Status Guard::RequireSome(const CommandHead& head, Action action,
                                const KeyName& prefix) const {
  if (turn_.policy->AllowsSome(head.principal, action, prefix)) return absl::OkStatus();
  return Denied(head.principal, head.credential, action, prefix);
}

absl::Status Guard::Check(const OpenSession& command) {
  const CommandHead& head = command.head;
  // A session that has lost its rights may still return, to learn that and acknowledge it.
  if (const Session* known = sessions_.LatestNamed(command.session_id)) {
    return RequireOwn(head, known, "resume.session_id");
  }
  if (absl::Status right = RequireSome(head, Action::kAcquire, {}); !right.ok()) return right;
  // Refusing a session that moves here from a failed daemon would cost it its locks. Any client can
  // claim to be one, so there is still a limit: twice the quota.
  const Tenant& tenant = *tenants_.Of(head.principal);
  const size_t used = command.resume ? *tenant.sessions / 2 : *tenant.sessions;
  return used < tenant.quotas.sessions ? absl::OkStatus() : tenant.Exceeded(kSessionsQuota);
}

absl::Status Guard::Check(const Acquire& command) const {
  absl::Status right = Require(command.head, Action::kAcquire, command.name);
  if (!right.ok()) return right;
  return RequireOwn(command.head, sessions_.Named(command.session_id), "session_id");
}

absl::Status Guard::Check(const AcquireAll& command) const {
  if (command.keys.empty()) return RequireSome(command.head, Action::kAcquire, {command.ns, {}});
  for (const KeyAndMode& key : command.keys) {
    absl::Status right = Require(command.head, Action::kAcquire, {command.ns, key.key});
    if (!right.ok()) return right;
  }
  return RequireOwn(command.head, sessions_.Named(command.session_id), "session_id");
}

absl::Status Guard::Check(const Renew& command) const {
  absl::Status right = Require(command.head, Action::kAcquire, command.name);
  const Hold* const hold = holds_.Named(command.hold_id);
  if (!right.ok() || hold == nullptr) return right;
  return RequireOwn(command.head, hold->session, "hold_id");
}

absl::Status Guard::Check(const Release& command) const {
  // A session may release its own hold even after its right was revoked.
  const Hold* const hold = holds_.Named(command.hold_id);
  if (hold != nullptr) return RequireOwn(command.head, hold->session, "hold_id");
  return Require(command.head, Action::kAcquire, command.name);
}

absl::Status Guard::Check(const Inspect& command) const {
  return Require(command.head, Action::kInspect, command.name);
}

absl::Status Guard::Check(const List& command) const {
  return RequireSome(command.head, Action::kInspect, {command.ns, command.prefix});
}

absl::Status Guard::Check(const Watch& command) const {
  if (command.exact) return Require(command.head, Action::kWatch, {command.ns, command.prefix});
  return RequireSome(command.head, Action::kWatch, {command.ns, command.prefix});
}

absl::Status Guard::Check(const ForceRelease& command) const {
  return Require(command.head, Action::kForceRelease, command.name);
}

}  // namespace holdfast::engine
