// SPDX-License-Identifier: Apache-2.0
//
// The background process of `hold`. It keeps the session, answers `check`, records losses, and
// releases when the state file asks for that or the descriptor is closed.
//
// The work runs in other processes, so a loss releases and acknowledges nothing.
#pragma once

#include <sys/types.h>

#include <vector>

#include "client/cli/common/options.h"
#include "client/cli/hold/descriptor.h"
#include "client/cli/hold/keeper_socket.h"
#include "client/cli/hold/state_file.h"
#include "client/lib/boot_timer.h"
#include "client/lib/session.h"

namespace holdfast::cli {

struct KeeperParts {
  const GlobalOptions* global;
  const HoldOptions* options;
  client::Session* session;
  client::BootTimer* wake;  // woken by the session
  std::vector<v1::Grant> grants;
  const StateFile* file;         // may be null
  const KeeperSocket* listener;  // null without a file
  Descriptor* descriptor;        // may be null
  int error_file;                // the script's standard error if that is a file, or -1
};

// Ends the process after the release, or when nothing is left to keep.
[[noreturn]] void KeepLocks(KeeperParts parts);

}  // namespace holdfast::cli
