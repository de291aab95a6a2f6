// SPDX-License-Identifier: Apache-2.0
//
// What the stores' diagnoses share. A diagnosis is a set of read-only checks of a store's setup,
// whose findings `holdfast doctor` shows. Each store has a function that connects to its servers,
// collects facts and judges them. That function blocks, uses connections of its own, and may run on
// any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "src/base/clock.h"

namespace holdfast {

// As v1::Severity, in increasing order of concern.
enum class Severity : uint8_t { kOk, kSkipped, kWarning, kError };

// As v1::Finding. No field contains a password or an owner.
struct Finding {
  Severity severity = Severity::kOk;
  std::string check;
  std::string subject;
  std::string message;
  std::string why = {};
  std::string fix = {};
};
using Findings = std::vector<Finding>;

// Adds the results of one check of one subject to a list.
class Check {
 public:
  Check(Findings* findings, std::string name, std::string subject = "");

  void Ok(std::string message) const;
  // The check could not run.
  void Skip(std::string message, std::string fix) const;
  void Warn(std::string message, std::string why, std::string fix) const;
  void Fail(std::string message, std::string why, std::string fix) const;

 private:
  Findings& findings_;
  const std::string name_;
  const std::string subject_;
};

// Bounds the time that a diagnosis takes, however many servers are silent.
class ProbeTimer {
 public:
  // The clocks and `cancelled` outlive it.
  ProbeTimer(const Clock* clock, const WallClock* wall_clock, const std::atomic<bool>* cancelled);

  // For the next connection attempt or request. Zero: time is up, or the daemon is stopping.
  absl::Duration Timeout() const;
  bool expired() const { return Timeout() == absl::ZeroDuration(); }

  BootTime Now() const { return clock_.Now(); }
  int64_t UnixMillis() const { return wall_clock_.UnixMillis(); }

 private:
  const Clock& clock_;
  const WallClock& wall_clock_;
  const std::atomic<bool>& cancelled_;
  const BootTime deadline_;
};

// Reports a server that was not examined because the timer had expired.
void SkipForLackOfTime(Findings* findings, std::string check, std::string server);

// Reports one of `total` voting servers that cannot be used, of which `usable` can.
void ReportMissingVoter(const Check& check, std::string cause, size_t usable, size_t total);

// "1.5 GiB"
std::string BytesText(int64_t bytes);

}  // namespace holdfast
