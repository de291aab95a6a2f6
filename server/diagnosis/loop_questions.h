// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <future>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "server/fleet/fleet_report.h"
#include "server/loop/engine_loop.h"
#include "server/loop/loop_snapshot.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Asks the event loop from another thread. All questions share one deadline, a few seconds after
// construction.
class LoopQuestions {
 public:
  using Inspection = std::future<absl::StatusOr<engine::InspectAnswer>>;
  using FleetQuestion = std::future<absl::StatusOr<FleetReport>>;
  using HandoverQuestion = std::future<absl::StatusOr<std::vector<EngineLoop::Handover>>>;

  LoopQuestions(EngineLoop* loop, const Clock* clock);

  // Blocks. Empty if the loop does not answer in time.
  std::optional<LoopSnapshot> Snapshot() const;
  // Asks for a key's state and history, without blocking.
  Inspection Inspect(const KeyName& name) const;
  // The same for Fleet::Report.
  FleetQuestion Fleet(bool with_activity) const;
  HandoverQuestion Handovers() const;

  template <typename Answer>
  absl::StatusOr<Answer> Await(std::future<absl::StatusOr<Answer>>& question) const {
    if (!IsReadyInTime(question)) return absl::DeadlineExceededError("the store does not respond");
    try {
      return question.get();
    } catch (const std::future_error&) {  // the loop dropped the question
      return absl::UnavailableError("the daemon is shutting down");
    }
  }

 private:
  template <typename Value>
  bool IsReadyInTime(const std::future<Value>& future) const {
    return future.wait_for(absl::ToChronoMilliseconds(deadline_ - clock_.Now())) ==
           std::future_status::ready;
  }

  EngineLoop& loop_;
  const Clock& clock_;
  const BootTime deadline_;
};

}  // namespace holdfast::server
