// SPDX-License-Identifier: Apache-2.0
//
// The file through which `hold` passes its locks to later commands. It contains the owner secret,
// so only its user can read it.
//
// It is empty until the grant. Then its first line is a JSON object, and a second line tells the
// renewing process to stop. That process keeps the file locked for as long as it lives.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "holdfast/v1/requests.pb.h"
#include "src/base/clock.h"

namespace holdfast::cli {

struct HeldLocks {
  std::string address;
  std::vector<v1::Grant> grants;  // empty: nothing was acquired
  BootTime max_hold_end;          // at the earliest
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

  // Whether another process has created it and still runs.
  bool IsInUse() const;
  absl::Status RequestStop() const;
  bool IsStopRequested() const;
  void Remove() const;

 private:
  StateFile(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}
  static absl::StatusOr<StateFile> OpenWith(const std::string& path, int flags);
  absl::Status Error(absl::string_view cause) const;
  absl::Status Append(const std::string& line) const;
  std::string Contents() const;

  std::string path_;
  int fd_;
};

}  // namespace holdfast::cli
