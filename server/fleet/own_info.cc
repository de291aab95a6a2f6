// SPDX-License-Identifier: Apache-2.0
#include "server/fleet/own_info.h"

#include <unistd.h>

#include <array>
#include <climits>

#include "absl/strings/escaping.h"
#include "absl/strings/str_join.h"
#include "server/config/option_table.h"
#include "src/base/version.h"

namespace holdfast::server {

std::string HostName() {
  std::array<char, HOST_NAME_MAX + 1> name = {};
  gethostname(name.data(), name.size() - 1);
  return absl::CHexEscape(name.data());
}

v1::DaemonInfo OwnDaemonInfo(const Options& options, const std::string& daemon_id) {
  v1::DaemonInfo info;
  info.set_daemon_id(daemon_id);
  info.set_host(HostName());
  info.set_pid(static_cast<uint32_t>(getpid()));
  info.set_version(std::string(Version()));
  for (const OptionSpec& option : OptionTable()) {
    if (option.name != "max-lease" && option.name != "replication" && option.name != "namespace") {
      continue;
    }
    (*info.mutable_settings())[std::string(option.name)] = absl::StrJoin(option.get(options), ",");
  }
  // Absent means fixed, also for a daemon that does not know the option.
  if (options.per_request_limits) (*info.mutable_settings())["semaphore-limit"] = "per-request";
  return info;
}

std::string AdvertisedAddress(const std::string& bound) {
  const size_t colon = bound.rfind(':');
  const std::string host = bound.substr(0, colon);
  return host == "0.0.0.0" || host == "[::]" ? HostName() + bound.substr(colon) : bound;
}

}  // namespace holdfast::server
