// SPDX-License-Identifier: Apache-2.0
#include "server/access/denial_log.h"

#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/process/audit.h"
#include "src/base/status.h"
#include "src/engine/api/access.h"

namespace holdfast::server {
namespace {

constexpr uint64_t kLinesPerInterval = 10;

bool IsAudited(const absl::Status& status) {
  if (absl::IsPermissionDenied(status) || absl::IsUnauthenticated(status)) return true;
  return absl::IsResourceExhausted(status) &&
         absl::StartsWith(FieldOf(status), engine::kQuotaField);
}

// The right or quota that the error names, in the audit log's snake case.
std::string ActionOf(const absl::Status& status) {
  const std::string field = FieldOf(status);
  if (field.empty()) return absl::IsUnauthenticated(status) ? "authenticate" : "call";
  return absl::StrReplaceAll(field, {{"-", "_"}, {".", "_"}});
}

DenialKind KindOfDenial(const absl::Status& status) {
  if (absl::IsResourceExhausted(status)) return DenialKind::kQuota;
  const std::string action = ActionOf(status);
  if (action == "authenticate") return DenialKind::kAuthenticate;
  return action == engine::NameOf(engine::Action::kAcquire) ? DenialKind::kAcquire
                                                            : DenialKind::kOther;
}

}  // namespace

DenialCounts DenialLog::totals() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return totals_;
}

void DenialLog::Note(const Principal& principal, absl::string_view peer,
                     const absl::Status& status) {
  if (!IsAudited(status)) return;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    DenialCount& count = totals_[static_cast<size_t>(KindOfDenial(status))];
    count = {count.total + 1, clock_.Now()};
    if (++counts_[principal.name] > kLinesPerInterval) return;
  }
  const KeyName name = engine::DeniedNameOf(status).value_or(KeyName());
  LogAudit({.action = ActionOf(status),
            .principal = principal.name,
            .peer = std::string(peer),
            .outcome = "denied"},
           {{"credential", principal.credential},
            {"namespace", name.ns},
            {"key", name.key},
            {"error", std::string(status.message())}});
}

void DenialLog::EndInterval() {
  const std::lock_guard<std::mutex> lock(mutex_);
  for (const auto& [principal, count] : std::exchange(counts_, {})) {
    if (count <= kLinesPerInterval) continue;
    LogAudit({.action = "suppressed", .principal = principal, .peer = "", .outcome = "denied"},
             {{"count", absl::StrCat(count - kLinesPerInterval)}});
  }
}

}  // namespace holdfast::server
