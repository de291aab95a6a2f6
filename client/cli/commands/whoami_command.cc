// SPDX-License-Identifier: Apache-2.0
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "client/cli/commands/commands.h"
#include "client/cli/common/connection.h"
#include "client/cli/common/exit_codes.h"
#include "client/cli/common/quote.h"
#include "client/cli/common/report.h"
#include "client/lib/client.h"

namespace holdfast::cli {
namespace {

std::map<std::string, uint64_t> SortedQuotas(const v1::WhoAmIResponse& caller) {
  return {caller.quotas().begin(), caller.quotas().end()};
}

nlohmann::json CallerJson(const v1::WhoAmIResponse& caller) {
  nlohmann::json rights = nlohmann::json::array();
  for (const v1::Right& right : caller.rights()) {
    const std::vector<std::string> actions(right.actions().begin(), right.actions().end());
    rights.push_back(
        {{"namespace", right.namespace_()}, {"prefix", right.prefix()}, {"actions", actions}});
  }
  return {{"principal", caller.principal()},
          {"credential", caller.credential()},
          {"has_policy", caller.has_policy()},
          {"rights", rights},
          {"quotas", SortedQuotas(caller)}};
}

std::string CallerText(const v1::WhoAmIResponse& caller) {
  std::string text = Plain(caller.principal());
  if (!caller.credential().empty()) absl::StrAppend(&text, " (", Plain(caller.credential()), ")");
  text += "\n";
  if (!caller.has_policy()) return text + "  the daemon has no policy, so everything is allowed\n";
  if (caller.rights().empty()) text += "  no rights\n";
  for (const v1::Right& right : caller.rights()) {
    absl::StrAppend(&text, "  ", right.namespace_(), ":", Plain(right.prefix()), "*  ",
                    absl::StrJoin(right.actions(), ", "), "\n");
  }
  if (caller.quotas().empty()) return text;
  return absl::StrCat(text, "  quotas: ",
                      absl::StrJoin(SortedQuotas(caller), ", ", absl::PairFormatter(" ")), "\n");
}

}  // namespace

int Execute(const GlobalOptions& global, const WhoAmIOptions& /*options*/) {
  const Report report(global);
  const auto channel = Connect(global);
  if (!channel.ok()) return report.Failure(channel.status());
  const absl::StatusOr<v1::WhoAmIResponse> caller = client::Client(*channel).WhoAmI();
  if (!caller.ok()) return report.Failure(caller.status());
  nlohmann::json object = CallerJson(*caller);
  std::string text = CallerText(*caller);
  for (const Setting& setting : global.settings) {
    object["settings"][setting.name] = {{"value", setting.value}, {"source", setting.source}};
    absl::StrAppend(&text, "  ", Describe(setting), "\n");
  }
  report.Answer(object, text);
  return kExitOk;
}

}  // namespace holdfast::cli
