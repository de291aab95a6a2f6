// SPDX-License-Identifier: Apache-2.0
//
// A holdfastd of the benchmark's own, or one of the servers in echo/ that are its floors, and what
// it costs.
#pragma once

#include <sys/types.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace holdfast::bench {

// The one that was built with this program; of $HOLDFAST_BIN where that is set.
std::string DaemonProgram();

class DaemonProcess {
 public:
  // Starts `program` with --store and two --listen addresses, and waits until it serves. Its
  // socket, its folder and its log lie in `folder`, which exists.
  static absl::StatusOr<std::unique_ptr<DaemonProcess>> Start(
      const std::string& program, const std::string& folder, const std::string& store,
      const std::vector<std::string>& options = {});
  // The same with a server that speaks the same contract and keeps no locks.
  static absl::StatusOr<std::unique_ptr<DaemonProcess>> StartEcho(const std::string& folder);
  // And with one that passes them on as plain scripts to the Redis at `redis`: its socket or port.
  static absl::StatusOr<std::unique_ptr<DaemonProcess>> StartRelay(const std::string& folder,
                                                                   const std::string& redis);
  // Ends it, as an operator does.
  ~DaemonProcess();
  DaemonProcess(const DaemonProcess&) = delete;
  DaemonProcess& operator=(const DaemonProcess&) = delete;

  // As gRPC's clients want them.
  const std::string& unix_address() const { return addresses_[0]; }
  const std::string& tcp_address() const { return addresses_[1]; }

  pid_t pid() const { return pid_; }
  // From /proc; 0 when it has ended.
  double ResidentKb() const;
  double CpuSeconds() const;

 private:
  DaemonProcess() = default;
  static absl::StatusOr<std::unique_ptr<DaemonProcess>> Spawn(std::vector<std::string> args,
                                                              const std::string& log);

  pid_t pid_ = -1;
  int out_ = -1;  // open as long as the daemon may write to it
  std::vector<std::string> addresses_;
};

}  // namespace holdfast::bench
