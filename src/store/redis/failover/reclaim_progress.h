// SPDX-License-Identifier: Apache-2.0
//
// Tracks what this daemon must write back after Redis has lost data: the engine's holds, and the
// recent changes that the store repeats by itself (recent_changes.h). The daemon may report
// "reclaimed" only when all of that is restored or has expired, because the report lets the grace
// period end early (recovery.h).
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "src/base/clock.h"
#include "src/base/store_types.h"
#include "src/store/redis/failover/recent_changes.h"
#include "src/store/redis/protocol/codec.h"

namespace holdfast::redis {

// Requests with this id or a greater one are repeats that the store itself has made.
inline constexpr uint64_t kFirstRepeatId = uint64_t{15} << 60;

class ReclaimProgress {
 public:
  // `last_id` points to the last id that a repeat has used. All instances whose repeats take the
  // same path share it, so that ids are unique.
  explicit ReclaimProgress(uint64_t* last_id) : last_id_(*last_id) {}

  // Starts over. Returns the requests that repeat `recent`.
  std::vector<StoreRequest> Begin(RecentChanges::ToRepeat recent);
  // Ignores ids of other instances and of earlier losses. Returns whether it was the last repeat.
  bool OnRepeated(uint64_t id, const Result& result);
  // The engine has restored its holds, except for some that end by `others_end`. `current` is false
  // if the report is about an earlier data loss, and does not count then.
  void OnEngineDone(bool current, BootTime others_end);
  // The releases to repeat when the grace period is over: meanwhile another daemon may have
  // restored a hold that it granted, without knowing of its release.
  std::vector<StoreRequest> TakeReleases();

  // For a repeat whose result does not matter here.
  uint64_t NewId() { return ++last_id_; }

  // When the last lease ends that could not be restored; nullopt while work remains.
  std::optional<BootTime> CompleteAt() const;

 private:
  uint64_t& last_id_;
  uint64_t first_id_ = 0;
  std::vector<BootTime> relied_until_;  // for each repeat, by id - first_id_
  std::vector<bool> is_reclaim_;        // of an exclusive lock
  size_t pending_ = 0;
  std::vector<ReleaseOp> releases_;
  bool engine_done_ = false;
  BootTime others_end_;
};

}  // namespace holdfast::redis
