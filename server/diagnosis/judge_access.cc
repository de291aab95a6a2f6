// SPDX-License-Identifier: Apache-2.0
#include "server/diagnosis/judge_access.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/diagnosis/judge_daemon.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kCertificateWarningTime = absl::Hours(7 * 24);

const char* EffectOfInvalidFile(absl::string_view file) {
  if (file == "policy") {
    return "The previous policy stays in effect, with any token that the new one revokes, and the "
           "next daemon will not start.";
  }
  if (file == "store") return "The next connection to the store, or the next start, may fail.";
  return "The previous version stays in effect, and the next daemon will not start.";
}

void JudgeExpiry(const CertificateExpiry& expiry, absl::Time now, const Check& check) {
  const std::string message =
      absl::StrCat(expiry.subject, expiry.at > now ? " expires at " : " expired at ",
                   absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", expiry.at, absl::UTCTimeZone()));
  const char* const why = "New connections that depend on an expired certificate fail.";
  const char* const fix = "Renew it, or remove it from the file if it is no longer used.";
  if (expiry.at <= now) return check.Fail(message, why, fix);
  if (expiry.at - now < kCertificateWarningTime) return check.Warn(message, why, fix);
  check.Ok(message);
}

void JudgeCount(const DenialCount& count, BootTime now, const char* why, const Check& check) {
  const std::string message = absl::StrCat(count.total, " since the start");
  if (count.total == 0) return check.Ok(message);
  const absl::Duration age = std::max(now - count.last, absl::ZeroDuration());
  const std::string dated = absl::StrCat(message, ", the last ", RoundedText(age), " ago");
  if (age > kRecently) return check.Ok(dated);
  check.Warn(dated, why,
             "Find the identity in the audit log, and correct the policy or the client.");
}

}  // namespace

void JudgeFiles(const FileReport& report, absl::Time now, Findings* findings) {
  for (const auto& [file, status] : report.statuses) {
    const Check check(findings, "reload", file);
    if (status.ok()) {
      check.Ok("valid");
    } else {
      check.Fail(std::string(status.message()), EffectOfInvalidFile(file),
                 "Correct the file, and do not restart the daemon before that.");
    }
  }
  for (const auto& [file, expiry] : report.expiries) {
    JudgeExpiry(expiry, now, Check(findings, "certificate", file));
  }
}

void JudgePolicyEffects(const DenialCounts& denials, const LoopSnapshot& snapshot,
                        Findings* findings) {
  for (const DenialKind kind :
       {DenialKind::kAuthenticate, DenialKind::kAcquire, DenialKind::kQuota}) {
    const auto index = static_cast<size_t>(kind);
    JudgeCount(denials[index], snapshot.at, "A client cannot take its locks.",
               Check(findings, "denials", std::string(kDenialKindNames[index])));
  }
  const engine::RevocationStats& revoked = snapshot.stats.revocations;
  JudgeCount({revoked.holds, revoked.last}, snapshot.at,
             "A policy change ended locks, which interrupted their holders.",
             Check(findings, "revoked-locks"));
}

}  // namespace holdfast::server
