// SPDX-License-Identifier: Apache-2.0
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/report.h"
#include "client/cli/top/table.h"
#include "client/lib/client.h"
#include "client/lib/convert.h"
#include "src/base/durations.h"

namespace holdfast::cli {
namespace {

// Wide enough that nothing is cut.
constexpr size_t kDaemonTableWidth = 1024;

std::string StateName(const v1::DaemonInfo& daemon) {
  return absl::AsciiStrToLower(
      absl::StripPrefix(v1::DaemonState_Name(daemon.state()), "DAEMON_STATE_"));
}

std::map<std::string, std::string> SettingsOf(const v1::DaemonInfo& daemon) {
  return {daemon.settings().begin(), daemon.settings().end()};
}

nlohmann::json DaemonJson(const v1::DaemonInfo& daemon, bool is_asked) {
  const auto millis = [](const auto& duration) {
    return absl::ToInt64Milliseconds(client::FromMessage(duration));
  };
  return {{"daemon_id", daemon.daemon_id()},
          {"this_daemon", is_asked},
          {"state", StateName(daemon)},
          {"host", daemon.host()},
          {"pid", daemon.pid()},
          {"version", daemon.version()},
          {"admin_address", daemon.admin_address()},
          {"settings", SettingsOf(daemon)},
          {"sessions", daemon.sessions()},
          {"holds", daemon.holds()},
          {"waiters", daemon.waiters()},
          {"uptime_ms", millis(daemon.uptime())},
          {"since_heartbeat_ms", millis(daemon.since_heartbeat())}};
}

std::vector<std::string> DaemonCells(const v1::DaemonInfo& daemon, bool is_asked) {
  const absl::Duration silence =
      absl::Trunc(client::FromMessage(daemon.since_heartbeat()), absl::Seconds(1));
  return {daemon.daemon_id(),
          StateName(daemon),
          daemon.host(),
          absl::StrCat(daemon.holds()),
          absl::StrCat(daemon.waiters()),
          is_asked                          ? "this daemon"
          : silence == absl::ZeroDuration() ? "just now"
                                            : absl::StrCat(DurationText(silence), " ago"),
          daemon.version(),
          daemon.admin_address().empty() ? "-" : daemon.admin_address(),
          absl::StrJoin(SettingsOf(daemon), " ", absl::PairFormatter("="))};
}

}  // namespace

int Execute(const GlobalOptions& global, const DaemonsOptions& /*options*/) {
  const Report report(global);
  const auto channel = ConnectToServing(global);
  if (!channel.ok()) return report.Failure(channel.status());
  const absl::StatusOr<v1::ListDaemonsResponse> list = client::Client(*channel).ListDaemons();
  if (absl::IsUnimplemented(list.status())) {
    return report.Failure(absl::UnimplementedError("`daemons` needs holdfastd 0.2.0 or later"));
  }
  if (!list.ok()) return report.Failure(list.status());
  std::vector<std::vector<std::string>> rows;
  for (const v1::DaemonInfo& daemon : list->daemons()) {
    const bool is_asked = daemon.daemon_id() == list->daemon_id();
    if (global.json) report.Answer(DaemonJson(daemon, is_asked), "");
    rows.push_back(DaemonCells(daemon, is_asked));
  }
  if (!global.json) {
    const std::vector<Column> columns = {{"DAEMON"},      {"STATE"},         {"HOST"},
                                         {"HOLDS", true}, {"WAITERS", true}, {"HEARTBEAT"},
                                         {"VERSION"},     {"ADMIN"},         {"SETTINGS"}};
    std::string text;
    for (const std::string& line : LayOutTable(columns, std::move(rows), kDaemonTableWidth)) {
      absl::StrAppend(&text, absl::StripTrailingAsciiWhitespace(line), "\n");
    }
    report.Answer({}, text);
  }
  if (list->truncated()) report.Note("truncated", "there are more daemons than are listed");
  return kExitOk;
}

}  // namespace holdfast::cli
