// SPDX-License-Identifier: Apache-2.0
//
// Takes what `run` holds while its command works, also inside another run.
//
// A key that a run around this one holds is taken as its owner, and only as
// long as that hold lives at this daemon's store: asked before the acquire, and
// again after it. For what a run leaves behind keeps its environment, and all
// who found a lock by the name of an owner long gone would find it together.
#pragma once

#include <memory>

#include "absl/status/statusor.h"
#include "client/cli/common/options.h"
#include "client/cli/common/report.h"
#include "client/cli/common/several.h"
#include "client/cli/process/signals.h"
#include "client/lib/boot_timer.h"
#include "client/lib/session.h"

namespace holdfast::cli {

struct Attempt {
  std::unique_ptr<client::Session> session;  // null: `answer` is why
  absl::StatusOr<Taken> answer = absl::UnavailableError("no response");
};

// Main thread. `wake` is woken by what happens to the session, also later on. A signal that would
// end this process does so: the session is closed, and the daemon takes the waiter out of the line,
// or the grant back.
Attempt TakeLockOrDie(const GlobalOptions& global, const RunOptions& options, const Report& report,
                      Signals& signals, client::BootTimer* wake);

}  // namespace holdfast::cli
