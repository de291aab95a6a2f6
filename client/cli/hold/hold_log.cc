// SPDX-License-Identifier: Apache-2.0
#include "client/cli/hold/hold_log.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"

namespace holdfast::cli {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(HoldLog::Entry, file, callers, at_boot_ns, process, acquired,
                                   has_released)

namespace {

constexpr size_t kMaxLoggedHolds = 512;

// Process ids and times repeat after a reboot.
uint64_t HashOfStateFile(const std::string& path) {
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  std::error_code error;
  const auto whole =
      std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error);
  return std::hash<std::string>()(boot + whole.string());
}

// How many of `own` come before the first that `other` has too.
size_t Distance(const std::vector<ProcessId>& own, const std::vector<ProcessId>& other) {
  return std::ranges::find_first_of(own, other) - own.begin();
}

// A shell runs the commands of one job, because it forks for another.
bool IsShell(const ProcessId& process) {
  std::error_code error;
  const std::string name =
      std::filesystem::read_symlink(absl::StrCat("/proc/", process.first, "/exe"), error)
          .filename();
  return name.ends_with("sh") || name == "busybox";
}

// Whether the script that ran this `hold`, directly or in a step, may still run.
bool MayBeNeeded(const HoldLog::Entry& entry) {
  const size_t nearest = std::min<size_t>(entry.callers.size(), 2);
  return std::any_of(entry.callers.begin(), entry.callers.begin() + nearest, IsRunning);
}

}  // namespace

HoldLog::HoldLog(const std::string& state_path)
    : state_path_(state_path), file_(HashOfStateFile(state_path)), callers_(ListAncestors()) {}

void HoldLog::Update(const std::function<void(std::vector<Entry>&)>& change) const {
  absl::StatusOr<int> fd = OpenOwnFile(absl::StrCat("/tmp/holdfast-holds-", geteuid()), O_CREAT);
  if (!fd.ok()) fd = OpenOwnFile(state_path_ + ".holds", O_CREAT);
  if (!fd.ok()) return;
  const absl::Cleanup closer = [&] { close(*fd); };
  if (flock(*fd, LOCK_EX) != 0) return;
  const std::string before = ReadWhole(*fd);
  std::vector<Entry> log;
  try {
    nlohmann::json::parse(before).get_to(log);
  } catch (const nlohmann::json::exception&) {
    log.clear();  // it is new, or a write was cut short
  }
  change(log);
  const std::string after = nlohmann::json(log).dump();
  if (after != before && ftruncate(*fd, 0) == 0)
    std::ignore = write(*fd, after.data(), after.size());
}

void HoldLog::UpdateOwnEntry(const std::function<void(Entry&)>& change) const {
  Update([&](std::vector<Entry>& log) {
    for (Entry& entry : log) {
      if (entry.file == file_ && entry.at_boot_ns == begun_ns_) change(entry);
    }
  });
}

void HoldLog::Begin() {
  begun_ns_ = MachineClock().Now().nanos();
  Update([&](std::vector<Entry>& log) {
    // A caller that retries has one entry.
    std::erase_if(log, [&](const Entry& old) {
      return old.file == file_ && old.callers == callers_ && !IsRunning(old.process);
    });
    if (log.size() >= kMaxLoggedHolds) {
      const auto unused = std::ranges::find_if_not(log, MayBeNeeded);
      log.erase(unused == log.end() ? log.begin() : unused);
    }
    log.push_back({file_, callers_, begun_ns_});
  });
}

void HoldLog::NoteWaiting() {
  const Process self = OwnProcess();
  UpdateOwnEntry([&](Entry& entry) { entry.process = {self.pid, self.started}; });
}

void HoldLog::NoteAcquired() {
  UpdateOwnEntry([](Entry& entry) { entry.acquired = true; });
}

std::optional<HoldLog::Entry> HoldLog::Waiting() const {
  std::optional<Entry> found;
  Update([&](const std::vector<Entry>& log) {
    for (const Entry& entry : log) {
      if (entry.file == file_ && !entry.acquired && IsRunning(entry.process)) found = entry;
    }
  });
  return found;
}

std::optional<HoldLog::Entry> HoldLog::OtherHoldOfCaller(const HeldLocks& locks,
                                                         bool is_release) const {
  std::optional<Entry> found;
  Update([&](std::vector<Entry>& log) {
    for (Entry& entry : log) {
      // Without the holder's ancestors, only the same parent is evidence.
      const bool is_nearer = locks.callers.empty() ? entry.callers == callers_
                                                   : Distance(callers_, entry.callers) <
                                                         Distance(callers_, locks.callers);
      if (entry.file != file_ || !is_nearer) continue;
      entry.has_released |= is_release;
      found = entry;
    }
  });
  return found;
}

bool HoldLog::ClaimsRelease(const HeldLocks& locks) const {
  bool found = false;
  Update([&](std::vector<Entry>& log) {
    const auto rival = std::ranges::find_if(log, [&](const Entry& entry) {
      if (entry.file != file_ || entry.has_released || entry.at_boot_ns <= locks.since.nanos())
        return false;
      if (entry.callers.empty() || (entry.callers == locks.callers && IsShell(entry.callers[0])))
        return false;
      // A caller that still runs, and is not ours, makes a release of its own.
      const size_t apart = Distance(entry.callers, callers_);
      return Distance(callers_, entry.callers) == Distance(callers_, locks.callers) &&
             std::none_of(entry.callers.begin(), entry.callers.begin() + apart, IsRunning);
    });
    found = rival != log.end();
    if (found) log.erase(rival);
  });
  return found;
}

}  // namespace holdfast::cli
