// SPDX-License-Identifier: Apache-2.0
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "client/lib/boot_timer.h"
#include "client/lib/client.h"
#include "src/base/clock.h"

namespace holdfast::cli {
namespace {

constexpr absl::Duration kEndGraceTimeout = absl::Seconds(5);
constexpr absl::Duration kEndGracePoll = absl::Milliseconds(20);

// The store ends the grace period after the daemon has responded.
absl::StatusOr<bool> AwaitServing(client::Client& daemon) {
  const MachineClock clock;
  const BootTime deadline = clock.Now() + kEndGraceTimeout;
  client::BootTimer pause;
  absl::StatusOr<bool> serving = daemon.IsServing();
  while (serving.ok() && !*serving && clock.Now() < deadline) {
    pause.WaitUntil(clock.Now() + kEndGracePoll);
    serving = daemon.IsServing();
  }
  return serving;
}

}  // namespace

int Execute(const GlobalOptions& global, const EndGraceOptions& options) {
  const Report report(global);
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  client::Client daemon(*channel);
  const absl::StatusOr<bool> was_serving = daemon.IsServing();
  if (!was_serving.ok()) return report.Failure(was_serving.status());
  if (*was_serving) {
    report.Answer({{"ended", false}}, "No grace period is running at this daemon.\n");
    return kExitOk;
  }
  v1::EndGraceRequest request;
  request.set_note(options.note);
  if (const absl::Status sent = daemon.EndGrace(request); !sent.ok()) return report.Failure(sent);
  const absl::StatusOr<bool> serving = AwaitServing(daemon);
  if (!serving.ok()) return report.Failure(serving.status());
  if (!*serving) {
    return report.Failure(
        absl::UnknownError("the daemon still grants nothing; `holdfast doctor` shows why"));
  }
  report.Answer({{"ended", true}}, "The grace period is over.\n");
  return kExitOk;
}

}  // namespace holdfast::cli
