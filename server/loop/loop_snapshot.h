// SPDX-License-Identifier: Apache-2.0
//
// A copy of what the event loop knows about itself, for metrics, probes and the console.
#pragma once

#include <string>
#include <vector>

#include "server/fleet/job_status.h"
#include "src/base/clock.h"
#include "src/engine/api/history_event.h"
#include "src/engine/engine.h"
#include "src/engine/telemetry/stats.h"
#include "src/store/store.h"

namespace holdfast::server {

struct LoopSnapshot {
  static constexpr size_t kMaxIncidents = 100;

  BootTime at;
  engine::EngineStatus status;
  engine::Stats stats;
  bool store_silent = false;        // it counts as reachable, but has stopped responding
  bool store_refusing = false;      // it is reachable and refuses all grants
  std::string store_refusal;        // in its words
  bool awaits_first_grant = false;  // see EngineLoop::RequireFirstGrant
  std::string store_error;          // why it was last unreachable
  // The latest losses and force-releases of all keys, and the store's events; oldest first.
  std::vector<engine::HistoryEvent> incidents;
  std::vector<StoreMember> store_members = {};
  std::vector<JobStatus> jobs = {};

  bool in_grace() const { return status.grace_until > at; }
};

}  // namespace holdfast::server
