// SPDX-License-Identifier: Apache-2.0
//
// The embedded store: a lock table (src/store/table/lock_table.h) inside the daemon, with a state
// directory (state_folder.h) so that locks survive a restart.
//
// Each Flush applies the submitted requests, writes the changes in one transaction, and only then
// responds. If the write fails, as on a full disk, the changes are undone and retried in smaller
// parts. Each request that still does not fit gets kOutOfMemory.
//
// A start begins with a grace period if locks may be valid that the store does not know: after a
// reboot, with an unreadable file, without a state directory, or with a missing or empty one if
// `empty_means_lost` is set. Locks from the same boot are restored, and need none.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "src/base/clock.h"
#include "src/store/store.h"

namespace holdfast {

struct MemoryStoreOptions {
  // The state directory. Empty: there is none, so every start has a grace period.
  std::string folder;
  // The longest lease that the daemon grants: how long a grace period lasts.
  absl::Duration max_lease;
  // Skips the grace period: the operator vouches that no forgotten lock is in use.
  bool no_grace = false;
  // A missing or empty directory may have been discarded, so it starts a grace period.
  bool empty_means_lost = false;
  // Both must outlive the store.
  const Clock* clock = nullptr;
  const WallClock* wall_clock = nullptr;
  // Is called with the reason for refused writes, at most once a minute. May be null.
  std::function<void(const std::string& why)> on_cannot_write;
  // For tests: the running boot's id (empty: the kernel's), and how big the file of holds may grow.
  std::string boot_id;
  size_t max_bytes = size_t{4} << 30;
};

// `loop` must outlive the store, and run once more after Stop() to close the timer. The store runs
// on its thread.
std::unique_ptr<Store> MakeMemoryStore(MemoryStoreOptions options, uv_loop_t* loop);

}  // namespace holdfast
