// SPDX-License-Identifier: Apache-2.0
//
// top: a live table of locks and sessions, or one sample of it for a pipe.
#include <unistd.h>

#include <clocale>
#include <cstdlib>
#include <future>
#include <mutex>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/key_text.h"
#include "client/cli/common/report.h"
#include "client/cli/top/sampler.h"
#include "client/cli/top/screen.h"
#include "client/cli/top/view.h"

namespace holdfast::cli {
namespace {

// Holds a key and a note of the greatest length.
constexpr size_t kUnlimitedWidth = 2'000;

std::string TopTitle(const GlobalOptions& global, const TopOptions& options) {
  return absl::StrCat("holdfast top  ", global.address, global.ns.empty() ? "" : "  namespace ",
                      global.ns, options.prefix.empty() ? "" : "  prefix ", options.prefix);
}

bool HasTerminal() {
  const char* const terminal = std::getenv("TERM");
  return isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1 &&
         (terminal == nullptr || absl::string_view(terminal) != "dumb");
}

// Prints the second sample, because rates need an interval.
int PrintOneSample(const GlobalOptions& global, const TopOptions& options) {
  const Report report(global);
  const auto channel = ConnectToServing(global);
  if (!channel.ok()) return report.Failure(channel.status());
  std::promise<absl::StatusOr<Sample>> result;
  int samples = 0;
  const Sampler sampler(*channel, global, options, [&](Sample sample, const absl::Status& status) {
    if (samples == 2) return;
    samples = status.ok() ? samples + 1 : 2;
    if (samples == 2)
      result.set_value(status.ok() ? absl::StatusOr<Sample>(std::move(sample)) : status);
  });
  absl::StatusOr<Sample> sample = result.get_future().get();
  if (!sample.ok()) return report.Failure(sample.status());
  if (global.json) {
    for (const LockRow& row : sample->locks) {
      nlohmann::json object = ToJson(row.state);
      if (sample->has_rates) object["grants_per_second"] = row.grants_per_second;
      report.Answer(object, "");
    }
    return kExitOk;
  }
  View view(TopTitle(global, options));
  view.Show(*std::move(sample));
  for (const std::string& line : view.Render(kUnlimitedWidth, std::nullopt)) {
    report.Answer({}, absl::StrCat(absl::StripTrailingAsciiWhitespace(line), "\n"));
  }
  return kExitOk;
}

// Returns the exit code once the terminal is restored.
absl::StatusOr<int> RunFullScreen(const GlobalOptions& global, const TopOptions& options) {
  Screen screen;
  const auto channel = ConnectToServing(global);
  if (!channel.ok()) return channel.status();
  std::mutex mutex;
  View view(TopTitle(global, options));  // guarded by mutex
  const Sampler sampler(*channel, global, options, [&](Sample sample, const absl::Status&) {
    const std::lock_guard lock(mutex);
    view.Show(std::move(sample));
    screen.Wake();
  });
  for (Screen::Input input; input.ended_by == 0; input = screen.Wait()) {
    const std::lock_guard lock(mutex);
    for (const std::string& key : input.keys) {
      if (!view.Press(key)) return kExitOk;
    }
    screen.Draw(view.Render(screen.width(), screen.height()), View::kHeaderLine);
  }
  return kExitOk;
}

}  // namespace

int Execute(const GlobalOptions& global, const TopOptions& options) {
  // Keys are UTF-8, and containers and cron jobs often have no locale.
  if (std::setlocale(LC_CTYPE, "C.UTF-8") == nullptr) std::setlocale(LC_CTYPE, "");
  if (options.once || global.json || !HasTerminal()) return PrintOneSample(global, options);
  const absl::StatusOr<int> exit_code = RunFullScreen(global, options);
  return exit_code.ok() ? *exit_code : Report(global).Failure(exit_code.status());
}

}  // namespace holdfast::cli
