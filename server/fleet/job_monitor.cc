// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/job_monitor.h"

#include <algorithm>

#include "server/fleet/fleet_view.h"

namespace holdfast::server {
namespace {

constexpr absl::Duration kMinMonitorRound = absl::Seconds(1);
constexpr absl::Duration kMaxMonitorRound = absl::Seconds(30);
constexpr int kRoundsPerJobInterval = 10;

static_assert(MonitoredJob::kMaxInterval < kKeepJobs);

}  // namespace

JobMonitor::JobMonitor(const FleetContext* context, const std::vector<MonitoredJob>& jobs)
    : context_(*context),
      round_time_(kMaxMonitorRound),
      timer_(context->loop, [this] { ReadNext(); }) {
  for (const MonitoredJob& rule : jobs) {
    jobs_.push_back({rule});
    round_time_ = std::clamp(rule.interval / kRoundsPerJobInterval, kMinMonitorRound, round_time_);
  }
  if (!jobs_.empty()) timer_.Start(absl::ZeroDuration());
}

std::vector<JobStatus> JobMonitor::statuses() const {
  std::vector<JobStatus> all;
  for (const Job& job : jobs_) {
    if (!job.known_since.has_value()) continue;
    all.push_back({job.rule.name, job.last_success.value_or(absl::UnixEpoch()),
                   job.last_success.value_or(*job.known_since) + job.rule.interval});
  }
  return all;
}

void JobMonitor::ReadNext() {
  ClaimJobSlot(context_, jobs_[current_].rule.name, /*monitored=*/true,
               [this](const absl::StatusOr<JobSlot>& slot) {
                 slot.ok() ? ReadSuccess(*slot) : EndRead(false);
               });
}

void JobMonitor::ReadSuccess(const JobSlot& slot) {
  const absl::Time claimed = absl::FromUnixMillis(slot.claim.claimed_unix_ms);
  const auto on_entries = [this, claimed](const auto& entries) {
    if (!entries.ok()) return EndRead(false);
    Job& job = jobs_[current_];
    job.known_since = std::min(job.known_since.value_or(claimed), claimed);
    Moment now = context_.Now();
    now.boot = now.boot + kViewTimeShift;
    for (const Directory::Entry& entry : *entries) {
      for (const engine::HistoryEvent& end : DecodeEvents(entry, now, kKeepJobs)) {
        if (end.name != job.rule.name) continue;
        const absl::Time at = absl::FromUnixMillis(now.unix_ms) - (now.boot - end.at);
        job.last_success = std::max(job.last_success.value_or(at), at);
      }
    }
    EndRead(true);
  };
  context_.directory.Get(Directory::Table::kHistory, {slot.success_entry()}, on_entries);
}

void JobMonitor::EndRead(bool succeeded) {
  current_ = (current_ + 1) % jobs_.size();
  const absl::Duration pause = round_time_ / static_cast<int64_t>(jobs_.size());
  // The first round hurries, so that the metrics appear soon after the start.
  if (jobs_[current_].known_since.has_value()) return timer_.Start(pause);
  timer_.Start(succeeded ? absl::ZeroDuration() : kMinMonitorRound);
}

}  // namespace holdfast::server
