// SPDX-License-Identifier: Apache-2.0
#include "server/front/audited.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/process/audit.h"
#include "src/base/limits.h"

namespace holdfast::server {
namespace {

AuditResult WithResult(std::shared_ptr<PendingAudit> audit) {
  return [audit = std::move(audit)](const decltype(engine::Reply::result)& result) {
    if (const auto* forced = std::get_if<engine::ForceAnswer>(&result)) {
      audit->Finish(absl::OkStatus(), {{"holds_ended", absl::StrCat(forced->forced.holds)}});
    } else if (const auto* closed = std::get_if<engine::CloseSessionAnswer>(&result)) {
      audit->Finish(absl::OkStatus(), {{"holds_ended", absl::StrCat(closed->holds)}});
    } else if (const auto* failure = std::get_if<absl::Status>(&result)) {
      audit->Finish(*failure);
    }
  };
}

// The engine has not validated the command yet, and a request may be megabytes long.
std::string Bounded(absl::string_view text) {
  return std::string(text.substr(0, limits::kMaxNoteBytes));
}

}  // namespace

AuditResult Audit(const engine::ForceRelease& command, const std::string& peer) {
  return WithResult(std::make_shared<PendingAudit>(
      AuditRecord{.action = "force_release",
                  .principal = command.head.principal,
                  .peer = peer,
                  .reason = command.note},
      LogFields{{"namespace", Bounded(command.name.ns)},
                {"key", Bounded(command.name.key)},
                {"hold_id", Bounded(command.hold_id)},
                {"immediate", command.immediate ? "true" : "false"}}));
}

AuditResult Audit(const engine::CloseSession& command, const std::string& peer,
                  const std::string& reason) {
  return WithResult(
      std::make_shared<PendingAudit>(AuditRecord{.action = "close_session",
                                                 .principal = command.head.principal,
                                                 .peer = peer,
                                                 .reason = reason},
                                     LogFields{{"session", Bounded(command.session_id)}}));
}

}  // namespace holdfast::server
