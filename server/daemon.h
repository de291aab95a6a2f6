// SPDX-License-Identifier: Apache-2.0
//
// The daemon's life: start the store, listen, say so, wait for a signal, drain, end.
#pragma once

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "server/config/options.h"

namespace holdfast::server {

// Makes the checks of a start that need neither the store nor an address (--check-config).
absl::Status CheckConfig(const Options& options);

// Serves until SIGTERM or SIGINT. The first one drains: no new work, holders are told and have
// --drain-limit; a second one ends at once. SIGHUP reads the TLS files and the log's level anew.
// Answers the exit code: 0, or 69 where the store, an address or a TLS file cannot be used at
// start. `program` is argv[0]: the hints that are printed at the start name the command line next
// to it. `load` gives the options as they are now. Called once in a process, from its main thread,
// before other threads.
int RunDaemon(const Options& options, const std::string& program,
              const std::function<absl::StatusOr<Options>()>& load);

}  // namespace holdfast::server
