// SPDX-License-Identifier: Apache-2.0
#include "src/store/diagnosis.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace holdfast {
namespace {

constexpr absl::Duration kProbeStepTimeout = absl::Seconds(2);
constexpr absl::Duration kProbeTimeout = absl::Seconds(10);
// Shorter timeouts would blame a healthy server, and some libraries read 0 as no limit.
constexpr absl::Duration kShortestProbeStep = absl::Milliseconds(250);

}  // namespace

Check::Check(Findings* findings, std::string name, std::string subject)
    : findings_(*findings), name_(std::move(name)), subject_(std::move(subject)) {}

void Check::Ok(std::string message) const {
  findings_.push_back({Severity::kOk, name_, subject_, std::move(message)});
}

void Check::Skip(std::string message, std::string fix) const {
  findings_.push_back(
      {Severity::kSkipped, name_, subject_, std::move(message), "", std::move(fix)});
}

void Check::Warn(std::string message, std::string why, std::string fix) const {
  findings_.push_back(
      {Severity::kWarning, name_, subject_, std::move(message), std::move(why), std::move(fix)});
}

void Check::Fail(std::string message, std::string why, std::string fix) const {
  findings_.push_back(
      {Severity::kError, name_, subject_, std::move(message), std::move(why), std::move(fix)});
}

ProbeTimer::ProbeTimer(const Clock* clock, const WallClock* wall_clock,
                       const std::atomic<bool>* cancelled)
    : clock_(*clock),
      wall_clock_(*wall_clock),
      cancelled_(*cancelled),
      deadline_(clock->Now() + kProbeTimeout) {}

absl::Duration ProbeTimer::Timeout() const {
  const absl::Duration left = deadline_ - clock_.Now();
  if (cancelled_ || left < kShortestProbeStep) return absl::ZeroDuration();
  return std::min(left, kProbeStepTimeout);
}

void SkipForLackOfTime(Findings* findings, std::string check, std::string server) {
  Check(findings, std::move(check), std::move(server))
      .Skip("not checked: the other servers used up the time limit",
            "Repair the servers that do not respond, and run doctor again.");
}

void ReportMissingVoter(const Check& check, std::string cause, size_t usable, size_t total) {
  const char* const fix = "Repair the server, or correct its address in --store.";
  const std::string count = absl::StrCat(usable, " of the ", total, " listed servers can be used");
  if (2 * usable > total) {
    check.Warn(std::move(cause), absl::StrCat(count, ", so fewer further failures are tolerated."),
               fix);
  } else {
    check.Fail(std::move(cause), absl::StrCat(count, ". Locks need a majority."), fix);
  }
}

std::string BytesText(int64_t bytes) {
  auto size = static_cast<double>(bytes) / 1024;
  for (const char* unit : {"KiB", "MiB"}) {
    if (size < 1024) return absl::StrFormat("%.1f %s", size, unit);
    size /= 1024;
  }
  return absl::StrFormat("%.1f GiB", size);
}

}  // namespace holdfast
