// SPDX-License-Identifier: Apache-2.0
//
// Keeps a job whose `hold` failed from releasing the lock of another job with the same state file,
// as its `trap ... release` or always-run step would.
//
// `hold` and `release` may have different parents, such as the shells of two CI steps. So a command
// belongs to the `hold` with which it shares the nearest ancestor. Each `hold` lists its ancestors
// in PATH.failed when it starts, and removes them once it has the lock. The list is not in the
// state file, because it must outlast that file, and 0.3.0 stops renewing at any added line.
#pragma once

#include <string>
#include <vector>

#include "client/cli/hold/state_file.h"
#include "client/cli/process/descendants.h"

namespace holdfast::cli {

// A list that cannot be written is skipped: the state file beside it fails in the same way.
class FailedHolds {
 public:
  explicit FailedHolds(const std::string& state_path)
      : path_(state_path + ".failed"), callers_(ListAncestors()) {}

  const std::vector<ProcessId>& callers() const { return callers_; }

  // For `hold`, before and after it acquires.
  void Begin(const std::string& key);
  void Succeed();

  // Whether this command belongs to a failed `hold`, and not to that of `locks`.
  bool HasCaller(const HeldLocks& locks, bool is_release) const;
  // For `release`. One process can run the steps of both jobs. Then each `hold` of the same key
  // that failed meanwhile claims one release, so that only the last frees the lock.
  bool ClaimsRelease(const HeldLocks& locks) const;
  // Drops the entries that no other job can need.
  void Prune() const;

 private:
  const std::string path_;
  const std::vector<ProcessId> callers_;
  BootTime begun_;
};

}  // namespace holdfast::cli
