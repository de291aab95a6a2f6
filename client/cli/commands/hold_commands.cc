// SPDX-License-Identifier: Apache-2.0
//
// hold, check, release --state-file: a lock that spans several commands, such as the steps of a CI
// job.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <nlohmann/json.hpp>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/advice.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "client/cli/hold/hold_log.h"
#include "client/cli/hold/keeper.h"
#include "client/cli/lease/lease_client.h"
#include "client/cli/process/background.h"
#include "client/cli/process/descendants.h"
#include "client/cli/run/take_lock.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "client/lib/stop.h"
#include "src/base/durations.h"
#include "src/base/features.h"
#include "src/base/status.h"

namespace holdfast::cli {
namespace {

// For the background process's own timeouts, and for a busy machine.
constexpr absl::Duration kKeeperTimeout = absl::Seconds(20);
// A release that takes longer is reported.
constexpr absl::Duration kQuickRelease = absl::Milliseconds(500);
constexpr absl::Duration kExitCheckInterval = absl::Milliseconds(2);

// Without the owner, because CI logs are widely readable. `remaining` of 0: no max hold.
void AnswerHeld(const Report& report, const v1::Grant& grant, absl::Duration remaining,
                nlohmann::json object) {
  object.update({{"key", grant.key()}, {"fencing_token", grant.fencing_token()}});
  std::string text = absl::StrCat("holding ", grant.key(), " with token ", grant.fencing_token());
  if (remaining > absl::ZeroDuration()) {
    object["max_hold_remaining_ms"] = absl::ToInt64Milliseconds(remaining);
    absl::StrAppend(&text, " for at most ", DurationText(absl::Ceil(remaining, absl::Seconds(1))));
  }
  report.Answer(object, text + "\n");
}

// The state file does not record renewals, so the last one may have been just now.
BootTime LatestExpiry(const v1::Grant& grant, BootTime max_hold_end) {
  return std::min(MachineClock().Now() + client::FromMessage(grant.lease()), max_hold_end);
}

// For a script that is process 1.
void WarnInContainer(const HoldOptions& options, const client::Session& session,
                     const Report& report) {
  if (!session.opened().direct() && options.state_file.empty()) {
    report.Note(
        "warning",
        "warning: when this script ends, its container may stop before the lock is "
        "released. Use `holdfast run`, or add --state-file and end with `holdfast release`");
  }
  // The kernel drops each signal from within the container for which process 1 has no handler.
  const bool can_be_stopped = options.on_lost != OnLost::kKill && InitProcess().catches_term;
  if (options.on_lost != OnLost::kContinue && !can_be_stopped) {
    report.Note("warning",
                "warning: this script is process 1, so it cannot be killed if the lock is lost. "
                "Use `holdfast run`, or `trap 'exit 143' TERM` without --on-lost=kill");
  }
}

// Acquires, and becomes the background process. Returns only if that fails.
int Hold(const GlobalOptions& global, const HoldOptions& options, HoldLog& log,
         const Detach& detach) {
  const Report report(global, nullptr, options.quiet);
  if (!options.state_file.empty()) log.Begin();
  std::unique_ptr<Descriptor> descriptor;
  if (options.fd >= 0) {
    auto marked = Descriptor::Mark(options.fd);
    if (!marked.ok()) return report.Failure(marked.status());
    descriptor = *std::move(marked);
  }
  std::optional<StateFile> file;
  std::optional<KeeperSocket> listener;
  if (!options.state_file.empty()) {
    auto created = StateFile::Create(options.state_file);
    if (!created.ok()) return report.Failure(created.status());
    file.emplace(*std::move(created));
    log.NoteWaiting();
    auto listening = KeeperSocket::Listen();
    if (!listening.ok()) return report.Failure(listening.status());
    listener.emplace(*std::move(listening));
  }
  const BootTime since = MachineClock().Now();

  Signals signals;
  client::BootTimer wake;
  const Holder holder{.client_name = kHoldClientName,
                      .program = "hold",
                      .environment = {},
                      .works_elsewhere = true,
                      .releases_at_exit = descriptor != nullptr};
  const Attempt attempt = TakeLockOrDie(global, options, holder, report, signals, &wake);
  if (!attempt.answer.ok()) return report.Failure(attempt.answer.status());
  const std::vector<v1::Grant>& grants = attempt.answer->grants;
  if (grants.empty()) {
    report.Busy(attempt.answer->busy_key, attempt.answer->refusal);
    return kExitConflict;
  }
  BootTime end = BootTime::Infinite();
  for (const v1::Grant& grant : grants) {
    if (!grant.has_max_hold_remaining()) continue;
    end = std::min(end, MachineClock().Now() + client::FromMessage(grant.max_hold_remaining()));
  }
  if (file.has_value()) {
    const absl::Status written =
        file->Write({global.address, grants, end, listener->name(), log.callers(), since});
    if (!written.ok()) return report.Failure(written);  // the end of the session releases
    log.NoteAcquired();
  }
  // A service manager signals all processes of a unit, and the script may finish its work first.
  if (descriptor != nullptr) IgnoreSignals({SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1});
  signals.Restore();
  if (descriptor != nullptr && descriptor->IsOpenIn(1)) {
    WarnInContainer(options, *attempt.session, report);
  }
  for (const v1::Grant& grant : grants) {
    if (options.quiet && !global.json) break;
    AnswerHeld(report, grant, client::FromMessage(grant.max_hold_remaining()),
               {{"acquired", true}, {"pid", getpid()}});
  }
  // A file has no reader who waits for its end, and a copy shares its offset with the script.
  struct stat errors = {};
  const bool keeps_errors =
      descriptor != nullptr && fstat(STDERR_FILENO, &errors) == 0 && S_ISREG(errors.st_mode);
  const int error_file = keeps_errors ? fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0) : -1;
  detach([&] {
    if (descriptor == nullptr) return;
    IgnoreSignals({SIGUSR2});  // until now, it meant the caller's death
    // Later commands learn from these two whether this process still runs.
    descriptor->StartAnchor(
        {file.has_value() ? file->fd() : -1, listener.has_value() ? listener->fd() : -1});
  });
  KeepLocks({.global = &global,
             .options = &options,
             .session = attempt.session.get(),
             .wake = &wake,
             .grants = grants,
             .file = file.has_value() ? &*file : nullptr,
             .listener = listener.has_value() ? &*listener : nullptr,
             .descriptor = descriptor.get(),
             .error_file = error_file});
}

// What a later command works with.
struct SavedHold {
  const Report& report;
  const StateFile& file;
  const HeldLocks& locks;
  const HoldLog& log;
  std::optional<ProcessId> waiting;  // the process of a `hold` that has no locks yet
  Daemons& daemons;
};

struct LaterCommand {
  int (*with_locks)(const SavedHold&);
  int (*after_failed_hold)(const Report&);
  int (*after_earlier_hold)(const Report&);
  bool is_release;
};

int WithSavedHold(GlobalOptions global, const std::string& path, const LaterCommand& command) {
  const Report report(global);
  const HoldLog log(path);
  const auto file = StateFile::Open(path);
  auto locks = file.ok() ? file->Read() : file.status();
  const bool has_locks = locks.ok() && !locks->grants.empty();
  std::optional<ProcessId> waiting;
  if (const auto entry = locks.ok() && !has_locks ? log.Waiting() : std::nullopt) {
    waiting = entry->process;
    locks->callers = entry->callers;
    locks->since = BootTime::FromNanos(entry->at_boot_ns);
  }
  if (has_locks || waiting.has_value() || !file.ok()) {
    const auto own = log.OtherHoldOfCaller(locks.value_or(HeldLocks()), command.is_release);
    if (own.has_value() && !own->acquired) return command.after_failed_hold(report);
    if (own.has_value() && file.ok()) return command.after_earlier_hold(report);
  }
  if (!locks.ok()) return report.Failure(locks.status());
  if (!global.has_address && has_locks) global.address = locks->address;
  const auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return report.Failure(daemons.status());
  return command.with_locks({report, *file, *locks, log, waiting, **daemons});
}

int ReportLost(const Report& report, const std::string& key, absl::string_view why) {
  report.Note("lost", absl::StrCat("lost the lock ", key, ": ", why));
  return kExitLost;
}

int ReportFailureOf(const Report& report, const v1::Grant& grant, const absl::Status& status) {
  if (ExitCodeOf(status) != kExitLost) return report.Failure(status);
  return ReportLost(report, grant.key(), status.message());
}

// Makes a call without the session. Only the daemon that serves a session knows its holds.
absl::Status AtServingDaemon(const SavedHold& hold,
                             const std::function<absl::Status(client::UnaryCalls&)>& call) {
  absl::Status status = call(hold.daemons.calls);
  const size_t candidates = hold.locks.socket.empty() ? 1 : hold.daemons.dialer.PassLength();
  for (size_t turn = 1; turn < candidates && client::HoldIsGone(status); ++turn) {
    client::UnaryCalls calls(hold.daemons.dialer, {}, turn);
    status = call(calls);
  }
  return status;
}

// ---- check

int CheckFailedHold(const Report& report) {
  report.Note("lost", "`holdfast hold` has not acquired the lock");
  return kExitLost;
}

int CheckEarlierHold(const Report& report) {
  report.Note("lost", "this job's lock has ended, and another job now uses the state file");
  return kExitLost;
}

// A sessionless holder is not notified. Its max hold is cut to the end of its lease.
bool WasForceReleased(const v1::RenewResponse& renewed, BootTime max_hold_end) {
  constexpr absl::Duration kClockTolerance = absl::Seconds(1);
  const absl::Duration remaining = client::FromMessage(renewed.max_hold_remaining());
  return remaining <= client::FromMessage(renewed.lease()) + kClockTolerance &&
         MachineClock().Now() + remaining + kClockTolerance < max_hold_end;
}

int CheckAtDaemon(const SavedHold& hold) {
  for (const v1::Grant& grant : hold.locks.grants) {
    v1::RenewResponse renewed;
    const absl::Status status = AtServingDaemon(hold, [&](client::UnaryCalls& calls) {
      auto renewal = client::RenewHold(calls, client::RequestAbout<v1::RenewRequest>(grant),
                                       BootTime(), calls.dialer().DefaultPolicy());
      if (renewal.ok()) renewed = std::move(renewal->response);
      return renewal.status();
    });
    if (!status.ok()) return ReportFailureOf(hold.report, grant, status);
    if (hold.locks.socket.empty() && WasForceReleased(renewed, hold.locks.max_hold_end)) {
      return ReportLost(hold.report, grant.key(), LossWords(v1::LOSS_REASON_FORCED));
    }
    AnswerHeld(hold.report, grant, client::FromMessage(renewed.max_hold_remaining()),
               {{"held", true}});
  }
  return kExitOk;
}

// Reports why the locks are no longer kept, if that is so.
bool HasEnded(const SavedHold& hold) {
  const bool is_kept = hold.file.IsInUse();  // first, because the process records and then ends
  for (const v1::Grant& grant : hold.locks.grants) {
    const std::optional<LockStatus> status = hold.file.StatusOf(grant.key());
    if (!status.has_value() || status->kind != LockStatus::Kind::kLost) continue;
    ReportLost(hold.report, grant.key(), status->why);
    return true;
  }
  const bool is_released = hold.file.IsStopRequested() ||
                           hold.file.StatusOf(hold.locks.grants.front().key()).has_value();
  if (is_kept && !is_released) return false;
  std::string why = "its background process has ended";
  if (MachineClock().Now() >= hold.locks.max_hold_end) why = LossWords(v1::LOSS_REASON_MAX_HOLD);
  ReportLost(hold.report, hold.locks.grants.front().key(), is_released ? "it was released" : why);
  return true;
}

int CheckSaved(const SavedHold& hold) {
  if (hold.locks.grants.empty()) return CheckFailedHold(hold.report);
  const auto keeper = KeeperSocket::Connect(hold.locks.socket);
  if (HasEnded(hold)) return kExitLost;
  if (!keeper.ok()) return CheckAtDaemon(hold);
  const std::vector<LockStatus> all =
      ParseStatusLines(keeper->Receive(kKeeperTimeout).value_or(""));
  for (size_t i = 0; i < hold.locks.grants.size(); ++i) {
    if (i == all.size()) return HasEnded(hold) ? kExitLost : CheckAtDaemon(hold);
    if (all[i].kind == LockStatus::Kind::kLost)
      return ReportLost(hold.report, all[i].key, all[i].why);
    if (all[i].kind != LockStatus::Kind::kHeld) {
      return hold.report.Failure(absl::UnknownError(
          absl::StrCat("it is unknown whether ", all[i].key, " is still held: ", all[i].why)));
    }
    AnswerHeld(hold.report, hold.locks.grants[i], all[i].max_hold_remaining, {{"held", true}});
  }
  return kExitOk;
}

// ---- release

int ReleaseFailedHold(const Report& report) {
  report.Answer({{"released", false}}, "nothing to release: the lock was not acquired\n");
  return kExitOk;
}

int ReleaseEarlierHold(const Report& report) {
  report.Answer({{"released", false}},
                "nothing to release: this job's lock has ended, and another job now uses the state "
                "file; `holdfast force-release` ends that job's lock\n");
  return kExitLost;
}

// It would otherwise get the lock after its job has ended.
int StopWaitingHold(const SavedHold& hold) {
  const BootTime limit = MachineClock().Now() + kKeeperTimeout;
  if (hold.waiting.has_value() && kill(hold.waiting->first, SIGTERM) == 0) {
    while (hold.file.IsInUse() && MachineClock().Now() < limit)
      client::Pause(kExitCheckInterval, {});
  }
  if (hold.file.IsInUse()) {
    hold.report.Note("not_released", "`holdfast hold` is still waiting for the lock; stop it");
    return kExitUsage;
  }
  hold.file.Remove();
  return ReleaseFailedHold(hold.report);
}

// The background process goes on with the release if this command is interrupted.
void AwaitKeeper(const SavedHold& hold) {
  const MachineClock clock;
  const v1::Grant& first = hold.locks.grants.front();
  const BootTime expiry = LatestExpiry(first, hold.locks.max_hold_end);
  const BootTime report_at = clock.Now() + kQuickRelease;
  const auto keeper = KeeperSocket::Connect(hold.locks.socket);
  const auto ends_by = [&](BootTime limit) {
    if (keeper.ok()) keeper->Receive(limit - clock.Now()).IgnoreError();
    while (hold.file.IsInUse() && clock.Now() < limit) client::Pause(kExitCheckInterval, {});
    return !hold.file.IsInUse();
  };
  if (ends_by(report_at)) return;
  const absl::Duration left = std::max(expiry - clock.Now(), absl::Seconds(1));
  hold.report.Progress(
      "releasing", absl::StrCat("waiting up to ", DurationText(absl::Ceil(left, absl::Seconds(1))),
                                " for a daemon to release the lock ", first.key()));
  ends_by(expiry + kKeeperTimeout);
}

int ReleaseOne(const SavedHold& hold, const v1::Grant& grant, bool keeper_has_tried) {
  const std::optional<LockStatus> recorded = hold.file.StatusOf(grant.key());
  const LockStatus::Kind kind = recorded.has_value() ? recorded->kind : LockStatus::Kind::kHeld;
  if (kind == LockStatus::Kind::kLost) return ReportLost(hold.report, grant.key(), recorded->why);
  if (kind == LockStatus::Kind::kUnknown && keeper_has_tried) {
    return hold.report.Failure(
        absl::UnknownError(absl::StrCat("could not release the lock ", grant.key(), " (",
                                        recorded->why, "); it expires with its lease")));
  }
  if (kind != LockStatus::Kind::kReleased) {
    const absl::Status status = AtServingDaemon(hold, [&](client::UnaryCalls& calls) {
      return ReleaseLease(calls, grant, LatestExpiry(grant, hold.locks.max_hold_end), hold.report);
    });
    if (!status.ok()) return ReportFailureOf(hold.report, grant, status);
  }
  hold.report.Answer({{"released", true}, {"key", grant.key()}},
                     absl::StrCat("released ", grant.key(), "\n"));
  return kExitOk;
}

int ReleaseSaved(const SavedHold& hold) {
  if (hold.file.IsInUse() && hold.log.ClaimsRelease(hold.locks)) {
    hold.report.Answer(
        {{"released", false}},
        "nothing released: a second `holdfast hold` with this state file has failed, "
        "and this release counts as its own; the next one frees the lock\n");
    return kExitOk;
  }
  if (hold.locks.grants.empty()) return StopWaitingHold(hold);
  int exit_code = kExitOk;
  const bool has_keeper = !hold.locks.socket.empty() && hold.file.IsInUse();
  if (hold.file.RequestStop().ok() && has_keeper) AwaitKeeper(hold);
  for (const v1::Grant& grant : hold.locks.grants) {
    const int code = ReleaseOne(hold, grant, has_keeper);
    if (code != kExitOk && code != kExitLost) return code;  // the file stays for another attempt
    exit_code = std::max(exit_code, code);
  }
  hold.file.Remove();
  return exit_code;
}

}  // namespace

int Execute(const GlobalOptions& global, const HoldOptions& options) {
  // Without it, `check` and `release` could not recognize this job's lock.
  if (access("/proc/self/fd", F_OK) != 0) {
    return Report(global).Failure(Fail(Reason::kUnsupported, "", "hold needs a mounted /proc"));
  }
  HoldLog log(options.state_file);  // before the fork, for this command's ancestors
  const absl::StatusOr<int> exit_code =
      RunDetachable([&](const Detach& detach) { return Hold(global, options, log, detach); });
  return exit_code.ok() ? *exit_code : Report(global).Failure(exit_code.status());
}

void NoteRefusedHold(const std::vector<std::string>& arguments) {
  if (std::ranges::count(arguments, "hold") == 0) return;
  for (size_t i = 0; i < arguments.size(); ++i) {
    absl::string_view path = arguments[i];
    if (absl::ConsumePrefix(&path, "--state-file=") ||
        (i > 0 && arguments[i - 1] == "--state-file")) {
      HoldLog(std::string(path)).Begin();
    }
  }
}

int Execute(const GlobalOptions& global, const CheckOptions& options) {
  return WithSavedHold(global, options.state_file,
                       {CheckSaved, CheckFailedHold, CheckEarlierHold, /*is_release=*/false});
}

int Execute(const GlobalOptions& global, const ReleaseHeldOptions& options) {
  return WithSavedHold(global, options.state_file,
                       {ReleaseSaved, ReleaseFailedHold, ReleaseEarlierHold, /*is_release=*/true});
}

}  // namespace holdfast::cli
