// SPDX-License-Identifier: Apache-2.0
//
// hold, check, release --state-file: a lock that spans several commands, such as the steps of a CI
// job.
#include <unistd.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "client/cli/hold/state_file.h"
#include "client/cli/lease/lease_client.h"
#include "client/cli/lease/take_lease.h"
#include "client/cli/process/background.h"
#include "client/lib/convert.h"
#include "client/lib/sessionless_hold.h"
#include "src/base/durations.h"

namespace holdfast::cli {
namespace {

// Without the owner, because CI logs are widely readable.
void AnswerHeld(const Report& report, const v1::Grant& grant,
                const google::protobuf::Duration& max_hold_remaining, nlohmann::json object) {
  const absl::Duration remaining = client::FromMessage(max_hold_remaining);
  object.update({{"key", grant.key()},
                 {"fencing_token", grant.fencing_token()},
                 {"max_hold_remaining_ms", absl::ToInt64Milliseconds(remaining)}});
  report.Answer(object, absl::StrCat("holding ", grant.key(), " with token ", grant.fencing_token(),
                                     " for at most ",
                                     DurationText(absl::Ceil(remaining, absl::Seconds(1))), "\n"));
}

// The state file does not record renewals, so the last one may have been just now.
BootTime LatestExpiry(const v1::Grant& grant, BootTime max_hold_end) {
  return std::min(MachineClock().Now() + client::FromMessage(grant.lease()), max_hold_end);
}

int HoldAndRenew(const GlobalOptions& global, const HoldOptions& options, const Detach& detach) {
  const Report report(global);
  const auto file = StateFile::Create(options.state_file);
  if (!file.ok()) return report.Failure(file.status());
  const auto lease = TakeLease(global, options.lock, /*outlasts_outages=*/true);
  if (!lease.ok()) return report.Failure(lease.status());
  const std::vector<v1::Grant>& grants = lease->taken.grants;
  if (grants.empty()) {
    report.Busy(lease->taken.busy_key, lease->taken.refusal);
    return kExitConflict;
  }
  client::UnaryCalls& calls = lease->daemons->calls;
  BootTime end = BootTime::Infinite();
  for (const v1::Grant& grant : grants) {
    end = std::min(end, lease->sent + client::FromMessage(grant.waited()) +
                            client::FromMessage(grant.max_hold_remaining()));
  }
  if (const absl::Status written = file->Write({global.address, grants, end}); !written.ok()) {
    const BootTime expiry = LatestExpiry(grants.front(), end);
    for (const v1::Grant& grant : grants) ReleaseLease(calls, grant, expiry, report).IgnoreError();
    return report.Failure(written);
  }
  for (const v1::Grant& grant : grants) {
    AnswerHeld(report, grant, grant.max_hold_remaining(), {{"acquired", true}, {"pid", getpid()}});
  }
  detach();
  KeepAlive(calls, grants, lease->sent, [&] { return file->IsStopRequested(); });
  return kExitOk;
}

// What a later command works with.
struct SavedHold {
  const Report& report;
  const StateFile& file;
  const std::vector<v1::Grant>& grants;
  BootTime max_hold_end;
  client::UnaryCalls& calls;
};

int WithSavedHold(GlobalOptions global, const std::string& path, int (*action)(const SavedHold&)) {
  const Report report(global);
  const auto file = StateFile::Open(path);
  if (!file.ok()) return report.Failure(file.status());
  const auto locks = file->Read();
  if (!locks.ok()) return report.Failure(locks.status());
  if (!global.has_address) global.address = locks->address;
  const auto daemons = DaemonsOf(global);
  if (!daemons.ok()) return report.Failure(daemons.status());
  return action({report, *file, locks->grants, locks->max_hold_end, (*daemons)->calls});
}

int ReportFailureOf(const Report& report, const v1::Grant& grant, const absl::Status& status) {
  if (ExitCodeOf(status) != kExitLost) return report.Failure(status);
  report.Note("lost", absl::StrCat("lost the lock ", grant.key(), ": ", status.message()));
  return kExitLost;
}

// A sessionless holder is not notified. Its max hold is cut to the end of its lease.
bool WasForceReleased(const v1::RenewResponse& renewed, BootTime max_hold_end) {
  constexpr absl::Duration kClockTolerance = absl::Seconds(1);
  const absl::Duration remaining = client::FromMessage(renewed.max_hold_remaining());
  return remaining <= client::FromMessage(renewed.lease()) + kClockTolerance &&
         MachineClock().Now() + remaining + kClockTolerance < max_hold_end;
}

int CheckSaved(const SavedHold& hold) {
  if (hold.grants.empty()) {
    hold.report.Note("lost", "`holdfast hold` has not acquired the lock");
    return kExitLost;
  }
  if (!hold.file.IsInUse() || hold.file.IsStopRequested()) {
    hold.report.Note("lost",
                     absl::StrCat("the lock ", hold.grants.front().key(),
                                  " is no longer renewed: it reached its max hold, was "
                                  "lost or released, or its background process was killed"));
    return kExitLost;
  }
  for (const v1::Grant& grant : hold.grants) {
    const auto renewed =
        client::RenewHold(hold.calls, client::RequestAbout<v1::RenewRequest>(grant), BootTime(),
                          hold.calls.dialer().DefaultPolicy());
    if (!renewed.ok()) return ReportFailureOf(hold.report, grant, renewed.status());
    if (WasForceReleased(renewed->response, hold.max_hold_end)) {
      hold.report.Note("lost", absl::StrCat("an operator force-released the lock ", grant.key()));
      return kExitLost;
    }
    AnswerHeld(hold.report, grant, renewed->response.max_hold_remaining(), {{"held", true}});
  }
  return kExitOk;
}

int ReleaseSaved(const SavedHold& hold) {
  if (hold.grants.empty()) {
    if (hold.file.IsInUse()) {
      hold.report.Note("not_released", "`holdfast hold` is still waiting for the lock; stop it");
      return kExitUsage;
    }
    hold.report.Answer({{"released", false}}, "nothing to release: the lock was not acquired\n");
  }
  // Lets the locks expire if no daemon responds. Otherwise the next renewal finds them released.
  hold.file.RequestStop().IgnoreError();
  int exit_code = kExitOk;
  for (const v1::Grant& grant : hold.grants) {
    if (const absl::Status status =
            ReleaseLease(hold.calls, grant, LatestExpiry(grant, hold.max_hold_end), hold.report);
        !status.ok()) {
      exit_code = ReportFailureOf(hold.report, grant, status);
      if (exit_code != kExitLost) return exit_code;  // the file stays for another attempt
    } else {
      hold.report.Answer({{"released", true}, {"key", grant.key()}},
                         absl::StrCat("released ", grant.key(), "\n"));
    }
  }
  hold.file.Remove();
  return exit_code;
}

}  // namespace

int Execute(const GlobalOptions& global, const HoldOptions& options) {
  const absl::StatusOr<int> exit_code =
      RunDetachable([&](const Detach& detach) { return HoldAndRenew(global, options, detach); });
  return exit_code.ok() ? *exit_code : Report(global).Failure(exit_code.status());
}

int Execute(const GlobalOptions& global, const CheckOptions& options) {
  return WithSavedHold(global, options.state_file, CheckSaved);
}

int Execute(const GlobalOptions& global, const ReleaseHeldOptions& options) {
  return WithSavedHold(global, options.state_file, ReleaseSaved);
}

}  // namespace holdfast::cli
