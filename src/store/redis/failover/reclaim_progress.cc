// SPDX-License-Identifier: Apache-2.0
#include "src/store/redis/failover/reclaim_progress.h"

#include <algorithm>
#include <utility>

namespace holdfast::redis {

std::vector<StoreRequest> ReclaimProgress::Begin(RecentChanges::ToRepeat recent) {
  engine_done_ = false;
  releases_.clear();
  relied_until_.clear();
  is_reclaim_.clear();
  first_id_ = last_id_ + 1;
  pending_ = recent.changes.size();
  others_end_ = std::max(others_end_, recent.others_until);
  std::vector<StoreRequest> repeats;
  repeats.reserve(pending_);
  for (RecentChanges::Change& change : recent.changes) {
    relied_until_.push_back(change.relies_until);
    const auto* reclaim = std::get_if<AcquireOp>(&change.op);
    is_reclaim_.push_back(reclaim != nullptr && reclaim->mode == Mode::kExclusive);
    // An undo is sent only once: later its command may have been granted again.
    const auto* release = std::get_if<ReleaseOp>(&change.op);
    if (release != nullptr && release->kind != ReleaseKind::kUndo) releases_.push_back(*release);
    repeats.push_back({++last_id_, std::move(change.op)});
  }
  return repeats;
}

bool ReclaimProgress::OnRepeated(uint64_t id, const Result& result) {
  if (id < first_id_ || id - first_id_ >= relied_until_.size()) return false;
  // Only a greater token refuses a reclaim, and it shows that the lease has ended. The next repeat
  // is its renewal.
  const auto* const gone = std::get_if<HoldGone>(&result);
  if (gone != nullptr && gone->held_by_other && is_reclaim_[id - first_id_]) {
    relied_until_[id - first_id_] = relied_until_.at(id - first_id_ + 1) = BootTime();
  }
  const bool restored = !std::holds_alternative<StoreFailure>(result) &&
                        !std::holds_alternative<HoldGone>(result) &&
                        !std::holds_alternative<InGrace>(result);
  if (!restored) others_end_ = std::max(others_end_, relied_until_[id - first_id_]);
  return pending_ > 0 && --pending_ == 0;
}

void ReclaimProgress::OnEngineDone(bool current, BootTime others_end) {
  engine_done_ = current;
  others_end_ = std::max(others_end_, others_end);
}

std::vector<StoreRequest> ReclaimProgress::TakeReleases() {
  std::vector<StoreRequest> repeats;
  for (ReleaseOp& release : std::exchange(releases_, {})) {
    repeats.push_back({++last_id_, std::move(release)});
  }
  return repeats;
}

std::optional<BootTime> ReclaimProgress::CompleteAt() const {
  if (!engine_done_ || pending_ > 0) return std::nullopt;
  return others_end_;
}

}  // namespace holdfast::redis
