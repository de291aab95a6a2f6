// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <future>
#include <optional>

#include "absl/status/statusor.h"
#include "server/loop/engine_loop.h"
#include "server/loop/loop_snapshot.h"
#include "src/base/clock.h"

namespace holdfast::server {

// Asks the event loop from another thread. All questions share one deadline, a few seconds after
// construction.
class LoopQuestions {
 public:
  using Inspection = std::future<absl::StatusOr<engine::InspectAnswer>>;

  LoopQuestions(EngineLoop* loop, const Clock* clock);

  // Blocks. Empty if the loop does not answer in time.
  std::optional<LoopSnapshot> Snapshot() const;
  // Asks for a key's state and history, without blocking.
  Inspection Inspect(const KeyName& name) const;
  absl::StatusOr<engine::InspectAnswer> Await(Inspection& inspection) const;

 private:
  template <typename Value>
  bool IsReadyInTime(const std::future<Value>& future) const;

  EngineLoop& loop_;
  const Clock& clock_;
  const BootTime deadline_;
};

}  // namespace holdfast::server
