// SPDX-License-Identifier: Apache-2.0
//
// The body of /metrics. docs/monitoring.md lists each metric, which a test checks.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "server/access/denial_counts.h"
#include "server/config/file_report.h"
#include "server/metrics/monitor.h"

namespace holdfast::server {

// What the event loop does not know.
struct ProcessFacts {
  std::string version;
  std::string commit;
  std::string store_scheme;
  absl::Time started;
  std::optional<absl::Time> certificate_expiry;
  FileReport files = {};
  DenialCounts denials = {};
  std::map<std::string, uint64_t> exit_losses = {};  // by reason
};

std::string RenderMetrics(const Observation& observed, const ProcessFacts& process);

}  // namespace holdfast::server
