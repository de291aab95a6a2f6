// SPDX-License-Identifier: Apache-2.0
#pragma once

#include <functional>

#include "absl/status/statusor.h"
#include "server/config/options.h"
#include "server/config/tls_files.h"

namespace holdfast::server {

// What SIGHUP does: the log's level as the options have it now, the TLS files, if there are
// any, and the policy. What is wrong is logged, and stays as it was. `load` gives the options
// as they are now; those of `in_force` that differ are named, for they wait for a restart.
void Reload(const Options& in_force, const std::function<absl::StatusOr<Options>()>& load,
            TlsFiles* tls, const std::function<void()>& reload_policy);

}  // namespace holdfast::server
