// SPDX-License-Identifier: Apache-2.0
//
// The fields of this daemon's DaemonInfo that never change.
#pragma once

#include <string>

#include "holdfast/v1/admin.pb.h"
#include "server/config/options.h"

namespace holdfast::server {

// In Kubernetes, the pod's name.
std::string HostName();

v1::DaemonInfo OwnDaemonInfo(const Options& options, const std::string& daemon_id);

// `bound` is HOST:PORT. A wildcard address says nothing to others, and is replaced by HostName().
std::string AdvertisedAddress(const std::string& bound);

}  // namespace holdfast::server
