// SPDX-License-Identifier: Apache-2.0
#include "client/cli/hold/failed_holds.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>

#include "absl/cleanup/cleanup.h"

namespace holdfast::cli {
namespace {

constexpr size_t kMaxFailedHolds = 256;

struct FailedHold {
  std::string key;
  std::vector<ProcessId> callers;
  int64_t at_boot_ns = 0;
  bool has_released = false;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(FailedHold, key, callers, at_boot_ns, has_released)

// Calls `change` under the file's lock, and writes the result. An empty list has no file. A file
// with other contents is somebody else's.
void Update(const std::string& path, int flags,
            const std::function<void(std::vector<FailedHold>&)>& change) {
  const absl::StatusOr<int> fd = OpenOwnFile(path, flags);
  if (!fd.ok()) return;
  const absl::Cleanup closer = [&] { close(*fd); };
  if (flock(*fd, LOCK_EX) != 0) return;
  if (!IsAtPath(*fd, path)) return Update(path, flags, change);
  const std::string before = ReadWhole(*fd);
  std::vector<FailedHold> failed;
  try {
    if (!before.empty()) nlohmann::json::parse(before).get_to(failed);
  } catch (const nlohmann::json::exception&) {
    return;
  }
  change(failed);
  const std::string after = nlohmann::json(failed).dump();
  if (after == before) return;
  if (failed.empty() || ftruncate(*fd, 0) != 0 ||
      write(*fd, after.data(), after.size()) != std::ssize(after)) {
    unlink(path.c_str());
  }
}

// How many of `own` come before the first that `other` has too.
size_t Distance(const std::vector<ProcessId>& own, const std::vector<ProcessId>& other) {
  return std::ranges::find_first_of(own, other) - own.begin();
}

}  // namespace

void FailedHolds::Begin(const std::string& key) {
  begun_ = MachineClock().Now();
  Update(path_, O_CREAT, [&](std::vector<FailedHold>& failed) {
    // A caller that retries has one entry.
    std::erase_if(failed, [&](const FailedHold& old) { return old.callers == callers_; });
    if (failed.size() >= kMaxFailedHolds) failed.erase(failed.begin());
    failed.push_back({key, callers_, begun_.nanos()});
  });
}

void FailedHolds::Succeed() {
  Update(path_, 0, [&](std::vector<FailedHold>& failed) {
    std::erase_if(failed, [&](const FailedHold& one) { return one.at_boot_ns == begun_.nanos(); });
  });
}

bool FailedHolds::HasCaller(const HeldLocks& locks, bool is_release) const {
  // Without the holder's ancestors, only the same parent is evidence.
  const size_t to_holder = locks.callers.empty() ? 1 : Distance(callers_, locks.callers);
  bool found = false;
  Update(path_, 0, [&](std::vector<FailedHold>& failed) {
    for (FailedHold& one : failed) {
      if (Distance(callers_, one.callers) >= to_holder) continue;
      found = true;
      one.has_released |= is_release;
    }
  });
  return found;
}

bool FailedHolds::ClaimsRelease(const HeldLocks& locks) const {
  bool found = false;
  Update(path_, 0, [&](std::vector<FailedHold>& failed) {
    const auto rival = std::ranges::find_if(failed, [&](const FailedHold& one) {
      // A caller that still runs, and is not ours, makes a release of its own.
      const size_t apart = Distance(one.callers, callers_);
      return !one.has_released && one.key == locks.grants.front().key() &&
             one.at_boot_ns > locks.since.nanos() &&
             Distance(callers_, one.callers) == Distance(callers_, locks.callers) &&
             std::none_of(one.callers.begin(), one.callers.begin() + apart, IsRunning);
    });
    found = rival != failed.end();
    if (found) failed.erase(rival);
  });
  return found;
}

void FailedHolds::Prune() const {
  Update(path_, 0, [&](std::vector<FailedHold>& failed) {
    std::erase_if(failed, [&](const FailedHold& one) {
      const size_t apart = Distance(one.callers, callers_);
      return std::none_of(one.callers.begin(), one.callers.begin() + apart, IsRunning);
    });
  });
}

}  // namespace holdfast::cli
