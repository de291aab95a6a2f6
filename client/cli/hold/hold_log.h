// SPDX-License-Identifier: Apache-2.0
//
// Keeps a job from checking or releasing the lock of another job with the same state file, as its
// `trap ... release` or always-run step would after its own `hold` has failed or its lock has
// ended.
//
// `hold` and `release` may have different parents, such as the shells of two CI steps. So a command
// belongs to the `hold` with which it shares the nearest ancestor, and in a tie to the current one.
// Each `hold` records its ancestors in a bounded log, /tmp/holdfast-holds-UID. The log is not in
// the state file, because it must outlast that file, and 0.3.0 stops renewing at any added line. It
// is beside the state file only if /tmp cannot be used, because scripts expect nothing to stay
// there.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/hold/state_file.h"
#include "client/cli/process/descendants.h"

namespace holdfast::cli {

// A log that cannot be written is skipped: the state file beside it fails in the same way.
class HoldLog {
 public:
  struct Entry {
    uint64_t file = 0;  // a hash of the state file's path and of this boot
    std::vector<ProcessId> callers;
    int64_t at_boot_ns = 0;
    ProcessId process = {};  // once it has the state file
    bool acquired = false;
    bool has_released = false;
  };

  explicit HoldLog(const std::string& state_path);

  const std::vector<ProcessId>& callers() const { return callers_; }

  // For `hold`: at its start, when it has the state file, and when it has the locks.
  void Begin();
  void NoteWaiting();
  void NoteAcquired();

  // The `hold` that has the state file and still waits for its locks.
  std::optional<Entry> Waiting() const;
  // The `hold` that this command belongs to, unless it is that of `locks`.
  std::optional<Entry> OtherHoldOfCaller(const HeldLocks& locks, bool is_release) const;
  // For `release`. One process can run the steps of both jobs. Then each `hold` that failed
  // meanwhile claims one release, so that only the last frees the lock.
  bool ClaimsRelease(const HeldLocks& locks) const;

 private:
  // Calls `change` under the log's lock, and writes the result.
  void Update(const std::function<void(std::vector<Entry>&)>& change) const;
  void UpdateOwnEntry(const std::function<void(Entry&)>& change) const;

  const std::string state_path_;
  const uint64_t file_;
  const std::vector<ProcessId> callers_;
  int64_t begun_ns_ = 0;
};

}  // namespace holdfast::cli
