// SPDX-License-Identifier: Apache-2.0
//
// run: take the lock, run the command under it, give the lock back.
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "client/cli/process/background_task.h"
#include "client/cli/process/child.h"
#include "client/cli/process/signals.h"
#include "client/cli/run/nesting.h"
#include "client/cli/run/release_locks.h"
#include "client/cli/run/supervisor.h"
#include "client/cli/run/take_lock.h"
#include "client/cli/run/take_slot.h"
#include "client/lib/session.h"
#include "src/base/durations.h"
#include "src/base/features.h"

namespace holdfast::cli {
namespace {

// A release is not reported or interrupted before this. A signal that was meant for the command can
// arrive just after its end.
constexpr absl::Duration kQuietRelease = absl::Milliseconds(500);

// Runs the command as often as it may be run. Answers the exit code, and whether the lock was lost.
Supervisor::Outcome RunUnderLock(const Supervisor::Parts& parts,
                                 const std::vector<v1::Grant>& grants) {
  const RunOptions& options = *parts.options;
  const Report& report = *parts.report;
  std::vector<LockAround> locks;
  locks.reserve(grants.size());
  for (const v1::Grant& grant : grants) {
    locks.push_back({grant.key(), grant.owner(), grant.hold_id(), grant.fencing_token(),
                     grant.mode() == v1::MODE_PERMIT});
  }
  Environment environment = EnvironmentInside(CurrentEnvironment(), locks);
  if (options.has_slots) SetSlot(SlotNumberOf(grants.front()), environment);
  for (int retries = 0;; ++retries) {
    auto guard = Guard::Start({.command = options.command,
                               .environment = environment,
                               .signals = parts.signals,
                               .dies_with_parent = options.on_lost != OnLost::kContinue});
    if (!guard.ok()) return {.exit_code = report.Failure(guard.status())};
    const auto outcome = Supervisor(parts, grants, &*guard, retries == options.retry).Run();
    const bool may_retry = outcome.started && outcome.exit_code != 0 && !outcome.lost &&
                           !outcome.interrupted && retries < options.retry;
    if (!may_retry) return outcome;
    report.Progress(
        "retry", absl::StrCat("the command failed with ", outcome.exit_code, "; running it again (",
                              retries + 1, " of ", options.retry, ")"));
  }
}

// Returns false if a signal ended the wait.
bool AwaitRelease(const LockRelease& release, Signals& signals, const Report& report) {
  const MachineClock clock;
  BackgroundTask task([&](const std::stop_token& stop) { release.Await(stop); });
  task.Wait(nullptr, clock.Now() + kQuietRelease);
  if (const absl::Duration left = release.deadline() - clock.Now(); left > absl::ZeroDuration()) {
    report.Progress("releasing", absl::StrCat("the command has ended; waiting up to ",
                                              DurationText(absl::Ceil(left, absl::Seconds(1))),
                                              " for a daemon to release the lock"));
  }
  return task.Wait(&signals) == 0;
}

// Reports what became of each lock. Returns whether all lasted until their release.
bool ReportRelease(const LockRelease& release, const std::vector<v1::Grant>& grants,
                   const RunOptions& options, const Report& report) {
  bool all_there = true;
  for (size_t i = 0; i < grants.size(); ++i) {
    if (release.WasLost(i)) {
      all_there = false;
      if (options.on_lost == OnLost::kContinue) continue;
      report.Note("lost",
                  absl::StrCat("the lock ", grants[i].key(), " was lost before the command ended"));
    } else if (const absl::Status why = release.WhyNotReleased(i); !why.ok()) {
      report.Note("not_released", absl::StrCat("could not release the lock ", grants[i].key(), " (",
                                               why.message(), "); it expires with its lease"));
    }
  }
  return all_there;
}

// Returns the exit code, or minus the signal of which this process should die.
int LockAndRun(const GlobalOptions& global, const RunOptions& options, Signals& signals) {
  Witness witness;
  ErrorStream errors;
  const Report report(global, &errors, options.quiet);
  client::BootTimer wake;
  const Holder holder{.client_name = kRunClientName,
                      .program = options.command[0],
                      .environment = CurrentEnvironment()};
  Attempt attempt = TakeLockOrDie(global, options, holder, report, signals, &wake);
  if (!attempt.answer.ok()) return report.Failure(attempt.answer.status());
  const std::vector<v1::Grant>& grants = attempt.answer->grants;
  if (grants.empty()) {
    report.Busy(attempt.answer->busy_key, attempt.answer->refusal);
    return options.conflict_exit_code;
  }
  const Supervisor::Outcome outcome = RunUnderLock({.options = &options,
                                                    .report = &report,
                                                    .signals = &signals,
                                                    .witness = &witness,
                                                    .session = attempt.session.get(),
                                                    .wake = &wake},
                                                   grants);
  // A command that was stopped ahead of a limit has lost its lock. After a release the daemon would
  // record a normal end, but after a close it records the loss and its cause.
  const bool stopped_in_time =
      outcome.lost && std::ranges::none_of(grants, [&](const v1::Grant& grant) {
        return attempt.session->LossOf(grant.hold_id()).has_value();
      });
  if (stopped_in_time && options.on_lost != OnLost::kContinue) {
    attempt.session->Close();
    return kExitLost;
  }
  const LockRelease release(*attempt.session, grants, /*undo=*/false,
                            static_cast<uint32_t>(outcome.exit_code));
  const bool waited = AwaitRelease(release, signals, report);
  if (waited) attempt.session->Close();
  const bool lasted = !outcome.lost && ReportRelease(release, grants, options, report);
  // After Ctrl-C, bash ends a script only if its current command has died of the signal.
  int result = outcome.by_ctrl_c ? -SIGINT : outcome.exit_code;
  if (!lasted && options.on_lost != OnLost::kContinue) result = kExitLost;
  if (waited) return result;
  // Destroying the session would wait for a daemon again.
  report.Flush(kQuietRelease);
  if (result < 0) DieOf(-result);
  _exit(result);
}

}  // namespace

int Execute(const GlobalOptions& global, const RunOptions& options) {
  // Not behind the lock: --at-least would keep that from whoever corrects the mistake.
  if (const int why = WhyNotThere(options.command[0]); why != 0) {
    return Report(global).CannotRun(options.command[0], why);
  }
  Signals signals;  // before anything starts a thread
  // Should the guard be killed, what it guarded is this process's.
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  const int result = LockAndRun(global, options, signals);
  if (result < 0) DieOf(-result);
  return result;
}

}  // namespace holdfast::cli
