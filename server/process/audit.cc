// SPDX-License-Identifier: Apache-2.0
#include "server/process/audit.h"

#include <utility>

namespace holdfast::server {
namespace {

void WriteRecord(const AuditRecord& record, absl::Span<const LogField> fields) {
  std::vector<LogField> all = {{"action", record.action},
                               {"principal", record.principal},
                               {"peer", record.peer},
                               {"outcome", record.outcome},
                               {"reason", record.reason}};
  all.insert(all.end(), fields.begin(), fields.end());
  WriteAuditLine(all);
}

}  // namespace

void LogAudit(const AuditRecord& record, LogFields fields) { WriteRecord(record, fields); }

PendingAudit::PendingAudit(AuditRecord record, LogFields fields)
    : record_(std::move(record)), fields_(fields) {}

PendingAudit::~PendingAudit() {
  if (logged_) return;
  record_.outcome = "unknown";
  WriteRecord(record_, fields_);
}

void PendingAudit::Finish(const absl::Status& status, LogFields results) {
  if (std::exchange(logged_, true)) return;
  fields_.insert(fields_.end(), results);
  if (!status.ok()) {
    record_.outcome = "failed";
    fields_.push_back({"error", std::string(status.message())});
  }
  WriteRecord(record_, fields_);
}

}  // namespace holdfast::server
