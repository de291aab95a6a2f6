// SPDX-License-Identifier: Apache-2.0
//
// The audit log: who changed what and why, and who was denied.
//
//   LogAudit({.action = "force_release", .principal = who, .peer = peer, .reason = note},
//            {{"key", key}});
//   {"time":"…","level":"audit","action":"force_release","principal":"…","peer":"…",
//    "outcome":"ok","reason":"…","key":"…"}
//
// Each record is one JSON line on standard error, whatever --log-format and --log-level are.
// Records share the queue of the log (log.h). Safe from any thread.
#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "server/process/log.h"

namespace holdfast::server {

struct AuditRecord {
  std::string action;  // in snake case
  std::string principal;
  std::string peer;
  std::string outcome = "ok";  // or "denied", "failed", "unknown"
  std::string reason = {};     // as the caller gave it
};

void LogAudit(const AuditRecord& record, LogFields fields = {});

// An action whose result comes later. It is logged once: by Finish(), or on destruction with the
// outcome "unknown", because its caller has left. One thread at a time.
class PendingAudit {
 public:
  // The names of the fields must be literals.
  PendingAudit(AuditRecord record, LogFields fields);
  ~PendingAudit();
  PendingAudit(const PendingAudit&) = delete;
  PendingAudit& operator=(const PendingAudit&) = delete;

  void Finish(const absl::Status& status, LogFields results = {});

 private:
  AuditRecord record_;
  std::vector<LogField> fields_;
  bool logged_ = false;
};

}  // namespace holdfast::server
