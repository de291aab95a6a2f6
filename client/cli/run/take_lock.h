// SPDX-License-Identifier: Apache-2.0
//
// Opens a session at a daemon that can serve it, and acquires a command's locks in it.
#pragma once

#include <memory>

#include "absl/status/statusor.h"
#include "client/cli/common/options.h"
#include "client/cli/common/report.h"
#include "client/cli/common/several.h"
#include "client/cli/process/signals.h"
#include "client/cli/run/nesting.h"
#include "client/lib/boot_timer.h"
#include "client/lib/session.h"

namespace holdfast::cli {

// Who takes the lock.
struct Holder {
  std::string client_name;
  std::string program;      // for the default note
  Environment environment;  // names the outer runs, whose locks it may re-enter
  // The work is in other processes, so the end of this one frees nothing before a lease has passed.
  bool works_elsewhere = false;
  // With `works_elsewhere`: the connection stays open for as long as that work lasts. So the end of
  // both this process and the connection is a release.
  bool releases_at_exit = false;
};

struct Attempt {
  std::unique_ptr<client::Session> session;  // null: `answer` is why
  absl::StatusOr<Taken> answer = absl::UnavailableError("no response");
};

// Main thread. `wake` is woken by what happens to the session, also later on. A signal that would
// end this process does so: the session is closed, and the daemon takes the waiter out of the line,
// or the grant back.
Attempt TakeLockOrDie(const GlobalOptions& global, const LockOptions& options, const Holder& holder,
                      const Report& report, Signals& signals, client::BootTimer* wake);

}  // namespace holdfast::cli
