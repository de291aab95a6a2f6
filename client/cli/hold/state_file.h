// SPDX-License-Identifier: Apache-2.0
//
// The file through which `hold` passes its locks to later commands. It contains the owner secret,
// so only its user can read it.
//
// It is empty until the grant. Then each line is a JSON object: first the locks, later what has
// become of them, and the request to release. The background process keeps the file locked for as
// long as it lives.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "client/cli/process/descendants.h"
#include "holdfast/v1/requests.pb.h"
#include "src/base/clock.h"

namespace holdfast::cli {

// What the background process knows of one lock.
struct LockStatus {
  enum class Kind { kHeld, kReleased, kLost, kUnknown };

  std::string key;
  Kind kind = Kind::kUnknown;
  std::string why = {};                    // of kLost and kUnknown
  absl::Duration max_hold_remaining = {};  // of kHeld
};

// One JSON object, with a line end.
std::string ToLine(const LockStatus& status);
// Skips the lines that are something else.
std::vector<LockStatus> ParseStatusLines(absl::string_view text);

struct HeldLocks {
  std::string address;
  std::vector<v1::Grant> grants;  // empty: nothing was acquired
  BootTime max_hold_end;          // at the earliest
  // A file of 0.3.0 has none of the rest, and its locks are sessionless.
  std::string socket = {};                // where the background process listens
  std::vector<ProcessId> callers = {};    // the ancestors of the `hold` command, nearest first
  BootTime since = BootTime::Infinite();  // when that command began to use the file
};

// Errors are usage errors that name the file.
class StateFile {
 public:
  // Locks and empties it. Refuses a file that is in use or has other contents.
  static absl::StatusOr<StateFile> Create(const std::string& path);
  static absl::StatusOr<StateFile> Open(const std::string& path);
  StateFile(StateFile&& other) noexcept;
  StateFile& operator=(StateFile&&) = delete;
  ~StateFile();

  absl::Status Write(const HeldLocks& locks) const;
  absl::StatusOr<HeldLocks> Read() const;
  absl::Status Record(const LockStatus& status) const;
  // The last that was recorded for the key.
  std::optional<LockStatus> StatusOf(const std::string& key) const;

  // Whether another process has created it and still runs.
  bool IsInUse() const;
  absl::Status RequestStop() const;
  bool IsStopRequested() const;
  // Unless another `hold` has taken the file or its path meanwhile.
  void Remove() const;
  int fd() const { return fd_; }

 private:
  StateFile(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}
  static absl::StatusOr<StateFile> OpenWith(const std::string& path, int flags);
  absl::Status Error(absl::string_view cause) const;
  absl::Status Append(const std::string& line) const;

  std::string path_;
  int fd_;
};

// Opens a regular file of this user, without following a link. The error is the cause alone.
absl::StatusOr<int> OpenOwnFile(const std::string& path, int flags);
bool IsAtPath(int fd, const std::string& path);
// Up to 1 MiB.
std::string ReadWhole(int fd);

}  // namespace holdfast::cli
