// SPDX-License-Identifier: Apache-2.0
#include "server/process/systemd.h"

#include <systemd/sd-daemon.h>

#include <cstdint>
#include <numeric>

#include "absl/strings/str_cat.h"
#include "src/base/clock_monotonic.h"

namespace holdfast::server {

void TellReady() { sd_notify(/*unset_environment=*/0, "READY=1"); }
void TellStopping() { sd_notify(/*unset_environment=*/0, "STOPPING=1"); }
void TellAlive() { sd_notify(/*unset_environment=*/0, "WATCHDOG=1"); }

void TellReloading() {
  const std::string state = absl::StrCat("RELOADING=1\nMONOTONIC_USEC=", MonotonicMicros());
  sd_notify(/*unset_environment=*/0, state.c_str());
}

absl::Duration AliveWithin() {
  uint64_t micros = 0;
  const bool wanted = sd_watchdog_enabled(/*unset_environment=*/0, &micros) > 0;
  return wanted ? absl::Microseconds(static_cast<int64_t>(micros)) : absl::InfiniteDuration();
}

std::vector<int> SocketsHandedOver() {
  const int count = sd_listen_fds(/*unset_environment=*/0);
  std::vector<int> files(count > 0 ? static_cast<size_t>(count) : 0);
  std::iota(files.begin(), files.end(), SD_LISTEN_FDS_START);
  return files;
}

}  // namespace holdfast::server
