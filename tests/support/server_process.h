// SPDX-License-Identifier: Apache-2.0
//
// The process of a store server, and its temporary folder. Both end with this object.
#pragma once

#include <sys/types.h>

#include <csignal>
#include <functional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "tests/support/timeouts.h"

namespace holdfast::testing {

class ServerProcess {
 public:
  // The folder is below `parent`, by default TMPDIR. Aborts if it cannot be created.
  explicit ServerProcess(const char* parent = nullptr);
  ~ServerProcess();
  ServerProcess(const ServerProcess&) = delete;
  ServerProcess& operator=(const ServerProcess&) = delete;

  const std::string& folder() const { return folder_; }
  bool runs() const { return pid_ > 0; }

  // It runs in the folder. Its output goes to a file in HOLDFAST_TEST_LOGS, or else to `log` there.
  bool Start(std::vector<std::string> command);
  // Runs one of the server's tools to its end. True if it succeeded.
  bool RunTool(std::vector<std::string> command) const;
  void Signal(int number) const;
  // Returns when the process has ended.
  void Kill(int signal = SIGKILL);

 private:
  pid_t Spawn(std::vector<std::string> command) const;

  std::string folder_;
  pid_t pid_ = -1;
};

// False if `done` is still false after `limit`.
bool PollUntil(const std::function<bool()>& done, absl::Duration limit = kTestTimeout,
               int interval_ms = 10);

}  // namespace holdfast::testing
