// SPDX-License-Identifier: Apache-2.0
//
// Watches a descriptor of the caller, for `hold --fd`.
//
// It locks one random byte of the open file. The kernel ends that lock when the last copy of the
// descriptor is closed, in whatever process and however that process ends. Other users of the file
// lock other bytes, so the file can be shared, and can be /dev/null.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <initializer_list>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "client/lib/boot_timer.h"

namespace holdfast::cli {

class Descriptor {
 public:
  // This process must close its own copy of `fd` later. Errors are usage errors.
  static absl::StatusOr<std::unique_ptr<Descriptor>> Mark(int fd);

  // Wakes `wake` when it is closed. Both objects must live until the process ends.
  void Watch(client::BootTimer* wake);
  bool closed() const { return closed_; }
  // Forks a helper that keeps this process's connections open until the descriptor is closed. So a
  // daemon can tell the end of the script, which in a container kills this process and the helper,
  // from the death of this process alone. Call it after closing the own copy of the descriptor.
  // The helper closes its copies of `private_fds`.
  void StartAnchor(std::initializer_list<int> private_fds);
  // For a release that comes before the close.
  void StopAnchor();
  // Whether the process is such a helper, of any `hold`.
  static bool IsAnchor(pid_t pid);
  // The processes that have it open, as far as this user can see.
  std::vector<pid_t> Holders() const;
  bool IsOpenIn(pid_t pid) const;

 private:
  Descriptor(int reopened, off_t byte) : reopened_(reopened), byte_(byte) {}

  // Async-signal-safe.
  void AwaitClose() const;

  const int reopened_;  // the same file, without a share in the lock
  const off_t byte_;
  pid_t anchor_ = -1;
  std::atomic<bool> closed_ = false;
};

}  // namespace holdfast::cli
