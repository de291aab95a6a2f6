// SPDX-License-Identifier: Apache-2.0
//
// The options of the commands that take and release locks. The targets must outlive the parsing.
#pragma once

#include <CLI/CLI.hpp>

#include "client/cli/common/options.h"

namespace holdfast::cli {

void DefineRun(CLI::App* app, RunOptions* to);
void DefineHold(CLI::App* app, HoldOptions* to);
void DefineCheck(CLI::App* app, CheckOptions* to);
void DefineAcquire(CLI::App* app, AcquireOptions* to);
void DefineRenew(CLI::App* app, RenewOptions* to);
// With `has_state_file`, the file names the locks, in place of the key, owner and hold id.
void DefineRelease(CLI::App* app, ReleaseOptions* to, ReleaseHeldOptions* held,
                   bool has_state_file);

}  // namespace holdfast::cli
