// SPDX-License-Identifier: Apache-2.0
//
// Reads the last success of the jobs that --monitor-job names, for the metrics. It reads one job at
// a time, and keeps what it has learned if the store fails or loses its data.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "server/config/options.h"
#include "server/fleet/fleet_context.h"
#include "server/fleet/job_slots.h"
#include "server/fleet/job_status.h"
#include "src/store/uv_timer.h"

namespace holdfast::server {

class JobMonitor {
 public:
  JobMonitor(const FleetContext* context, const std::vector<MonitoredJob>& jobs);

  // Omits the jobs that have not been read yet.
  std::vector<JobStatus> statuses() const;

 private:
  struct Job {
    MonitoredJob rule;
    // When its key claimed a slot. Without a success, the interval counts from then.
    std::optional<absl::Time> known_since = std::nullopt;
    std::optional<absl::Time> last_success = std::nullopt;
  };

  void ReadNext();
  void ReadSuccess(const JobSlot& slot);
  void EndRead(bool succeeded);

  const FleetContext& context_;
  std::vector<Job> jobs_;
  absl::Duration round_time_;  // in which all jobs are read once
  size_t current_ = 0;
  UvTimer timer_;
};

}  // namespace holdfast::server
