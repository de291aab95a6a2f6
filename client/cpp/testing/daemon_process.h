// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace holdfast::client {

// A holdfastd process and the folder of its socket, store and log. The destructor removes both.
class DaemonProcess {
 public:
  // Returns when the daemon is serving. An empty `binary` is looked up in PATH.
  static absl::StatusOr<std::unique_ptr<DaemonProcess>> Start(const std::string& binary,
                                                              const std::vector<std::string>& flags,
                                                              absl::Duration timeout);
  DaemonProcess(const DaemonProcess&) = delete;
  DaemonProcess& operator=(const DaemonProcess&) = delete;
  ~DaemonProcess();

  std::string address() const { return "unix://" + folder_ + "/holdfast.sock"; }

 private:
  explicit DaemonProcess(std::string folder);

  absl::Status Spawn(std::vector<std::string> command);
  absl::Status AwaitServing(absl::Duration timeout) const;
  std::string log_path() const { return folder_ + "/log"; }

  const std::string folder_;
  pid_t pid_ = 0;
  int stdin_ = -1;   // the daemon exits when the system closes it
  int stdout_ = -1;  // stays open for the rest of the banner
};

}  // namespace holdfast::client
